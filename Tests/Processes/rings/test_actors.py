"""The actors and roles as `actors`, `roles` and the metrics show them, also through failovers."""

import signal

import pytest
from mesh import Mesh, eventually
from objects import document

NODES = ("n1", "n2", "n3")
ROLES = {"configuration": "config", "certificate-authority": "certificate-authority", "discovery": "discovery"}


@pytest.fixture
def mesh(mesh_node):
    with Mesh(mesh_node, nodes=3) as mesh:
        mesh.start()
        eventually(lambda: all(role["isConfirmed"] for role in mesh.json("roles")), "all roles are confirmed", 120)
        yield mesh


def holder(mesh, role, node="n1"):
    return next(entry.get("holder") for entry in mesh.json("roles", node=node) if entry["role"] == role)


def held(mesh, node):
    return {role for role in ROLES if mesh.metric("mesh_role_held", node, role=role)}


def test_the_command_and_the_metrics_count_the_same_calls(mesh):
    def submit():
        """Returns the holder, unless the role has moved meanwhile."""
        before = holder(mesh, "configuration")
        mesh.apply(document("Namespace", "counted", version="v1"), node=next(node for node in NODES if node != before))
        return before if holder(mesh, "configuration") == before else None

    node = eventually(submit, "a change is sent to another node", 120)
    config = next(actor for actor in mesh.json("actors", node)["actors"] if actor["actor"] == "config")
    calls = config["functions"]["submit(_:)"]
    assert calls["results"]["ok"] >= 1 and calls["meanMilliseconds"] > 0
    labels = {"actor": "config", "function": "submit(_:)"}
    assert mesh.metric("mesh_actor_calls_total", node, **labels) == calls["calls"]
    assert mesh.metric("mesh_actor_call_duration_seconds_count", node, **labels) == calls["calls"]
    assert "submit(_:)" in mesh.command("actors", "-o", "wide")
    assert mesh.attempt("actors", "n9").returncode == 1


def test_each_role_is_served_by_one_actor(mesh):
    def agrees():
        listed = mesh.json("actors")["actors"]
        serving = sorted((actor["role"], actor["actor"], actor["node"]) for actor in listed if "role" in actor)
        return {actor["node"] for actor in listed} == set(NODES) and serving == sorted((role, ROLES[role], holder(mesh, role)) for role in ROLES)

    eventually(agrees, "actors and roles agree", 120)


def test_a_move_is_listed_with_its_reason(mesh):
    lost = holder(mesh, "certificate-authority")
    survivor = next(node for node in NODES if node != lost)
    mesh.kill(lost)

    def move():
        moves = next(role["moves"] for role in mesh.json("roles", node=survivor) if role["role"] == "certificate-authority")
        return next((move for move in moves if move.get("from") == lost), None)

    reason = eventually(move, "the move is listed", 120)["reason"]
    assert reason and reason in mesh.command("roles", "-o", "wide", node=survivor).partition("MOVED AT")[2]


def test_a_holder_that_is_cut_off_shows_no_role_as_held(mesh):
    node = eventually(lambda: next((node for node in NODES if "configuration" in held(mesh, node)), None), "the role is held", 120)
    others = [mesh.processes[other] for other in NODES if other != node]
    for process in others:
        process.send_signal(signal.SIGSTOP)
    try:
        eventually(lambda: not held(mesh, node), "the metric shows no role", 120)
        eventually(lambda: "only the last that it knows" in " ".join(mesh.command("roles", node=node).split()), "roles says that it is stale", 120)
        assert not any(role["isConfirmed"] for role in mesh.json("roles", node=node))
        assert not any("role" in actor for actor in mesh.json("actors", node, node=node)["actors"])
    finally:
        for process in others:
            process.send_signal(signal.SIGCONT)
    eventually(lambda: sorted(role for node in NODES for role in held(mesh, node)) == sorted(ROLES), "each role is held once again", 120)
