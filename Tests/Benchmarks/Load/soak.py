"""Shows that memory stays flat under mixed load. usage: soak.py MESH_NODE MESH_LOAD [MINUTES]

A gateway that traces and two nodes with mutual TLS between them get one kind of work after another, and a changed route in each
round. It fails when a request does, or when a node's private memory in the last quarter is above that in the second.
"""

import os
import statistics
import subprocess
import sys
import time
import uuid
from concurrent import futures

from bench import Bench
from peers import VIRTUAL_SERVICE, OursSampled, OursTwoHops, Peer, eventually, private_bytes, require

GROWTH_MAX, NOISE_BYTES = 1.05, 1e6
# Leaves the machine to others for most of the time.
PAUSE = 2
# A node keeps 20 ordinary requests a second, and has room for about 10,000.
FILL_RATE, FILL_SECONDS_MAX = 50, 1800


def loads(bench, gateway, pair):
    call = ("-H", "content-type: application/grpc", "-H", "te: trailers", "-d", bench.messages("calls.bin", 8))
    return [
        lambda: bench.http(gateway),
        lambda: bench.http(pair, work="mesh", host="echo:9080"),
        lambda: bench.http(gateway, connections=1000, rate=2000),
        lambda: bench.h2load(gateway, "http2"),
        lambda: bench.http(pair, work="mesh", host="echo:9080", path="/bytes/65536", rate=500),
        lambda: bench.h2load(gateway, "grpc", *call, path="/bench.Echo/Stream"),
        lambda: bench.connect(gateway, "http"),
        lambda: bench.connect(gateway, "tls", "--tls", "bench.example"),
        lambda: bench.push(gateway),
    ]


def change_route(peer, number):
    path = peer.write("change.yaml", VIRTUAL_SERVICE.format(name="changing", host=f"h{number}.bench", target="origin.bench", port=80))
    peer.mesh.command("apply", "--wait", "-f", path, node="n0")


def fill_past_requests(bench: Bench, gateway: Peer, pair: OursTwoHops) -> None:
    """A node grows until its store of past requests is full. That is when `explain` has forgotten the first of them."""
    first = str(uuid.uuid4())
    address, port = pair.target("mesh")

    def is_kept() -> bool:
        return pair.mesh.attempt("explain", first).returncode == 0

    def sends_first() -> bool:
        subprocess.run(["curl", "-sSf", "--noproxy", "*", "-H", "host: echo:9080", "-H", f"x-request-id: {first}",
                        f"http://{address}:{port}/bytes/1"], check=True, stdout=subprocess.DEVNULL)
        return is_kept()

    def is_full() -> bool:
        light = {"connections": 4, "rate": FILL_RATE, "seconds": 30}
        with futures.ThreadPoolExecutor() as pool:
            other = pool.submit(bench.http, gateway, **light)
            if errors := bench.http(pair, work="mesh", host="echo:9080", **light)["errors"] + other.result()["errors"]:
                sys.exit(f"{errors} requests failed")
        print("filling the stores of past requests; MB:", megabytes(sizes([gateway, pair])), flush=True)
        return not is_kept()

    eventually(sends_first, "a request is kept")
    eventually(is_full, "the first request has made room", FILL_SECONDS_MAX)


def sizes(peers: list[Peer]) -> list[int]:
    return [private_bytes(process.pid) for peer in peers for process in peer.processes]


def megabytes(counts: list[int]) -> str:
    return " ".join(f"{count / 1e6:.1f}" for count in counts)


def soak(bench, peers, minutes):
    gateway, pair = peers
    eventually(lambda: bench.is_served(gateway) and bench.is_meshed(pair), "the nodes answer", 60)
    fill_past_requests(bench, gateway, pair)
    began, samples, requests, errors = time.monotonic(), [], 0, 0
    while time.monotonic() < began + minutes * 60:
        for load in loads(bench, gateway, pair):
            result = load()
            requests, errors = requests + result["requests"], errors + result["errors"]
            time.sleep(PAUSE)
        change_route(gateway, len(samples))
        samples.append(sizes(peers))
        print(f"{(time.monotonic() - began) / 60:5.1f} min {requests:>12,} requests, {errors} failed; MB:", megabytes(samples[-1]), flush=True)
    quarter = max(1, len(samples) // 4)
    grown = []
    for name, counts in zip(("gateway", "first hop", "second hop"), zip(*samples)):
        early, late = statistics.median(counts[quarter:2 * quarter]), statistics.median(counts[-quarter:])
        print(f"{name}: {early / 1e6:.1f} MB in the second quarter, {late / 1e6:.1f} MB in the last")
        grown += [name] if late > early * GROWTH_MAX + NOISE_BYTES else []
    if errors or grown:
        sys.exit(f"{errors} requests failed; memory has grown at: {', '.join(grown) or 'none'}")


def main(mesh_node, mesh_load, minutes=60):
    require("curl", "h2load")
    bench = Bench(os.path.abspath(mesh_node), os.path.abspath(mesh_load), quick=True, only="")
    gateway = OursSampled(bench.site, 1, bench.mesh_node)
    with bench.origin():
        bench.with_peers([gateway, OursTwoHops(bench.site, 21, bench.mesh_node)], lambda peers: soak(bench, peers, float(minutes)))


if __name__ == "__main__":
    main(*sys.argv[1:])
