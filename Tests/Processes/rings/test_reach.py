"""A policy holds at every port, in every state of the node. harness/reach_judge.py has the rules.

`--seeds=7` replays one seed, and `--seeds=1-30` plays many. `--package=FILE` installs a release instead of the program.
"""

from __future__ import annotations

from collections.abc import Iterator

import needs
import pytest
from capture_lab import obstacle
from reach_judge import judge, summary
from reach_lab import ReachHosts
from reach_scene import MISHAPS, Road, Role, Way, draw
from violations import seeds_of

FIXED = "18230,42266"


@pytest.fixture(scope="module")
def site(mesh_node: str, pytestconfig: pytest.Config) -> Iterator[ReachHosts]:
    needs.skip_if(obstacle())
    with ReachHosts(mesh_node, needs.docker(26), package=pytestconfig.option.package) as site:
        site.open()
        yield site


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", seeds_of(metafunc.config.option.seeds or FIXED))


def test_the_fixed_seeds_have_every_way_caller_road_and_state() -> None:
    scenes = [draw(seed) for seed in seeds_of(FIXED)]
    calls = [call for scene in scenes for call in scene.calls(scene.roads)]
    assert {call.target for call in calls} == set(Way)
    assert {call.road for call in calls} == set(Road)
    assert {(call.caller.role, call.caller.is_local) for call in calls} == {
        (Role.USER, True), (Role.MACHINE, False), *((role, is_local) for role in (Role.ALLOWED, Role.DENIED) for is_local in (True, False))}
    assert {state for scene in scenes for state in scene.mishaps} == set(MISHAPS)


def test_only_allowed_callers_reach_an_application(site: ReachHosts, seed: int) -> None:
    print(scene := draw(seed))
    if violations := judge(site.play(scene)):
        pytest.fail(summary(violations), pytrace=False)
