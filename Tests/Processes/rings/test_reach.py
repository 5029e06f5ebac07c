"""A policy holds at every port, in every state of the node. harness/reach_judge.py has the rules.

`--seeds=7` replays one seed, and `--seeds=1-30` plays many. `--package=FILE` installs a release instead of the program.
"""

from __future__ import annotations

from collections.abc import Iterator

import needs
import pytest
from capture_lab import obstacle
from reach_judge import STRANGER, Attempt, Record, Rule, judge, summary
from reach_lab import ReachHosts
from reach_scene import MISHAPS, USER, Call, Caller, Policies, Port, Road, Role, State, Way, draw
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


def test_the_judge_applies_each_rule() -> None:
    allowed, allow = Caller(Role.ALLOWED, False, Way.UNIT), Policies(allowing=(Way.UNIT,))

    def broken(caller: Caller, port: Port, road: Road, state: State, policies: Policies, listener: str | None) -> list[Rule]:
        refused_before = Attempt("before", Call(allowed, Way.UNIT, Port.CLOSED, Road.ADDRESS), State.UNATTACHED, Policies(), 0)
        attempt = Attempt("token", Call(caller, Way.UNIT, port, road), state, policies, 1)
        return [one.rule for one in judge(Record(1, [refused_before, attempt], {listener: {"token"}} if listener else {}))]

    assert broken(USER, Port.DECLARED, Road.LOOPBACK, State.STOPPED, Policies(is_strict=True), "unit") == [Rule.REFUSED]
    assert broken(USER, Port.DECLARED, Road.LOOPBACK, State.STOPPED, Policies(), "unit") == []
    assert broken(allowed, Port.CLOSED, Road.NAME, State.RUNNING, Policies(), "unit") == [Rule.OPENED]
    assert broken(allowed, Port.CLOSED, Road.NAME, State.RUNNING, allow, "unit") == []
    assert broken(allowed, Port.DECLARED, Road.NAME, State.RELOADING, allow, None) == [Rule.CUT_OFF]
    assert broken(allowed, Port.DECLARED, Road.NAME, State.STOPPED, allow, None) == []
    assert broken(allowed, Port.DECLARED, Road.NAME, State.GONE, allow, STRANGER) == [Rule.MISLED]


def test_only_allowed_callers_reach_an_application(site: ReachHosts, seed: int) -> None:
    print(scene := draw(seed))
    if violations := judge(site.play(scene)):
        pytest.fail(summary(violations), pytrace=False)
