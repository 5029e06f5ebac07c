"""The method of every comparison of proxies: short rounds in alternation, which cancel the changing speed of a shared machine.

Only one load runs at a time, and a proxy's CPU counts only during its own. So its background work counts exactly once.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable

from peers import Peer

# A version or mode that costs this many times its program's cheapest in the first set is measured no further.
HOPELESS: float = 1.25
Result = dict[str, float]


def summed(results: list[Result]) -> Result:
    """CPU is a sum over the rounds, since a median would hide work that recurs only every few seconds."""
    medians = {key: statistics.median(one[key] for one in results) for key in results[0]}
    sums = {key: sum(one.get(key, 0) for one in results) for key in ("cpuSeconds", "requests", "errors")}
    return {**medians, **sums, "cpu": sums["cpuSeconds"] * 1e6 / sums["requests"]}


def one_set(peers: list[Peer], load: Callable[[Peer], Result | None], rounds: int) -> dict[Peer, Result]:
    """Every other round runs backwards, so that a steady drift favours nobody. A peer drops out when its load gives None."""
    results: dict[Peer, list[Result]] = {peer: [] for peer in peers}
    for number in range(rounds):
        for peer in list(results)[::-1 if number % 2 else 1]:
            if result := load(peer):
                results[peer].append(result)
            else:
                del results[peer]
    return {peer: summed(own) for peer, own in results.items()}


def contenders(results: dict[Peer, Result]) -> list[Peer]:
    costs = [(peer, peer.name.partition(" ")[0], result["cpu"]) for peer, result in results.items()]
    return [peer for peer, program, cost in costs if all(cost <= HOPELESS * other for _, same, other in costs if same == program)]


def alternate(peers: list[Peer], load: Callable[[Peer], Result | None], sets: int, rounds: int) -> dict[Peer, list[Result]]:
    """One result for each set of rounds, after a round that warms the proxies up."""
    measured = [one_set(list(one_set(peers, load, 1)), load, rounds)]
    remaining = contenders(measured[0])
    for _ in range(sets - 1):
        measured.append(one_set(remaining, load, rounds))
        remaining = list(measured[-1])
    return {peer: [one[peer] for one in measured] for peer in remaining}
