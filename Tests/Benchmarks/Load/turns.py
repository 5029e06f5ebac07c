"""Lets proxies take short turns at the work of bench.py, for ratios that are closer than a shared machine's noise.

All loads of a round run at once, and all but one are paused at any moment. That leaves only the CPU to compare.

usage: turns.py MESH_NODE MESH_LOAD [ONLY] [--write docs/reference/benchmarks.md]
"""

from __future__ import annotations

import argparse
import itertools
import os
import signal
import statistics
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent import futures

from bench import CALL, CALL_ONLY, OPAQUE, OPAQUE_ONLY, Bench, run_and_report
from peers import Envoy, HAProxy, Nginx, Ours, Peer, rivals
from tables import grid, microseconds, relative

ROUNDS, ROUND_SECONDS, TURN_SECONDS = 5, 4, 0.1
# A version or mode that costs this many times its program's cheapest in a first round is measured no further.
HOPELESS = 1.3
# A timetable cannot be paused, and these others take longer than a turn.
LEFT_OUT = ("open loop", "memory", "10 MB", "both ways", "2,000 connections")


class Turns(Bench):
    def __init__(self, mesh_node, mesh_load, only, for_manual):
        super().__init__(mesh_node, mesh_load, quick=False, only=only, for_manual=for_manual)
        self.seconds, self.loads = ROUND_SECONDS, {}
        self.thread = threading.local()

    def is_published(self, name: str) -> bool:
        """The captured call stands for two hops."""
        return not name.startswith("two hops")

    def wanted(self, name):
        return super().wanted(name) and not any(word in name for word in LEFT_OUT)

    def execute(self, command):
        load = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.loads[getattr(self.thread, "peer", None)] = load
        output, errors = load.communicate()
        return subprocess.CompletedProcess(command, load.returncode, output, errors)

    def round(self, peers, load):
        """Microseconds of CPU a request, for each peer."""
        def run(peer: Peer) -> dict:
            self.thread.peer = peer
            before = peer.cpu_seconds()
            result = load(peer)
            return {"cpuSeconds": peer.cpu_seconds() - before, **result}

        self.loads = {}
        with futures.ThreadPoolExecutor(len(peers)) as pool:
            results = [pool.submit(run, peer) for peer in peers]
            paused = self.take_turns(peers, results)
        self.notes += [f"{peer.name}: {result.result()['errors']} errors" for peer, result in zip(peers, results) if result.result().get("errors")]
        return [(result.result()["cpuSeconds"] - idle) * 1e6 / max(1, result.result()["requests"]) for result, idle in zip(results, paused)]

    def take_turns(self, peers: list[Peer], results: list[futures.Future]) -> list[float]:
        """Returns the CPU seconds of each peer while others had their turns, since its background work would count once for each of them.

        The turn after a peer's own still counts against it, because it finishes its requests then. So do the first two cycles,
        in which its load may not count yet.
        """
        pids = [peer.pids() for peer in peers]
        paused = [0.0] * len(peers)
        for turn in itertools.takewhile(lambda _: not all(result.done() for result in results), itertools.count()):
            for peer, process in list(self.loads.items()):
                process.send_signal(signal.SIGCONT if peer is peers[turn % len(peers)] else signal.SIGSTOP)
            before = [peer.cpu_seconds(own) for peer, own in zip(peers, pids)]
            time.sleep(TURN_SECONDS)
            for index, peer in enumerate(peers):
                if turn > 2 * len(peers) and (turn - index) % len(peers) > 1 and not results[index].done():
                    paused[index] += peer.cpu_seconds(pids[index]) - before[index]
        return paused

    def contenders(self, peers: list[Peer], load: Callable[[Peer], dict]) -> list[Peer]:
        """The more proxies take turns, the fewer turns each gets."""
        costs = [(peer, peer.name.partition(" ")[0], cost) for peer, cost in zip(peers, self.round(peers, load))]
        return [peer for peer, program, cost in costs if all(cost <= HOPELESS * other for _, same, other in costs if same == program)]

    def measure(self, scenario, peers, load, warm_up=None, **_):
        if not self.wanted(scenario):
            return
        if warm_up:
            self.round(peers, load)
        peers = self.contenders(peers, load)
        measured = [self.round(peers, load) for _ in range(ROUNDS)]
        for peer, costs in zip(peers, zip(*measured)):
            self.results.setdefault(scenario, {})[peer.name] = [{"cpu": cost} for cost in costs]
            print(f"  {scenario:42} {peer.name:26} {statistics.median(costs):8.1f} µs ({min(costs):.1f} to {max(costs):.1f})", flush=True)

    def run(self):
        self.run_call()
        self.run_opaque()
        if self.only in (CALL_ONLY, OPAQUE_ONLY):
            return
        self.run_two_hops()
        self.with_peers([Ours(self.site, 1, self.mesh_node), *rivals(self.site, Nginx, HAProxy, Envoy)], self.one_hop)

    def blocks(self) -> dict[str, str]:
        costs = {scenario: self.samples(scenario, "cpu") for scenario in self.results}
        call = [relative("CPU per request", samples, microseconds) for scenario, samples in costs.items() if scenario.startswith(CALL)]
        opaque = [relative(scenario.removeprefix(OPAQUE), samples, microseconds)
                  for scenario, samples in costs.items() if scenario.startswith(OPAQUE)]
        others = [relative(scenario, samples, microseconds) for scenario, samples in costs.items() if not scenario.startswith((CALL, OPAQUE))]
        return {"call": grid("at full load, 64 connections", call), "opaque": grid("CPU for", opaque), "hop": grid("CPU per request", others)}

    def other_tables(self) -> list[str]:
        return []


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mesh_node", type=os.path.abspath)
    parser.add_argument("mesh_load", type=os.path.abspath)
    parser.add_argument("only", nargs="?", default="")
    parser.add_argument("--write")
    options = parser.parse_args()
    if options.write and options.only not in ("", CALL_ONLY, OPAQUE_ONLY):
        parser.error(f"--write replaces whole tables: measure all, only {CALL_ONLY} or only {OPAQUE_ONLY}")
    run_and_report(Turns(options.mesh_node, options.mesh_load, options.only, for_manual=bool(options.write)), options.write)


if __name__ == "__main__":
    main()
