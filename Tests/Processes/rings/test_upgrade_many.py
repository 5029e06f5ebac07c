"""Two versions among 20 nodes, which is more than keep links to all."""

import contextlib

import pytest
from fleet import APPLICATION_PORT, Fleet, apply, wait_for_calls
from server import Server

pytestmark = [pytest.mark.clock, pytest.mark.long]


@pytest.fixture
def fleet(last_release):
    with Server(("127.0.0.1", APPLICATION_PORT), version="HTTP/1.0"), contextlib.closing(Fleet(last_release, 900)) as fleet:
        yield fleet


def settle(fleet, started):
    """Each wait raises when the fleet's time is over."""
    fleet.populate(started)
    names = {node.name for node in fleet.running}
    fleet.wait_for_each("to know who lives", fleet.running, lambda node: {one["name"] for one in node.members() if one["state"] == "alive"} == names)
    fleet.wait_until_agreed()
    wait_for_calls(fleet, fleet.running)
    for node in {node.program: node for node in fleet.running}.values():
        apply(node)


def test_calls_changes_and_deaths_get_around_under_old_and_new_voters(mesh_node, fleet):
    fleet.found()
    fleet.grow(6)
    fleet.program = str(mesh_node)
    while len(fleet.nodes) < 20:
        fleet.join(2)
    settle(fleet, fleet.running)
    for node in fleet.nodes[:3]:
        fleet.kill([node])
        node.program = fleet.program
        fleet.start([node])
        settle(fleet, [node])
    fleet.kill([fleet.nodes[5], fleet.nodes[12]])
    settle(fleet, [])
