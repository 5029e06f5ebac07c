"""Plays a scene of harness/call_scene.py on three hosts, and has its history judged."""

import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import sys
import threading
import time

from call_judge import LATE, Judge, Times, read_calls
from call_scene import GATEWAY_TCP_PORT, GRPC_PORT, HTTP_PORT, TCP_PORT, draw
from lost_host_lab import LostHostLab
from mesh import eventually
from objects import GATEWAY_PORT
from paths import APPS

CLIENTS = ("n1", "n2", "direct")
LASTING_CONNECTIONS = 12
TCP_RTO_MAX_MS = 44
FIREWALL_MEMORY_SECONDS = 9
# Gossip stops for long enough that a node is declared dead, and the node is back before it would count as lost.
FLAP_DOWN_SECONDS, FLAP_UP_SECONDS = 5, 5
HANDSHAKES_SECONDS = 0.5
SHOWN = 5


def seconds_to_resume():
    """TCP may take this long to resume after a gap, so an earlier fault would only lengthen that gap. Linux 6.15 lets the nodes bound it."""
    with socket.socket() as trial, contextlib.suppress(OSError):
        trial.setsockopt(socket.IPPROTO_TCP, TCP_RTO_MAX_MS, 3000)
        return 3
    return 15


def family(pid):
    """A thread or a child may end while they are listed. That must not spare the others."""
    children = []
    with contextlib.suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError):
                children += pathlib.Path(f"/proc/{pid}/task/{thread}/children").read_text().split()
    return [pid, *(member for child in children for member in family(int(child)))]


