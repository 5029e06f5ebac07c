"""One sick application harms no other, and leaves no scar. harness/neighbour_judge.py has the rules.

`--seeds=7` replays one seed, and `--seeds=1-50` plays every sickness on both nodes. `--patience=15` shortens a run that fails.
"""

from __future__ import annotations

import dataclasses
import itertools
import resource

import hanging_files
import needs
import pytest
from neighbour_judge import Call, Holdings, Problem, Record, Rule, judge
from neighbour_scene import CYCLE, NODES, OF_FILE_SYSTEMS, OF_STREAMS, Protocol, Sickness, draw
from violations import seeds_of

FIXED = "0,4,5,11,21,31"


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", seeds_of(metafunc.config.option.seeds or FIXED))


def test_consecutive_seeds_have_every_sickness_protocol_and_node() -> None:
    scenes = [draw(seed) for seed in range(77, 77 + 5 * len(CYCLE))]
    assert {(scene.sickness, scene.node) for scene in scenes[:50]} == set(itertools.product(Sickness, NODES))
    assert {(scene.sickness, scene.protocol, scene.node) for scene in scenes} >= set(itertools.product(OF_STREAMS, Protocol, NODES))


def test_the_judge_applies_each_rule() -> None:
    held = Holdings({"n1": 50}, {"n1": 20}, {"sick": 1}, {"sick": 0})
    named, other = Problem("out_of_files", "default/sick"), Problem("service_failing", "default/near")
    well = Record(draw(CYCLE.index(Sickness.HANGS)), [Call("GET")], [None, named], False, held, held)

    def broken(**changes: object) -> list[Rule]:
        return [one.rule for one in judge(dataclasses.replace(well, **changes))]

    assert broken() == []
    assert broken(calls=[Call("GET"), Call("GET", "status 503")]) == [Rule.HARMED]
    assert broken(firsts=[other, Problem("out_of_files", None)]) == [Rule.UNNAMED]
    stall = draw(CYCLE.index(Sickness.CLIENTS_STALL))
    assert broken(scene=stall, firsts=[None]) == []
    assert broken(scene=stall, firsts=[None], was_short=True) == [Rule.UNNAMED]
    for scar in ({"descriptors": {"n1": 150}}, {"megabytes": {"n1": 120}}, {"connections": {"sick": 100}}, {"not_reused": {"sick": 30}}):
        assert broken(after=dataclasses.replace(held, **scar)) == [Rule.SCARRED]


@pytest.mark.usefixtures("own_host")
def test_a_sick_neighbour_harms_no_other(mesh_node: str, seed: int, pytestconfig: pytest.Config) -> None:
    # The clients and the applications need h2.
    needs.xds_packages()
    from neighbour_lab import NeighbourLab
    from neighbour_sicknesses import sickness

    print(scene := draw(seed))
    needs.skip_if(hanging_files.obstacle() if scene.sickness in OF_FILE_SYSTEMS else None)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with NeighbourLab(mesh_node, scene, pytestconfig.option.patience) as lab:
        lab.open()
        if violations := judge(lab.play(sickness)):
            pytest.fail("\n".join(map(str, [scene, *violations])), pytrace=False)
