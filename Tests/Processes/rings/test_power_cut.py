"""A node starts whatever a power cut has left of the files that it does not sync. Killing a process never shows this."""

import contextlib
import http.client
import json
import pathlib
import random

import pytest
from mesh import Mesh, eventually
from objects import GATEWAY, GATEWAY_PORT, document, mesh_config, stream
from power_cuts import PoweredNode
from violations import seeds_of

OWN_AUDIT_LOG = ".mesh/n1/mesh-audit.log"
UNSYNCED = (OWN_AUDIT_LOG, "access.log", "node.log", ".mesh/n1/crashes", ".mesh/n1/node.lock", ".mesh/n1/raft.db-shm", ".mesh/n1/local.db-shm")
DAMAGES = {
    "zeros after a line": lambda old: old.partition(b"\n")[0][:200] + b"\n" + bytes(210),
    "zeros within a line": lambda old: old[:20] + bytes(4076),
    "only zeros": lambda old: bytes(max(len(old), 1)),
    "short": lambda old: old[:len(old) // 2],
    "empty": lambda old: b"",
}


@pytest.fixture(scope="module")
def mesh(mesh_node):
    with Mesh(mesh_node, nodes=1, accessLog="access.log", start_options=["--log", "node.log"]) as mesh:
        mesh.start()
        yield mesh


def cut_power(mesh, files, damage):
    mesh.kill("n1")
    for path in (pathlib.Path(mesh.directory, name) for name in files):
        path.write_bytes(damage(path.read_bytes() if path.exists() else b""))
    process = mesh.start_node("n1")
    eventually(lambda: process.poll() is not None or mesh.is_ready("n1"), "the node is ready", 120)
    assert process.poll() is None


def check_audit_of_change(mesh, name):
    log = pathlib.Path(mesh.directory, OWN_AUDIT_LOG)
    mesh.apply(document("Namespace", name, version="v1"))
    lines = eventually(lambda: [line for line in log.read_bytes().split(b"\n")[:-1] if name.encode() in line], "the change is logged", 60)
    assert all(map(json.loads, lines))


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_node_starts_and_its_next_line_is_whole(mesh, damage):
    name = damage.replace(" ", "-")
    check_audit_of_change(mesh, f"before-{name}")
    cut_power(mesh, UNSYNCED, DAMAGES[damage])
    check_audit_of_change(mesh, f"after-{name}")


def test_the_own_audit_log_may_hold_what_was_on_the_disk_before(mesh):
    cut_power(mesh, [OWN_AUDIT_LOG], lambda _: b"SQLite format 3\0" + random.Random(1).randbytes(4000))
    check_audit_of_change(mesh, "after-stale-blocks")


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", seeds_of(metafunc.config.option.seeds or "1-3"))


def work(node, name):
    """Makes a change and a request, so that every log grows. Returns whether the change was acknowledged."""
    settings = mesh_config({"accessLogFile": "/var/log/edge.log"} if node.draws.random() < 0.5 else {})
    objects = stream(document("Namespace", name, version="v1"), settings, GATEWAY)
    code, said = node.outcome("apply", "--wait", "-f", "-", stdin=objects)
    print(said)
    with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(http.client.HTTPConnection(node.address, GATEWAY_PORT, 60)) as client:
        client.request("GET", "/")
        client.getresponse()
    return code == 0


def test_a_node_keeps_its_changes_whatever_becomes_of_what_it_has_not_synced(mesh_node, seed):
    with PoweredNode(mesh_node, seed) as node:
        acknowledged = set()
        for turn in range(6):
            # Every other power cut comes at a sync, while the node starts or works.
            node.switch_on(last_sync=0 if turn % 2 else node.draws.randint(1, 40))
            if work(node, f"change-{turn}"):
                acknowledged.add(f"change-{turn}")
            node.cut_power()
        node.switch_on()
        assert work(node, "last")
        assert {"change-1", "change-3", "change-5"} <= acknowledged <= set(node.command("get", "namespaces", "--consistent").split())
        assert {"mesh-audit.log", "node.log", "node.lock", "crashes"} <= node.damaged
