"""Measures the CPU that authorization rules and tracing add to a request.

The differences are smaller than a shared machine's noise from one second to the next. So nodes with and without the feature
carry their loads at the same time, on the same core, and are compared round by round. A second node without any feature shows
the error of the method.

usage: overhead.py MESH_NODE MESH_LOAD [ROUNDS]
"""

import os
import statistics
import sys
from concurrent.futures import ThreadPoolExecutor

from bench import Bench
from peers import Ours, OursGuarded, OursSampled, OursTraced, eventually

KINDS = {"no feature": Ours, "no feature, a second node": Ours, "1,000 authorization rules": OursGuarded,
         "1 % traced": OursSampled, "100 % traced": OursTraced}


def compare(bench, peers, rounds):
    def microseconds(peer):
        before = peer.cpu_seconds()
        result = bench.http(peer)
        if result["errors"]:
            raise RuntimeError(f"{result['errors']} requests failed")
        return (peer.cpu_seconds() - before) * 1e6 / result["requests"]

    for peer in peers:
        eventually(lambda: bench.is_served(peer), "the node answers", 30)
    with ThreadPoolExecutor(len(peers)) as pool:
        measured = [list(pool.map(microseconds, peers)) for _ in range(rounds)]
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
