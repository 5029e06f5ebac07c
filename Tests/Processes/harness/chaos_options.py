"""The options of both rings of chaos, and their report."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable

import pytest


@dataclasses.dataclass
class Options:
    program: str
    seed: int
    nodes: int
    minutes: float | None
    events: str | None

    @classmethod
    def of(cls, config: pytest.Config, program: str, nodes: int) -> Options:
        given = config.option
        return cls(program, given.seed, given.nodes or nodes, given.minutes, given.events)

    @property
    def short(self) -> bool:
        """A fixed list of faults instead of drawn ones."""
        return self.minutes is None and not self.events


def problems_of(run: Callable[[Options], tuple[list[str], dict[str, object]]], options: Options) -> str:
    print(f"\n{options.nodes} nodes, seed {options.seed}", flush=True)
    problems, figures = run(options)
    print("\n".join(f"  {name:30} {value}" for name, value in figures.items()))
    return "\n".join(problems)
