"""One host with firewalld, ufw, two units, and neighbours behind the interfaces of Docker, Tailscale and WireGuard, which are veth pairs here."""

from __future__ import annotations

import concurrent.futures
import os
import tempfile

import namespaces
import shop
from capture_lab import PROGRAMS, shell
from mesh import eventually
from paths import ROOT

PACKAGES: tuple[str, ...] = ("firewalld", "ufw", "iptables")
# For each interface, the start of its addresses. The host has the first, and the neighbour the second.
NEIGHBOURS: dict[str, str] = {"docker0": "203.0.113", "tailscale0": "100.64.0", "wg0": "10.13.13"}
# The server speaks first at the port after its own, so each call there is a connection of its own all the way.
UNITS: dict[str, str] = {"server": "--port http=8000 --port tcp=8001", "caller": "--port 8100"}


class FirewallHost(shop.Shop):
    def open(self) -> None:
        self.directory: str = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-firewall-"))
        shell(f"DPKG_DEB_COMPRESSOR_TYPE=none {ROOT}/scripts/package/deb {self.program} {self.directory}")
        self.enter_context(namespaces.own_host())
        self.become_site()
        self.host: shop.Host = shop.Host(self, "front")
        host = self.host
        self.callback(host.discard)
        os.symlink("/dev/null", f"{host.disk}/upper/etc/systemd/system/firewalld.service")
        host.__enter__()
        self.hosts.append(host)
        host.copy(PROGRAMS / "app.py", "/opt/app.py")
        host.copy(f"{self.directory}/mesh-node.deb", "/opt/mesh-node.deb")
        host.run(f"systemctl -q unmask firewalld; dpkg -i /opt/mesh-node.deb; mesh-node bootstrap site --address {host.address}")
        for name, network in NEIGHBOURS.items():
            host.run(f"""ip netns add {name}; ip link add {name} up type veth peer eth0 netns {name}; ip address add {network}.1/24 dev {name}
                ip -n {name} address add {network}.2/24 dev eth0; ip -n {name} link set eth0 up; ip -n {name} route add default via {network}.1""")
        host.add_service("server", 8000)
        host.add_service("caller", 8100)

    def failing_calls(self, by_name: bool, seconds: int = 30) -> list[str]:
        """`by_name` adds the call that only the mesh can make."""
        curl, address = f"curl -sSf -m {seconds}", self.host.address

        def greeting(at: str) -> str:
            return f"timeout {seconds} bash -c 'grep -q server </dev/tcp/{at}/8001'"

        targets = ("pay.outside.test", f"{address}:8000", *["server:8000"] * by_name)
        outside = [f"{curl} {address}:8000", greeting(address), *(f"{curl} {address}:8100/via/{target}" for target in targets)]
        inside = [f"ip netns exec {name} {greeting(f'{network}.1')}" for name, network in NEIGHBOURS.items()]
        inside.append(f"ip netns exec tailscale0 {greeting(address)}")
        with concurrent.futures.ThreadPoolExecutor(len(outside + inside)) as pool:
            calls = [*(pool.submit(shell, call, False) for call in outside), *(pool.submit(self.host.run, call, False) for call in inside)]
        return [call for call, done in zip(outside + inside, calls) if done.result().returncode]

    def attach(self) -> str | None:
        """Attaches both units. Returns the refusal, if any."""
        for unit, ports in UNITS.items():
            done = self.host.run(f"mesh-node attach {unit} --service-account {unit} {ports} --now", check=False)
            if done.returncode:
                return done.stdout
            eventually(lambda: (unit, "healthy") in self.workloads(), f"{unit} is healthy", 60)
        return None

    def workloads(self) -> list[tuple[str, str]]:
        return [(one["serviceAccount"], one["health"]) for one in self.host.json("mesh-node workload list -o json")]

    def restart_units(self) -> None:
        self.host.run(f"""systemctl restart {' '.join(UNITS)}
            for port in 8000 8100; do until ss -Hltn sport $port | grep -q .; do sleep 0.1; done; done""")

    def problem(self) -> str | None:
        found = [one for one in self.host.json("mesh-node top -o json")["problems"] if one["code"] == "capture_blocked"]
        return str(found) if found else None
