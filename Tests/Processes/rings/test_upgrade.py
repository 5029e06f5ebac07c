"""Upgrades three nodes one by one under load, and changes the configuration while versions are mixed. Then hardens the cluster."""

import contextlib
import json
import shutil
import subprocess

import pytest
from mesh import Mesh, eventually
from replaceable import ReplaceableMesh
from steady_load import ROUTES, answers, no_request_fails

NODES = ("n1", "n2", "n3")


@pytest.fixture(scope="module")
def mesh(last_release):
    with ReplaceableMesh(last_release, nodes=len(NODES), gateways=NODES) as mesh:
        mesh.start()
        for node in NODES:
            mesh.run_front(node)
            mesh.run_back(node)
        settle(mesh)
        yield mesh


def settle(mesh):
    mesh.await_endpoints(2 * len(NODES))
    eventually(lambda: all(map(answers, mesh.addresses.values())), "all gateways answer", 60)


def harden(program, mesh, *options):
    return subprocess.run([program, "harden", *options, "--config", mesh.cluster_file, "--node", "n1"], capture_output=True, text=True)


def change_through_each_node(mesh):
    for node in mesh.addresses:
        revision = mesh.json("status", node=node)["revision"]
        mesh.apply(ROUTES.replace("http: [{", f"http: [{{name: after-{revision}, "), node=node)
        assert all(mesh.json("status", node=other)["servedRevision"] > revision for other in mesh.addresses)


@pytest.mark.step
@pytest.mark.parametrize("node", NODES)
def test_a_node_is_upgraded(mesh_node, mesh, node):
    """`mesh.program` stays the old one: its commands and its `run` have to work with new nodes."""
    mesh.install(node, mesh_node)
    with contextlib.ExitStack() as loads:
        for gateway in NODES:
            loads.enter_context(no_request_fails(mesh.addresses[gateway]))
        mesh.json("reload", node=node)
        settle(mesh)
        change_through_each_node(mesh)


@pytest.mark.step
def test_the_upgraded_cluster_is_hardened(mesh_node, mesh):
    """The workloads are still those that the old program has started."""
    with contextlib.ExitStack() as loads:
        for address in mesh.addresses.values():
            loads.enter_context(no_request_fails(address))
        for options in ((), ("--yes",)):
            done = harden(mesh_node, mesh, *options)
            assert done.returncode == 0, done.stdout + done.stderr
        assert "The cluster is hardened" in done.stdout
        change_through_each_node(mesh)


def test_an_upgraded_node_shuts_another_out_under_a_leader_of_the_last_release(mesh_node, last_release):
    with ReplaceableMesh(last_release, nodes=len(NODES)) as mesh:
        mesh.start()
        eventually(lambda: len(mesh.json("status")["consensus"]["voters"]) == len(NODES), "all nodes vote")
        leader = eventually(lambda: mesh.json("status")["consensus"].get("leader"), "a leader")
        upgraded, unwanted = (node for node in NODES if node != leader)
        mesh.stop_node(upgraded)
        mesh.install(upgraded, mesh_node)
        mesh.start_node(upgraded)
        eventually(lambda: mesh.is_ready(upgraded), "the upgraded node is ready")
        eventually(lambda: mesh.json("status", node=upgraded)["members"]["alive"] == len(NODES), "it sees the others")

        def authorities(node):
            return [entry for entry in mesh.json("certificates", node=node) if entry["kind"] == "ca"]

        eventually(lambda: len(authorities(upgraded)) == len(NODES), "each node has its CA")
        assert "is shut out" in mesh.command("forget", "--force", unwanted, node=upgraded)
        for node in (upgraded, leader):
            eventually(lambda node=node: len(authorities(node)) == 2, f"{node} trusts two nodes")


def test_the_data_and_the_backup_of_a_lone_node_open(mesh_node, last_release):
    """Unlike the other cases, this takes a --from of any age."""
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "kept"}, "stringData": {"key": "value"}}
    with Mesh(last_release, nodes=1) as mesh:
        mesh.start()
        mesh.apply(ROUTES, secret)
        # Each leads to a later format, in the versions that have it.
        for line in "token create", "rotate-join-secret", "kubeconfig", "site domain shop.test", "harden --yes":
            mesh.attempt(*line.split())
        before = mesh.json("get", "vs")
        mesh.command("backup", "old.backup")
        mesh.program = mesh_node
        for is_restored in False, True:
            mesh.kill("n1")
            if is_restored:
                shutil.rmtree(f"{mesh.directory}/.mesh/n1")
                mesh.configure(cluster="restored")
                assert not mesh.json("restore", "old.backup").get("unopenedSecrets")
            mesh.start_node("n1")
            eventually(lambda: mesh.is_ready("n1"), "the node is ready", 120)
            assert [item["spec"] for item in mesh.json("get", "vs")["items"]] == [item["spec"] for item in before["items"]] != []
            assert [change["action"] for change in mesh.json("apply", "-f", "-", stdin=json.dumps(secret))["changes"]] == ["unchanged"]
            change_through_each_node(mesh)
