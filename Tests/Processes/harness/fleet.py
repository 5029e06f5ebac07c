"""Hundreds of mesh-node processes on loopback addresses, for measurements. The first three share a cluster file; the others join by token.

Nodes are asked over their admin sockets and watched through /proc, so that measuring costs them little. Only what every release offers is used.
"""

from __future__ import annotations

import contextlib
import http.client
import itertools
import json
import re
import shutil
import socket
import sqlite3
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from process_costs import cpu_seconds

FOUNDERS: int = 3
AT_ONCE: int = 8
WORKLOADS: int = 3
APPLICATION_PORT: int = 9000
LINK_PORT: int = 15010
# Each apply changes something.
TIMEOUTS: Iterator[int] = itertools.count(10)


class AdminConnection(http.client.HTTPConnection):
    def __init__(self, path: Path) -> None:
        super().__init__("mesh", timeout=30)
        self.path: Path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self.path))


class Node:
    def __init__(self, fleet: Fleet, number: int) -> None:
        self.program: str = fleet.program
        self.number: int = number
        self.name: str = f"n{number + 1:04}"
        self.address: str = f"127.2.{number // 250}.{number % 250 + 1}"
        self.home: Path = fleet.directory if number < FOUNDERS else fleet.directory / self.name
        self.data: Path = self.home / ".mesh" / self.name
        self.log: Path = fleet.directory / f"{self.name}.log"
        self.token: Path = fleet.token
        self.process: subprocess.Popen[bytes] | None = None
        self.ended_cpu: float = 0
        self.registrations: list[AdminConnection | http.client.HTTPResponse] = []
        self.outbound_port: int = 0

    def arguments(self, *words: str) -> list[str]:
        return [self.program, *words, "--config", str(self.home / "cluster.json"), "--node", self.name]

    def command(self, *words: str) -> str:
        done = subprocess.run(self.arguments(*words), cwd=self.home, capture_output=True, text=True, timeout=90)
        if done.returncode != 0:
            raise RuntimeError(f"mesh-node {words[0]}: {(done.stderr or done.stdout).strip()[:200]}")
        return done.stdout

    def start(self) -> None:
        self.home.mkdir(exist_ok=True)
        joining = [] if (self.home / "cluster.json").exists() else ["--token", f"@{self.token}", "--address", self.address]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.arguments("start", "--threads", "1", *joining), cwd=self.home, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def ask(self, path: str, body: Any = None) -> Any:
        """None while the node gives no answer."""
        with contextlib.closing(AdminConnection(self.data / "admin.sock")) as connection:
            try:
                connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body))
                response = connection.getresponse()
                return json.load(response) if response.status == 200 else None
            except (OSError, ValueError, http.client.HTTPException):
                return None

    def members(self) -> list[dict[str, Any]]:
        return self.ask("/v1/members") or []

    def is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} has ended: {self.log.read_text(errors='replace').strip().splitlines()[-1:]}")
        return bool((self.ask("/v1/status") or {}).get("ready"))

    def service(self, place: int) -> str:
        """Five nodes have the same services."""
        return f"s{self.number // 5}-{place}"

    def begin_registration(self, service: str) -> AdminConnection:
        """The workload lasts as long as the connection."""
        request = {
            "service": service, "serviceAccount": service, "namespace": "default", "version": "v1", "labels": {}, "weight": 1,
            "address": "127.0.0.1", "port": APPLICATION_PORT, "protocol": "http", "healthPeriodSeconds": 30}
        connection = AdminConnection(self.data / "admin.sock")
        connection.request("POST", "/v1/workloads", json.dumps(request))
        self.registrations.append(connection)
        return connection

    def register(self, service: str) -> None:
        response = self.begin_registration(service).getresponse()
        self.registrations.append(response)
        line = response.readline()
        if not (port := re.search(rb'"outboundPort": ?(\d+)', line)):
            raise RuntimeError(f"{self.name} refused a workload: {line[:200]!r}")
        self.outbound_port = int(port[1])

    def calls(self, service: str) -> bool:
        """Whether a workload of this node gets an answer from the service."""
        with contextlib.closing(http.client.HTTPConnection(self.address, self.outbound_port, 10, (self.address, 0))) as connection:
            try:
                connection.request("GET", f"http://{service}:{APPLICATION_PORT}/")
                return connection.getresponse().status == 200
            except (OSError, http.client.HTTPException):
                return False

    def cpu(self) -> float:
        """Seconds of all its processes so far."""
        if self.process:
            with contextlib.suppress(OSError):
                return self.ended_cpu + cpu_seconds(self.process.pid)
        return self.ended_cpu

    def written(self) -> int:
        return int(re.search(r"^write_bytes: (\d+)", Path(f"/proc/{self.process.pid}/io").read_text(), re.M)[1])

    def links(self) -> int:
        own, port, established = socket.inet_aton(self.address)[::-1].hex().upper(), f":{LINK_PORT:04X}", "01"
        sockets = (line.split()[1:4] for line in Path("/proc/self/net/tcp").read_text().splitlines()[1:])
        return sum(near.startswith(own) and port in near + far and state == established for near, far, state in sockets)

    def saved_rows(self) -> set[bytes]:
        """The registry rows of other nodes, from a copy of local.db, in either form that releases have written."""
        with tempfile.TemporaryDirectory() as copy:
            for file in self.data.glob("local.db*"):
                shutil.copy(file, copy)
            with contextlib.closing(sqlite3.connect(f"{copy}/local.db")) as database:
                if whole := database.execute("SELECT value FROM facts WHERE key = 'registry-rows'").fetchone():
                    return set(payloads(iter(whole[0][9:])))
                return {payload for payload, in database.execute("SELECT payload FROM registry")}


