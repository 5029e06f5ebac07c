"""Runs the pages of docs/tasks as their reader does: beside a fresh demo, block by block in one shell.

A block marked `sh` is run and has to succeed. Where a `text` block follows, it has to print that text.
There `…` stands for any part of a line, and a line of `…` for any lines. Runs of blanks count as one.
Blocks marked `console` are for several hosts, and have rings of their own.
page_steps.py adds what a reader does unasked, such as waiting for a server to start.
"""

import pytest
from page_player import play
from page_steps import as_script
from paths import ROOT

TASKS = ROOT / "docs" / "tasks"
PAGES = sorted(page.stem for page in TASKS.glob("*.md") if "```sh\n" in page.read_text())


@pytest.mark.parametrize("name", PAGES)
def test_page(name, mesh_node, tmp_path_factory):
    play(name, as_script(name, (TASKS / f"{name}.md").read_text()), mesh_node, tmp_path_factory)
