"""Two hosts with applications that answer with their names, a captured caller, a caller with a proxy, and gateways."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import http.client
import random
import select
import socket
import socketserver

from mesh import eventually
from server import RawServer
from site_network import inside
from two_hosts import CLOSED, N1, OUTSIDE, WEB_USER, TwoHosts, as_user, open_tunnel

# Service, version, node and port. Clients call that port as 80; it has no declared protocol. The next is declared as TCP.
APPLICATIONS: list[tuple[str, str, str, int]] = [
    ("api", "v1", "n1", 9000), ("api", "v2", "n2", 9000), ("db", "v1", "n2", 9010), ("mail", "v1", "n1", 9020), ("guard", "v1", "n1", 9030),
]
WEB_PORT: int = 9040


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


class ExplainLab(TwoHosts):
    def __init__(self, program: str) -> None:
        super().__init__(program, scrapers=[OUTSIDE])
        # The name of what listens at an address and port.
        self.listening: dict[tuple[str, int], str] = {}
        self.proxy: tuple[str, int] = ("", 0)

    def open(self) -> None:
        self.make_hosts()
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
                                             for one in self.json("workload", "list", node=node)) > len(APPLICATIONS), "all are healthy", 120)
        for service, *_ in APPLICATIONS:
            eventually(lambda service=service: self.virtual_address(service), f"{service} has an address", 120)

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

    def make_without_mesh(self, call: Call, address: str) -> str | int:
        """The same call from a program of n1 that is no workload."""
        with contextlib.suppress(ConnectionError):
            with inside("n1"):
                connection = socket.create_connection((address, call.port), timeout=60)
            with connection:
                return ask(connection, call, call.path)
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
