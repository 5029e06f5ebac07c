"""Every ring has its place in `make ci`, and every group gets its turn."""

import collections
import hashlib
import re

import pytest
import table
from rotation import GROUPS, group_of
from run import ROOT

RINGS = {path.stem.removeprefix("test_"): path for path in (ROOT / "Tests/Processes/rings").glob("test_*.py")}
ROTATED = [ring for group in GROUPS for ring in group.rings]


def rings_of(stage):
    """Those that its command gives to scripts/test/rings, itself or in a script."""
    words = " ".join(stage.command)
    words += "".join(f"\n{(ROOT / word).read_text()}" for word in stage.command if word.startswith("scripts/") and word != "scripts/test/rings")
    return {ring.replace("-", "_") for names in re.findall(r"scripts/test/rings \S+((?: \w[\w-]*)+)", words) for ring in names.split()}


def test_every_ring_is_in_the_table_or_in_the_rotation():
    assert set(RINGS) == set(ROTATED).union(*map(rings_of, table.STAGES))


def test_no_run_and_no_name_is_in_two_groups():
    runs = [(ring, group.options) for group in GROUPS for ring in group.rings]
    assert len(set(runs)) == len(runs) and len({group.name for group in GROUPS}) == len(GROUPS)


@pytest.mark.parametrize("group", GROUPS, ids=lambda group: group.name)
def test_a_group_prepares_the_tools_and_commits_that_its_rings_name(group):
    text = "".join(RINGS[ring].read_text() for ring in group.rings)
    assert [tool for tool in group.tools if f'"{tool}"' not in text] == []
    assert set(group.commits) == set(re.findall(r'= "([0-9a-f]{8})"$', text, re.M))


def test_commits_are_spread_evenly_over_the_groups():
    turns = collections.Counter(group_of(hashlib.sha1(b"%d" % number).hexdigest()) for number in range(1000 * len(GROUPS)))
    assert set(turns) == set(GROUPS) and all(850 < count < 1150 for count in turns.values())


def test_failover_and_faults_of_machines_take_no_turns():
    assert {"failover", "without_quorum", "machine_faults"}.isdisjoint(ROTATED)


def test_one_word_chooses_every_group(monkeypatch):
    monkeypatch.setenv("TURN", "all")
    assert table.groups_in_turn() == list(GROUPS)


def test_a_tree_without_git_has_a_group():
    assert group_of("") in GROUPS