class CallLab(LostHostLab):
    def __init__(self, program, scene, earlier=None):
        """`earlier` is the program of n2, for a mixed cluster."""
        super().__init__(program, gateways=("n1", "n2"), reloads=True)
        self.scene, self.earlier, self.times, self.servers_running, self.successors = scene, earlier, Times(time.monotonic()), set(), {}
        self.at_end.callback(lambda: [self.signal_host(node, signal.SIGKILL) for node in self.addresses])

    def command_line(self, node, *arguments):
        line = super().command_line(node, *arguments)
        return [self.earlier, *line[1:]] if self.earlier and node == "n2" else line

    def now(self):
        return time.monotonic() - self.times.origin

    def judge(self):
        return Judge(self.scene, self.times, read_calls(self.folder, self.times.origin))

    def play(self):
        self.set_up()
        for hiccup in self.scene.hiccups:
            began = self.now()
            with self.fault(hiccup):
                time.sleep(hiccup.seconds)
            self.times.hiccups.append((began, self.now()))
            self.await_recovery()
        if self.scene.loss:
            self.lose(self.scene.loss)
        self.times.stopped = self.now()
        (self.folder / "stop").touch()
        # The control's calls to a lost host may hang, and need no waiting for.
        for client in CLIENTS[:2] if self.scene.loss else CLIENTS:
            self.processes[f"client-{client}"].wait(120)
        with contextlib.suppress(TimeoutError):
            eventually(lambda: "the last bytes arrive" not in self.judge().problems(), "the servers have read all", LATE)
        return self.judge()

    def set_up(self):
        (self.folder / "store").mkdir()
        for key in (*CLIENTS, "shared", "control"):
            (self.folder / "store" / key).touch()
        self.write_config("lab.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: lab}}")
        self.start()
        for node in self.scene.servers:
            self.serve(node, "v2" if node == "n2" else "v1")
        self.await_whole()
        self.apply(*self.scene.objects())
        # The registry travels on the links.
        with self.cluster_cut("n3", protocols=[socket.IPPROTO_TCP] if self.scene.has_late_registry else []):
            for client in CLIENTS:
                self.start_client(client)
            eventually(self.are_lasting_connections_open, "the lasting connections are open", 120)
        self.await_recovery(1)

    def are_lasting_connections_open(self):
        return sum(bool(call.is_lasting and (call.server or call.error)) for call in self.judge().calls) == LASTING_CONNECTIONS * len(CLIENTS)

    def serve(self, node, version="v1"):
        self.servers_running.add(node)
        self.spawn(f"app-{node}", [*self.prefix(node), sys.executable, APPS / "call_server.py", node])
        self.run(self.scene.registered_service, f"http={HTTP_PORT}", [], node,
                 ["--port", f"grpc={GRPC_PORT}", "--port", f"tcp={TCP_PORT}", "--version", version])

    def start_client(self, name):
        node, way = ("n1", name) if name == "direct" else (name, self.scene.ways[name])
        ports = (GATEWAY_PORT, GATEWAY_PORT, GATEWAY_TCP_PORT) if way == "gateway" else (HTTP_PORT, GRPC_PORT, TCP_PORT)
        host = {"direct": self.addresses["n3"], "gateway": self.addresses[node]}.get(way, "store")
        run = self.command_line(node, "run", "--service", f"client-{name}", *(["--capture", "private"] if way == "captured" else []))
        self.spawn(f"client-{name}", [*self.prefix(node), *([*run, "--"] if host == "store" else []),
                                      sys.executable, APPS / "call_client.py", name, host, *map(str, ports)])

    def await_whole(self):
        def healthy(node):
            with contextlib.suppress(RuntimeError):
                return {one["node"] for service in self.json("services", node=node) if service["name"] == self.scene.registered_service
                        for one in service["endpoints"] if one["health"] == "healthy"}

        for node in self.addresses:
            eventually(lambda: healthy(node) == self.servers_running, f"{node} reaches all instances", 120)

    def await_recovery(self, seconds=None):
        time.sleep(seconds or seconds_to_resume())
        self.await_whole()

    # Faults

    def signal_host(self, node, number, is_node_alone=False):
        names = [node] if is_node_alone else self.programs_of(node) + (["client-direct"] if node == "n1" else [])
        roots = [self.processes[name].pid for name in names if name in self.processes and self.processes[name].poll() is None]
        for root in roots + self.successors.get(node, []):
            for pid in family(root):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)
        if number == signal.SIGKILL:
            self.successors.pop(node, None)

    @contextlib.contextmanager
    def fault(self, fault):
        node = fault.hosts[0]
        if fault.kind == "cut":
            with self.cut(*fault.hosts):
                yield
        elif fault.kind == "cut in handshakes":
            # A new process opens new connections.
            self.switch.held_handshakes = set()
            reload = self.spawn("reload", [*self.prefix(node), *self.command_line(node, "node", "reload")])
            eventually(lambda: self.switch.held_handshakes, "a handshake is under way", 120)
            time.sleep(HANDSHAKES_SECONDS)
            with self.cut(*fault.hosts):
                yield
                self.switch.held_handshakes = None
            reload.wait(120)
            self.successors.setdefault(node, []).append(self.pid(node))
        elif fault.kind == "freeze":
            self.signal_host(node, signal.SIGSTOP)
            yield
            self.signal_host(node, signal.SIGCONT)
        elif fault.kind == "reload":
            self.command("node", "reload", node=node)
            self.successors.setdefault(node, []).append(self.pid(node))
            yield
        elif fault.kind == "forgetful firewall":
            self.switch.memory = FIREWALL_MEMORY_SECONDS
            (self.folder / "pause").touch()
            yield
            self.switch.stop_forgetting()
            (self.folder / "pause").unlink()
        elif fault.kind == "kill -9":
            self.signal_host(node, signal.SIGKILL, is_node_alone=True)
            yield
            self.start_node(node)
        else:
            with self.cut(node):
                self.signal_host(node, signal.SIGKILL)
                yield
                self.boot(node)
            self.start_node(node)
            if node in self.servers_running:
                self.serve(node)

    @contextlib.contextmanager
    def flapping_gossip(self):
        def flap():
            while not is_over.wait(FLAP_UP_SECONDS):
                with self.cluster_cut("n1", "n2"):
                    is_over.wait(FLAP_DOWN_SECONDS)

        is_over, thread = threading.Event(), threading.Thread(target=flap)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()

    def lose(self, loss):
        self.times.lost = self.now()
        with self.fault(loss), self.flapping_gossip() if self.scene.has_flapping_gossip else contextlib.nullcontext():
            if self.scene.replacement:
                time.sleep(self.scene.replacement)
                self.times.replaced = self.now()
                self.serve(self.scene.replacement_host)
            time.sleep(max(0, self.times.lost + loss.seconds - self.now()))
            self.await_ends()
            self.times.returned = self.now()
        self.await_recovery()
        self.await_ends()

    def await_ends(self):
        while self.judge().is_awaiting_end(self.now()):
            time.sleep(0.5)


def report(program, seed, earlier=None):
    """Plays a seed. Returns what contradicts the promises, or else nothing."""
    scene = draw(seed)
    try:
        with CallLab(program, scene, earlier) as lab:
            judge = lab.play()
            problems = judge.problems()
            if problems and (kept := os.environ.get("MESH_KEEP_HISTORIES")):
                subprocess.run(["cp", "-r", lab.folder, f"{kept}/{seed}"], check=True)
    except (TimeoutError, RuntimeError, subprocess.SubprocessError) as error:
        return f"{scene}\n  could not be played: {error}"
    if not problems:
        return None
    times = lab.times
    lines = [str(scene), f"  hiccups {', '.join(f'[{began:.2f}, {ended:.2f}]' for began, ended in times.hiccups)}, "
             f"lost {times.lost:.2f}, replaced {times.replaced:.2f}, returned {times.returned:.2f}, {len(judge.calls)} calls",
             f"  without the mesh and outside the faults, the slowest GET took {judge.longest_direct_read():.2f} s"]
    for promise, found in problems.items():
        lines += [f"  {len(found)} against '{promise}':", *(f"    {line}" for line in found[:SHOWN])]
    return "\n".join(lines)
