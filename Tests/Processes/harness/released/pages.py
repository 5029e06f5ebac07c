"""Plays the task pages of the last release against a program, with that release's own test and harness.

usage: python3 -m released.pages PROGRAM [OPTION OF PYTEST...]
"""

import os
import pathlib
import subprocess
import sys
import tempfile

import earlier
from paths import ROOT

from released import record


def correct(tree: pathlib.Path) -> None:
    for entry in record.corrections("pages"):
        page = tree / "docs/tasks" / entry["page"]
        if page.read_text().count(entry["shown"]) != 1:
            sys.exit(f"error: {record.CORRECTIONS.name}: {page.name} of the last release does not have exactly one {entry['shown']!r}")
        page.write_text(page.read_text().replace(entry["shown"], entry["right"]))


def play(program: str, options: list[str]) -> int:
    if os.path.basename(program) != "mesh-node" or not os.access(program, os.X_OK):
        sys.exit(f"error: {program} is no program with the name mesh-node, by which the pages call it")
    with tempfile.TemporaryDirectory() as folder:
        earlier.check_out(earlier.commit_of(earlier.LAST_RELEASE), folder)
        tree = pathlib.Path(folder)
        correct(tree)
        # For the tools that are installed there.
        (tree / ".build").symlink_to(ROOT / ".build")
        environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
        return subprocess.run([tree / "scripts/test/rings", program, "task_pages", *options], env=environment).returncode


if __name__ == "__main__":
    try:
        sys.exit(play(sys.argv[1], sys.argv[2:]))
    except earlier.NoHistory as reason:
        print(f"skipped: {reason}")
