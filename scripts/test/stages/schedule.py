"""Decides which stages run, and when."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping, Sequence


@dataclasses.dataclass(frozen=True)
class Pool:
    lanes: int
    niceness: int
    # Ends a stage that hangs.
    minutes: float
    opens_ports: bool = False
    # For a stage to end its own processes after SIGINT.
    grace_seconds: float = 60


@dataclasses.dataclass
class Stage:
    name: str
    pool: str
    command: list[str]
    # Stages that are chosen with this one, and have to pass first.
    needs: tuple[str, ...] = ()
    # Stages that have to end first if they are chosen, with any result.
    after: tuple[str, ...] = ()
    lanes: int = 1
    # For the table of results.
    remarks: tuple[str, ...] = ()
    # Its output is shown while it runs.
    is_echoed: bool = False


def chosen(stages: Sequence[Stage], names: Collection[str]) -> list[Stage]:
    """The named stages and those that they need; all without names. A stage stands after its needs."""
    if unknown := set(names) - {stage.name for stage in stages}:
        raise ValueError(f"no stage {', '.join(sorted(unknown))}; there are: {' '.join(stage.name for stage in stages)}")
    wanted = set(names)
    for stage in reversed(stages):
        if stage.name in wanted:
            wanted.update(stage.needs)
    return [stage for stage in stages if not names or stage.name in wanted]


def next_stage(waiting: Sequence[Stage], running: Sequence[Stage], pools: Mapping[str, Pool]) -> Stage | None:
    """The first stage that waits for no other and has room. One that is wider than its pool runs there alone.

    None overtakes a stage that only waits for room, or a wide one would always be the last.
    """
    unfinished = {stage.name for stage in (*waiting, *running)}
    full: set[str] = set()
    for stage in waiting:
        if stage.pool in full or not unfinished.isdisjoint(stage.needs + stage.after):
            continue
        taken = sum(other.lanes for other in running if other.pool == stage.pool)
        if not taken or taken + stage.lanes <= pools[stage.pool].lanes:
            return stage
        full.add(stage.pool)
    return None
