"""What commands and a scrape give while a cluster is whole, without a quorum, and down."""

from __future__ import annotations

import contextlib
import json
import re
import shlex
import sys
import urllib.request
from collections.abc import Iterator

from mesh import Mesh, eventually
from objects import GATEWAY, GATEWAY_PORT, document

from released.record import Fact, facts

ROUTE: dict = document("VirtualService", "web", {"hosts": ["*"], "gateways": ["edge"], "http": [{"route": [{"destination": {"host": "web"}}]}]})
FILES: dict[str, object] = {
    "route.json": ROUTE,
    "invalid.json": document("VirtualService", "invalid", {"hots": []}),
    "dangling.json": document("VirtualService", "dangling", ROUTE["spec"] | {"gateways": ["absent"]}),
    "deny.json": document("AuthorizationPolicy", "deny", {}),
}
# Each line can be repeated.
WHOLE: list[str] = [
    "status", "check", "members", "roles", "services", "workloads", "certificates", "top", "history", "version", "gateway list", "ca", "sites",
    "token create", "token list", "trial list", "rollout status", "expose --list", "policy suggest", "policy check -f deny.json",
    "config listeners", "config routes", "config clusters", "config endpoints", "describe service web", "explain --from web http://web:9000/",
    "get vs", "get vs web", "get dr", "get vs absent", "get nothing", "backup whole.backup",
    "apply -f route.json", "apply -f invalid.json", "apply -f absent.json", "apply", "apply --dry-run -f dangling.json",
    "apply --strict -f dangling.json", "analyze", "analyze dangling.json", "delete vs absent", "delete vs absent --ignore-not-found",
    "rollback 99999", "forget n2", "forget absent", "drain absent", "undrain n2", "token revoke absent", "describe service absent",
    "explain --from web http://web:1/", "trial abort", "rollout abort web", "expose --remove absent.test", "members --absent", "absent",
]
WITHOUT_QUORUM: list[str] = ["status", "check", "members", "get vs", "backup lone.backup", "backup --local lone.backup",
                             "apply --timeout 1s -f deny.json"]
DOWN: list[str] = ["status", "check", "members", "version", "apply -f route.json", "stop", "init"]


def outcome(mesh: Mesh, situation: str, line: str) -> set[Fact]:
    """The exit code, and the outermost fields. Those tie a command to its type, whose fields `json_fields` has."""
    done = mesh.attempt(*shlex.split(line), "-o", "json")
    fields: list[str] = []
    with contextlib.suppress(ValueError):
        value = json.loads(done.stdout)
        fields = ["[]", *(f"[].{key}" for item in value for key in item)] if isinstance(value, list) else [f".{key}" for key in value]
    return facts("call", f"{situation}: {line}", [f"exit {done.returncode}", *(fields if situation == "whole" else [])])


def scrape(mesh: Mesh) -> set[Fact]:
    lines = re.findall(r"^(istio_\w+)\{(.*)\}", mesh.metrics(), re.MULTILINE)
    return {fact for name, labels in lines for fact in facts("scrape", name, re.findall(r'(\w+)="', labels))}


def situations(mesh: Mesh) -> Iterator[tuple[str, list[str]]]:
    """Takes three nodes through them."""
    for name, content in FILES.items():
        with open(f"{mesh.directory}/{name}", "w") as file:
            json.dump(content, file)
    mesh.start()
    mesh.run("web", 9000, [sys.executable, "-m", "http.server", "9000", "--bind", mesh.addresses["n1"]], node="n1")
    mesh.apply(GATEWAY, ROUTE)

    def is_served() -> bool:
        with contextlib.suppress(OSError):
            return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{mesh.addresses['n1']}:{GATEWAY_PORT}").status == 200
        return False

    eventually(lambda: is_served() and "istio_requests_total" in mesh.metrics(), "a request is counted", 120)
    eventually(lambda: len(mesh.json("status")["consensus"]["voters"]) == 3, "all nodes vote", 120)
    yield "whole", WHOLE
    mesh.kill("n2", "n3")
    eventually(lambda: "no_quorum" in mesh.attempt("status", "-o", "json").stdout, "the quorum is lost", 120)
    yield "without a quorum", WITHOUT_QUORUM
    mesh.kill("n1")
    yield "down", DOWN
