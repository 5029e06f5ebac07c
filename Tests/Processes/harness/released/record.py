"""The record of what was released, and the corrections that excuse a difference from it."""

from __future__ import annotations

import json
import pathlib
from collections.abc import Iterable

from paths import ROOT

# A kind, a subject and one thing that holds for it, such as ("default", "apply", "--timeout 10s"). An empty one says that it exists.
Fact = tuple[str, str, str]

RECORD: pathlib.Path = ROOT / "Tests/Support/Released/record.tsv"
CORRECTIONS: pathlib.Path = RECORD.with_name("corrections.json")


def facts(kind: str, subject: str, details: Iterable[str] = ()) -> set[Fact]:
    return {(kind, subject, detail) for detail in ("", *details)}


def parse(text: str) -> set[Fact]:
    rows = (line.split("\t") for line in text.splitlines())
    return {fact for kind, subject, *details in rows for fact in facts(kind, subject, details)}


def add(new: set[Fact]) -> None:
    rows: dict[tuple[str, str], list[str]] = {}
    for kind, subject, detail in sorted(new | parse(RECORD.read_text())):
        rows.setdefault((kind, subject), []).extend(filter(None, [detail]))
    RECORD.write_text("".join("\t".join([*key, *details]) + "\n" for key, details in rows.items()))


def corrections(part: str) -> list[dict]:
    entries = json.loads(CORRECTIONS.read_text())[part]
    assert all(entry.get("wrong because") for entry in entries), f"each entry of {CORRECTIONS.name} needs 'wrong because'"
    return entries


def promised(*kinds: str) -> set[Fact]:
    corrected = {tuple(entry["fact"]) for entry in corrections("facts")}
    recorded = parse(RECORD.read_text())
    assert corrected <= recorded, f"corrected, but never released: {corrected - recorded}"
    return {fact for fact in recorded - corrected if fact[0] in kinds}
