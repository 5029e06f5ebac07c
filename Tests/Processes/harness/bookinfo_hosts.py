"""Debian hosts with systemd and the package that run Bookinfo, lose their power and boot again."""

from __future__ import annotations

import collections
import contextlib
import http.client
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any

import debian
from load import Load
from mesh import eventually
from steady_load import GATEWAY_PORT

NETWORK = "192.0.2"
PORTS = {"productpage": 9081, "details": 9082, "reviews": 9083, "ratings": 9084}
NETWORK_UNIT = """
[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'until ip link set eth0 up; do sleep 0.05; done; ip address add {address}/24 dev eth0'
[Install]
WantedBy=multi-user.target network-online.target
"""
APPLICATION_UNIT = """
[Unit]
Wants=mesh-node.service
After=mesh-node.service
[Service]
User=nobody
ExecStart=/usr/bin/mesh-node run --service {name} --service-account {name} --version {version} --port {port} --service-port 9080 \
    --address 127.0.0.1 --health-path /health -- /opt/BookinfoDemo {name} --version {version} --port {port} --address 127.0.0.1
Restart=always
RestartSec=1
KillMode=mixed
[Install]
WantedBy=multi-user.target
"""


class Host(debian.DebianHost):
    """It has its network before its services start, and keeps its files over a reboot."""

    def __init__(self, number: int, libraries: str, disk: str) -> None:
        super().__init__(f"n{number}", libraries, disk)
        self.number, self.address = number, f"{NETWORK}.{10 + number}"
        self.services = [name for index, name in enumerate(PORTS) if index != 1 + number % 3]
        self.is_plugged = False
        self.power = contextlib.ExitStack()

    def has_booted(self) -> bool:
        if not self.is_plugged and os.path.exists(f"{self.group}/init.scope"):
            init = subprocess.check_output(["pgrep", "--parent", str(self.process.pid)], text=True).strip()
            subprocess.run(["ip", "link", "add", self.name, "up", "master", "hosts", "type", "veth", "peer", "eth0",
                            "address", f"02:00:00:00:00:{self.number:02x}", "netns", init], check=True)
            self.is_plugged = True
        return (self.is_plugged or self.process.poll() is not None) and super().has_booted()

    def boot(self) -> None:
        self.power.enter_context(self)

    def cut_power(self) -> None:
        """The cable goes first: the kernel would close the connections of the processes that end."""
        subprocess.run(["ip", "link", "delete", self.name], check=True)
        self.is_plugged = False
        self.power.close()

    def shut_down(self) -> None:
        self.run(f"systemctl stop {' '.join(self.services)} mesh-node")
        self.cut_power()

    def ask(self, command: str) -> Any:
        """None while the node does not answer."""
        done = self.run(f"mesh-node {command} -o json 2>/dev/null", check=False)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def page_fault(self, last_part: str = "of 5 stars") -> str | None:
        """What is wrong with the product page at this host's gateway."""
        try:
            with contextlib.closing(http.client.HTTPConnection(self.address, GATEWAY_PORT, timeout=30)) as connection:
                connection.request("GET", "/productpage")
                response = connection.getresponse()
                page = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return f"{self.name}: {error!r}"
        if response.status != 200:
            return f"{self.name}: {response.status} {page[:200]}"
        return None if "unavailable" not in page and last_part in page else f"{self.name}: a part of the page is missing"


class BookinfoHosts(contextlib.ExitStack):
    def __init__(self, program: str) -> None:
        super().__init__()
        self.program = os.path.abspath(program)
        self.folder = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-replacement-"))
        self.hosts: list[Host] = []
        self.lost: list[Host] = []
        self.faults: list[str | None] = []
        self.client = Load(self.ask_for_page, pause=0.05)
        self.callback(self.client.ended.set)

    def install(self) -> Host:
        disk = tempfile.mkdtemp(dir=self.folder)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", disk], check=True)
        self.callback(subprocess.run, ["umount", disk], check=True)
        host = Host(len(self.hosts + self.lost) + 1, debian.swift_libraries(self.program), disk)
        self.push(host.power)
        host.boot()
        host.write("/etc/systemd/system/network.service", NETWORK_UNIT.format(address=host.address))
        host.copy(f"{self.folder}/mesh-node.deb", "/opt/mesh-node.deb")
        host.copy(os.path.join(os.path.dirname(self.program), "BookinfoDemo"), "/opt/BookinfoDemo")
        host.run("systemctl enable --now network; apt-get install -y --no-install-recommends /opt/mesh-node.deb; rm /opt/mesh-node.deb")
        return host

    def deploy(self, host: Host) -> None:
        for name in host.services:
            unit = APPLICATION_UNIT.format(name=name, version="v2" if name == "reviews" else "v1", port=PORTS[name])
            host.write(f"/etc/systemd/system/{name}.service", unit)
        host.run("mesh-node workload grant-user nobody " + " ".join(f"--service {name} --service-account {name}" for name in host.services))
        host.run(f"systemctl enable --now {' '.join(host.services)}")

    def await_workloads(self, hosts: list[Host]) -> None:
        """Until each of these hosts is ready, and sees their workloads and no others as healthy."""
        expected = {(name, host.name) for host in hosts for name in host.services}

        def sees_them(host: Host) -> bool:
            healthy = {(service["name"], endpoint["node"]) for service in host.ask("services") or []
                       for endpoint in service["endpoints"] if endpoint["health"] == "healthy"}
            return healthy == expected and (host.ask("status") or {}).get("ready", False)

        eventually(lambda: all(map(sees_them, hosts)), f"{', '.join(host.name for host in hosts)} see each other's workloads", 120)

    def await_voters(self) -> None:
        def agrees(host: Host) -> bool:
            return sorted(host.ask("status")["consensus"]["voters"]) == [host.name for host in self.hosts]

        eventually(lambda: all(map(agrees, self.hosts)), "the three hosts vote", 120)

    def ask_for_page(self) -> None:
        """Asks the gateways of the hosts in turn, also while they are away."""
        # A request counts for the span of `serving` in which it began.
        faults = self.faults
        hosts = list(self.hosts)
        faults.append(hosts[len(faults) % len(hosts)].page_fault())

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        """Asserts that every page is whole, from when the workloads of all hosts run to the end of the block."""
        self.await_workloads(self.hosts)
        faults = self.faults = []
        yield
        goal = len(faults) + 12
        eventually(lambda: len(faults) >= goal, "pages are served", 120)
        failed = collections.Counter(filter(None, faults))
        print(f"       {len(faults)} pages, {sum(failed.values())} failed")
        assert not failed, failed.most_common(5)

    def logs(self) -> str:
        return "\n".join(host.run("journalctl -n 25 -o short-precise -u mesh-node; mesh-node status", check=False).stdout
                         for host in self.hosts if host.is_plugged)
