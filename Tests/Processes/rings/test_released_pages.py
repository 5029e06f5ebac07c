"""Runs the task pages of the last release against this program. harness/changed_steps.py declares the steps that may differ."""

import pathlib
import runpy
import tempfile

import earlier
import needs
import pytest
from changed_steps import CHANGED_STEPS, ChangedStep
from page_player import play
from paths import ROOT

STEPS = "Tests/Processes/harness/page_steps.py"

with tempfile.TemporaryDirectory() as tree:
    try:
        earlier.check_out(tree, "docs/tasks", STEPS)
    except earlier.NoHistory as reason:
        needs.skip_if(str(reason))
    PAGES = {page.stem: page.read_text() for page in sorted(pathlib.Path(tree, "docs/tasks").glob("*.md")) if "```sh\n" in page.read_text()}
    as_script = runpy.run_path(f"{tree}/{STEPS}")["as_script"]


def faults(step, changelog):
    quotation, newest = (" ".join(text.split()) for text in (step.changelog, changelog.split("\n## ")[1]))
    if not quotation or quotation not in newest:
        yield "the newest section of the changelog does not say this"
    if PAGES.get(step.page, "").count(step.released) != 1 or step.released not in as_script(step.page, PAGES[step.page]):
        yield "the page does not have this step once"


def test_each_changed_step_is_on_its_page_and_in_the_changelog():
    changelog = (ROOT / "CHANGELOG.md").read_text()
    assert [(step, fault) for step in CHANGED_STEPS for fault in faults(step, changelog)] == []


def test_a_step_with_a_wrong_quotation_or_place_is_refused():
    changelog = "# Changelog\n\n## 2\n\n- It has\n  changed.\n\n## 1\n\n- It is new.\n"
    name, page = next(iter(PAGES.items()))
    step = ChangedStep(name, page[:200], "", "It has changed.")
    assert list(faults(step, changelog)) == []
    for wrong in ({"changelog": "It is new."}, {"changelog": ""}, {"released": "no such step"}, {"released": "mesh-node"}, {"page": "none"}):
        assert len(list(faults(step._replace(**wrong), changelog))) == 1, wrong


@pytest.mark.parametrize("name", PAGES)
def test_page(name, mesh_node, tmp_path_factory):
    page = as_script(name, PAGES[name])
    for step in CHANGED_STEPS:
        if step.page == name:
            page = page.replace(step.released, step.present)
    play(name, page, mesh_node, tmp_path_factory)
