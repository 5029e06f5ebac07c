#!/usr/bin/env python3
"""WebAssembly plug-ins, Lua scripts and external processors in a mesh of real processes."""

import argparse
import contextlib
import ctypes.util
import glob
import importlib
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import threading
import time
import traceback
from concurrent import futures

ROOT = pathlib.Path(__file__).resolve().parents[2]
PACKAGES = ["wasmtime==51.0.0", "xds-protos==1.85.0"]
# Those that the empty plug-in exports and a request without a body reaches.
CALLBACKS = 7
ROUNDS = 11


def skip(reason):
    print(f"skipped: {reason}")
    sys.exit(0)


def prepare():
    """Installs what is missing; returns a clang that links WebAssembly, which Swift's toolchain has."""
    done = subprocess.run([ROOT / "scripts/install-python-packages", sys.executable, "filters", *PACKAGES], stdout=subprocess.PIPE, text=True)
    if done.returncode:
        skip(done.stdout.strip())
    sys.path.insert(1, done.stdout.strip())
    importlib.invalidate_caches()
    if not ctypes.util.find_library("luajit-5.1"):
        if subprocess.run([ROOT / "scripts/install-packages", "--no-password", "libluajit-5.1-2"]).returncode:
            skip("LuaJIT is missing")
    linker = shutil.which("wasm-ld")
    return linker and shutil.which("clang", path=os.path.dirname(linker)) or skip("clang with wasm-ld is missing")


def check(site, cases):
    site.populate()
    failed = 0
    for case in cases:
        try:
            case(site)
            print(f"ok    {case.__name__.replace('_', ' ')}", flush=True)
        except Exception:
            failed += 1
            print(f"FAIL  {case.__name__}\n{traceback.format_exc()}{site.log('n1', 8)}{site.log('n2', 8)}", flush=True)
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed else 0


def measure(site, url):
    """The node's CPU time for a request that the gateway answers itself, with empty plug-ins and without."""
    def nanoseconds():
        return sum(int(pathlib.Path(path).read_text().split()[0]) for path in glob.glob(f"/proc/{site.processes['n1'].pid}/task/*/schedstat"))

    def microseconds_a_request():
        assert site.ask("/direct").status == 200
        before = nanoseconds()
        report = subprocess.run(["taskset", "-c", "1", "wrk", "-t1", "-c64", "-d1s", url], capture_output=True, text=True, check=True).stdout
        assert "Non-2xx" not in report, report
        return (nanoseconds() - before) / int(re.search(r"(\d+) requests in", report)[1]) / 1000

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
    parser.add_argument("--only", default="", help="a pattern for the names of cases")
    parser.add_argument("--measure", action="store_true", help="the cost of an empty plug-in; needs wrk and a release build")
    parser.add_argument("--stalls", action="store_true", help="how long a looping plug-in keeps other requests waiting")
    options = parser.parse_args()
    if options.measure and not shutil.which("wrk"):
        skip("wrk is missing")
    clang = prepare()
    import filter_host_cases  # noqa: F401
    import filter_script_cases  # noqa: F401
    from filter_cases import CASES
    from filter_site import HTTP_PORT, Site
    with Site(options.program, clang, **({"workers": 1, "nodes": 1, "accessLog": "off"} if options.measure else {})) as site:
        site.start()
        if options.stalls:
            return measure_stalls(site)
        if options.measure:
            return measure(site, f"http://{site.front}:{HTTP_PORT}/direct")
        return check(site, [case for case in CASES if re.search(options.only, case.__name__)])


if __name__ == "__main__":
    sys.exit(main())
