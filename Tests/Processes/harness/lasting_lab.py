"""Two or three nodes, and connections through them that stay open."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import socket
import subprocess

from mesh import Mesh, eventually, has_ended
from server import RawServer, echo

DATABASE_PORT: int = 5432
CHECK_PORT: int = 8008


class Session:
    """A connection to an echo server that first says its name."""

    def __init__(self, place: tuple[str, int]) -> None:
        self.socket: socket.socket = socket.create_connection(place, 120)
        self.server: str = self.read().decode()

    def read(self) -> bytes:
        with contextlib.suppress(ConnectionError):
            return self.socket.recv(100)
        return b""

    def works(self, data: bytes = b"x") -> bool:
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(data)
            return self.socket.recv(len(data), socket.MSG_WAITALL) != b""
        return False

    def has_ended(self) -> bool:
        return bool(select.select([self.socket], [], [], 0)[0]) and self.read() == b""


class LastingLab(Mesh):
    """The workload `client` of n1 has forwarded ports to services."""

    FORWARDS: dict[str, int] = {"pg": 15430, "db": 15431, "db-replicas": 15432, "web": 15433}

    def __init__(self, program: str, nodes: int = 2) -> None:
        super().__init__(program, nodes=nodes, start_options=["--threads", "1"], reloads=True)
        self.sessions: list[Session] = []
        self.replaced: list[int] = []
        self.primary: str = "n2"
        self.at_end.callback(self.end_sessions)

    def end_sessions(self) -> None:
        for session in self.sessions:
            session.socket.close()
        for pid in self.replaced:
            if not has_ended(pid):
                os.kill(pid, signal.SIGKILL)

    def open(self) -> None:
        self.start()
        forwards = [f"--forward={port}={name}:{80 if name == 'web' else DATABASE_PORT}" for name, port in self.FORWARDS.items()]
        self.spawn("client", self.command_line("n1", "run", "--service", "client", "--service-account", "client", *forwards))

    def run_database(self, node: str, *options: str) -> subprocess.Popen:
        def greet(connection: socket.socket) -> None:
            connection.sendall(node.encode())
            echo(connection)

        def check(connection: socket.socket) -> None:
            is_passing = (b"/primary" in connection.recv(1000)) == (self.primary == node)
            connection.sendall(b"HTTP/1.1 %d -\r\ncontent-length: 0\r\n\r\n" % (200 if is_passing else 503))

        self.servers += [RawServer((self.addresses[node], port), serve) for port, serve in ((DATABASE_PORT, greet), (CHECK_PORT, check))]
        return self.run("pg", DATABASE_PORT, [], node, ["--protocol", "tcp", "--service-account", "pg", *options])

    def place(self, service: str) -> tuple[str, int]:
        return self.addresses["n1"], self.FORWARDS[service]

    def session(self, service: str = "pg", to: str = "n2") -> Session:
        """Tries until a connection reaches that node's database."""
        def reaches() -> bool:
            with contextlib.suppress(ConnectionError):
                self.sessions.append(Session(self.place(service)))
                if self.sessions[-1].server == to:
                    return True
                self.sessions.pop().socket.close()
            return False

        eventually(reaches, f"{service} leads to {to}", 120)
        return self.sessions[-1]

    def reload(self, node: str, *options: str) -> int:
        """Returns the process that was replaced. Until that has reported, other nodes may still open sessions through it."""
        self.replaced.append(old := self.json("node", "reload", *options, node=node)["previousProcess"])
        eventually(lambda: has_ended(old) or self.old_processes(node).get(old) is not None, "the old process takes no new session", 120)
        return old

    def old_processes(self, node: str) -> dict[int, int | None]:
        """With their connections."""
        return {one["process"]: one.get("connections") for one in self.json("status", node=node)["replacedProcesses"]}
