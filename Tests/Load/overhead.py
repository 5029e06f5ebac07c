"""Measures the CPU that authorization rules and tracing add to a request.

The differences are smaller than a shared machine's noise from one second to the next. So nodes with and without the feature
take turns of 40 ms on one core, and are compared round by round. A second node without any feature shows the error of the
method.

usage: overhead.py MESH_NODE MESH_LOAD [ROUNDS]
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


def compare(bench, peers, rounds):
    for peer in peers:
        eventually(lambda: bench.is_served(peer), "the node answers", 30)
    measured = [take_turns(bench, peers) for _ in range(rounds)]
    print("| node | CPU a request, µs | more, µs | more, % (quartiles) |\n|---|---|---|---|")
    for index, name in enumerate(KINDS):
        low, median, high = statistics.quantiles((one[index] / one[0] * 100 - 100 for one in measured), n=4)
        print(f"| {name} | {statistics.median(one[index] for one in measured):.2f} | "
              f"{statistics.median(one[index] - one[0] for one in measured):.2f} | {median:.1f} ({low:.1f} to {high:.1f}) |")


def main(mesh_node, mesh_load, rounds=20):
    bench = Bench(os.path.abspath(mesh_node), os.path.abspath(mesh_load), quick=False, only="")
    with bench.origin():
        peers = [kind(bench.site, host, bench.mesh_node) for host, kind in enumerate(KINDS.values(), 1)]
        bench.with_peers(peers, lambda _: compare(bench, peers, int(rounds)))


if __name__ == "__main__":
    main(*sys.argv[1:])
