"""Two hosts on a bridge, each with a node.

This process is every client and server. It enters a host's network to make a socket there, and is itself a third host outside the mesh,
with the name server. The caller has `own_host`.
"""

from __future__ import annotations

import contextlib
import http.client
import pathlib
import pwd
import socket
import socketserver
import struct
import subprocess
import threading
from collections.abc import Iterator

import namespaces
from mesh import Mesh

NETWORK: str = "192.0.2"
N1, N2, OUTSIDE = f"{NETWORK}.1", f"{NETWORK}.2", f"{NETWORK}.99"
HOSTS_FILE: dict[str, str] = {"localhost": "127.0.0.1", "h1": N1, "h2": N2}
ZONE: dict[str, str] = {"h1.test": N1, "h2.test": N2, "www.test": OUTSIDE}
# The captured workload `web` is all that this user does.
WEB_USER: str = "www-data"
CLOSED: str = "closed"


class NameServer(socketserver.DatagramRequestHandler):
    def handle(self) -> None:
        head, labels = self.rfile.read(12), []
        while length := self.rfile.read(1)[0]:
            labels.append(self.rfile.read(length).decode().lower())
        kind, name = self.rfile.read(4)[:2], ".".join(labels)
        self.server.asked.append(name)
        record = struct.pack("!HHHIH", 0xC00C, 1, 1, 60, 4) + socket.inet_aton(ZONE[name]) if name in ZONE and kind == b"\0\1" else b""
        counts = struct.pack("!5H", 0x8180 if name in ZONE else 0x8183, 1, bool(record), 0, 0)
        self.wfile.write(head[:2] + counts + self.packet[12:self.rfile.tell()] + record)


@contextlib.contextmanager
def as_user(name: str) -> Iterator[None]:
    """The sockets that this thread makes belong to the user. Give host names as bytes: the user may be unable to load the codec for text."""
    namespaces.LIBC.setfsuid(pwd.getpwnam(name).pw_uid)
    try:
        yield
    finally:
        namespaces.LIBC.setfsuid(0)


def open_tunnel(connection: socket.socket, authority: str) -> tuple[int, str]:
    """The status, and the text of a refusal."""
    connection.sendall(f"CONNECT {authority} HTTP/1.1\r\nhost: {authority}\r\n\r\n".encode())
    with http.client.HTTPResponse(connection) as response:
        response.begin()
        return response.status, "" if response.status == 200 else response.read().decode()


class TwoHosts(Mesh):
    def __init__(self, program: str, **options: object) -> None:
        super().__init__(program, start_options=["--threads", "1"], network=NETWORK, **options)
        self.prefixes = {node: ["nsenter", f"--net=/run/netns/{node}"] for node in self.addresses}
        self.asked_names: list[str] = []

    def make_hosts(self) -> None:
        files = {"hosts": "".join(f"{address} {name}\n" for name, address in HOSTS_FILE.items()), "resolv.conf": f"nameserver {OUTSIDE}\n",
                 "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n"}
        script = f"ip link add hosts address 02:00:00:00:00:99 up type bridge; ip address add {OUTSIDE}/24 dev hosts\n"
        for name, text in files.items():
            path = pathlib.Path(self.directory, name)
            path.write_text(text)
            path.chmod(0o644)
            script += f"mount --bind {path} /etc/{name}\n"
        for node, address in self.addresses.items():
            script += f"""ip netns add {node}; ip link add {node} type veth peer name eth0 netns {node}; ip link set {node} master hosts up
                ip -n {node} address add {address}/24 dev eth0; ip -n {node} link set lo up; ip -n {node} link set eth0 up\n"""
        subprocess.run(["sh", "-ec", script], check=True)
        self.serve_datagrams(socketserver.UDPServer((OUTSIDE, 53), NameServer), "names").asked = self.asked_names

    def serve_datagrams(self, server: socketserver.UDPServer, name: str) -> socketserver.UDPServer:
        server.name = name
        self.at_end.enter_context(server)
        self.at_end.callback(server.shutdown)
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        return server
