"""The routes of the admin socket, and every field of their JSON and of the JSON that commands make themselves."""

from __future__ import annotations

import pathlib
import re

from released.record import Fact, facts
from released.reflection import Types
from released.tree import sources

# The other commands print what a route answers. The record has no type's name, so a renamed type changes only this table.
OWN_RESULTS: dict[str, str] = {
    "adopt": "AdoptionPlan", "analyze": "AnalysisLine", "analyze --summary": "MigrationVerdict", "backup": "BackupCommand.Written",
    "check": "CheckResult", "describe node": "DescribeCommand.Nodes", "diagnose": "DiagnosisFolder.Written",
    "expose": "ExposeCommand.Answer", "expose --list": "ExposedHost", "gateway address": "Command.Row",
    "recover-quorum": "NodeRecovery.Recovered", "restore": "NodeRecovery.Restored", "version": "Command.Versions",
    "GET /v1/objects": "StoredObjectInfo",
}
ROUTE: re.Pattern[str] = re.compile(r'Route<([^,]+), (.+?)>(?: = Route)?\(\s*"(\w+)", "([^"]+)", \.(\w+)\)')
# By the beginning of a mangled type.
SHAPES: dict[str, str] = {"Sa": "[]", "Sh": "[]", "SD": "{}"}


def fields_of(types: Types, owner: int, path: str, outer: tuple[int, ...] = ()) -> set[Fact]:
    keys = types.coding_keys(owner)
    if not keys or owner in outer:
        return set()
    found: set[Fact] = set()
    for key in keys:
        parts = types.fields(owner).get(key, [])
        field = key + SHAPES.get(str(parts[0])[:2], "") if parts else key
        found |= facts("JSON", path, [field])
        for inner in (part for part in parts if isinstance(part, int)):
            found |= fields_of(types, inner, f"{path} {field}", (*outer, owner))
    return found


def routes_and_fields(program: str, tree: pathlib.Path) -> set[Fact]:
    types = Types(program)
    bodies = dict(OWN_RESULTS)
    found: set[Fact] = set()
    declarations = "".join(sources(tree).values())
    for request, answer, method, path, right in ROUTE.findall(declarations):
        found |= facts("route", f"{method} {path}", [right])
        for place, written in (f"body of {method} {path}", request), (f"{method} {path}", answer):
            name = re.findall(r"[\w.]+", written)[-1]
            if name not in ("NoBody", "RawBody", "Reply", "String"):
                bodies[place + "[]" * written.startswith("[")] = name
    return found.union(*(fields_of(types, types.find(name), f"{place}:") for place, name in bodies.items()))
