"""Writes the list by which the linker puts functions next to each other, so that a cold request and an idle node touch few pages.

The list has every function that runs for most requests of the workloads of counts.py, and then those of idle nodes. The linker ignores
names that are gone, and puts functions that are not listed after the others, so a stale list only costs some speed and memory.

usage: function_order.py MESH_NODE MESH_LOAD
"""

import collections
import glob
import os
import subprocess
import sys
import tempfile
import time

from counts import Clients, CountedCall, CountedHandshakes, CountedHTTP2, CountedOneHop, CountedTunnels, count, is_of_worker, read_profile
from pairs import STRICT
from peers import eventually, require

LIST: str = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../scripts/build/function-order.txt")
# Under load, what runs once for a turn of the event loop is shared by many requests.
REQUESTS_PER_RUN_MAX: int = 64
IDLE_SECONDS: int = 32


class IdleClients(Clients):
    def ask(self, rounds: int) -> None:
        time.sleep(rounds)
        # The profile of a proxy thread is recognised by a request.
        super().ask(1)


class CountedRest(CountedCall):
    nodes: int = 3
    left_out: list[str] = []
    warm_up: int = 15
    rounds: int = IDLE_SECONDS

    def start(self) -> None:
        super().start()
        # The third node serves no request. It must not lead, or the functions of a leader would be missed.
        self.mesh.kill("n2")
        del self.processes[2]
        eventually(lambda: self.mesh.attempt("apply", "-f", self.write("strict.yaml", STRICT), node="n0").returncode == 0, "a leader", 60)
        self.mesh.restart("n2")

    def clients(self) -> Clients:
        return IdleClients(*self.entry(), 1, self.host)


def runs_by_thread(kind: type, mesh_node: str, mesh_load: str) -> list[dict[str, int]]:
    with tempfile.TemporaryDirectory() as folder:
        count(kind, mesh_node, mesh_load, folder, is_short=False)
        return [read_profile(path)[1] for path in glob.glob(f"{folder}/*")]


def main() -> None:
    require("h2load", "valgrind")
    mesh_node, mesh_load = map(os.path.abspath, sys.argv[1:3])
    symbols = subprocess.run(["nm", "--defined-only", "--just-symbols", mesh_node], capture_output=True, text=True, check=True)
    own, ordered = set(symbols.stdout.split()), []
    for kind in (CountedCall, CountedOneHop, CountedHTTP2, CountedTunnels, CountedHandshakes):
        often = {name for runs in runs_by_thread(kind, mesh_node, mesh_load) if is_of_worker(runs)
                 for name, times in runs.items() if times * REQUESTS_PER_RUN_MAX >= kind.rounds * kind.connections}
        ordered += sorted(often.intersection(own).difference(ordered))
    idle = sum(map(collections.Counter, runs_by_thread(CountedRest, mesh_node, mesh_load)), collections.Counter())
    # What runs for every heartbeat comes first. What ran once on each node is not periodic.
    for least in (5 * IDLE_SECONDS, 3):
        ordered += sorted({name for name, times in idle.items() if times >= least}.intersection(own).difference(ordered))
    with open(LIST, "w") as out:
        out.write("# Written by `make function-order`.\n" + "".join(f"{name}\n" for name in ordered))
    print(f"{len(ordered)} functions")


if __name__ == "__main__":
    main()
