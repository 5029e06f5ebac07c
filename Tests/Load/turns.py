"""Lets proxies take short turns at the work of bench.py, for ratios that are closer than a shared machine's noise.

All loads of a round run at once, and all but one are paused at any moment. That leaves only the CPU to compare.

usage: turns.py MESH_NODE MESH_LOAD [ONLY]
"""

import itertools
import os
import shutil
import signal
import statistics
import subprocess
import sys
import time
from concurrent import futures

from bench import CALL_ONLY, Bench
from peers import Envoy, HAProxy, Nginx, Ours
from tables import NEWER

ROUNDS, ROUND_SECONDS, TURN_SECONDS = 5, 4, 0.1
# A timetable cannot be paused, and these others take longer than a turn or have a clear winner.
LEFT_OUT = ("open loop", "memory", "10 MB", "TCP", "both ways")


class Turns(Bench):
    def __init__(self, mesh_node, mesh_load, only):
        super().__init__(mesh_node, mesh_load, quick=False, only=only)
        self.seconds, self.loads = ROUND_SECONDS, []

    def wanted(self, name):
        return super().wanted(name) and not any(word in name for word in LEFT_OUT)

    def execute(self, command):
        load = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.loads.append(load)
        output, errors = load.communicate()
        return subprocess.CompletedProcess(command, load.returncode, output, errors)

    def round(self, peers, load):
        """Microseconds of CPU a request, for each peer."""
        self.loads, before = [], [peer.cpu_seconds() for peer in peers]
        with futures.ThreadPoolExecutor(len(peers)) as pool:
            results = [pool.submit(load, peer) for peer in peers]
            for turn in itertools.cycle(range(len(peers))):
                if all(result.done() for result in results):
                    break
                for index, process in enumerate(self.loads):
                    process.send_signal(signal.SIGCONT if index == turn else signal.SIGSTOP)
                time.sleep(TURN_SECONDS)
        return [(peer.cpu_seconds() - start) * 1e6 / result.result()["requests"] for peer, start, result in zip(peers, before, results)]

    def measure(self, scenario, peers, load, **_):
        if not self.wanted(scenario):
            return
        measured = [self.round(peers, load) for _ in range(ROUNDS)]
        cells = []
        for index, peer in enumerate(peers[1:], 1):
            ratios = sorted(one[index] / one[0] for one in measured)
            cells.append(f"{peer.name} {statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})")
        print(f"| {scenario} | {statistics.median(one[0] for one in measured):.1f} | {'; '.join(cells)} |", flush=True)

    def run(self):
        def present(ours, *peers):
            return [ours, *(peer for peer in peers if shutil.which(peer.program))]

        print("| work | mesh-node, µs | peers' CPU to it: median of the rounds (least to most) |\n|---|---|---|")
        self.run_call(present)
        if self.only == CALL_ONLY:
            return
        self.run_two_hops(present)
        others = [kind(self.site, host) for host, kind in enumerate([Nginx, HAProxy, Envoy, *NEWER], 11)]
        self.with_peers(present(Ours(self.site, 1, self.mesh_node), *others), self.one_hop)


def main(mesh_node, mesh_load, only=""):
    bench = Turns(os.path.abspath(mesh_node), os.path.abspath(mesh_load), only)
    with bench.origin():
        bench.run()


if __name__ == "__main__":
    main(*sys.argv[1:])