def payloads(data: Iterator[int]) -> Iterator[bytes]:
    """Of what `Registry.read` reads after the format."""
    def number() -> int:
        low = next(data)
        return low if low < 128 else low - 128 + 128 * number()

    for _owner in range(number()):
        for _row in range(number()):
            payload, _signature = (bytes(next(data) for _ in range(number())) for _ in range(2))
            yield payload


class Fleet:
    """Every wait ends with TimeoutError when the fleet's time is over."""

    def __init__(self, program: str, seconds: float) -> None:
        self.program: str = program
        self.deadline: float = time.monotonic() + seconds
        self.directory: Path = Path(tempfile.mkdtemp(prefix="mesh-fleet-"))
        self.token: Path = self.directory / "token"
        self.nodes: list[Node] = []

    def close(self) -> None:
        self.kill(self.running)
        shutil.rmtree(self.directory, ignore_errors=True)

    @property
    def running(self) -> list[Node]:
        return [node for node in self.nodes if node.process]

    def wait(self, what: str, condition: Callable[[], Any], pause: float = 0.5) -> None:
        while time.monotonic() < self.deadline:
            if condition():
                return
            time.sleep(pause)
        raise TimeoutError(f"out of time at {len(self.nodes)} nodes, waiting for {what}")

    def wait_for_each(self, what: str, nodes: Iterable[Node], condition: Callable[[Node], Any]) -> None:
        for node in nodes:
            self.wait(f"{node.name} {what}", lambda: condition(node))

    def found(self) -> None:
        self.nodes = [Node(self, number) for number in range(FOUNDERS)]
        listed = [{"name": node.name, "address": node.address} for node in self.nodes]
        (self.directory / "cluster.json").write_text(json.dumps({"cluster": "fleet", "accessLog": "off", "nodes": listed}))
        self.nodes[0].command("cluster", "init")
        self.start(self.nodes)

    def start(self, nodes: list[Node]) -> None:
        for node in nodes:
            node.start()
        self.wait_for_each("to be ready", nodes, Node.is_ready)

    def renew_token(self) -> None:
        self.token.write_text(max(self.nodes[0].command("token", "create", "--uses", "1000").split(), key=len))

    def join(self, count: int) -> list[Node]:
        """So many at once."""
        if not self.token.exists() or len(self.nodes) // 500 != (len(self.nodes) + count) // 500:
            self.renew_token()
        new = [Node(self, len(self.nodes) + offset) for offset in range(count)]
        self.nodes += new
        self.start(new)
        return new

    def grow(self, size: int) -> None:
        while len(self.nodes) < size:
            self.join(min(AT_ONCE, size - len(self.nodes)))
        self.wait_until_agreed()

    def populate(self, nodes: Iterable[Node]) -> None:
        def register(node: Node) -> None:
            for place in range(WORKLOADS):
                self.wait(f"workloads of {node.name}", lambda: node.register(node.service(place)) is None)

        with ThreadPoolExecutor(AT_ONCE) as pool:
            list(pool.map(register, nodes))

    def kill(self, nodes: list[Node]) -> None:
        for node in nodes:
            node.ended_cpu = node.cpu()
            node.process.kill()
        for node in nodes:
            node.process.wait()
            node.process = None
            for registration in node.registrations:
                registration.close()
            node.registrations = []

    def sample(self) -> list[Node]:
        """Asking all nodes about all others would be most of the load."""
        return self.running[::max(1, len(self.running) // 5)]

    def wait_until_agreed(self) -> None:
        """Until the nodes that run are the living ones, and one of them leads."""
        names = {node.name for node in self.running}

        def agrees(node: Node) -> bool:
            alive = [member for member in node.members() if member["state"] == "alive"]
            return {member["name"] for member in alive} == names and any(member["consensus"] == "leader" for member in alive)

        self.wait_for_each("to know who lives and leads", self.sample(), agrees)

    def chosen(self, condition: Callable[[dict[str, Any]], bool]) -> list[Node]:
        names = {member["name"] for member in self.running[0].members() if condition(member)}
        if not (nodes := [node for node in self.running if node.name in names]):
            raise RuntimeError("no node has the duty that is to be measured: use more nodes")
        return nodes

    def leader(self) -> Node:
        return self.chosen(lambda member: member["consensus"] == "leader")[0]

    def followers(self) -> list[Node]:
        return self.chosen(lambda member: member["consensus"] == "-" and not member["roles"])

    def cpu(self) -> float:
        return sum(node.cpu() for node in self.nodes)

    def deaths_by_name(self) -> Counter[str]:
        """How often any node has called each other one dead."""
        return Counter(name for node in self.nodes for name in re.findall(r"(n\d+) is dead\n", node.log.read_text(errors="replace")))

    def deaths(self) -> int:
        return self.deaths_by_name().total()


def wait_for_calls(fleet: Fleet, callers: list[Node]) -> None:
    """Until each caller reaches a service of nodes far from it."""
    running = fleet.running
    fleet.wait_for_each("to call another node", callers, lambda node: node.calls(running[running.index(node) - len(running) // 2].service(0)))


def apply(node: Node) -> None:
    service, file = node.service(0), node.home / "route.json"
    route = {"timeout": f"{next(TIMEOUTS)}s", "route": [{"destination": {"host": service}}]}
    file.write_text(json.dumps({
        "apiVersion": "networking.istio.io/v1", "kind": "VirtualService", "metadata": {"name": service},
        "spec": {"hosts": [service], "http": [route]}}))
    node.command("apply", "--wait", "--timeout", "60s", "-f", str(file))
