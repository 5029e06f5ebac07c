"""Measures remote actor calls beside Erlang's distribution over TLS and gRPC in Go: two processes and one connection each.

Every Erlang and Go on the PATH is measured in every mode, and the table has the cheapest.

usage: bench.py BENCH_ACTORS [--quick] [--only NAME] [-o json] [--write docs/reference/benchmarks.md]
"""

from __future__ import annotations

import argparse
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
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "../Load"), os.path.join(HERE, "../../Processes/harness")]
from builds import Build, builds  # noqa: E402
from page import setting, write_block  # noqa: E402
from process_costs import cpu_seconds_once_quiet  # noqa: E402
from rounds import one_set  # noqa: E402
from tables import grid, microseconds, milliseconds, relative  # noqa: E402

GO_SOURCES = "/usr/share/gocode"
NO_SPINNING = ["+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none"]
PEER_HOSTS = range(1, 60)


def note(text):
    print(text, file=sys.stderr, flush=True)


class Process:
    """One end: told by lines what to do, and answering by lines of JSON."""

    def __init__(self, command, environment=None):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env={**os.environ, **(environment or {})})
        self.answer()

    def answer(self):
        while True:
            line = self.process.stdout.readline()
            if not line:
                raise RuntimeError("it ended early")
            if line.startswith("{"):
                return json.loads(line)
            note(line.rstrip())

    def ask(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()
        return self.answer()

    def end(self):
        self.process.stdin.close()
        try:
            self.process.wait(5)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


class Ours:
    name = "mesh-node"
    # The word that asks the client for each mode's calls.
    modes: dict[str, str] = {"on the link's loop": "loop", "on the thread pool": "calls"}

    def __init__(self, site, mode):
        self.name, self.verb = f"mesh-node {mode}", self.modes[mode]
        server = site.address(next(site.hosts))
        self.server = Process([site.program, "server", server])
        self.client = Process([site.program, "client", site.address(next(site.hosts)), server])


class Go:
    name, verb, packages = "gRPC", "calls", ["golang-go", "golang-google-grpc-dev"]
    modes: dict[str, dict[str, str]] = {"default": {}, "one thread": {"GOMAXPROCS": "1"}}

    @staticmethod
    def builds() -> list[Build]:
        return builds("go", "version") if os.path.isdir(f"{GO_SOURCES}/src/google.golang.org/grpc") else []

    def __init__(self, site, build, mode):
        package = subprocess.run(["dpkg-query", "-W", "-f=${Version}", "golang-google-grpc-dev"], capture_output=True, text=True)
        self.name = f"{self.name} {package.stdout.partition('-')[0]}, Go {build.version}, {mode}"
        program, address = os.path.join(site.folder, f"echo-go-{build.version}"), site.address(next(site.hosts))
        subprocess.run([build.program, "build", "-o", program, os.path.join(HERE, "Peers", "echo.go")], check=True, env={
            **os.environ, "GO111MODULE": "off", "GOPATH": GO_SOURCES, "GOCACHE": os.path.join(site.folder, "go-cache"),
            "GOFLAGS": ""})
        self.server = Process([program, "server", address, site.folder], self.modes[mode])
        self.client = Process([program, "client", address, site.folder], self.modes[mode])


class TunedGo(Go):
    """Collects garbage less often, and has fixed windows, which spare the pings that estimate the bandwidth."""

    name = "gRPC-tuned"
    modes = {"one thread": {"GOMAXPROCS": "1", "GOGC": "800", "WINDOW_BYTES": str(16 << 20)}}


class Erlang:
    name, verb, packages = "Erlang", "calls", ["erlang-base", "erlang-ssl"]
    # By default an idle scheduler spins, which counts as CPU.
    modes: dict[str, list[str]] = {"default": [], "no spinning": NO_SPINNING, "one scheduler, no spinning": ["+S", "1", *NO_SPINNING]}

    @staticmethod
    def builds() -> list[Build]:
        return builds("erl", "-noshell", "-eval", 'io:format("~s.0", [erlang:system_info(otp_release)]), halt().')

    def __init__(self, site, build, mode):
        self.name, self.command = f"Erlang {build.version.removesuffix('.0')}, {mode}", [build.program, *self.modes[mode]]
        shutil.copy(os.path.join(HERE, "Peers", "echo.erl"), site.folder)
        subprocess.run([f"{build.program}c", "-o", site.folder, os.path.join(site.folder, "echo.erl")], check=True)
        server, client = next(site.hosts), next(site.hosts)
        self.server = self.start(site, "server", server, ["-s", "echo", "server"])
        self.client = self.start(site, "client", client, ["-s", "echo", "client", f"server@{site.host(server)}"])

    def start(self, site, name, number, run):
        host = site.host(number)
        options = os.path.join(site.folder, f"{name}.conf")
        both = f"""{{cacertfile, "{site.folder}/authority.pem"}}, {{certfile, "{site.folder}/{name}.pem"}},
          {{keyfile, "{site.folder}/{name}.key"}}, {{verify, verify_peer}}, {{versions, ['tlsv1.3']}},
          {{ciphers, ["TLS_AES_128_GCM_SHA256"]}}"""
        with open(options, "w") as file:
            file.write(f"[{{server, [{both}, {{fail_if_no_peer_cert, true}}]}},\n"
                       f" {{client, [{both}]}}].\n")
        address = host.replace(".", ",")
        return Process([*self.command, "-noshell", "-pa", site.folder, "-name", f"{name}@{host}", "-setcookie", "bench",
                        "-start_epmd", "false", "-erl_epmd_port", str(site.port), "-proto_dist", "inet_tls",
                        "-ssl_dist_optfile", options, "-kernel", "inet_dist_use_interface", f"{{{address}}}", *run],
                       {"HOME": site.folder})


class Site:
    """Addresses and certificates of one run."""

    def __init__(self, program):
        self.program = program
        self.folder = tempfile.mkdtemp(prefix="bench-actors-")
        self.network = f"127.{random.randint(16, 90)}.{random.randint(1, 250)}"
        self.port = random.randint(20000, 30000)
        self.hosts = iter(PEER_HOSTS)
        self.certify()

    def host(self, number):
        return f"{self.network}.{number}"

    def address(self, number):
        return f"{self.host(number)}:{self.port}"

    def certify(self):
        def openssl(*arguments):
            subprocess.run(["openssl", *arguments], check=True, capture_output=True, cwd=self.folder)

        curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        openssl("req", "-x509", *curve, "-keyout", "authority.key", "-out", "authority.pem", "-days", "2", "-subj", "/CN=bench")
        for name in ["server", "client"]:
            openssl("req", *curve, "-keyout", f"{name}.key", "-out", f"{name}.csr", "-subj", f"/CN={name}")
            with open(os.path.join(self.folder, "names"), "w") as file:
                # Erlang looks for the host among the names, not among the addresses.
                file.write(f"subjectAltName=DNS:{name},{','.join(f'DNS:{self.host(number)}' for number in PEER_HOSTS)}\n")
            openssl("x509", "-req", "-in", f"{name}.csr", "-CA", "authority.pem", "-CAkey", "authority.key", "-days", "2",
                    "-CAcreateserial", "-extfile", "names", "-out", f"{name}.pem")


def installed(kind) -> list[Build]:
    """Brings Debian's version of a peer that has none, where that is possible."""
    if not kind.builds():
        subprocess.run([os.path.join(HERE, "../../../scripts/install/packages"), "--no-password", *kind.packages], stdout=sys.stderr)
        builds.cache_clear()
    return kind.builds()


class Bench:
    def __init__(self, options):
        self.site = Site(options.program)
        self.seconds, self.rounds = (1, 1) if options.quick else (1, 5)
        self.megabytes = 100 if options.quick else 1_024
        self.only, self.peers, self.calls, self.lanes = options.only or "", [], {}, None
        self.is_whole = not self.only

    def start(self):
        if self.only in Ours.name:
            self.peers += [Ours(self.site, mode) for mode in Ours.modes]
        for kind in (kind for kind in (Erlang, Go, TunedGo) if self.only in kind.name):
            variants = [(build, mode) for build in installed(kind) for mode in kind.modes]
            if not variants:
                self.leave_out(kind.name, f"{' and '.join(kind.packages)} are not installed")
            for build, mode in variants:
                try:
                    self.peers.append(kind(self.site, build, mode))
                except (RuntimeError, subprocess.CalledProcessError) as error:
                    self.leave_out(f"{build.program}, {mode},", str(error))

    def leave_out(self, name: str, reason: str) -> None:
        note(f"{name} is left out: {reason}")
        self.is_whole = False

    def measure(self, peer, size, concurrency, seconds):
        pids = (peer.server.process.pid, peer.client.process.pid)
        before = cpu_seconds_once_quiet(pids)
        answer = peer.client.ask(f"{peer.verb} {size} {concurrency} {seconds}")
        spent = cpu_seconds_once_quiet(pids) - before
        return {**answer, "cpuSeconds": spent, "requests": max(1, answer["calls"]), "rate": answer["calls"] / answer["seconds"]}

    def run(self):
        self.start()
        for peer in self.peers:
            self.measure(peer, 100, 64, 1)
        for size in (100, 10_000):
            for concurrency in (1, 64, 1_000):
                for _ in range(self.rounds):
                    for peer, result in one_set(self.peers, lambda peer: self.measure(peer, size, concurrency, self.seconds), rounds=1).items():
                        self.calls.setdefault((size, concurrency, peer.name), []).append(result)
        if not self.only:
            self.lanes = self.peers[0].client.ask(f"lanes {self.megabytes}")

    def end(self):
        for peer in self.peers:
            peer.client.end()
            peer.server.end()
        shutil.rmtree(self.site.folder, ignore_errors=True)

    def rows(self):
        for (size, concurrency, name), rounds in self.calls.items():
            middle = {key: statistics.median(each[key] for each in rounds) for key in rounds[0]}
            yield {"bytes": size, "concurrency": concurrency, "peer": name, "cpuMicroseconds": round(middle["cpu"], 1),
                   "callsPerSecond": round(middle["rate"]), "p50Microseconds": middle["p50"],
                   "p99Microseconds": middle["p99"]}

    def comparison(self, mode):
        """The peers beside one of our modes."""
        costs = {}
        for (size, concurrency, name), rounds in self.calls.items():
            name = name.removesuffix(f" {mode}")
            if not name.startswith(f"{Ours.name} "):
                costs.setdefault(f"{size:,} B, {concurrency:,} in flight", {})[name] = [each["cpu"] for each in rounds]
        return grid(f"CPU per call, {mode}", [relative(work, samples, microseconds) for work, samples in costs.items()])

    def table(self):
        table = "\n\n".join(self.comparison(mode) for mode in Ours.modes)
        if not self.lanes:
            return table
        links = {"idle link": self.lanes["idle"], f"during a bulk transfer of {self.lanes['megabytes']:,} MiB": self.lanes["bulk"]}
        trips = [(name, {key: milliseconds(trip[key]) for key in ("p50", "p99")}) for name, trip in links.items()]
        return f"{table}\n\n{grid('round trip of an urgent frame', trips)}"


def source_version() -> str:
    """bench-actors has no version of its own: make builds it from this tree."""
    definition = next(Path(HERE, "../../../Sources").rglob("MeshVersion.swift"))
    return re.search(r'let version = "([^"]+)"', definition.read_text())[1]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("program")
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--only")
    parser.add_argument("-o", choices=["table", "json"], default="table")
    parser.add_argument("--write")
    options = parser.parse_args()
    bench = Bench(options)
    try:
        bench.run()
    finally:
        bench.end()
    when = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime())
    if options.o == "json":
        peers = "; ".join(peer.name for peer in bench.peers)
        print(json.dumps({"measured": when, "peers": peers, "calls": list(bench.rows()), "lanes": bench.lanes}, indent=2))
    else:
        print(bench.table())
    if options.write and not bench.is_whole:
        sys.exit(f"{options.write} stays as it is: a comparison needs every peer in every mode")
    if options.write:
        write_block(options.write, "actors", setting(source_version()), bench.table())


if __name__ == "__main__":
    main()
