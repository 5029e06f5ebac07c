"""Hosts that lose power, freeze or are cut off, while callers on the first host note what they see.

Every host has an instance of `many`, and the last one has the only instance of `single`. The caller has namespaces of its own.
"""

import collections
import contextlib
import fcntl
import json
import math
import os
import pathlib
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

from mesh import Mesh, eventually
from paths import APPS
from site_network import TUN_WITHOUT_HEADER, TUNSETIFF, inside, run_before_others, shell

NETWORK = "192.0.2"
SYN = 0x02
MESH_PORT, CLUSTER_PORT = (port.to_bytes(2, "big") for port in (15008, 15010))
TLS_HANDSHAKE = b"\x16\x03\x03"
PORTS = {"many": 9000, "single": 9100}
APP = [sys.executable, str(APPS / "lost_host_app.py")]
WAYS = {"proxy": [], "captured": ["--capture", "private"]}


def host_numbers(nodes):
    return frozenset(int(node[1:]) for node in nodes)


class Switch(threading.Thread):
    """Carries packets between TUN devices, since not every kernel has netem. Hosts go by the last byte of their addresses."""

    def __init__(self):
        super().__init__(daemon=True)
        self.devices, self.cuts, self.loss, self.delay, self.is_over = {}, set(), 0, 0, False
        # Pairs of hosts and an IP protocol. Such a cut stops only the cluster port: links by TCP, and gossip by UDP.
        self.cluster_cuts = set()
        # While this is a set, it gets the client's end of each connection between nodes whose ServerHello passes. The client's
        # further packets are dropped, so that the client has finished its handshake and the server has not.
        self.held_handshakes = None
        # As a stateful firewall, it forgets a TCP connection that is idle for `memory` seconds, and drops all its further packets.
        self.memory, self.last_packets, self.forgotten = math.inf, {}, set()

    def stop_forgetting(self):
        now = time.monotonic()
        self.forgotten |= {flow for flow, at in list(self.last_packets.items()) if now - at > self.memory}
        self.memory = math.inf

    def is_remembered(self, packet):
        if packet[9] != socket.IPPROTO_TCP:
            return True
        flow, now = frozenset((packet[12:16] + packet[20:22], packet[16:20] + packet[22:24])), time.monotonic()
        if packet[33] & SYN:
            self.forgotten.discard(flow)
        elif now - self.last_packets.get(flow, now) > self.memory:
            self.forgotten.add(flow)
        self.last_packets[flow] = now
        return flow not in self.forgotten

    def is_cut(self, packet, ends):
        is_of_cluster = CLUSTER_PORT in (packet[20:22], packet[22:24])
        cluster_cuts = [hosts for hosts, protocol in self.cluster_cuts if is_of_cluster and protocol == packet[9]]
        return any(cut <= ends for cut in (*self.cuts, *cluster_cuts))

    def is_held(self, packet):
        if (held := self.held_handshakes) is None or packet[9] != socket.IPPROTO_TCP:
            return False
        if packet[20:22] == MESH_PORT and packet[20 + packet[32] // 16 * 4:].startswith(TLS_HANDSHAKE):
            held.add(packet[16:20] + packet[22:24])
        return packet[12:16] + packet[20:22] in held

    def run(self):
        run_before_others()
        under_way, chance = collections.deque(), random.Random(1)
        while not self.is_over:
            wait = max(0, under_way[0][0] - time.monotonic()) if under_way else 0.05
            for device in select.select(list(self.devices.values()), [], [], wait)[0]:
                packet = os.read(device, 65536)
                ends = {packet[15], packet[19]}
                has_way = packet[0] >> 4 == 4 and ends <= set(self.devices) and not self.is_cut(packet, ends)
                if has_way and not self.is_held(packet) and self.is_remembered(packet) and chance.random() >= self.loss:
                    under_way.append((time.monotonic() + self.delay, self.devices[packet[19]], packet))
            while under_way and under_way[0][0] <= time.monotonic():
                os.write(*under_way.popleft()[1:])


class LostHostLab(Mesh):
    def __init__(self, program, nodes=3, gateways=(), reloads=False):
        super().__init__(program, nodes=nodes, gateways=gateways, start_options=["--threads", "2"], network=NETWORK, reloads=reloads)
        self.victim, self.switch, self.hosts, self.devices = f"n{nodes}", Switch(), {}, []
        self.folder = pathlib.Path(self.directory)
        self.environment = {key: value for key, value in os.environ.items() if not key.lower().endswith("_proxy")}
        self.switch.start()
        self.at_end.callback(self.power_off)
        for node in self.addresses:
            self.boot(node)

    def power_off(self):
        for name in self.processes:
            self.signal(name, signal.SIGKILL)
        self.switch.is_over = True
        self.switch.join()
        for device in self.devices:
            os.close(device)

    def boot(self, node, number=None):
        """Gives the node a new host, whose kernel knows no connection."""
        number = number or int(node[1:])
        self.hosts[node] = host = f"{self.folder.name}-{len(self.devices)}"
        subprocess.run(["ip", "netns", "add", host], check=True)
        with inside(host):
            self.devices.append(os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK))
            fcntl.ioctl(self.devices[-1], TUNSETIFF, struct.pack("16sH22x", b"eth0", TUN_WITHOUT_HEADER))
        shell(host, f"ip link set lo up; ip link set eth0 up txqueuelen 10000; ip address add {NETWORK}.{number}/24 dev eth0")
        self.switch.devices = {**self.switch.devices, number: self.devices[-1]}

    def prefix(self, node):
        return ["nsenter", f"--net=/run/netns/{self.hosts[node]}"]

    def spawn(self, name, arguments, **options):
        return super().spawn(name, arguments, start_new_session=True, env=self.environment, **options)

    def signal(self, name, number):
        if self.processes[name].poll() is None:
            os.killpg(self.processes[name].pid, number)

    def open(self):
        self.write_config("lab.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: lab}}")
        self.start()
        for node in self.addresses:
            self.serve(node)
        self.await_whole()

    def serve(self, node):
        for service, port in PORTS.items() if node == self.victim else [("many", PORTS["many"])]:
            self.spawn(f"app-{service}-{node}", [*self.prefix(node), *APP, "serve", node, str(port)])
            self.run(service, f"http={port}", [], node, ["--port", f"grpc={port + 1}", "--port", f"tcp={port + 2}"])

    def await_whole(self):
        def healthy():
            return {(service["name"], one["node"]) for service in self.json("services") for one in service["endpoints"] if one["health"] == "healthy"}

        eventually(lambda: healthy() >= {("single", self.victim), *(("many", node) for node in self.addresses)}, "all instances are healthy", 120)

    def problems(self, node="n1"):
        return [problem["message"] for problem in self.json("top", node=node)["problems"]]

    # Faults

    def programs_of(self, node):
        return [name for name in self.processes if name.endswith(node)]

    @contextlib.contextmanager
    def cut(self, *nodes):
        """Between two nodes, or all around one."""
        self.switch.cuts = {host_numbers(nodes)}
        try:
            yield
        finally:
            self.switch.cuts = set()

    @contextlib.contextmanager
    def cluster_cut(self, *nodes, protocols=(socket.IPPROTO_TCP, socket.IPPROTO_UDP)):
        """Like `cut`, but calls pass."""
        self.switch.cluster_cuts = {(host_numbers(nodes), protocol) for protocol in protocols}
        try:
            yield
        finally:
            self.switch.cluster_cuts = set()

    @contextlib.contextmanager
    def power_loss(self):
        with self.cut(self.victim):
            self.kill(*self.programs_of(self.victim))
            yield
            self.boot(self.victim)
        self.restart(self.victim)
        self.serve(self.victim)

    @contextlib.contextmanager
    def freeze(self):
        for name in self.programs_of(self.victim):
            self.signal(name, signal.SIGSTOP)
        yield
        for name in self.programs_of(self.victim):
            self.signal(name, signal.SIGCONT)

    # Callers

    def sessions(self, way):
        return json.loads((self.folder / f"{way}.sessions").read_text())

    @contextlib.contextmanager
    def calling(self, service, **others):
        """Yields a dictionary that afterwards has the calls and sessions of each way. `others` are host and port of ways without the mesh."""
        self.await_whole()
        for path in [*self.folder.glob("stop"), *self.folder.glob("*.sessions")]:
            path.unlink()
        commands = {way: [*self.command_line("n1", "run", "--service", way, *options), "--", *APP, "call", way, service, str(PORTS[service])]
                    for way, options in WAYS.items()}
        commands.update({way: [*APP, "call", way, host, str(port)] for way, (host, port) in others.items()})
        callers = [self.spawn(f"caller-{way}", [*self.prefix("n1"), *command]) for way, command in commands.items()]
        seen = {}
        try:
            eventually(lambda: len(list(self.folder.glob("*.sessions"))) == len(commands), "all callers call", 120)
            yield seen
        finally:
            (self.folder / "stop").touch()
            for caller in callers:
                caller.wait(120)
        runs = collections.Counter(call for path in self.folder.glob("*.served") for call in path.read_text().split())
        for way in commands:
            seen[way] = json.loads((self.folder / f"{way}.json").read_text())
            for call in seen[way]["calls"]:
                call["runs"] = runs[call["id"]]
