"""Tables that compare mesh-node with the best version and mode of each other program."""

from __future__ import annotations

import statistics
from collections.abc import Callable

OURS: str = "mesh-node"
# For each name, such as "HAProxy 2.6.12, HTTP/2", one figure from each round.
Samples = dict[str, list[float]]
Row = tuple[str, dict[str, str]]


def best_cells(samples: Samples, text: Callable[[list[float]], str], best: Callable = min) -> dict[str, str]:
    """For each program, the text of its best median, followed by the version and mode that reached it."""
    cells = {}
    for program in dict.fromkeys(name.partition(" ")[0] for name in samples):
        name = best((name for name in samples if name.partition(" ")[0] == program), key=lambda name: statistics.median(samples[name]))
        variant = name.partition(" ")[2]
        cells[program] = text(samples[name]) + (f"; v{variant}" if variant else "")
    return cells


def absolute(label: str, samples: Samples, amount: Callable[[float], str], best: Callable = min) -> Row:
    return label, best_cells(samples, lambda values: amount(statistics.median(values)), best)


def ratio(values: list[float]) -> str:
    """Bold where mesh-node loses."""
    median = round(statistics.median(values), 2)
    text = f"**{median:.2f}**" if median < 1 else f"{median:.2f}"
    return f"{text} ({min(values):.2f}–{max(values):.2f})" if len(values) > 1 else text


def relative(label: str, samples: Samples, amount: Callable[[float], str]) -> Row:
    """mesh-node's cost, and the others' as multiples of it, round by round."""
    if OURS not in samples:
        return absolute(label, samples, amount)
    ours = samples[OURS]
    ratios = {name: [theirs / own for theirs, own in zip(values, ours)] for name, values in samples.items() if name != OURS}
    return label, {OURS: amount(statistics.median(ours)), **best_cells(ratios, ratio)}


def grid(title: str, rows: list[Row]) -> str:
    columns = list(dict.fromkeys(column for _, cells in rows for column in cells))
    lines = [f"| {title} | {' | '.join(columns)} |", "|---" * (len(columns) + 1) + "|"]
    lines += [f"| {label} | {' | '.join(cells.get(column, '–') for column in columns)} |" for label, cells in rows]
    return "\n".join(lines) if rows else ""


def microseconds(count: float) -> str:
    return f"{count:.1f} µs"


def milliseconds(microseconds: float) -> str:
    return f"{microseconds / 1000:.2f} ms"


def size(count: float) -> str:
    return f"{count / 1e6:.1f} MB" if count > 1e6 else f"{count / 1024:.1f} KB"
