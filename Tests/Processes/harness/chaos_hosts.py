"""Hosts with systemd and the package that can be switched off, moved, cut off and filled, and whose nodes have clocks of their own.

The caller has network and mount namespaces of its own.
"""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile

import debian
from mesh import UnixConnection
from paths import APPS, ROOT

NETWORK = "192.0.2"
HTTP_PORT, TCP_PORT = 8080, 7000
STATE_BYTES = 64 << 20
NO_ANSWER = (OSError, http.client.HTTPException, ValueError)
CLOCK_DROP_IN = "[Service]\nEnvironment=LD_PRELOAD=/opt/shifted_clock.so SHIFTED_CLOCK=/var/lib/mesh/clock\n"
APPLICATION_UNIT = """
[Unit]
After=mesh-node.service
[Service]
User=nobody
SupplementaryGroups=mesh
KillMode=mixed
ExecStart=/usr/bin/mesh-node run --service %H --service-account %H --address 127.0.0.1 --port 9000 --port tcp=9001 -- python3 /opt/chaos_app.py %H
[Install]
WantedBy=multi-user.target
"""


def machine(*command):
    subprocess.run(command, check=True)


class Host(debian.DebianHost):
    """Its disk outlives its boots; /var/lib/mesh is a small file system of its own."""

    def __init__(self, site, name, address):
        super().__init__(name, debian.swift_libraries(site.program), disk=f"{site.directory}/{name}")
        self.site, self.address, self.is_on, self.boots = site, address, False, 0
        self.state = f"{self.disk}/state"
        for folder, options in ((self.disk, "mode=755"), (self.state, f"mode=755,size={STATE_BYTES}")):
            os.mkdir(folder)
            machine("mount", "-t", "tmpfs", "-o", options, "tmpfs", folder)
        pathlib.Path(f"{self.state}/clock").write_bytes(bytes(8))

    def install(self):
        self.switch_on()
        for source in (f"{self.site.directory}/mesh-node.deb", f"{self.site.directory}/shifted_clock.so", APPS / "chaos_app.py", APPS / "server.py"):
            self.copy(source, f"/opt/{os.path.basename(source)}")
        self.write("/etc/systemd/system/mesh-node.service.d/clock.conf", CLOCK_DROP_IN)
        self.write("/etc/systemd/system/app.service", APPLICATION_UNIT)
        # The network comes after the boot, and the node's unit waits for it as on any host.
        self.write("/etc/systemd/system/wait-online.service",
                   "[Unit]\nDefaultDependencies=no\nBefore=network-online.target\n[Service]\nType=oneshot\nRemainAfterExit=yes\n"
                   "ExecStart=sh -c 'until ip -4 address show dev eth0 up | grep -q inet; do sleep 0.1; done'\n"
                   "[Install]\nWantedBy=network-online.target\n")
        self.run("dpkg -i /opt/mesh-node.deb; chown mesh:mesh /var/lib/mesh; systemctl enable wait-online; mkdir -p /var/log/journal")

    def has_booted(self):
        """Far enough to be given its network."""
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} ended while it booted")
        if not os.path.exists(f"{self.group}/init.scope"):
            return False
        self.pid = int(subprocess.check_output(["pgrep", "--parent", str(self.process.pid)]))
        return os.path.exists(f"/proc/{self.pid}/root/run/systemd/private")

    def switch_on(self, with_address=True):
        self.__enter__()
        self.is_on, self.boots = True, self.boots + 1
        # The kernel takes its time to remove the interface of the last boot. The hardware address stays, as neighbours remember it.
        self.port = f"{self.name}-{self.boots}"
        machine("ip", "link", "add", self.port, "up", "master", "hosts", "type", "veth",
                "peer", "eth0", "address", f"02:00:00:00:00:{int(self.address.split('.')[3]):02x}", "netns", str(self.pid))
        if with_address:
            self.take_address()

    def take_address(self):
        self.run(f"ip link set eth0 up; ip address add {self.address}/24 dev eth0")

    def switch_off(self):
        """As a power cut does: nobody is told."""
        if self.is_on:
            machine("ip", "link", "delete", self.port)
            self.is_on = False
            self.__exit__()

    def discard(self):
        self.switch_off()
        machine("umount", "--lazy", self.disk)
        os.rmdir(self.disk)

    def plug_into(self, bridge):
        machine("ip", "link", "set", self.port, "master", bridge)

    def set_clock(self, seconds_ahead):
        with open(f"{self.state}/clock", "r+b", buffering=0) as file:
            file.write(struct.pack("q", seconds_ahead))

    @contextlib.contextmanager
    def full_disk(self):
        with contextlib.suppress(OSError), open(f"{self.state}/ballast", "wb", buffering=0) as ballast:
            while True:
                ballast.write(bytes(1 << 16))
        yield
        os.unlink(f"{self.state}/ballast")

    def ask(self, method, path, body=None, timeout=3):
        """Status, answer, and what the node warns of besides."""
        with contextlib.closing(UnixConnection(f"{self.state}/{self.name}/admin.sock", timeout)) as connection:
            connection.request(method, path, json.dumps(body) if body is not None else None)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or b"null"), response.getheader("warning")

    def get(self, path):
        status, answer, _ = self.ask("GET", path)
        if status != 200:
            raise ValueError(f"{path}: {status} {answer}")
        return answer

    def failure_of_call(self, other):
        """None when a request through this host's gateway is answered by the application of the other."""
        try:
            with contextlib.closing(http.client.HTTPConnection(self.address, HTTP_PORT, timeout=10)) as connection:
                connection.request("GET", "/", headers={"Host": f"{other.name}.test"})
                response = connection.getresponse()
                answer = (response.status, response.read().decode())
        except NO_ANSWER as error:
            answer = repr(error)
        return None if answer == (200, other.name) else f"a call from {self.name} to {other.name} gets {answer}"

    def report(self):
        if not self.is_on:
            return f"---- {self.name} is switched off"
        script = "mesh-node status; mesh-node members; mesh-node roles; journalctl -n 40 -o short-precise -u mesh-node -u app | cut -c 8-400"
        return f"---- {self.name}\n" + self.run(f"set +e; {script}", check=False).stdout


