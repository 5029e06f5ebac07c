"""Measures mesh-node and every installed version and mode of nginx, HAProxy, Envoy, Traefik and Caddy, by the method of rounds.py.

usage: bench.py MESH_NODE MESH_LOAD [--quick] [--only NAME] [--control PROGRAM...] [--write docs/reference/benchmarks.md]

--control adds other builds of mesh-node: the last release, or MESH_NODE itself, whose ratio then shows the error of the method.
--write measures only what the manual shows.
"""

from __future__ import annotations

import argparse
import atexit
import contextlib
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence

from builds import missing
from go_peers import Caddy, Traefik
from page import setting, version_of, write_block
from pairs import Direct, OursCaptured, pairs
from peers import (BULK_MODES, Envoy, EnvoyGuarded, EnvoyScaled, HAProxy, HAProxyScaled, Nginx, NginxScaled, Ours, OursGuarded,
                   OursOnCores, OursScaled, OursTwoHops, Peer, Site, answers, eventually, require, rivals)
from rounds import Result, alternate
from tables import Row, Samples, absolute, grid, microseconds, milliseconds, relative, size
from tcp_pairs import OursCapturedTCP, redis_command, tcp_pairs

CALL = "captured, STRICT, a policy"
CALL_RATE = 1000
CALL_AT_RATE = f"{CALL}, {CALL_RATE}/s, open loop"
CALL_ONLY, MEMORY_ONLY, OPAQUE_ONLY = "captured", "memory", "opaque"
OPAQUE: str = "opaque TCP, "
EXCHANGES: str = f"{OPAQUE}a GET of redis-benchmark, 16 connections"
REDIS_REQUESTS: int = 8_000
STREAM: str = f"{OPAQUE}a megabyte of one stream"
HTTP2: str = "HTTP/2, 1 KB, 8 × 8 streams"
UNARY: str = "gRPC, unary"
STREAMING: str = "gRPC, 64 messages both ways"
CONTROL: str = "control"
TWO_HOPS: str = "two hops with mTLS, 1 KB, 64 connections"
TWO_HOPS_RATE: int = 3000
TWO_HOPS_AT_RATE: str = f"two hops at {TWO_HOPS_RATE}/s, open loop"
ONE_HOP_RATE: int = 4000
ONE_HOP_AT_RATE: str = f"one hop at {ONE_HOP_RATE}/s, open loop"
LONG_BODIES: str = "HTTP/1.1, 10 MB, 8 connections"
GUARDED: str = "1,000 authorization rules, 64 connections"
SCALED: str = "1,000 routes, 10,000 endpoints, 64 connections"
WORKERS: dict[str, int] = {f"workers on all cores, {connections:,} connections": connections for connections in (64, 2000)}
# The manual leaves these scenarios out.
UNPUBLISHED: set[str] = {TWO_HOPS, TWO_HOPS_AT_RATE, ONE_HOP_AT_RATE, LONG_BODIES, STREAMING, GUARDED, SCALED, *WORKERS}
CAPTURE_TOOLS: tuple[str, ...] = ("dig", "ip", "nsenter", "setpriv", "unshare")
TOOLS: dict[tuple[str, ...], tuple[str, ...]] = {
    (f"{CALL}, 64 connections", CALL_AT_RATE): CAPTURE_TOOLS,
    (EXCHANGES, STREAM): (*CAPTURE_TOOLS, "redis-benchmark", "redis-server"),
    (HTTP2, UNARY, STREAMING): ("h2load",),
}
# A pool of connections is full after the first load or the second. One that is not after so many loses its connections.
WARM_UPS_MAX: int = 6
# A node gives the pages of its start back within 12 s.
REST_SECONDS = 15


