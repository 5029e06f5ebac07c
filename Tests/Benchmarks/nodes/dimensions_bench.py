"""Grows a node's mesh in one dimension at a time, to its usual size and to ten times that.

At each size it takes the node's CPU milliseconds for a change in that dimension, a change of an unrelated route, a short job,
a scrape and `top`, and the node's resident megabytes.
"""

import argparse
import glob
import json
import os
import selectors
import socket
import statistics
import subprocess
import threading

import wasmtime
from changes_bench import MeasuredMesh
from dimensions import all_dimensions
from mesh import eventually
from objects import document
from process_costs import cpu_seconds_once_quiet

FACTOR = 10
# Even, so that a member that is removed and added in turn is there at the end.
TURNS = 6


class GrowingMesh(MeasuredMesh):
    def __init__(self, program):
        super().__init__(program, nodes=1)
        self.configure(config=[], wasmtimeLibrary=glob.glob(f"{os.path.dirname(wasmtime.__file__)}/linux-*/_libwasmtime.so")[0])
        self.listeners = selectors.DefaultSelector()
        self.is_over = threading.Event()
        self.at_end.callback(self.is_over.set)
        threading.Thread(target=self.answer_health_checks, daemon=True).start()

    def answer_health_checks(self):
        """A workload that is still starting is checked so often that the node would never be idle."""
        while not self.is_over.is_set():
            for key, _ in self.listeners.select(0.1):
                key.fileobj.accept()[0].close()

    def serve(self, service, port, namespace="default"):
        listener = self.at_end.enter_context(socket.create_server((self.address, port)))
        self.listeners.register(listener, selectors.EVENT_READ)
        self.run(service, port, ["sleep", "infinity"], node="n1", options=["--namespace", namespace])

    def logs(self):
        return self.log("n1")

    def job(self, service, namespace="default"):
        """Runs a workload that ends at once."""
        line = self.command_line("n1", "run", "--service", service, "--namespace", namespace, "--port", "9001")
        subprocess.run([*line, "--", "true"], cwd=self.directory, check=True, capture_output=True)

    def count_services(self):
        return len(json.loads(self.admin("n1", "GET", "/v1/services")))

    def cost(self, action):
        """The median leaves out the node's periodic work, which does not belong to the action."""
        pids, costs = [self.processes["n1"].pid], []
        for turn in range(TURNS):
            before = cpu_seconds_once_quiet(pids)
            action(turn)
            costs.append((cpu_seconds_once_quiet(pids) - before) * 1000)
        return statistics.median(costs)


def unrelated_route(turn):
    return document("VirtualService", "unrelated", {
        "hosts": ["unrelated.test"], "http": [{"timeout": f"{turn + 1}s", "route": [{"destination": {"host": "client"}}]}]})


def measure(program, dimension):
    """Returns the figures of both sizes."""
    with GrowingMesh(program) as mesh:
        mesh.start()
        mesh.serve("client", 9000)
        eventually(lambda: "outbound" in mesh.command("config", "listeners"), "the workload is registered")
        rows = []
        for numbers in (range(dimension.usual), range(dimension.usual, FACTOR * dimension.usual)):
            dimension.grow(mesh, numbers)
            # The health checks of 500 workloads go on, and take up to a tenth of a core.
            eventually(lambda: mesh.is_idle(milliseconds=50), "the node is idle", 60)
            rows.append({
                "related": mesh.cost(lambda turn: dimension.change(mesh, turn)),
                "unrelated": mesh.cost(lambda turn: mesh.change("apply", unrelated_route(turn))),
                "job": mesh.cost(lambda _: mesh.job("job")),
                "scrape": mesh.cost(lambda _: mesh.metrics()),
                "top": mesh.cost(lambda _: mesh.command("top", check=False)),
                "MB": mesh.resident_bytes("n1") / 1e6,
            })
        return rows


def cell(usual, large):
    return f"{usual:.1f} > {large:.1f} ({large / usual:.1f}x)"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="MESH_NODE")
    parser.add_argument("--control", metavar="MESH_NODE", help="another program, which is measured in turn")
    parser.add_argument("--only", type=lambda text: text.split(","), help="names of dimensions, with commas")
    parser.add_argument("-o", "--output", choices=["table", "json"], default="table")
    options = parser.parse_args()
    dimensions = {dimension.name: dimension for dimension in all_dimensions()}
    if unknown := set(options.only or []) - set(dimensions):
        parser.error(f"no dimension is called {', '.join(sorted(unknown))}; there are: {', '.join(dimensions)}")
    programs = {"": options.program, **({"control": options.control} if options.control else {})}
    results = []
    for name in options.only or dimensions:
        for role, program in programs.items():
            usual, large = measure(program, dimensions[name])
            results.append({"dimension": name, "program": program, "size": dimensions[name].usual, "usual": usual, "ten times": large})
            if options.output == "json":
                continue
            if len(results) == 1:
                print(f"{'':32}" + "".join(f"{head:>24}" for head in usual))
            label = f"  {role}" if role else f"{name}, {dimensions[name].usual}"
            print(f"{label:32}" + "".join(f"{cell(usual[key], large[key]):>24}" for key in usual), flush=True)
    if options.output == "json":
        print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
