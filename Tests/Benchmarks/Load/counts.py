"""Counts what one request costs the worker threads: instructions, system calls, allocations and reference counts, under callgrind.

Unlike times, these are the same on every run of one binary, so they are checked: more instructions than 3 % above the
recorded number, or more system calls, allocations or reference counts, fail. `--callers` lists where the reference counts come from.

Instructions and allocations also depend on the versions of the system's libraries. `--socket-calls` checks only what is the same on
every machine, and takes a minute: the calls that move the bytes of a request.

usage: counts.py MESH_NODE MESH_LOAD [--write | --socket-calls] [--callers] [--keep FOLDER] [--only NAME]
"""

import collections
import glob
import json
import os
import random
import re
import resource
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time

from pairs import POLICY, STRICT
from peers import HTTP, TLS, Ours, OursGuarded, OursSampled, OursTraced, OursTwoHops, Site, eventually
from reference_counts import Calls, atomic_counts, by_caller
from tcp_pairs import SERVICE

RECORDED = os.path.join(os.path.dirname(os.path.abspath(__file__)), "counts.json")
SOCKET_CALLS = {"readv", "writev", "send", "__send", "recv", "__recv", "epoll_ctl", "accept4", "connect", "setsockopt", "sendto",
                "recvfrom", "getsockname", "sendmsg", "syscall"}
SYSTEM_CALLS = SOCKET_CALLS | {"read", "write", "epoll_wait", "close"}
# These read and write TLS records, whose number depends on how the peers' turns meet.
RECORD_CALLS: tuple[str, ...] = ("$s10Networking9TLSSocketV4send", "$s10Networking9TLSSocketV7receive")
# Done after so much time, not for a request: it is left out, or a slow machine would count more.
TIMED = ["$s5Proxy11LoadShedderC9watchHostyyF", "$s5Proxy19PastRequestRecorderV10keepOrTell8isTracedySb_tF",
         "$s5Proxy13HTTP1UpstreamC7isStaleSbyF"]
ALLOCATIONS = {"malloc", "calloc", "realloc", "posix_memalign", "aligned_alloc"}


class NothingCounted(Exception):
    """A fault of the measurement, which says nothing about the node."""


class Counted:
    """A peer whose nodes run under callgrind, which counts only while it is told to."""

    uncounted_allocators = ()
    left_out: list[str] = TIMED

    def start(self):
        # Debug information is removed: this valgrind does not read DWARF 5.
        plain, stripped = self.mesh.program, self.site.path("mesh-node")
        subprocess.run(["objcopy", "--strip-debug", plain, stripped], check=True)
        self.mesh.prefix = lambda node: [
            "valgrind", "--tool=callgrind", "--instr-atstart=no", "--demangle=no", "--separate-threads=yes", "--dump-instr=yes",
            "--compress-pos=no", *(f"--toggle-collect={name}" for name in self.left_out), "--collect-atstart=yes", "--collect-bus=yes",
            f"--callgrind-out-file={self.site.path('callgrind.%p')}"]
        self.mesh.program = stripped
        nodes = self.mesh.addresses
        self.mesh.command("cluster", "init", node=next(iter(nodes)))
        self.processes = [self.mesh.start_node(name) for name in nodes]
        self.mesh.program, self.mesh.prefix = plain, lambda node: []

    def probe(self) -> "Clients":
        return Clients(*self.entry(), 1, self.host)

    def clients(self):
        return Clients(*self.entry(), self.connections, self.host)

    def prepare(self, clients, origin):
        clients.ask(self.warm_up)

    def control(self, *arguments):
        for process in self.processes:
            subprocess.run(["callgrind_control", *arguments, str(process.pid)], check=True, capture_output=True)


class CountedOneHop(Counted, Ours):
    connections, host = 1, "origin.bench"
    warm_up, rounds = 500, 2000

    def entry(self):
        return self.address, HTTP


class CountedGuarded(CountedOneHop, OursGuarded):
    """What a thousand rules add, nearly all of which are for others."""


class CountedTraced(CountedOneHop, OursTraced):
    """What two spans add, and sending them."""


class CountedSampled(CountedOneHop, OursSampled):
    """What it adds that a request may be traced, and seldom is."""


class CountedAbsolute(CountedOneHop):
    def clients(self):
        return Clients(*self.entry(), 1, self.host, f"http://{self.host}/bytes/64")


