"""A small mesh under light traffic in which things can be broken, and the four views that say what is wrong with it."""

from __future__ import annotations

import contextlib
import functools
import http.client
import json
import os
import pathlib
import re
import resource
import shutil
import socket
import struct
import subprocess
import tempfile
import threading
import urllib.parse
from collections.abc import Callable, Iterator, Mapping

from load import HANGING_CALLS, Load
from mesh import Mesh, eventually
from objects import GATEWAY, GATEWAY_PORT, document
from server import RawServer

APP_PORT: int = 9001
OK: bytes = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok"
TO_APP: dict = {"route": [{"destination": {"host": "app"}}]}
Behaviour = Callable[[socket.socket], None]


def answering(response: bytes) -> Behaviour:
    return lambda connection: connection.sendall(response)


def with_status(status: int, body: str = "", kind: str = "text/plain") -> Behaviour:
    return answering(f"HTTP/1.1 {status} -\r\ncontent-type: {kind}\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())


def route(*rules: dict) -> dict:
    return document("VirtualService", "app", {"hosts": ["*"], "gateways": ["edge"], "http": list(rules)})


class FaultyServer(RawServer):
    """Does what `behaviour` says each time that a client has sent something."""

    # When it stops accepting, its queue fills as soon as that of a usual application.
    request_queue_size: int = 128

    def __init__(self, address: tuple[str, int], behaviour: Behaviour) -> None:
        self.behaviour: Behaviour = behaviour
        # Reads the connection itself.
        self.takes_over: Behaviour | None = None
        self.clients: set[socket.socket] = set()
        super().__init__(address, self.behave)

    def behave(self, connection: socket.socket) -> None:
        self.clients.add(connection)
        with contextlib.suppress(OSError):
            if self.takes_over:
                self.takes_over(connection)
            while connection.recv(65536):
                self.behaviour(connection)
        self.clients.discard(connection)

    def stop(self) -> None:
        super().stop()
        self.hang_up()

    def hang_up(self) -> None:
        for client in list(self.clients):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)


def build_library(name: str, path: str) -> str:
    source = pathlib.Path(__file__).parents[1] / "apps" / name
    subprocess.run([shutil.which("cc") or "clang", "-shared", "-fPIC", "-O2", "-o", path, source], check=True)
    return path


@functools.cache
def clock_library() -> str:
    return build_library("shifted_clock.c", f"{tempfile.gettempdir()}/mesh-shifted-clock-{os.getpid()}.so")