class ChaosNetwork(contextlib.ExitStack):
    """Two bridges, `hosts` and `apart`, and the package. This process is at the first."""

    def __init__(self, program, package=None):
        """`package` is a finished one, to install instead of the program's."""
        super().__init__()
        self.package = package
        self.program, self.hosts, self.names, self.last_address = program, [], 0, 10

    def __enter__(self):
        super().__enter__()
        self.directory = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-chaos-"))
        self.callback(lambda: [self.discard(host) for host in list(self.hosts)])
        if self.package:
            shutil.copy(self.package, f"{self.directory}/mesh-node.deb")
        else:
            subprocess.run([ROOT / "scripts/package/deb", self.program, self.directory], check=True, stdout=subprocess.DEVNULL,
                           env={**os.environ, "DPKG_DEB_COMPRESSOR_TYPE": "none"})
        machine(shutil.which("cc") or "clang", "-shared", "-fPIC", "-O2", "-o", f"{self.directory}/shifted_clock.so", APPS / "shifted_clock.c")
        for bridge in ("hosts", "apart"):
            machine("ip", "link", "add", bridge, "address", "02:00:00:00:00:01", "up", "type", "bridge")
        machine("ip", "address", "add", f"{NETWORK}.1/24", "dev", "hosts")
        return self

    def new_address(self):
        self.last_address = self.last_address + 1 if self.last_address < 254 else 11
        address = f"{NETWORK}.{self.last_address}"
        return self.new_address() if any(host.address == address for host in self.hosts) else address

    def new_host(self):
        self.names += 1
        host = Host(self, f"n{self.names}", self.new_address())
        self.hosts.append(host)
        host.install()
        return host

    def discard(self, host):
        self.hosts.remove(host)
        host.discard()