class CountedCrowd(CountedOneHop):
    connections, warm_up, rounds = 2000, 3, 3

    def prepare(self, clients, origin):
        """All requests are under way at once, so that no later round needs more connections to the origin."""
        origin.send_signal(signal.SIGSTOP)
        clients.send()
        eventually(lambda: len(os.listdir(f"/proc/{self.processes[0].pid}/fd")) > 2 * self.connections, "all are sent on", 300)
        origin.send_signal(signal.SIGCONT)
        clients.receive()
        super().prepare(clients, origin)


class CountedHTTP2(CountedOneHop):
    def clients(self):
        return HTTP2Client(*self.entry(), self.host)


class CountedHandshakes(CountedOneHop):
    warm_up, rounds = 20, 100

    def clients(self):
        return HandshakingClient(self.address, TLS, self.host)

    def prepare(self, clients, origin):
        """The port for TLS opens by itself, once its certificate is read."""
        eventually(lambda: is_served(lambda: clients), "the node answers over TLS", 120)
        super().prepare(clients, origin)


class CountedTwoHops(Counted, OursTwoHops):
    """Thirty-two clients at once, so that frames and TLS records share system calls as they do under load."""

    connections, host = 32, "echo:9080"
    # When counting begins, callgrind stalls a node so long that its peer probes it. Many rounds make that negligible.
    warm_up, rounds = 20, 800
    # OpenSSL takes a buffer for each batch of records, and the size of a batch depends on how the nodes' turns meet.
    uncounted_allocators = ("CRYPTO_malloc",)

    def start(self):
        super().start()
        eventually(lambda: all(self.mesh.is_ready(name) for name in self.mesh.addresses), "the nodes are ready", 120)
        self.run_workloads()

    def entry(self):
        return self.target("mesh")


class CountedCall(CountedTwoHops):
    """With the policies of the captured call."""

    def start(self) -> None:
        self.mesh.write_config("policies.yaml", STRICT + POLICY)
        super().start()


class CountedWithinNode(CountedCall):
    """The caller and the application have one node."""

    nodes = 1
    connections, warm_up, rounds = 1, 500, 2000

    def run_workloads(self) -> None:
        """The first workload gets the outbound port that the clients call."""
        self.mesh.run_caller("caller", "n0")
        self.mesh.run("echo", self.site.origin_port, None, node="n0", options=("--address", self.site.origin, "--service-port", "9080"))


class CountedTunnels(CountedTwoHops):
    """The same messages, which the nodes do not read."""

    def start(self) -> None:
        self.mesh.write_config("bench.yaml", SERVICE.replace("NAME", "echo"))
        super().start()

    def probe(self) -> "Clients":
        return TunnelClients(*self.entry(), 1, self.host)

    def clients(self) -> "Clients":
        return TunnelClients(*self.entry(), self.connections, self.host)


class Clients:
    """So many connections; each asks once a round, and all have their answer before the next."""

    def __init__(self, address, port, connections, host, target="/bytes/64"):
        self.request = (f"GET {target} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: counts\r\nAccept: */*\r\n\r\n").encode()
        self.sockets = [socket.create_connection((address, port), 120) for _ in range(connections)]
        for one in self.sockets:
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def ask(self, rounds):
        for _ in range(rounds):
            self.send()
            self.receive()

    def send(self):
        for one in self.sockets:
            one.sendall(self.request)

    def receive(self):
        for one in self.sockets:
            self.read_answer(one)

    @staticmethod
    def read_answer(one):
        answer = b""
        while b"\r\n\r\n" not in answer:
            part = one.recv(65536)
            if not part:
                raise ConnectionError("the node closed the connection")
            answer += part
        head, body = answer.split(b"\r\n\r\n", 1)
        if not head.startswith(b"HTTP/1.1 200"):
            raise ConnectionError(head.splitlines()[0].decode())
        length = int(re.search(rb"(?i)content-length: (\d+)", head).group(1))
        while len(body) < length:
            body += one.recv(65536)

    def close(self):
        for one in self.sockets:
            one.close()


