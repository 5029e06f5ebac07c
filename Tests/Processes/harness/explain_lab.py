"""Two hosts with applications that answer with their names, a captured caller, a caller with a proxy, and gateways.

This process is every client and server. It enters a host's network to make a socket there, and is itself a third host outside the mesh,
with the name server. The caller has `own_host`.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import http.client
import pathlib
import pwd
import random
import select
import socket
import socketserver
import struct
import subprocess
import threading
from collections.abc import Iterator

import namespaces
from mesh import Mesh, eventually
from server import RawServer
from site_network import inside

NETWORK: str = "192.0.2"
N1, N2, OUTSIDE = f"{NETWORK}.1", f"{NETWORK}.2", f"{NETWORK}.99"
HOSTS_FILE: dict[str, str] = {"localhost": "127.0.0.1", "h1": N1, "h2": N2}
ZONE: dict[str, str] = {"h1.test": N1, "h2.test": N2, "www.test": OUTSIDE}
# Service, version, node and port. Clients call that port as 80; it has no declared protocol. The next is declared as TCP.
APPLICATIONS: list[tuple[str, str, str, int]] = [
    ("api", "v1", "n1", 9000), ("api", "v2", "n2", 9000), ("db", "v1", "n2", 9010), ("mail", "v1", "n1", 9020), ("guard", "v1", "n1", 9030),
]
# Of the captured workload `web`, which is all that this user does on n1.
WEB_USER, WEB_PORT = "www-data", 9040
CLOSED: str = "closed"


@dataclasses.dataclass(frozen=True)
class Call:
    """`caller` is `web`, `cli`, or the port of a gateway."""

    caller: str | int
    scheme: str
    host: str
    port: int
    path: str = "/"
    method: str = "GET"
    headers: tuple[tuple[str, str], ...] = ()

    @property
    def question(self) -> list[str]:
        sender = ["--gateway" if isinstance(self.caller, int) else "--from", str(self.caller)]
        if self.scheme != "http":
            return [*sender, f"{self.scheme}://{self.host}:{self.port}"]
        return [*sender, *(f"--header={name}={value}" for name, value in self.headers), self.method, f"http://{self.host}:{self.port}{self.path}"]


def answer_with(name: bytes, connection: socket.socket) -> None:
    """Answers a request, or any other line, with the name."""
    lines = connection.makefile("rb")
    while (line := lines.readline()).endswith(b" HTTP/1.1\r\n"):
        while lines.readline().strip():
            pass
        connection.sendall(b"HTTP/1.1 200 OK\r\nx-reached: %s\r\ncontent-length: 0\r\n\r\n" % name)
    if line:
        connection.sendall(name + b"\n")


class DatagramApplication(socketserver.DatagramRequestHandler):
    def handle(self) -> None:
        self.wfile.write(self.server.name.encode())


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


def ask(connection: socket.socket, call: Call, target: str) -> str | int:
    """The name of the application that is reached, or else the status, or CLOSED."""
    if call.scheme == "tcp":
        connection.sendall(b"\0who\n")
        with connection.makefile("rb") as answer:
            return answer.readline().decode().strip() or CLOSED
    client = http.client.HTTPConnection(call.host, call.port)
    client.sock = connection
    client.request(call.method, target, headers=dict(call.headers))
    with client.getresponse() as response:
        return response.getheader("x-reached") or response.status


def open_tunnel(connection: socket.socket, authority: str) -> tuple[int, str]:
    """The status, and the text of a refusal."""
    connection.sendall(f"CONNECT {authority} HTTP/1.1\r\nhost: {authority}\r\n\r\n".encode())
    with http.client.HTTPResponse(connection) as response:
        response.begin()
        return response.status, "" if response.status == 200 else response.read().decode()


class ExplainLab(Mesh):
    def __init__(self, program: str) -> None:
        super().__init__(program, start_options=["--workers", "1"], network=NETWORK)
        self.prefixes = {node: ["nsenter", f"--net=/run/netns/{node}"] for node in self.addresses}
        # The name of what listens at an address and port.
        self.listening: dict[tuple[str, int], str] = {}
        self.asked_names: list[str] = []
        self.proxy: tuple[str, int] = ("", 0)

    def open(self) -> None:
        self.make_hosts()
        self.serve_datagrams(socketserver.UDPServer((OUTSIDE, 53), NameServer), "names").asked = self.asked_names
        self.listen("outside", OUTSIDE, 9000)
        self.start()
        for service, version, node, port in APPLICATIONS:
            with inside(node):
                self.listen(f"default/{service}-{version}", self.addresses[node], port)
            self.run(service, port, None, node, ["--version", version, "--service-port", "80", "--port", f"tcp={port + 1}", "--service-account", service])
        with inside("n1"):
            self.listen("default/web-v1", N1, WEB_PORT)
        self.run("web", WEB_PORT, None, "n1", ["--service-account", "web", "--capture", "host", "--user", WEB_USER])
        self.proxy = self.run_caller("cli", "n1")
        for node in self.addresses:
            eventually(lambda node=node: sum(one["health"] == "healthy" and one.get("service") in ("api", "db", "mail", "guard", "web")
                                             for one in self.json("workloads", node=node)) > len(APPLICATIONS), "all are healthy", 120)
        for service, *_ in APPLICATIONS:
            eventually(lambda service=service: self.virtual_address(service), f"{service} has an address", 120)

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

    def serve_datagrams(self, server: socketserver.UDPServer, name: str) -> socketserver.UDPServer:
        server.name = name
        self.at_end.enter_context(server)
        self.at_end.callback(server.shutdown)
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        return server

    def listen(self, name: str, address: str, port: int) -> None:
        for number in (port, port + 1):
            self.servers.append(RawServer((address, number), functools.partial(answer_with, name.encode())))
            self.listening[address, number] = name
        self.serve_datagrams(socketserver.UDPServer((address, port + 1), DatagramApplication), name)

    def virtual_address(self, name: str) -> str | None:
        """As `web` resolves the name."""
        with inside("n1"), as_user(WEB_USER), contextlib.suppress(OSError):
            return socket.gethostbyname(name.encode())
        return None

    def explain(self, call: Call) -> dict:
        return self.json("explain", *call.question)["explanation"]

    def connect_to_proxy(self) -> socket.socket:
        with inside("n1"):
            return socket.create_connection(self.proxy, timeout=60)

    def make(self, call: Call) -> str | int:
        """The name of the application that is reached, or else the status, or CLOSED."""
        try:
            if call.scheme == "udp":
                return self.send_datagram(call.port)
            if call.caller == "cli":
                with self.connect_to_proxy() as connection:
                    if call.scheme == "tcp" and open_tunnel(connection, f"{call.host}:{call.port}")[0] != 200:
                        return CLOSED
                    return ask(connection, call, f"http://{call.host}:{call.port}{call.path}")
            if call.caller == "web":
                with inside("n1"), as_user(WEB_USER):
                    # The C library would always put the same address of a headless service first.
                    address, port = random.choice(socket.getaddrinfo(call.host.encode(), call.port, socket.AF_INET, socket.SOCK_STREAM))[4]
                    connection = socket.create_connection((address.encode(), port), timeout=60)
            else:
                connection = socket.create_connection((N1, call.caller), timeout=60)
            with connection:
                return ask(connection, call, call.path)
        except TimeoutError:
            raise
        except (OSError, http.client.HTTPException):
            return CLOSED

    def send_datagram(self, port: int) -> str:
        """Silence proves nothing, so the gateway has to count the datagram as dropped."""
        def dropped() -> float:
            return self.metric("mesh_udp_dropped_total")

        def outcome() -> str | None:
            if select.select([client], [], [], 0.1)[0]:
                return client.recv(100).decode()
            return CLOSED if dropped() > before else None

        before = dropped()
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.connect((N1, port))
            client.send(b"who")
            return eventually(outcome, "the datagram is answered or dropped", 60)
