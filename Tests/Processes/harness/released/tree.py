"""What a source tree offers, where the program cannot be asked for a whole list."""

from __future__ import annotations

import functools
import json
import pathlib
import re
from collections.abc import Iterator

from released.record import Fact, facts

# For each kind that is only a list of names: its files, and the pattern of a name.
NAMES: dict[str, tuple[tuple[str, ...], str]] = {
    "problem code": (("docs/reference/problems.md",), r"^\| `(\w+)` \|"),
    "make target": (("Makefile", "Tests/**/*.mk"), r"^([a-z0-9-]+):.*## "),
}
# A metric's name and help, the function that gets them, and its further arguments up to the series.
METRIC: re.Pattern[str] = re.compile(r'(\.?\w+)\(\s*(?:metric: \S+ )?(?:name: )?"((?:mesh|istio)_\w+)",\s*(?:help: )?"[^"]* [^"]*"([^(){]*)')


@functools.cache
def sources(tree: pathlib.Path) -> dict[pathlib.Path, str]:
    """All Swift files of the product, so that it does not matter where a definition lies."""
    return {path: path.read_text() for path in sorted(tree.glob("Sources/**/*.swift"))}


def finding_codes(tree: pathlib.Path) -> set[Fact]:
    return {("finding code", code, "") for text in sources(tree).values() for code in re.findall(r'let \w+(?:: String)? = "((?:IST|MESH)\d+)"', text)}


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


def metrics(tree: pathlib.Path) -> set[Fact]:
    """With the labels that stand in their definitions. A node shows a metric only once it has a series."""
    found: set[Fact] = set()
    for text in sources(tree).values():
        for function, name, arguments in METRIC.findall(text) if '"mesh_' in text or '"istio_' in text else ():
            shared = re.findall(rf"func {re.escape(function)}\(.*?help, [^\[]*(\[.*?\])", text, re.DOTALL)
            lists = [each for word in re.findall(r" (labels|names)\b", arguments) for each in re.findall(rf"let {word}\b.*= \[.*", text)]
            found |= facts("metric", name, re.findall(r'"([a-z_]+)"', " ".join([arguments, *shared, *lists])))
        # These get their names from a beginning and several endings.
        for beginning, labels in re.findall(r'name: "(envoy_\w+)\\\(name\)".*labelNames: (\[.*?\])', text):
            found.update(*(facts("metric", beginning + ending, json.loads(labels)) for ending in re.findall(r'\(\s*"([a-z_]+)", "', text)))
    return found


def fallbacks(tree: pathlib.Path) -> Iterator[tuple[pathlib.Path, str, str]]:
    """The literal values that the code takes for options that were not given."""
    spellings = {r'\.value\("([a-z-]+)"\) \?\? "([^"]+)"': "", r'\.number\("([a-z-]+)"[^()]*\) \?\? (\d+)': "",
                 r'\.duration\("([a-z-]+)"\)\S* \?\? (?:\.seconds\()?(?:.* : )?(\d+)': "s", r'\(arguments, "([a-z-]+)", \.(\w+)\)': ""}
    for path, text in sources(tree).items():
        # The decoders of objects read their fields with the same words.
        for pattern, unit in spellings.items() if "arguments" in text.lower() else ():
            yield from ((path, option, value + unit) for option, value in re.findall(pattern, text))


def everything(tree: pathlib.Path) -> set[Fact]:
    return names(tree) | finding_codes(tree) | alerts(tree) | ansible_variables(tree) | cluster_keys(tree) | metrics(tree)
