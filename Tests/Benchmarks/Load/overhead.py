"""Measures the CPU that authorization rules and tracing add to a request.

The differences are smaller than a shared machine's noise from one second to the next. So nodes with and without the feature
alternate in very short rounds (rounds.py), all on one core. Two equal processes differ by a percent as well, by where their
memory lies, so all nodes are started anew for each set of rounds. A second node without any feature shows the error that is left.

usage: overhead.py MESH_NODE MESH_LOAD [SETS]
"""

import os
import statistics
import sys

from bench import Bench
from peers import Ours, OursGuarded, OursSampled, OursTraced, eventually
from rounds import one_set

KINDS = {"no feature": Ours, "no feature, a second node": Ours, "1,000 authorization rules": OursGuarded,
         "1 % traced": OursSampled, "100 % traced": OursTraced}
ROUNDS: int = 40
ROUND_SECONDS: float = 0.05


def measure_set(mesh_node, mesh_load):
    """For each node, its microseconds a request, and the percent that it takes more than the first."""
    bench, results = Bench(mesh_node, mesh_load, quick=True, only=""), []

    def measure(peers):
        for peer in peers:
            eventually(lambda: bench.is_served(peer), "the node answers", 30)
        results.extend(one_set(peers, lambda peer: bench.http(peer, seconds=ROUND_SECONDS), ROUNDS).values())

    with bench.origin():
        bench.with_peers([kind(bench.site, host, mesh_node) for host, kind in enumerate(KINDS.values(), 1)], measure)
    if len(results) < len(KINDS) or any(result["errors"] for result in results):
        raise RuntimeError(f"a node or its requests failed: {bench.notes or results}")
    return [(result["cpu"], result["cpu"] / results[0]["cpu"] * 100 - 100) for result in results]


def main(mesh_node, mesh_load, sets=12):
    measured = []
    for number in range(int(sets)):
        print(f"set {number + 1} of {sets}", file=sys.stderr)
        measured.append(measure_set(os.path.abspath(mesh_node), os.path.abspath(mesh_load)))
    print("| node | CPU a request, µs | more, % (mean of the sets ± its standard error) |\n|---|---|---|")
    for name, results in zip(KINDS, zip(*measured)):
        times, shares = zip(*results)
        print(f"| {name} | {statistics.mean(times):.2f} | {statistics.mean(shares):.1f} ± {statistics.stdev(shares) / len(shares) ** 0.5:.1f} |")


if __name__ == "__main__":
    main(*sys.argv[1:])
