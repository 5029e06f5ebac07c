"""Measures the CPU that authorization rules and tracing add to a request.

The differences are smaller than a shared machine's noise from one second to the next. So nodes with and without the feature
take turns of 40 ms on one core, and are compared round by round. Two equal processes differ by a percent as well, by where their
memory lies, so all nodes are started anew for each set of rounds. A second node without any feature shows the error that is left.

usage: overhead.py MESH_NODE MESH_LOAD [SETS]
"""

import itertools
import json
import os
import signal
import statistics
import subprocess
import sys
import time

from bench import Bench
from peers import Ours, OursGuarded, OursSampled, OursTraced, eventually

KINDS = {"no feature": Ours, "no feature, a second node": Ours, "1,000 authorization rules": OursGuarded,
         "1 % traced": OursSampled, "100 % traced": OursTraced}
ROUNDS = 5


def take_turns(bench, peers):
    """Microseconds of CPU a request, for each node. The loads of all but one are paused at any moment."""
    before = [peer.cpu_seconds() for peer in peers]
    loads = [subprocess.Popen(["taskset", "-c", "1", bench.mesh_load, "http", "--to", "{}:{}".format(*peer.target("http")),
                               "--path", "/bytes/1024", "--connections", "64", "--host", "origin.bench", "--seconds", "3"],
                              stdout=subprocess.PIPE) for peer in peers]
    try:
        for turn in itertools.cycle(loads):
            if all(load.poll() is not None for load in loads):
                break
            for load in loads:
                load.send_signal(signal.SIGCONT if load is turn else signal.SIGSTOP)
            time.sleep(0.04)
    finally:
        for load in loads:
            load.kill()
    results = [json.loads(load.communicate()[0].splitlines()[-1]) for load in loads]
    if any(result["errors"] for result in results):
        raise RuntimeError(f"requests failed: {results}")
    return [(peer.cpu_seconds() - start) * 1e6 / result["requests"] for peer, start, result in zip(peers, before, results)]


def measure_set(mesh_node, mesh_load):
    """For each node, the medians over the rounds of its microseconds and of the percent that it takes more than the first."""
    bench, rounds = Bench(mesh_node, mesh_load, quick=True, only=""), []

    def measure(peers):
        for peer in peers:
            eventually(lambda: bench.is_served(peer), "the node answers", 30)
        rounds.extend(take_turns(bench, peers) for _ in range(ROUNDS))

    with bench.origin():
        bench.with_peers([kind(bench.site, host, mesh_node) for host, kind in enumerate(KINDS.values(), 1)], measure)
    return [(statistics.median(one[index] for one in rounds), statistics.median(one[index] / one[0] * 100 - 100 for one in rounds))
            for index in range(len(KINDS))]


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
