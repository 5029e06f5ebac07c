"""Twenty nodes, which is more than keep links to all: rows, questions and deaths get around by neighbours, voters and relays."""

from __future__ import annotations

import http.client
import json
import signal
import socket
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from mesh import Mesh, eventually
from objects import GATEWAY, document

pytestmark = [pytest.mark.step, pytest.mark.long]

NODES: int = 20
LINKS_MAX: int = 16
PATIENCE: int = 120
# Of this node's questions, n1 relays those to the first eight names, n10 to n16 among them.
ASKER: str = "n9"


class ManyNodes(Mesh):
    def __init__(self, program: str) -> None:
        super().__init__(program, nodes=NODES, gateways=("n12", "n5"), start_options=("--threads", "1"))
        self.changes: int = 0
        self.write_config("account.json", json.dumps({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "web"}}))

    def ask(self, node: str, path: str) -> Any:
        """Over the admin socket: a process for each question would take more CPU than the nodes."""
        try:
            with socket.socket(socket.AF_UNIX) as stream:
                stream.settimeout(30)
                stream.connect(f"{self.directory}/.mesh/{node}/admin.sock")
                stream.sendall(f"GET {path} HTTP/1.1\r\nhost: mesh\r\n\r\n".encode())
                response = http.client.HTTPResponse(stream)
                response.begin()
                return json.loads(response.read())
        except (OSError, ValueError, http.client.HTTPException):
            return {}

    def start(self) -> None:
        """Four at a time, beside other rings on two cores."""
        self.command("cluster", "init")
        names = list(self.addresses)
        for first in range(0, NODES, 4):
            for node in names[first:first + 4]:
                self.start_node(node)
            for node in names[first:first + 4]:
                eventually(lambda node=node: self.ask(node, "/v1/status").get("ready"), f"{node} is ready", PATIENCE)
        for node in names:
            eventually(lambda node=node: self.is_ready(node), f"{node} knows all", PATIENCE)

    def is_ready(self, node: str) -> bool:
        status = self.ask(node, "/v1/status")
        return bool(status.get("ready")) and status["members"]["alive"] == NODES

    def running(self) -> list[str]:
        return [node for node in self.addresses if self.processes[node].poll() is None]

    def voters(self) -> list[str]:
        return self.ask(ASKER, "/v1/status")["consensus"]["voters"]

    def digests(self) -> set[str]:
        return {self.ask(node, "/v1/status").get("registryDigest") for node in self.running()}

    def served(self, asker: str) -> set[int]:
        return {member.get("revision") for member in self.ask(asker, "/v1/members") if member["state"] == "alive"}

    def change_route(self) -> int:
        """Changes a route, waits for all nodes, and returns the revision."""
        self.changes += 1
        route = {"timeout": f"{10 + self.changes}s", "route": [{"destination": {"host": "web", "port": {"number": 9080}}}]}
        web = document("VirtualService", "web", {"hosts": ["*"], "gateways": ["edge"], "http": [route]})
        self.apply(GATEWAY, web, node=ASKER)
        return self.ask(ASKER, "/v1/status")["revision"]

    def call(self, gateway: str) -> int:
        connection = http.client.HTTPConnection(self.addresses[gateway], 8080, timeout=30)
        try:
            connection.request("GET", "/")
            return connection.getresponse().status
        except OSError:
            return 0
        finally:
            connection.close()


@pytest.fixture(scope="module")
def mesh(mesh_node: str) -> Iterator[ManyNodes]:
    with ManyNodes(mesh_node) as nodes:
        nodes.start()
        yield nodes


def test_a_workload_is_called_from_any_node(mesh: ManyNodes) -> None:
    address = mesh.addresses["n17"]
    mesh.run("web", 9080, [sys.executable, "-m", "http.server", "--bind", address, "9080"], node="n17", options=("--address", address))
    mesh.change_route()
    for gateway in ("n12", "n5"):
        eventually(lambda gateway=gateway: mesh.call(gateway) == 200, f"{gateway} reaches the workload", PATIENCE)


def test_a_revision_is_served_and_shown_everywhere_and_changes_no_row(mesh: ManyNodes) -> None:
    def applies_without_a_row() -> bool:
        before = mesh.digests()
        revision = mesh.change_route()
        assert {mesh.ask(node, "/v1/status")["servedRevision"] for node in mesh.running()} == {revision}
        for asker in (ASKER, mesh.voters()[0]):
            eventually(lambda asker=asker: mesh.served(asker) == {revision}, f"{asker} shows the revision of all", PATIENCE)
        return len(before) == 1 and mesh.digests() == before

    # The rows of the start, such as those with the first certificates, may still be on their way.
    eventually(applies_without_a_row, "a revision leaves the registries as they are", PATIENCE)


def test_top_has_the_calls_of_all_groups(mesh: ManyNodes) -> None:
    def edges(node: str) -> set[tuple[str, str]]:
        mesh.call("n12")
        traffic = mesh.ask(node, "/v1/traffic")
        return set() if traffic["missing"] else {(edge["source"], edge["destination"]) for edge in traffic["edges"]}

    assert eventually(lambda: edges(ASKER), "all nodes answer", PATIENCE) == eventually(lambda: edges("n12"), "all answer", PATIENCE)


def test_a_follower_at_rest_has_few_links(mesh: ManyNodes) -> None:
    def links(node: str) -> list[str]:
        return [link["state"] for link in mesh.ask(node, "/v1/status")["links"]]

    for node in set(mesh.addresses) - set(mesh.voters()):
        eventually(lambda node=node: (states := links(node)).count("up") == len(states) <= LINKS_MAX, f"{node} has few links", PATIENCE)


def test_a_relay_that_hangs_loses_no_answer(mesh: ManyNodes) -> None:
    mesh.processes["n1"].send_signal(signal.SIGSTOP)
    try:
        eventually(lambda: set(mesh.ask(ASKER, "/v1/traffic")["missing"]) <= {"n1"}, "all others answer", PATIENCE)
        revision = mesh.change_route()
        assert {mesh.ask(node, "/v1/status")["servedRevision"] for node in mesh.running() if node != "n1"} == {revision}
    finally:
        mesh.processes["n1"].send_signal(signal.SIGCONT)
    eventually(lambda: all(map(mesh.is_ready, mesh.addresses)), "all are alive again", PATIENCE)


def test_a_withdrawn_workload_is_routed_to_by_nobody(mesh: ManyNodes) -> None:
    run = mesh.processes["run-web-n17"]
    run.terminate()
    run.wait(PATIENCE)
    assert [mesh.call("n12"), mesh.call("n5")] == [503, 503]


def test_without_voters_deaths_and_revisions_are_still_known(mesh: ManyNodes) -> None:
    revision = mesh.change_route()
    for voter in mesh.voters():
        mesh.kill(voter)
    left = mesh.running()
    for node in left:
        eventually(lambda node=node: mesh.ask(node, "/v1/status")["members"]["alive"] == len(left), f"{node} knows", PATIENCE)
    eventually(lambda: mesh.served(left[-1]) == {revision}, "members shows the revision of all", PATIENCE)


def test_nodes_that_stay_down_after_a_power_cut_are_shown_as_dead(mesh: ManyNodes) -> None:
    *_, back = running = mesh.running()
    for node in running:
        mesh.kill(node)
    mesh.start_node(back)
    eventually(lambda: mesh.ask(back, "/v1/status").get("members", {}).get("dead") == NODES - 1, "status counts them", PATIENCE)
    assert {member["name"] for member in mesh.ask(back, "/v1/members") if member["state"] == "dead"} == set(mesh.addresses) - {back}
