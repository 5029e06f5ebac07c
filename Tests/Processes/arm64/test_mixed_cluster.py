"""An arm64 node under emulation, in a cluster with two amd64 nodes. `make arm64-test` builds it and runs this."""

import contextlib
import http.client
import os
import pathlib

import needs
import pytest
from mesh import Mesh, eventually
from objects import document
from server import Server

ARM64 = os.environ.get("MESH_ARM64_PROGRAM")
# An emulated node without optimisation is slow.
SECONDS = 600
pytestmark = [pytest.mark.step, pytest.mark.long]
needs.skip_if(None if ARM64 else "make arm64-test runs this")


class MixedMesh(Mesh):
    """Only the process of a node is emulated. The commands that ask it are amd64's."""

    emulated = "n3"

    def start_node(self, name, *options):
        program = ARM64 if name == self.emulated else self.program
        return self.spawn(name, [program, *self.command_line(name, "start", "--threads", "1", *options)[1:]])

    def await_ready(self):
        eventually(lambda: all(map(self.is_ready, self.addresses)), "all nodes are ready", SECONDS)

    def leader(self):
        def agreed():
            leaders = {self.json("status", node=node)["consensus"].get("leader") for node in self.addresses}
            return len(leaders) == 1 and leaders.pop()

        return eventually(agreed, "all nodes follow one leader", SECONDS)

    def holds(self, node, name):
        return self.attempt("get", "configmap", name, node=node).returncode == 0


def note(name):
    return document("ConfigMap", name, version="v1") | {"data": {"text": "Grüße"}}


@pytest.fixture(scope="module")
def mesh(mesh_node):
    with MixedMesh(mesh_node, nodes=3, gateways=()) as mesh:
        mesh.command("cluster", "init")
        for node in mesh.addresses:
            mesh.start_node(node)
        mesh.await_ready()
        yield mesh


def test_the_arm64_node_leads_and_orders_changes(mesh):
    def commits_as_leader():
        if (leader := mesh.leader()) != mesh.emulated:
            mesh.kill(leader)
            mesh.start_node(leader)
            mesh.await_ready()
            return False
        term = mesh.json("status", node=leader)["consensus"]["term"]
        mesh.apply(note(name := f"term-{term}"), node="n1")
        return mesh.json("status", node=leader)["consensus"]["term"] == term and name

    name = eventually(commits_as_leader, "the arm64 node commits a change as the leader", SECONDS)
    assert all(mesh.holds(node, name) for node in mesh.addresses)
    assert "/aarch64-unknown-linux-gnu/" in pathlib.Path(f"/proc/{mesh.pid(mesh.emulated)}/maps").read_text()


@pytest.mark.parametrize(("caller", "callee", "port"), [("n1", "n3", 9001), ("n3", "n2", 9002)])
def test_calls_with_mutual_tls_pass_between_the_processors(mesh, caller, callee, port):
    def answer(request):
        request.answer(200, request.headers.get("x-forwarded-client-cert", "none"))

    mesh.servers.append(Server((mesh.addresses[callee], port), answer))
    mesh.run(f"on-{callee}", port, ["sleep", "infinity"], node=callee)
    proxy = mesh.run_caller(f"from-{caller}", caller)

    def call():
        with contextlib.closing(http.client.HTTPConnection(*proxy, timeout=SECONDS)) as connection:
            connection.request("GET", f"http://on-{callee}:{port}/")
            response = connection.getresponse()
            return response.status == 200 and response.read().decode()

    assert f"/sa/from-{caller}" in eventually(call, "the call is answered", SECONDS)


def test_each_processor_opens_the_data_of_the_other(mesh):
    mesh.apply(note("kept"))
    mesh.kill(*mesh.addresses)
    mesh.emulated = "n1"
    for node in mesh.addresses:
        mesh.start_node(node)
    mesh.await_ready()
    mesh.apply(note("later"))
    assert all(mesh.holds(node, name) for node in mesh.addresses for name in ("kept", "later"))