class FaultLab(Mesh):
    """The gateway of n1 and the workload `web` call `app`, which runs on the last node."""

    def __init__(self, program: str, nodes: int) -> None:
        super().__init__(program, nodes=nodes, start_options=["--threads", "1"])
        self.last: str = f"n{nodes}"
        self.asked: str = "n1"
        self.load = Load(self.make_call, pause=0.2, at_once=HANGING_CALLS)
        self.ended: threading.Event = self.load.ended
        self.call: Callable[[], object] = self.through_gateway
        self.passed: int = 0
        self.at_end.callback(lambda: self.kill(*self.processes))
        self.at_end.callback(self.ended.set)
        self.configure(keySetHosts=[self.address], moduleHosts=[self.address])

    def serve(self, port: int, behaviour: Behaviour | None = None, node: str = "n1") -> FaultyServer:
        self.servers.append(FaultyServer((self.addresses[node], port), behaviour or answering(OK)))
        return self.servers[-1]

    def open(self) -> None:
        """Returns when calls pass."""
        self.start()
        self.app: FaultyServer = self.serve(APP_PORT, node=self.last)
        self.run("app", APP_PORT, [], self.last)
        self.apply(GATEWAY, route(TO_APP))
        self.await_healthy("app")
        self.load.start()
        eventually(lambda: self.passed, "a call passes", 120)

    def await_good_time(self) -> None:
        """Returns when enough calls have passed for the node to know what is usual."""
        eventually(lambda: self.passed >= 100, "calls pass for a while", 120)

    def await_healthy(self, name: str, endpoints: int = 1) -> None:
        def healthy() -> int:
            return sum(one["health"] == "healthy" for service in self.json("services") if service["name"] == name for one in service["endpoints"])

        eventually(lambda: healthy() >= endpoints, f"{name} is healthy", 120)

    # The host of n1

    def stallable(self) -> list[str]:
        """What stands before a command on which `stalled` has an effect."""
        library = build_library("stalls.c", f"{self.directory}/stalls.so")
        return ["env", f"LD_PRELOAD={library}", f"STALLED={self.directory}/stalled"]

    @contextlib.contextmanager
    def stalled(self, name: str) -> Iterator[None]:
        """Event loops and files with this in their name stand still."""
        os.symlink(name, f"{self.directory}/stalled")
        yield
        os.remove(f"{self.directory}/stalled")

    def open_files(self) -> int:
        return len(os.listdir(f"/proc/{self.processes['n1'].pid}/fd"))

    def limit_files(self, count: int) -> int:
        """Returns the limit before."""
        pid = self.processes["n1"].pid
        return resource.prlimit(pid, resource.RLIMIT_NOFILE, (count, resource.prlimit(pid, resource.RLIMIT_NOFILE)[1]))[0]

    # Clocks

    def shifted(self, name: str, seconds: int = 0) -> list[str]:
        """What stands before a command whose wall clock `shift` can set."""
        self.shift(name, seconds)
        return ["env", f"LD_PRELOAD={clock_library()}", f"SHIFTED_CLOCK={self.directory}/{name}.clock"]

    def shift(self, name: str, seconds: int) -> None:
        with os.fdopen(os.open(f"{self.directory}/{name}.clock", os.O_RDWR | os.O_CREAT), "wb") as file:
            file.write(struct.pack("q", seconds))

    def certificate(self, days_ago: int = 0, days: int = 90) -> dict[str, str]:
        key, chain = f"{self.directory}/tls.key", f"{self.directory}/tls.crt"
        subprocess.run([*self.shifted("openssl", -86400 * days_ago), "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                        "-nodes", "-subj", "/CN=a.test", "-days", str(days), "-keyout", key, "-out", chain], check=True, capture_output=True)
        return {"tls.key": pathlib.Path(key).read_text(), "tls.crt": pathlib.Path(chain).read_text()}

    # Calls

    def make_call(self) -> None:
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.passed += self.call() == 200

    def through_gateway(self, path: str = "/", headers: Mapping[str, str] = {}, timeout: float = 30) -> int:
        return self.get((self.address, GATEWAY_PORT), path, headers, timeout)

    def from_web(self, url: str) -> None:
        """From now on the workload `web` calls this URL instead."""
        said = pathlib.Path(self.directory, "proxy")
        self.spawn("web", self.command_line("n1", "run", "--service", "web")
                   + ["--", "sh", "-c", f"echo $http_proxy > {said}; while kill -0 $PPID; do sleep 1; done"])
        proxy = urllib.parse.urlsplit(eventually(lambda: said.exists() and said.read_text().strip(), "web has a proxy", 120))
        self.call = lambda: self.get((proxy.hostname, proxy.port), url)

    @staticmethod
    def get(address: tuple[str, int], target: str, headers: Mapping[str, str] = {}, timeout: float = 30) -> int:
        with contextlib.closing(http.client.HTTPConnection(*address, timeout=timeout)) as connection:
            connection.request("GET", target, headers=dict(headers))
            response = connection.getresponse()
            response.read()
            return response.status

    @contextlib.contextmanager
    def behaving(self, behaviour: Behaviour) -> Iterator[None]:
        self.app.behaviour = behaviour
        yield
        self.app.behaviour = answering(OK)

    @contextlib.contextmanager
    def routed(self, *rules: dict) -> Iterator[None]:
        self.apply(route(*rules))
        yield
        self.apply(route(TO_APP))

    # Views

    def top(self) -> str:
        return self.command("top", "--once", node=self.asked, check=False)

    def codes(self) -> dict[str, list[str]]:
        """By view. `check` also has notes that are no problems."""
        listed = self.json("top", node=self.asked)["problems"]
        checks = json.loads(self.attempt("check", "-o", "json", node=self.asked).stdout)
        return {
            "top": [problem["code"] for problem in listed], "check": [line["code"] for line in checks if "code" in line],
            "dashboard": [problem["code"] for problem in self.dashboard()["problems"]], "metric": self.metric_codes(),
        }

    def metric_codes(self) -> list[str]:
        codes = []
        for node in self.addresses:
            with contextlib.suppress(OSError):
                codes += re.findall(r'^mesh_problems\{code="(\w+)"', self.metrics(node), re.MULTILINE)
        return codes

    def dashboard(self) -> dict:
        url = urllib.parse.urlsplit(self.json("dashboard", node=self.asked)["url"])
        with contextlib.closing(http.client.HTTPConnection(url.hostname, url.port, timeout=60)) as connection:
            connection.request("POST", "/api/session", json.dumps(url.fragment.rpartition("=")[2]), {"content-type": "application/json"})
            response = connection.getresponse()
            session = {"cookie": response.getheader("set-cookie").partition(";")[0], "x-mesh-session": json.load(response)["key"]}
            connection.request("GET", "/api/now", headers=session)
            return json.load(connection.getresponse())
