"""Writes the list by which the linker puts the functions of a request next to each other, so that a cold request touches few pages.

The list has every function that runs for most requests of the workloads of counts.py. The linker ignores names that are gone, and
puts functions that are not listed after the others, so a stale list only costs some speed.

usage: function_order.py MESH_NODE MESH_LOAD
"""

import glob
import os
import subprocess
import sys
import tempfile

from counts import CountedCall, CountedHandshakes, CountedHTTP2, CountedOneHop, CountedTunnels, count, is_of_worker, read_profile
from peers import require

LIST: str = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../Sources/mesh-node/function-order.txt")
# Under load, what runs once for a turn of the event loop is shared by many requests.
REQUESTS_PER_RUN_MAX: int = 64


def main() -> None:
    require("h2load", "valgrind")
    mesh_node, mesh_load = map(os.path.abspath, sys.argv[1:3])
    symbols = subprocess.run(["nm", "--defined-only", "--just-symbols", mesh_node], capture_output=True, text=True, check=True)
    own, ordered = set(symbols.stdout.split()), []
    for kind in (CountedCall, CountedOneHop, CountedHTTP2, CountedTunnels, CountedHandshakes):
        with tempfile.TemporaryDirectory() as folder:
            count(kind, mesh_node, mesh_load, folder, is_short=False)
            profiles = [read_profile(path)[1] for path in glob.glob(f"{folder}/*")]
        often = {name for runs in profiles if is_of_worker(runs)
                 for name, times in runs.items() if times * REQUESTS_PER_RUN_MAX >= kind.rounds * kind.connections}
        ordered += sorted(often.intersection(own).difference(ordered))
    with open(LIST, "w") as out:
        out.write("# Written by `make function-order`.\n" + "".join(f"{name}\n" for name in ordered))
    print(f"{len(ordered)} functions")


if __name__ == "__main__":
    main()
