"""The runner of `make test` and `make ci`, on stages that are lines of shell."""

import re

import pytest
import table
from rotation import GROUPS
from run import ROOT, run
from schedule import Pool, Stage, chosen, next_stage
from verdicts import judge, report

GROUP_NAMES = {group.name for group in GROUPS}
POOLS = {"two": Pool(lanes=2, niceness=0, minutes=1), "brief": Pool(lanes=1, niceness=0, minutes=0)}


def stage(name, script="true", pool="two", **more):
    return Stage(name, pool, ["sh", "-c", script], **more)


def test_a_failure_stops_only_the_stages_that_need_it(tmp_path):
    stages = [stage("broken", "echo the cause; exit 3"), stage("needy", needs=("broken",)), stage("later", after=("broken",))]
    results = run(stages, POOLS, tmp_path, is_strict=True)
    assert [result.verdict for result in results] == ["failed", "skipped", "passed"]
    assert report(results, 0, "logs").endswith("==== broken failed\nthe cause\n\nstages: 1 passed, 1 failed, 1 skipped")


def test_stages_of_one_pool_run_beside_each_other(tmp_path):
    stages = [stage(own, f"cd {tmp_path}; touch {own}; until [ -e {other} ]; do sleep 0.01; done") for own, other in ("ab", "ba")]
    assert [result.verdict for result in run(stages, POOLS, tmp_path, is_strict=True)] == ["passed"] * 2


def test_a_stage_that_hangs_is_ended(tmp_path):
    [result] = run([stage("hangs", "exec sleep 600", "brief")], POOLS, tmp_path, is_strict=False)
    assert (result.verdict, result.notes) == ("failed", ["did not end in time"])


def test_a_wide_stage_waits_for_its_lanes_and_keeps_them():
    narrow, wide = stage("narrow"), stage("wide", lanes=3)
    assert (next_stage([wide], [narrow], POOLS), next_stage([wide], [], POOLS), next_stage([narrow], [wide], POOLS)) == (None, wide, None)


def test_a_wide_stage_is_not_overtaken():
    assert next_stage([stage("wide", lanes=2), stage("later")], [stage("narrow")], POOLS) is None


def test_a_stage_is_chosen_with_its_needs():
    assert [one.name for one in chosen(table.STAGES, ["reload"])] == ["release", "reload"]
    with pytest.raises(ValueError, match="no stage relaod"):
        chosen(table.STAGES, ["relaod"])


@pytest.mark.parametrize("stages", [table.STAGES, table.TEST, table.CI, table.QUICK], ids=["all", "test", "ci", "check"])
def test_stages_wait_only_for_earlier_ones(stages):
    names = [one.name for one in stages]
    assert len(set(names)) == len(names)
    for index, one in enumerate(stages):
        assert set(one.needs + one.after) <= set(names[:index]), one.name


def test_make_ci_runs_make_test_and_then_every_other_stage():
    in_ci = {one.name: one for one in table.CI}
    assert in_ci["test"].command[:3] == ["make", "-s", "test"]
    assert {one.name for one in table.STAGES} - set(in_ci) - GROUP_NAMES <= {one.name for one in table.TEST}
    assert [one.name for one in table.LONG if "test" not in in_ci[one.name].after] == []


def test_an_echoed_stage_shows_each_line_once(tmp_path, capsys):
    run([stage("loud", "echo one; printf t; sleep 0.3; echo wo", is_echoed=True), stage("quiet", "echo three")], POOLS, tmp_path, is_strict=True)
    assert re.findall(r"\| (.*)", capsys.readouterr().out) == ["one", "two"]


def test_the_manual_names_every_stage():
    named = set(re.findall("`([a-z0-9-]+)`", (ROOT / "docs/internals/testing.md").read_text()))
    assert {one.name for one in table.STAGES} - GROUP_NAMES <= named


@pytest.mark.parametrize(("output", "lenient", "strict"), [
    ("skipped: shellcheck is missing\n", "skipped", "failed"),
    ("skipped: eslint is missing\nchecked\n", "passed", "failed"),
    ("one hop: skipped, h2load is not installed\n", "passed", "failed"),
    ("SKIPPED [9] a.py:1: network namespaces need root\n==== 9 skipped in 0.1s ====\n", "skipped", "skipped"),
    ("SKIPPED [1] a.py:1: helm-3 could not be installed\n==== 8 passed, 1 skipped in 0.1s ====\n", "passed", "failed"),
    ('➜ Suite A skipped: "no conformance data"\n✔ Test run with 5 tests in 3 suites passed\n', "passed", "passed"),
    ("➜ Suite A skipped.\n✔ Test run with 5 tests in 3 suites passed\n", "passed", "failed"),
    ('✔ Test "a bad line is skipped, and counted" passed\n✔ Test run with 1 test in 1 suite passed\n', "passed", "passed"),
    ('◇ Test case passing 1 argument a: skipped, b\n✔ Test run with 1 test in 1 suite passed\n', "passed", "passed"),
])
def test_only_unexpected_skips_fail_and_only_in_ci(output, lenient, strict):
    assert [judge("a", 0, output, 0, is_strict).verdict for is_strict in (False, True)] == [lenient, strict]
