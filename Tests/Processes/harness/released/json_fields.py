"""Every field of the JSON of the admin socket, and of the JSON that commands make themselves."""

from __future__ import annotations

import pathlib
import re

from released.record import RECORD, Fact, facts
from released.reflection import Types

# The other commands print what a route answers. The record has no type's name, so a renamed type changes only this table.
OWN_RESULTS: dict[str, str] = {
    "adopt": "AdoptionPlan", "analyze": "AnalysisLine", "analyze --summary": "MigrationVerdict", "backup": "BackupCommand.Written",
    "check": "CheckResult", "describe node": "DescribeCommand.Nodes", "diagnose": "DiagnosisFolder.Written",
    "expose": "ExposeCommand.Answer", "expose --list": "ExposedHost", "gateway address": "Command.Row",
    "recover-quorum": "NodeRecovery.Recovered", "restore": "NodeRecovery.Restored", "version": "Command.Versions",
    "GET /v1/objects": "StoredObjectInfo",
}
# Each route with the types of its request and its answer. `OfferedNamesTests` holds this table to the program.
ROUTE_TYPES: pathlib.Path = RECORD.with_name("route-types.tsv")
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


def fields(program: str) -> set[Fact]:
    types = Types(program)
    bodies = dict(OWN_RESULTS)
    for line in ROUTE_TYPES.read_text().splitlines():
        route, request, answer = line.split("\t")
        for place, written in (f"body of {route}", request), (route, answer):
            name = re.findall(r"[\w.]+", written)[-1]
            if name not in ("NoBody", "RawBody", "String"):
                bodies[place + "[]" * written.startswith("Array<")] = name
    return set().union(*(fields_of(types, types.find(name), f"{place}:") for place, name in bodies.items()))
