"""A cluster whose services have the versions v1 and v2, and callers that note who answers."""

import collections
import json
import pathlib
import sys

from mesh import eventually
from objects import document
from paths import APPS
from xds_mesh import XDSMesh

RELEASE_APPS: list[str] = [sys.executable, f"{APPS}/release_apps.py"]


def service(name: str, version: str, kind: str = "http") -> dict:
    return document("Service", name, {"selector": {"app": name, "version": version}, "ports": [{"name": kind, "port": 9080}]})


def canary(name: str, **analysis: object) -> dict:
    return document("Canary", name, {
        "provider": "mesh-node", "targetRef": {"apiVersion": "v1", "kind": "Service", "name": name},
        "service": {"port": 9080}, "analysis": analysis})


class ReleaseMesh(XDSMesh):
    def versions(self, name: str, manner: str = "good", kind: str = "http", nodes: tuple[str, str] = ("n2", "n3"), old: str = "good",
                 options: tuple[str, ...] = ()) -> None:
        """`manner` is that of v2, and `old` that of v1."""
        for version, node, own in zip(("v1", "v2"), nodes, (old, manner)):
            self.workload(name, node, *options, version=version, kind=kind, command=lambda address, port, own=own: [*RELEASE_APPS, "serve", kind, address, port, own])

    def call(self, name: str, *options: str, kind: str = "http", rate: float = 4, node: str = "n1", caller: str = "calls") -> None:
        self.spawn(f"{caller}-{name}", [self.program, "run", "--config", self.cluster_file, "--node", node, "--service", f"{caller}-{name}",
                                     "--port", str(9900 + len(self.processes)), *options, "--", *RELEASE_APPS, "call", kind, name, str(rate)])

    def call_by_gateway(self, name: str, rate: int = 4) -> None:
        self.apply(
            document("Gateway", name, {"selector": {"istio": "ingressgateway"},
                                       "servers": [{"port": {"number": 8080, "name": "http", "protocol": "HTTP"}, "hosts": [name + ".test"]}]}),
            document("VirtualService", name, {"hosts": [name + ".test"], "gateways": [name], "http": [{"route": [{"destination": {"host": name}}]}]}))
        self.spawn(f"calls-{name}", [*RELEASE_APPS, "call", "http", name + ".test", str(rate), f"{self.addresses['n1']}:8080"])

    def answers(self, name: str) -> list[str]:
        """So far: v1, v2 or failed."""
        lines = pathlib.Path(self.directory, f"calls-{name}.log").read_text().split("\n")[:-1]
        return [line.split()[-1].rpartition("-")[2] for line in lines if line.startswith("answer ")]

    def settles_on(self, name: str, version: str, calls: int = 20) -> int:
        """Waits for so many answers of this version in a row. Returns the number of answers so far."""
        first = len(self.answers(name))
        eventually(lambda: self.answers(name)[first:][-calls:] == [version] * calls, f"{calls} answers of {name} {version} in a row", 120)
        return len(self.answers(name))

    def counted(self, name: str, since: int) -> collections.Counter:
        return collections.Counter(self.answers(name)[since:])

    def release(self, name: str, node: str = "n1") -> dict:
        return self.json("rollout", "status", name, node=node)

    def outcome(self, name: str, status: int, node: str = "n1") -> dict:
        done = self.attempt("rollout", "status", name, "--wait", "-o", "json", node=node)
        assert done.returncode == status, done.stdout + done.stderr
        return json.loads(done.stdout)

    def audited(self, name: str) -> list[dict]:
        """The lines of all nodes about a release, oldest first."""
        lines = [json.loads(line) for log in pathlib.Path(self.directory).glob(".mesh/*/mesh-audit.log") for line in log.read_text().splitlines()]
        return sorted((line for line in lines if line["event"] == "release" and line["service"] == f"default/{name}"), key=lambda line: line["time"])

    def authors(self) -> list[str]:
        return [revision["author"] for revision in self.json("history")]