class TunnelClients(Clients):
    def __init__(self, address: str, port: int, connections: int, host: str) -> None:
        super().__init__(address, port, connections, host)
        for one in self.sockets:
            one.sendall(f"CONNECT {host} HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
            if not one.recv(65536).startswith(b"HTTP/1.1 200"):
                raise ConnectionError("the node opened no tunnel")


class HandshakingClient(Clients):
    """A new connection with a full handshake for each request."""

    def __init__(self, address, port, host):
        super().__init__(address, port, 0, host)
        self.address = address, port
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE
        # Otherwise the host's openssl.cnf chooses, and P-384 alone costs 28 million instructions.
        self.context.set_ecdh_curve("prime256v1")

    def ask(self, rounds):
        for _ in range(rounds):
            with self.context.wrap_socket(socket.create_connection(self.address, 10), server_hostname="bench.example") as one:
                one.sendall(self.request)
                self.read_answer(one)


class HTTP2Client:
    """One stream after another on one connection."""

    def __init__(self, address, port, host):
        self.arguments = ["-H", f":authority: {host}", f"http://{address}:{port}/bytes/64"]

    def ask(self, rounds):
        told = subprocess.run(["h2load", "-n", str(rounds), *self.arguments], capture_output=True, text=True, timeout=300).stdout
        if f" {rounds} 2xx" not in told:
            raise ConnectionError(told)

    def close(self):
        pass


def read_profile(path):
    """Instructions of one thread, and calls of functions by name.

    Callgrind's own numbers of calls include those within what is left out. How often a function's first instruction ran does not.
    """
    instructions, runs, names, function, is_call = 0, collections.defaultdict(collections.Counter), {}, "", False
    with open(path, errors="replace") as lines:
        for line in lines:
            if line.startswith("0x"):
                address, _, *cost = line.split()
                if cost and not is_call:
                    runs[function][int(address, 16)] += int(cost[0])
                is_call = False
            elif line.startswith("totals:"):
                instructions = int(line.split()[1])
            elif line.startswith(("fn=", "cfn=")):
                number, name = re.match(r"c?fn=\((\d+)\)(?: (.*))?", line).groups()
                if name:
                    names[number] = re.split("[@']", name.strip())[0]
                if line.startswith("fn="):
                    function = names.get(number, "")
            elif line.startswith("calls="):
                is_call = True
    return instructions, {name: counts[min(counts)] for name, counts in runs.items()}


def is_of_worker(runs: dict[str, int]) -> bool:
    return any(name.startswith(("$s5Proxy8Exchange", "$s5Proxy8TCPRelay")) for name in runs)


def worker_profile(site, process):
    """The file of the thread that served the requests. Callgrind writes one for each thread, one after the other."""
    def paths():
        return glob.glob(site.path(f"callgrind.{process.pid}*-*"))

    def is_complete(path):
        with open(path, "rb") as profile:
            return b"\ntotals:" in profile.read()

    def worker():
        complete = {path: read_profile(path)[1] for path in filter(is_complete, paths())}
        served = [path for path, runs in complete.items() if is_of_worker(runs)]
        return max(served, key=lambda path: sum(complete[path].get(name, 0) for name in SOCKET_CALLS), default=None)

    deadline = time.monotonic() + 60
    while not (found := worker()):
        if time.monotonic() > deadline:
            raise NothingCounted(f"none of callgrind's {len(paths())} profiles shows a request")
        time.sleep(0.5)
    return found


def count(kind, mesh_node, mesh_load, keep, is_short, lists_callers=False):
    directory = tempfile.mkdtemp(prefix="mesh-counts-")
    site = Site(directory, f"127.{random.randint(16, 90)}.{random.randint(0, 254)}", random.randint(20000, 30000))
    origin = subprocess.Popen([mesh_load, "origin", "--listen", f"{site.origin}:{site.origin_port}"], stdout=subprocess.PIPE)
    peer = kind(site, 1, mesh_node)
    if is_short:
        peer.warm_up, peer.rounds = min(10, peer.warm_up), SHORT_ROUNDS[kind]
    try:
        peer.start()
        eventually(lambda: is_served(peer.probe), "the node answers", 120)
        clients = peer.clients()
        peer.prepare(clients, origin)
        peer.control("-i", "on")
        clients.ask(peer.rounds)
        peer.control("-i", "off")
        peer.control("-d")
        profiles = [worker_profile(site, process) for process in peer.processes]
        workers = list(map(read_profile, profiles))
        atomics, callers = zip(*map(atomic_counts, profiles))
        if keep:
            for path in glob.glob(site.path("callgrind.*-*")):
                shutil.copy(path, keep)
        clients.close()
    finally:
        peer.stop()
        origin.kill()
        origin.wait()
        shutil.rmtree(directory, ignore_errors=True)

    requests = peer.rounds * peer.connections
    if lists_callers:
        print(by_caller(sum(callers, Calls()), requests), end="")

    def each(names):
        total = sum(calls.get(name, 0) for _, calls in workers for name in names)
        return round(total / requests, 2)

    of_records = {name for _, calls in workers for name in calls if name.startswith(RECORD_CALLS)}
    return {"instructions": sum(instructions for instructions, _ in workers) // requests, "systemCalls": each(SYSTEM_CALLS),
            "socketCalls": round(each(SOCKET_CALLS) - each(of_records), 2),
            "allocations": round(each(ALLOCATIONS) - each(peer.uncounted_allocators), 2),
            "referenceCounts": round(sum(atomics) / requests, 1)}


def is_served(make_clients):
    try:
        clients = make_clients()
        clients.ask(1)
        clients.close()
        return True
    except OSError:
        return False


WORK = {"one plaintext HTTP/1.1 hop": CountedOneHop, "one hop with 1,000 authorization rules": CountedGuarded,
        "one hop, every request traced": CountedTraced, "one hop, one of a hundred traced": CountedSampled,
        "two hops with mTLS, 32 at once": CountedTwoHops, "one hop, 2,000 connections": CountedCrowd,
        "one hop from an HTTP/2 client": CountedHTTP2, "a TLS handshake and one request": CountedHandshakes,
        "one hop, the whole URL as with http_proxy": CountedAbsolute, "two hops with STRICT and a policy": CountedCall,
        "two hops of opaque TCP": CountedTunnels,
        "a call within a node, with STRICT and a policy": CountedWithinNode}
# How many system calls a batch shares depends a little on how the nodes' turns meet.
TOLERANCE = {"instructions": (1.03, 0), "systemCalls": (1.05, 0.01), "socketCalls": (1.05, 0.3), "allocations": (1.01, 0.05),
             "referenceCounts": (1.03, 1)}
SHORT_ROUNDS = {CountedOneHop: 200, CountedCrowd: 1, CountedHTTP2: 200, CountedHandshakes: 50}


def main():
    arguments = sys.argv[1:]

    def option(name):
        return arguments[arguments.index(name) + 1] if name in arguments else None

    if not shutil.which("valgrind"):
        print("skipped: valgrind is not installed (apt-get install valgrind): nothing is counted")
        return
    symbols = subprocess.run(["nm", arguments[0]], capture_output=True, text=True, check=True).stdout
    if renamed := [name for name in TIMED if name not in symbols]:
        sys.exit(f"TIMED names functions that the program does not have: {', '.join(renamed)}")
    # Under valgrind a node cannot raise its own limit.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with open(RECORDED) as source:
        recorded = json.load(source)
    failures, uncounted, is_short = [], [], "--socket-calls" in arguments
    for work, kind in WORK.items():
        if option("--only") and option("--only") not in work or is_short and kind not in SHORT_ROUNDS:
            continue
        if kind is CountedHTTP2 and not shutil.which("h2load"):
            print(f"{work}: skipped, h2load is not installed (apt-get install nghttp2-client)")
            continue
        print(work, flush=True)
        try:
            found = count(kind, *map(os.path.abspath, arguments[:2]), option("--keep"), is_short, "--callers" in arguments)
        except NothingCounted as reason:
            print(f"  not counted, {reason}")
            uncounted.append(work)
            continue
        found = {"socketCalls": found["socketCalls"]} if is_short else found
        before = recorded.get(work, {})
        for name, number in found.items():
            print(f"  {name:15} {number:>10} a request" + (f" (recorded {before[name]})" if name in before else ""))
            factor, more = TOLERANCE[name]
            if name in before and number > before[name] * factor + more:
                failures.append(f"{work}: {name} rose from {before[name]} to {number}")
        recorded[work] = found
    if "--write" in arguments:
        with open(RECORDED, "w") as out:
            json.dump(recorded, out, indent=2)
            out.write("\n")
    elif failures:
        sys.exit("; ".join(failures))
    if uncounted and (not is_short or len(uncounted) == len(SHORT_ROUNDS)):
        sys.exit("not counted: " + "; ".join(uncounted))


if __name__ == "__main__":
    main()
