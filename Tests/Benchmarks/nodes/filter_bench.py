"""The cost of an empty plug-in, or with --stalls the waits beside one that loops. It needs wrk and a release build.

usage: scripts/test/with-xds-clients Tests/Benchmarks/nodes/filter_bench.py MESH-NODE [--stalls]
"""

import argparse
import contextlib
import re
import statistics
import subprocess
import threading
import time
from concurrent import futures

import harness_path  # noqa: F401
import needs
from filter_site import HTTP_PORT, FilterMesh
from process_costs import cpu_seconds
from required_tools import require

# Those that the empty plug-in exports and a request without a body reaches.
CALLBACKS = 7
ROUNDS = 11


def measure(site, url):
    """The node's CPU time for a request that the gateway answers itself, with empty plug-ins and without."""
    def microseconds_a_request():
        assert site.ask("/direct").status == 200
        before = cpu_seconds(site.processes["n1"].pid)
        report = subprocess.run(["taskset", "-c", "1", "wrk", "-t1", "-c64", "-d1s", url], capture_output=True, text=True, check=True).stdout
        assert "Non-2xx" not in report, report
        return (cpu_seconds(site.processes["n1"].pid) - before) / int(re.search(r"(\d+) requests in", report)[1]) * 1e6

    site.open_gateway()
    subprocess.run(["taskset", "-apc", "0", str(site.processes["n1"].pid)], check=True, capture_output=True)
    module = site.compile("empty", "-DEMPTY").as_uri()
    rounds = {0: [], 1: [], 5: []}
    # In turns, as the speed of a shared machine changes.
    for _ in range(ROUNDS):
        for count, costs in rounds.items():
            plugins = [site.plugin(f"empty-{n}", "istio-ingressgateway", url=module) for n in range(count)]
            with site.applied(*plugins) if plugins else contextlib.nullcontext():
                costs.append(microseconds_a_request())
    print(f"plug-ins  µs a request  µs a callback (goal: at most 1)\n{0:8}  {statistics.median(rounds[0]):12.2f}")
    for count in [1, 5]:
        added = statistics.median(cost - base for cost, base in zip(rounds[count], rounds[0]))
        print(f"{count:8}  {statistics.median(rounds[count]):12.2f}  {added / count / CALLBACKS:13.2f}")


def measure_stalls(site):
    """The longest waits of requests that pass no filter, while a plug-in loops for every request that it gets."""
    def bystander(stop):
        waits = []
        with site.connect() as connection:
            while not stop.wait(0.002):
                began = time.monotonic()
                assert site.ask("/direct", over=connection).status == 200
                waits.append(time.monotonic() - began)
        return waits

    site.populate()
    print("loop            longest wait  second  all above 20 ms  (of requests beside it on two workers, in 20 s)")
    for fault, title in [("none", "none"), ("loop", "in the module"), ("slow", "of host calls")]:
        stop = threading.Event()
        with site.applied(site.plugin("faulty", "near", failStrategy="FAIL_RELOAD")), futures.ThreadPoolExecutor() as pool:
            assert site.ask("/near").status == 200
            running, end = [pool.submit(bystander, stop) for _ in range(2)], time.monotonic() + 20
            with site.connect() as one, site.connect() as other:
                while time.monotonic() < end and not stop.wait(0.05):
                    for connection in (one, other):
                        site.ask("/near", over=connection, x_fault=fault)
            stop.set()
            waits = sorted((wait * 1000 for one in running for wait in one.result()), reverse=True)
        print(f"{title:14}  {waits[0]:9.0f} ms  {waits[1]:3.0f} ms  {sum(wait for wait in waits if wait > 20):12.0f} ms")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="mesh-node")
    parser.add_argument("--stalls", action="store_true", help="how long a looping plug-in keeps other requests waiting")
    options = parser.parse_args()
    if not options.stalls:
        require("wrk")
    settings = {} if options.stalls else {"workers": 1, "nodes": 1, "accessLog": "off"}
    with FilterMesh(options.program, needs.wasm_compiler(), **settings) as site:
        site.start()
        if options.stalls:
            measure_stalls(site)
        else:
            measure(site, f"http://{site.front}:{HTTP_PORT}/direct")


if __name__ == "__main__":
    main()
