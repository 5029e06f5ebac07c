"""Judges what harness/neighbour_lab.py has recorded. It knows three rules and no fault of the product, and it looks at no time."""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Iterator, Mapping, Sequence

from neighbour_scene import SICK, Debt, Scene
from reach_scene import Word

# Pools keep a few more connections after calls have overlapped. A sickness opens many times as many.
SPARE_CONNECTIONS: int = 16
SPARE_DESCRIPTORS: int = 40
# The allocator keeps some of the pages that were freed.
SPARE_MEGABYTES: int = 32
PROBES: int = 30
SPARE_PROBES: int = 3


class Rule(Word):
    HARMED = "a healthy neighbour is harmed"
    UNNAMED = "top does not name the sick one first"
    SCARRED = "something remains afterwards"


@dataclasses.dataclass(frozen=True)
class Call:
    """A call to a healthy service, a small change, or a scrape of a node's metrics."""

    kind: str
    failure: str | None = None


@dataclasses.dataclass(frozen=True)
class Problem:
    code: str
    service: str | None
    message: str = dataclasses.field(default="", compare=False)


@dataclasses.dataclass(frozen=True)
class Holdings:
    """The first two are by node, and the others by service."""

    descriptors: Mapping[str, int]
    megabytes: Mapping[str, int]
    connections: Mapping[str, int]
    # Of `PROBES` POSTs in a row, those that took a new connection to the application.
    not_reused: Mapping[str, int]


@dataclasses.dataclass(frozen=True)
class Record:
    scene: Scene
    calls: Sequence[Call]
    # The first problem of each look at `top` during the sickness, apart from those that it had before.
    firsts: Sequence[Problem | None]
    # Whether a node has refused or ended calls at one of its limits.
    was_short: bool
    before: Holdings
    after: Holdings


@dataclasses.dataclass(frozen=True)
class Violation:
    rule: Rule
    detail: str

    def __str__(self) -> str:
        return f"{self.rule}: {self.detail}"


def harms(calls: Sequence[Call]) -> Iterator[str]:
    for kind in sorted({call.kind for call in calls if call.failure}):
        failures = collections.Counter(call.failure for call in calls if call.kind == kind and call.failure)
        count = sum(call.kind == kind for call in calls)
        yield f"{kind}: {sum(failures.values())} of {count} failed, mostly with {failures.most_common(1)[0][0]}"


def is_paid(debt: Debt, firsts: Sequence[Problem | None], was_short: bool) -> bool:
    if debt is Debt.NONE or (debt is Debt.SERVICE_IF_SHORT and not was_short):
        return True
    return any(first.code == "log_output" if debt is Debt.LOG else first.service == f"default/{SICK}" for first in firsts if first)


def scars(before: Holdings, after: Holdings) -> Iterator[str]:
    for what, earlier, later, spare in (
        ("descriptors of", before.descriptors, after.descriptors, SPARE_DESCRIPTORS),
        ("megabytes of", before.megabytes, after.megabytes, SPARE_MEGABYTES),
        ("connections to", before.connections, after.connections, SPARE_CONNECTIONS),
        (f"of {PROBES} POSTs, those that reuse no connection to", before.not_reused, after.not_reused, SPARE_PROBES),
    ):
        yield from (f"{what} {name}: {count} before, {later[name]} afterwards" for name, count in earlier.items() if later[name] > count + spare)


def judge(record: Record) -> list[Violation]:
    found = [Violation(Rule.HARMED, harm) for harm in harms(record.calls)]
    if not is_paid(record.scene.debt, record.firsts, record.was_short):
        listed = "; ".join(f"{one.code} of {one.service or 'no service'} ({one.message})" for one in dict.fromkeys(record.firsts) if one)
        found.append(Violation(Rule.UNNAMED, f"it owes {record.scene.debt}, and began with {listed or 'no problem'}"))
    return found + [Violation(Rule.SCARRED, scar) for scar in scars(record.before, record.after)]