def execute(command: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


class Bench:
    def __init__(self, mesh_node, mesh_load, quick, only, for_manual=False, controls: Sequence[str] = ()):
        self.mesh_node, self.mesh_load, self.quick, self.only = mesh_node, mesh_load, quick, only
        self.seconds, self.sets, self.rounds = (1, 1, 1) if quick else (0.15, 5, 8)
        self.controls: Sequence[str] = controls
        self.results, self.notes, self.for_manual = {}, [], for_manual
        self.directory = tempfile.mkdtemp(prefix="mesh-bench-")
        atexit.register(self.clean_up)
        network = f"127.{random.randint(16, 90)}.{random.randint(0, 254)}"
        self.site = Site(self.directory, network, random.randint(20000, 30000))

    def wanted(self, name):
        return self.only in name and (not self.for_manual or name not in UNPUBLISHED)

    def ours(self, kind: Callable[..., Peer], host: int, *arguments: object) -> list[Peer]:
        """mesh-node and its controls, each with room for two nodes."""
        peers = [kind(self.site, host + 2 * number, program, *arguments) for number, program in enumerate([self.mesh_node, *self.controls])]
        for number, peer in enumerate(peers[1:], 1):
            peer.name = f"{CONTROL}-{number}"
        return peers

    # MARK: Loads

    def load(self, *arguments, client=()):
        """Runs mesh-load on the second core and reads its line of JSON."""
        done = execute([*client, "taskset", "-c", "1", self.mesh_load, *map(str, arguments)])
        if done.returncode != 0:
            raise RuntimeError(done.stderr.strip().splitlines()[0] if done.stderr else "mesh-load failed")
        return json.loads(done.stdout.strip().splitlines()[-1])

    def http(self, peer, work="http", path="/bytes/1024", connections=64, host="origin.bench", rate=0, seconds=None):
        address, port = peer.target(work)
        return self.load("http", "--to", f"{address}:{port}", "--path", path, "--connections", connections, "--host", host,
                         "--rate", rate, "--seconds", seconds or self.seconds, *self.meter(peer), client=peer.client)

    def meter(self, peer: Peer) -> tuple[str, ...]:
        """Lets the load read the peer's CPU time once its connections work, which leaves their handshakes out."""
        return ("--cpu-of", ",".join(map(str, peer.pids()))) if peer.processes else ()

    def h2load(self, peer, work, *options, path="/bytes/1024", clients=8, streams=8, requests: int = 0):
        """A load that ends by time abandons its last requests, so a measurement gives their number."""
        length = ("-n", requests) if requests else ("-D", self.seconds)
        address, port = peer.target(work)
        command = ["taskset", "-c", "1", "h2load", "-t", "1", "-c", clients, "-m", streams, *length, *options,
                   f"http://{address}:{port}{path}"]
        text = execute(list(map(str, command))).stdout
        done = re.search(r"(\d+) succeeded, (\d+) failed, (\d+) errored", text)
        if not done or int(done.group(1)) == 0:
            raise RuntimeError("no call succeeded")
        rate = re.search(r"([\d.]+) req/s", text)
        return {"requests": int(done.group(1)), "errors": int(done.group(2)) + int(done.group(3)), "perSecond": int(float(rate.group(1)))}

    # MARK: Measuring

    def measure(self, scenario: str, peers: list[Peer], load: Callable[[Peer], Result], repeats: int = 1) -> None:
        def checked(peer: Peer) -> Result | None:
            try:
                result = load(peer)
                if result["requests"] <= result.get("errors", 0):
                    raise RuntimeError(f"{result.get('errors', 0)} errors and {result['requests']} answers")
            except (RuntimeError, subprocess.TimeoutExpired, json.JSONDecodeError) as error:
                self.notes.append(f"{scenario}: {peer.name} left out ({error})")
                return None
            if result.get("errors"):
                self.notes.append(f"{scenario}: {peer.name} had {result['errors']} errors in a round")
            return {"cpuSeconds": 0, **result} if isinstance(peer, Direct) else result

        if not self.wanted(scenario):
            return
        print(scenario, flush=True)
        for peer, results in alternate(peers, checked, self.sets, self.rounds * repeats).items():
            self.results.setdefault(scenario, {})[peer.name] = results
            print(f"  {peer.name:32}" + "".join(f"{one['cpu']:9.1f}" for one in results) + " µs", flush=True)

    def measure_http2(self, scenario: str, peers: list[Peer], work: str, *options: str, **settings: str | int) -> None:
        """h2load cannot read a peer's CPU time as mesh-load does. Its rounds vary more, and longer ones vary as much, so there are many."""
        def load(peer: Peer) -> Result:
            before = peer.cpu_seconds()
            return {**self.h2load(peer, work, *options, **settings), "cpuSeconds": peer.cpu_seconds() - before}

        self.measure(scenario, self.able(peers, work), load, repeats=8)

    def fill_pools(self, pair: Peer) -> None:
        """Loads a pair until it opens no more connections. One that goes on would be measured by its handshakes."""
        eventually(lambda: self.is_meshed(pair), f"{pair.name} answers by two hops", 60)
        clients, health_checks = 64, 4
        for _ in range(WARM_UPS_MAX):
            before = pair.accepted_connections()
            self.http(pair, work="mesh", host="echo:9080", connections=clients, seconds=1)
            opened = pair.accepted_connections() - before - clients
            if opened <= health_checks:
                return
        self.notes.append(f"{pair.name} does not keep its connections: it opened {opened} more in the last of {WARM_UPS_MAX} loads")

    def open_loop(self, scenario, peers, load, rate, connections):
        """The rounds are longer, so that each has enough requests for a p99."""
        self.measure(scenario, peers, lambda peer: load(peer, rate=rate, connections=connections, seconds=self.seconds * 2))

    def start(self, peers):
        running = []
        for peer in peers:
            try:
                peer.start()
                for work in peer.does:
                    address, port = peer.target(work)
                    eventually(lambda: answers(address, port), f"{peer.name} listens on {address}:{port} for {work}", 60)
                running.append(peer)
            except (OSError, TimeoutError, RuntimeError) as error:
                self.notes.append(f"{peer.name} is left out: {error}")
                print(f"  {peer.name} is left out: {error}", flush=True)
                peer.stop()
        return running

    def with_peers(self, peers, work):
        running = []
        try:
            running = self.start(peers)
            work(running)
        finally:
            for peer in running:
                peer.stop()

    def able(self, peers, work):
        return [peer for peer in peers if work in peer.does]

    # MARK: Work

    def one_hop(self, peers):
        for peer in peers:
            eventually(lambda: self.is_served(peer), f"{peer.name} answers", 30)
        bulk, peers = peers, [peer for peer in peers if peer.mode not in BULK_MODES]
        self.memory("memory, idle", peers)
        web = self.able(peers, "http")
        # First, while no proxy has memory left from busier times.
        self.idle("memory, one idle connection", web)
        self.measure("HTTP/1.1, 1 KB, 64 connections", web, lambda peer: self.http(peer))
        for connections in (1, 2000):
            self.measure(f"HTTP/1.1, 1 KB, {connections:,} connection{'s'[:connections - 1]}", web,
                         lambda peer: self.http(peer, connections=connections))
        self.measure("HTTP/1.1, 64 KB, 64 connections", bulk, lambda peer: self.http(peer, path="/bytes/65536"))
        self.measure(LONG_BODIES, bulk, lambda peer: self.http(peer, path="/bytes/10485760", connections=8))
        self.measure_http2(HTTP2, peers, "http2", requests=1600)
        body = self.messages("one.bin", 1)
        call = ("-H", "content-type: application/grpc", "-H", "te: trailers", "-d")
        self.measure_http2(UNARY, peers, "grpc", *call, body, path="/bench.Echo/Call", requests=1600)
        stream = self.messages("stream.bin", 64)
        self.measure_http2(STREAMING, peers, "grpc", *call, stream, path="/bench.Echo/Stream", requests=320)
        self.measure("new connections, plain", web, lambda peer: self.connect(peer, "http"))
        self.measure("new connections, TLS 1.3", self.able(peers, "tls"),
                     lambda peer: self.connect(peer, "tls", "--tls", "bench.example"))
        self.measure("TCP, MB one way, 4 connections", self.able(bulk, "tcp"), self.push)
        self.open_loop(ONE_HOP_AT_RATE, web, self.http, ONE_HOP_RATE, connections=128)

    def is_served(self, peer):
        try:
            return self.http(peer, connections=1, seconds=1)["errors"] == 0
        except RuntimeError:
            return False

    def messages(self, name, count):
        """gRPC messages of 1,000 bytes, framed, as one body."""
        path = os.path.join(self.directory, name)
        with open(path, "wb") as out:
            for _ in range(count):
                out.write(b"\0" + (1000).to_bytes(4, "big") + b"a" * 1000)
        return path

    def connect(self, peer, work, *options):
        address, port = peer.target(work)
        return self.load("connect", "--to", f"{address}:{port}", "--seconds", self.seconds, "--connections", 16, *options, *self.meter(peer))

    def push(self, peer: Peer, connections: int = 4) -> dict:
        address, port = peer.target("tcp")
        result = self.load("push", "--to", f"{address}:{port}", "--seconds", self.seconds, "--connections", connections, *self.meter(peer),
                           client=peer.client)
        result["perSecond"] //= 1_000_000
        return result

    def two_hops(self, peers):
        def load(peer, **options):
            return self.http(peer, work="mesh", host="echo:9080", **options)

        for peer in peers:
            self.fill_pools(peer)
        self.measure(TWO_HOPS, peers, load)
        self.open_loop(TWO_HOPS_AT_RATE, peers, load, TWO_HOPS_RATE, connections=128)

    def call(self, peers):
        def load(peer, **options):
            return self.http(peer, work="mesh", host="echo:9080", **options)

        for peer in peers:
            self.fill_pools(peer)
        self.measure(f"{CALL}, 64 connections", peers, load)
        self.open_loop(CALL_AT_RATE, [*peers, Direct(self.site)], load, CALL_RATE, connections=16)

    def redis(self, peer: Peer, requests: int, command: str = "get", handshake_seconds: float = 0) -> dict:
        address, port = peer.target("redis")
        options = f"-h {address} -p {port} -c 16 -n {requests} -t {command} -d 100 --csv".split()
        before = peer.cpu_seconds()
        done = execute([*peer.client, "taskset", "-c", "1", "redis-benchmark", *options])
        if done.returncode != 0:
            raise RuntimeError(f"redis-benchmark failed: {done.stderr.strip()}")
        rate = re.search(r'"GET","(\d+)', done.stdout)
        return {"requests": requests, "perSecond": int(rate[1]) if rate else 0, "cpuSeconds": peer.cpu_seconds() - before - handshake_seconds}

    def opaque(self, peers: list[Peer]) -> None:
        for peer in peers:
            eventually(lambda: self.is_meshed(peer), f"{peer.name} answers by two hops", 60)
        # One request on each connection stores the value, and shows what connecting costs.
        handshakes = {peer: sorted(self.redis(peer, 16, "set")["cpuSeconds"] for _ in range(5))[2] for peer in peers}
        self.measure(EXCHANGES, peers, lambda peer: self.redis(peer, REDIS_REQUESTS, handshake_seconds=handshakes[peer]))
        self.measure(STREAM, peers, lambda peer: self.push(peer, connections=1))

    def is_meshed(self, peer):
        try:
            return self.http(peer, work="mesh", host="echo:9080", connections=1, seconds=1)["errors"] == 0
        except RuntimeError:
            return False

    def scaled(self, peers):
        host = f"s{self.site.scale_services * 3 // 4}.bench"
        for peer in peers:
            eventually(lambda: self.http(peer, connections=1, seconds=1, host=host)["errors"] == 0, f"{peer.name} answers", 90)
        self.memory("memory, 1,000 routes and 10,000 endpoints", peers)
        self.measure(SCALED, peers, lambda peer: self.http(peer, host=host))

    def guarded(self, peers):
        for peer in peers:
            eventually(lambda: self.is_served(peer), f"{peer.name} answers", 30)
        self.measure(GUARDED, peers, lambda peer: self.http(peer))

    def workers(self, peers):
        """Whether more workers carry more, and carry equal shares; load and origin take part of the same cores."""
        for peer in peers:
            eventually(lambda: self.is_served(peer), f"{peer.name} answers", 30)
        for scenario, connections in WORKERS.items():
            def load(peer):
                before = peer.busy_seconds()
                result = self.http(peer, connections=connections)
                busy = [after - one for one, after in zip(before, peer.busy_seconds())]
                result["busiest"] = max(busy) / max(1e-9, sum(busy))
                return result

            self.measure(scenario, peers, load)

    # MARK: Memory

    def memory(self, name, peers):
        if not self.wanted(name):
            return
        time.sleep(REST_SECONDS)
        for peer in peers:
            self.note_memory(name, peer, peer.resident_bytes())
            self.note_memory(f"{name}, without mapped files", peer, peer.private_bytes())

    def note_memory(self, name, peer, count):
        self.results.setdefault(name, {})[peer.name] = [{"bytes": count}]
        print(f"  {name:34} {peer.name:26} {count / 1e6:8.1f} MB" if count > 1e6 else
              f"  {name:34} {peer.name:26} {count / 1024:8.1f} KB", flush=True)

    def idle(self, name, peers):
        """What 10,000 connections cost that did one request each."""
        if not self.wanted(name):
            return
        count = 1000 if self.quick else 9000
        for peer in peers:
            address, port = peer.target("http")
            before = peer.private_bytes()
            client = subprocess.Popen(["taskset", "-c", "1", self.mesh_load, "idle", "--to", f"{address}:{port}",
                                       "--connections", str(count)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            try:
                if "idle" in client.stdout.readline():
                    time.sleep(0.5)
                    self.note_memory(name, peer, max(1, peer.private_bytes() - before) / count)
                else:
                    self.notes.append(f"{name}: {peer.name} did not keep {count} connections")
            finally:
                client.stdin.close()
                client.wait(30)

    # MARK: The run

    def origin_command(self):
        return ["taskset", "-c", "1", self.mesh_load, "origin", "--listen", f"0.0.0.0:{self.site.origin_port}",
                "--sink", f"{self.site.origin}:{self.site.sink_port}"]

    @contextlib.contextmanager
    def origin(self):
        origin = subprocess.Popen(self.origin_command(), stdout=subprocess.PIPE, text=True)
        try:
            if origin.stdout.readline().strip() != "listening":
                raise RuntimeError("the origin did not start")
            yield
        finally:
            origin.kill()
            origin.wait()

    def clean_up(self) -> None:
        if os.environ.get("KEEP"):
            print(f"logs in {self.directory}")
        else:
            shutil.rmtree(self.directory, ignore_errors=True)

    def run(self):
        site = self.site
        self.run_call()
        self.run_opaque()
        if self.only in (CALL_ONLY, OPAQUE_ONLY):
            return
        self.run_two_hops()
        self.with_peers([*self.ours(Ours, 1), *rivals(site, Nginx, HAProxy, Envoy, Traefik, Caddy)], self.one_hop)
        if self.wanted(GUARDED):
            self.with_peers([*self.ours(OursGuarded, 71), *rivals(site, EnvoyGuarded)], self.guarded)
        if any(map(self.wanted, WORKERS)):
            self.with_peers([OursOnCores(site, 61, self.mesh_node, 1), OursOnCores(site, 62, self.mesh_node, os.cpu_count())],
                            self.workers)
        if self.wanted("memory, 1,000 routes and 10,000 endpoints") or self.wanted(SCALED):
            self.with_peers([*self.ours(OursScaled, 41), *rivals(site, NginxScaled, HAProxyScaled, EnvoyScaled)], self.scaled)

    def run_call(self):
        if self.wanted(f"{CALL}, 64 connections") or self.wanted(CALL_AT_RATE):
            self.with_peers([*self.ours(OursCaptured, 91, self.origin_command()), *pairs(self.site, policy=True)], self.call)

    def run_opaque(self) -> None:
        if not self.wanted(EXCHANGES) and not self.wanted(STREAM):
            return
        with subprocess.Popen(redis_command(self.site), stdout=subprocess.DEVNULL) as redis:
            try:
                self.with_peers([*self.ours(OursCapturedTCP, 81, self.origin_command()), *tcp_pairs(self.site)], self.opaque)
            finally:
                redis.kill()

    def run_two_hops(self):
        if self.wanted(TWO_HOPS) or self.wanted(TWO_HOPS_AT_RATE):
            self.with_peers([*self.ours(OursTwoHops, 21), *pairs(self.site, policy=False)], self.two_hops)

    # MARK: The report

    def samples(self, scenario: str, key: str) -> Samples:
        return {name: [one[key] for one in sets] for name, sets in self.results.get(scenario, {}).items()
                if key in sets[0] and name != Direct.name}

    def forget_controls(self) -> None:
        self.results = {scenario: {name: sets for name, sets in peers.items() if not name.startswith(CONTROL)}
                        for scenario, peers in self.results.items()}

    def blocks(self) -> dict[str, str]:
        """The tables for the manual, by the names of their blocks."""
        memory = [relative(name.removeprefix("memory, "), self.samples(name, "bytes"), size)
                  for name in self.results if name.startswith(MEMORY_ONLY)]
        rows = [relative(name, samples, microseconds) for name in self.results if name not in UNPUBLISHED and (samples := self.samples(name, "cpu"))]

        def rows_of(prefix: str) -> list[Row]:
            return [(name.removeprefix(prefix), cells) for name, cells in rows if name.startswith(prefix)]

        call = [(f"CPU, {name}", cells) for name, cells in rows_of(f"{CALL}, ")]
        if direct := self.results.get(CALL_AT_RATE, {}).get(Direct.name):
            for key in ("p50", "p99"):
                added = {name: [value - one[key] for value, one in zip(values, direct)]
                         for name, values in self.samples(CALL_AT_RATE, key).items()}
                call.append(absolute(f"added latency at {CALL_RATE}/s, {key}", added, milliseconds))
        return {"call": grid("per request", call), "opaque": grid("CPU for", rows_of(OPAQUE)), "memory": grid("memory", memory),
                "hop": grid("CPU per request", [row for row in rows if not row[0].startswith((CALL, OPAQUE))])}

    def other_tables(self) -> list[str]:
        workers = [scenario for scenario in self.results if self.samples(scenario, "busiest")]

        def each(key: str) -> list[tuple[str, Samples]]:
            return [(scenario, samples) for scenario in self.results
                    if (samples := self.samples(scenario, key)) and scenario not in workers]

        def of_workers(scenario: str, name: str) -> dict[str, str]:
            columns = {"CPU per request": ("cpu", microseconds), "per second": ("perSecond", "{:,.0f}".format),
                       "busiest thread's share": ("busiest", "{:.0%}".format)}
            return {title: amount(statistics.median(self.samples(scenario, key)[name])) for title, (key, amount) in columns.items()}

        return [grid("CPU per request", [relative(*one, microseconds) for one in each("cpu") if one[0] in UNPUBLISHED]),
                grid("requests per second", [absolute(*one, "{:,.0f}".format, best=max) for one in each("perSecond")]),
                *(grid(f"latency, {key}", [absolute(*one, milliseconds) for one in each(key)]) for key in ("p50", "p99")),
                grid("proxy threads", [(f"{scenario}: {name}", of_workers(scenario, name))
                                       for scenario in workers for name in self.results[scenario]])]


def run_and_report(bench: Bench, page: str | None) -> None:
    """The manual gets no table that lacks a required version, or in which a proxy failed."""
    require(*sorted({tool for scenarios, tools in TOOLS.items() if any(map(bench.wanted, scenarios)) for tool in tools}))
    if lacking := [one for kind in (Nginx, HAProxy, Envoy) for one in missing(kind.command, kind.builds())]:
        print(f"not on the PATH: {', '.join(lacking)}; docs/reference/benchmarks.md says where to get them", file=sys.stderr)
        if page:
            sys.exit(f"{page} stays as it is: a comparison needs the cheapest versions")
    measured_with, began = setting(version_of(bench.mesh_node)), time.monotonic()
    try:
        with bench.origin():
            bench.run()
    finally:
        parts = [f"Measured with {measured_with}.", *bench.blocks().values(), *bench.other_tables(), *dict.fromkeys(bench.notes)]
        print("".join(f"\n{part}\n" for part in parts if part) + f"\n{time.monotonic() - began:.0f} s")
    if page and bench.notes:
        sys.exit(f"{page} stays as it is: not every proxy did all of its work")
    bench.forget_controls()
    for block, table in bench.blocks().items():
        if page and table:
            write_block(page, block, measured_with, table)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mesh_node", type=os.path.abspath)
    parser.add_argument("mesh_load", type=os.path.abspath)
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--only", default="")
    parser.add_argument("--control", type=os.path.abspath, nargs="+", default=[])
    parser.add_argument("--write")
    options = parser.parse_args()
    if len(options.control) > 4:
        parser.error("there are addresses for at most four controls")
    if options.write and options.only not in ("", CALL_ONLY, OPAQUE_ONLY, MEMORY_ONLY):
        parser.error(f"--write replaces whole tables: measure all, or --only {CALL_ONLY}, {OPAQUE_ONLY} or {MEMORY_ONLY}")
    bench = Bench(options.mesh_node, options.mesh_load, options.quick, options.only, bool(options.write), options.control)
    run_and_report(bench, options.write)


if __name__ == "__main__":
    main()
