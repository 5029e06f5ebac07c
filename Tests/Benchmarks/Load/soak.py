"""Shows that memory stays flat under mixed load. usage: soak.py MESH_NODE MESH_LOAD [MINUTES]

A gateway that traces and two nodes with mutual TLS between them get one kind of work after another, and a changed route in each
round. It fails when a request does, or when a node's private memory in the last quarter is above that in the second.
"""

import os
import statistics
import sys
import time

from bench import Bench
from peers import VIRTUAL_SERVICE, OursSampled, OursTwoHops, eventually, private_bytes

GROWTH_MAX, NOISE_BYTES = 1.05, 1e6
# Leaves the machine to others for most of the time.
PAUSE = 2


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


def soak(bench, peers, minutes):
    gateway, pair = peers
    eventually(lambda: bench.is_served(gateway) and bench.is_meshed(pair), "the nodes answer", 60)
    began, samples, requests, errors = time.monotonic(), [], 0, 0
    while time.monotonic() < began + minutes * 60:
        for load in loads(bench, gateway, pair):
            result = load()
            requests, errors = requests + result["requests"], errors + result["errors"]
            time.sleep(PAUSE)
        change_route(gateway, len(samples))
        samples.append([private_bytes(process.pid) for peer in peers for process in peer.processes])
        print(f"{(time.monotonic() - began) / 60:5.1f} min {requests:>12,} requests, {errors} failed; MB:",
              *(f"{count / 1e6:.1f}" for count in samples[-1]), flush=True)
    quarter = max(1, len(samples) // 4)
    grown = []
    for name, counts in zip(("gateway", "first hop", "second hop"), zip(*samples)):
        early, late = statistics.median(counts[quarter:2 * quarter]), statistics.median(counts[-quarter:])
        print(f"{name}: {early / 1e6:.1f} MB in the second quarter, {late / 1e6:.1f} MB in the last")
        grown += [name] if late > early * GROWTH_MAX + NOISE_BYTES else []
    if errors or grown:
        sys.exit(f"{errors} requests failed; memory has grown at: {', '.join(grown) or 'none'}")


def main(mesh_node, mesh_load, minutes=60):
    bench = Bench(os.path.abspath(mesh_node), os.path.abspath(mesh_load), quick=True, only="")
    gateway = OursSampled(bench.site, 1, bench.mesh_node)
    with bench.origin():
        bench.with_peers([gateway, OursTwoHops(bench.site, 21, bench.mesh_node)], lambda peers: soak(bench, peers, float(minutes)))


if __name__ == "__main__":
    main(*sys.argv[1:])
