"""What the tree offers beside the program: names in the manual, the Makefiles, the alerts and the Ansible role."""

from __future__ import annotations

import json
import pathlib
import re

from released.record import Fact, facts

# For each kind that is only a list of names: its files, and the pattern of a name.
NAMES: dict[str, tuple[tuple[str, ...], str]] = {
    "problem code": (("docs/reference/problems.md",), r"^\| `(\w+)` \|"),
    "make target": (("Makefile", "Tests/**/*.mk"), r"^([a-z0-9-]+):.*## "),
}


def names(tree: pathlib.Path) -> set[Fact]:
    return {(kind, name, "") for kind, (files, pattern) in NAMES.items() for file in files for path in tree.glob(file)
            for name in re.findall(pattern, path.read_text(), re.MULTILINE)}


def alerts(tree: pathlib.Path) -> set[Fact]:
    return {fact for path in tree.glob("monitoring/*.yml") for name in re.findall(r"^ +- alert: (\w+)", path.read_text(), re.MULTILINE)
            for fact in facts("alert", name, [path.name])}


def ansible_variables(tree: pathlib.Path) -> set[Fact]:
    """With the defaults that are values, also where those come after the existing node's."""
    text = (tree / "packaging/ansible/roles/mesh_node/defaults/main.yml").read_text()
    return {fact for name, value in re.findall(r"^(\w+): (.*)", text, re.MULTILINE)
            for fact in facts("Ansible variable", name, re.findall(r"^[\w\[].*|(?<=default\()\w+(?=\))", value))}


def cluster_keys(tree: pathlib.Path) -> set[Fact]:
    """By the manual. `DocumentationTests` holds its keys to the program, and `ReleasedDefaultsTests` the recorded defaults."""
    found: set[Fact] = set()
    for section in (tree / "docs/reference/cluster-file.md").read_text().split("\n## "):
        prefix = "".join(f"{name}." for name in re.findall(r"^`(\w+)`", section))
        rows = [line[2:].split(" | ") for line in section.replace("| |", "|  |").splitlines() if line.startswith("| ")]
        for row in (row for row in rows if row[0].startswith("`") and "default" in rows[0]):
            found |= facts("cluster.json", prefix + row[0].strip("`"), literal(row[rows[0].index("default")]))
    return found


def literal(cell: str) -> list[str]:
    """The JSON of a default, unless that is described in words."""
    if value := re.fullmatch(r'`(true|false|\d+|["\[].*)`|(\d+)(?: \(.*\))?', cell):
        return [value[1] or value[2]]
    return [json.dumps(word) for word in re.findall(r"^`(\w+-\w+)`$", cell)]


def everything(tree: pathlib.Path) -> set[Fact]:
    return names(tree) | alerts(tree) | ansible_variables(tree) | cluster_keys(tree)
