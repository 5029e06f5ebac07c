"""Upgrades a cluster of the last release that has every kind of state, and goes back: node by node, and under load.

`mesh.program` stays the last release: its commands and its `run` have to work with new nodes.
"""

import contextlib
import os

import needs
import pytest
from every_state import NODES, WORKER, FullMesh, objects
from mesh import NO_PERMISSIONS, Mesh, eventually
from replaceable import ReplaceableMesh
from steady_load import ROUTES, no_request_fails


@pytest.fixture(scope="module")
def mesh(last_release):
    needs.xds_packages()
    needs.programs("curl")
    with FullMesh(last_release) as mesh:
        mesh.fill()
        mesh.check("n1")
        mesh.command("cluster", "backup", "released.backup")
        yield mesh


@contextlib.contextmanager
def under_load(mesh):
    with contextlib.ExitStack() as loads:
        for node in NODES:
            loads.enter_context(no_request_fails(mesh.addresses[node]))
        yield


def change_through_each_node(mesh):
    for node in NODES:
        revision = mesh.json("status", node=node)["revision"]
        mesh.apply(ROUTES.replace("http: [{", f"http: [{{name: after-{revision}, "), node=node)
        assert all(mesh.json("status", node=other)["servedRevision"] > revision for other in mesh.addresses)


def check_permissions(mesh, node):
    problems = mesh.json("status", node=node)["problems"]
    assert [one for one in problems if one["code"] == "migrated_permission" and "namespace kinds" in one["text"]], problems
    assert "calls through it fail" not in str(problems)


def replace(mesh, node, program, mesh_node):
    """As with the package, the program that is installed asks for the reload. Then the commands of both versions check the state."""
    mesh.install(node, program)
    with under_load(mesh):
        with mesh.commands_of(program):
            mesh.command("node", "reload", node=node)
        assert os.path.samefile(f"/proc/{mesh.pid(node)}/exe", program)
        mesh.settle()
        change_through_each_node(mesh)
    asked = node if node in NODES else "n1"
    mesh.check(asked)
    with mesh.commands_of(mesh_node):
        mesh.check(asked)


@pytest.mark.step
@pytest.mark.parametrize("node", ["n1", WORKER, "n2", "n3"])
def test_a_node_is_upgraded(mesh_node, mesh, node):
    replace(mesh, node, mesh_node, mesh_node)


@pytest.mark.step
def test_running_workloads_keep_their_account_and_check_names_the_next(mesh_node, mesh):
    with mesh.commands_of(mesh_node):
        assert {one["serviceAccount"] for one in mesh.json("workload", "list") if one.get("service") == "front"} == {"default"}
        assert "default/front-v1 has the account default, and gets front at its next start" in mesh.outcome("check")[1]


@pytest.mark.step
def test_the_upgraded_cluster_admits_a_node_of_the_last_release_by_its_token(mesh, last_release):
    mesh.check_token(last_release)


@pytest.mark.step
def test_the_upgraded_cluster_has_the_permissions_of_its_objects(mesh_node, mesh):
    with mesh.commands_of(mesh_node):
        for node in mesh.addresses:
            check_permissions(mesh, node)


@pytest.mark.step
@pytest.mark.parametrize("node", ["n2", "n1", WORKER, "n3"])
def test_a_node_goes_back(mesh_node, last_release, mesh, node):
    replace(mesh, node, last_release, mesh_node)


@pytest.mark.step
def test_the_last_release_admits_a_new_node(mesh_node, mesh):
    mesh.check_token(mesh_node)


def test_the_backup_of_the_last_release_is_restored(mesh_node, mesh):
    with Mesh(mesh_node, nodes=1, cluster="restored", **NO_PERMISSIONS) as restored:
        restored.command("cluster", "init")
        options = (f"{mesh.directory}/released.backup", "--former-secret", f"{mesh.directory}/.mesh/join-secret")
        assert not restored.json("cluster", "restore", *options).get("unopenedSecrets")
        restored.restart("n1")
        assert objects(restored, "n1") == mesh.stored["objects"]
        check_permissions(restored, "n1")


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
            return [entry for entry in mesh.json("cert", "list", node=node) if entry["kind"] == "ca"]

        eventually(lambda: len(authorities(upgraded)) == len(NODES), "each node has its CA")
        assert "is shut out" in mesh.command("node", "forget", "--force", unwanted, node=upgraded)
        for node in (upgraded, leader):
            eventually(lambda node=node: len(authorities(node)) == 2, f"{node} trusts two nodes")
