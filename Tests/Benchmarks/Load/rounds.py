"""The method of every comparison of CPU: short rounds in alternation, which cancel the changing speed of a shared machine.

Only one load runs at a time, and a proxy's CPU counts only during its own. So its periodic work counts once.
"""

from __future__ import annotations

import random
import statistics
from collections.abc import Callable

from peers import Peer

# A version or mode that costs this many times its program's cheapest in the first set is measured no further, unless it answers quickest.
HOPELESS: float = 1.25
ORDER = random.Random(1)
Result = dict[str, float]


def summed(results: list[Result]) -> Result:
    """CPU is a sum over the rounds, since a median would hide work that recurs only every few seconds."""
    medians = {key: statistics.median(one[key] for one in results) for key in results[0]}
    sums = {key: sum(one.get(key, 0) for one in results) for key in ("cpuSeconds", "requests", "errors")}
    return {**medians, **sums, "cpu": sums["cpuSeconds"] * 1e6 / sums["requests"]}


def one_set(peers: list[Peer], load: Callable[[Peer], Result | None], rounds: int) -> dict[Peer, Result]:
    """Each round has another order, so that no place favours a peer. A peer drops out when its load gives None."""
    results: dict[Peer, list[Result]] = {peer: [] for peer in peers}
    for _ in range(rounds):
        for peer in ORDER.sample(list(results), len(results)):
            if result := load(peer):
                results[peer].append(result)
            else:
                del results[peer]
    return {peer: summed(own) for peer, own in results.items()}


def contenders(results: dict[Peer, Result]) -> list[Peer]:
    def is_near_best(peer: Peer, key: str, factor: float) -> bool:
        kin = [result for other, result in results.items() if other.name.partition(" ")[0] == peer.name.partition(" ")[0]]
        return key in results[peer] and results[peer][key] <= factor * min(result[key] for result in kin)

    return [peer for peer in results if is_near_best(peer, "cpu", HOPELESS) or is_near_best(peer, "p50", 1) or is_near_best(peer, "p99", 1)]


def alternate(peers: list[Peer], load: Callable[[Peer], Result | None], sets: int, rounds: int) -> dict[Peer, list[Result]]:
    """One result for each set of rounds, after a round that warms the proxies up."""
    measured = [one_set(list(one_set(peers, load, 1)), load, rounds)]
    remaining = contenders(measured[0])
    for _ in range(sets - 1):
        measured.append(one_set(remaining, load, rounds))
        remaining = list(measured[-1])
    return {peer: [one[peer] for one in measured] for peer in remaining}
