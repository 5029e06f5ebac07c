"""Two nodes with small limits and two healthy services under steady calls, beside the sick neighbour of a scene."""

from __future__ import annotations

import contextlib
import functools
import json
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator

from hanging_files import HangingFiles
from load import Load
from mesh import Mesh, eventually
from neighbour_app import METRICS, PROBE, App
from neighbour_clients import Client, Door
from neighbour_judge import PROBES, Call, Holdings, Problem, Record, is_paid, scars
from neighbour_scene import HEALTHY, NODES, OF_FILE_SYSTEMS, SICK, Debt, Protocol, Road, Scene, Sickness
from objects import document, stream
from process_costs import private_bytes

MEGABYTES: int = 160
# With the kernel's default, a few stalled connections would take all that memory in an instant.
SOCKET_BUFFERS: str = "4096 65536 524288"
HTTP_PORT, TLS_PORT = 8080, 8443
PORTS: dict[str, dict[str, int]] = {
    service: {"http": first, "http2": first + 1, "tcp": first + 2} for service, first in zip((*HEALTHY, SICK), (9000, 9010, 9020))}
# A service's TCP port plus these is its port at the gateway, and at the callers.
AT_GATEWAY, AT_CALLER = -2000, -3000
PAUSE: float = 0.2
# A sickness lasts for at least so many calls of each steady client, and so many small changes.
ROUNDS: int = 15
CHANGES: int = 3
# The road, the node at which it begins, the protocol, whether the client sends a body, and whether it keeps its connection.
STEADY: tuple[tuple[Road, str, Protocol, bool, bool], ...] = (
    (Road.GATEWAY, "n1", Protocol.HTTP1, True, True),
    (Road.GATEWAY, "n1", Protocol.TLS, False, False),
    (Road.GATEWAY, "n1", Protocol.HTTP2, False, True),
    (Road.GATEWAY, "n1", Protocol.WEBSOCKET, True, True),
    (Road.GATEWAY, "n1", Protocol.TCP, True, False),
    (Road.CALLER, "n1", Protocol.HTTP1, False, True),
    (Road.CALLER, "n2", Protocol.HTTP1, True, False),
    (Road.CALLER, "n2", Protocol.TCP, True, True),
)


def routes(service: str) -> Iterator[dict]:
    ports = PORTS[service]

    def to(name: str) -> list[dict]:
        return [{"destination": {"host": service, "port": {"number": ports[name]}}}]

    yield document("Service", service, {"selector": {"app": service}, "ports": [{"name": name, "port": port} for name, port in ports.items()]})
    yield document("VirtualService", f"{service}-http2", {"hosts": [f"{service}-http2.test"], "gateways": ["door"], "http": [{"route": to("http2")}]})
    yield document("VirtualService", service, {"hosts": [f"{service}-http.test"], "gateways": ["door"], "http": [{"route": to("http")}],
                                               "tcp": [{"match": [{"port": ports["tcp"] + AT_GATEWAY}], "route": to("tcp")}]})


class NeighbourLab(Mesh):
    """The caller has network and mount namespaces of its own. `patience` ends every wait that would never end."""

    def __init__(self, program: str, scene: Scene, patience: float) -> None:
        super().__init__(program, start_options=("--threads", str(scene.threads)), accessLog="off", limits={"memoryMegabytes": MEGABYTES})
        self.scene: Scene = scene
        self.patience: float = patience
        self.prefixes = dict.fromkeys(NODES, ["prlimit", f"--nofile={scene.files}"])
        self.apps: dict[str, App] = {}
        self.proxies: dict[str, tuple[str, int]] = {}
        self.calls: list[Call] = []
        self.files: HangingFiles = HangingFiles(f"{self.directory}/hanging")
        # A node that stops in good order would wait for the connections of the scene.
        self.at_end.callback(lambda: self.kill(*self.processes.keys() & NODES))
        if scene.sickness in OF_FILE_SYSTEMS:
            self.at_end.enter_context(self.files)

    def open(self) -> None:
        for name in ("tcp_rmem", "tcp_wmem"):
            pathlib.Path("/proc/sys/net/ipv4", name).write_text(SOCKET_BUFFERS)
        folder = self.files.folder
        self.configure(**{Sickness.LOG: {"accessLog": f"{folder}/log"}, Sickness.HOOK: {"addressHook": f"{folder}/program"}}.get(self.scene.sickness, {}))
        self.start()
        for service, node in HEALTHY.items():
            self.run_app(service, node, [])
        self.run_app(SICK, self.scene.node, {
            Sickness.HEALTH_FILE: [f"--health-exec={word}" for word in ("test", "!", "-e", f"{folder}/maintenance")],
            Sickness.HEALTH_PROGRAM: [f"--health-exec={folder}/program"],
            Sickness.FAULTY_METRICS: ["--metrics", f"{PORTS[SICK]['http']}{METRICS}"],
        }.get(self.scene.sickness, []))
        forwards = [f"--forward={ports['tcp'] + AT_CALLER}={service}:{ports['tcp']}" for service, ports in PORTS.items()]
        self.proxies = {node: self.run_caller(f"caller-{node}", node, *forwards) for node in NODES}
        self.apply(*self.gateway(), *(one for service in PORTS for one in routes(service)))

    def run_app(self, service: str, node: str, options: list[str]) -> None:
        self.apps[service] = App(self.addresses[node], PORTS[service])
        self.servers.append(self.apps[service])
        first, *others = (f"{name}={port}" for name, port in PORTS[service].items())
        self.run(service, first, None, node, [*(f"--port={port}" for port in others), *options])

    def gateway(self) -> Iterator[dict]:
        def server(port: int, protocol: str, **more: object) -> dict:
            return {"port": {"number": port, "name": f"{protocol.lower()}-{port}", "protocol": protocol}, "hosts": ["*"], **more}

        files = self.make_certificate("door", "/CN=door", "subjectAltName=DNS:*.test", options=("-days", "365"))
        texts = {name: pathlib.Path(file).read_text() for name, file in zip(("tls.crt", "tls.key"), files)}
        yield {**document("Secret", "door", namespace="istio-system"), "type": "kubernetes.io/tls", "stringData": texts}
        yield document("Gateway", "door", {"selector": {"istio": "ingressgateway"}, "servers": [
            server(HTTP_PORT, "HTTP"), server(TLS_PORT, "HTTPS", tls={"mode": "SIMPLE", "credentialName": "door"}),
            *(server(ports["tcp"] + AT_GATEWAY, "TCP") for ports in PORTS.values())]})

    def door(self, service: str, road: Road, node: str, protocol: Protocol, port: str = "http") -> Door:
        if protocol is Protocol.TCP:
            address = (self.addresses[node], PORTS[service]["tcp"] + (AT_GATEWAY if road is Road.GATEWAY else AT_CALLER))
        else:
            address = self.proxies[node] if road is Road.CALLER else (self.address, TLS_PORT if protocol is Protocol.TLS else HTTP_PORT)
        host = f"{service}-{port}.test" if road is Road.GATEWAY else f"{service}:{PORTS[service][port]}"
        return Door(address, protocol, host, road is Road.CALLER, self.patience)

    @property
    def sick_door(self) -> Door:
        return self.door(SICK, self.scene.road, "n1", self.scene.protocol, "http2" if self.scene.serves_http2 else "http")

    def client(self, door: Door, posts: bool = True, keeps: bool = True) -> Client:
        return self.at_end.enter_context(contextlib.closing(Client(door, posts, keeps)))

    def note(self, kind: str, call: Callable[[], str | None]) -> None:
        self.calls.append(Call(kind, call()))

    def steady_clients(self) -> dict[str, Client]:
        return {f"{protocol} to {service} from {road} on {node}": self.client(self.door(service, road, node, protocol), posts, keeps)
                for service in HEALTHY for road, node, protocol, posts, keeps in STEADY}

    def try_command(self, *arguments: str, **options: str) -> subprocess.CompletedProcess[str]:
        try:
            return self.attempt(*arguments, timeout=self.patience + 5, **options)
        except subprocess.TimeoutExpired:
            return subprocess.CompletedProcess(arguments, 1, "", "no answer")

    def try_change(self, *objects: dict, verb: str = "apply", node: str = "n1", options: tuple[str, ...] = ()) -> str | None:
        """Why the change has not reached all nodes, or None."""
        done = self.try_command(verb, "-f", "-", *(options or ("--wait", f"--timeout={self.patience:.0f}s")), node=node, stdin=stream(*objects))
        return (done.stderr or done.stdout).strip()[:200] if done.returncode else None

    def change_a_little(self, number: int) -> str | None:
        host = f"change-{number}.test"
        route = document("VirtualService", "small", {"hosts": [host], "gateways": ["door"], "http": [{"directResponse": {"status": 200}}]})
        return self.try_change(route, node=NODES[number % len(NODES)])

    def problems(self) -> list[Problem]:
        listed = json.loads(self.try_command("top", "--once", "-o", "json").stdout or "{}").get("problems", [])
        return [Problem(one["code"], one.get("service"), one["message"]) for one in listed]

    def was_short(self) -> bool:
        return any(self.metric(f"mesh_proxy_{name}_total", node) for name in ("connections_refused", "streams_dropped") for node in NODES)

    def holdings(self) -> Holdings:
        not_reused = {}
        for service, app in self.apps.items():
            with contextlib.closing(Client(self.door(service, Road.GATEWAY, "n1", Protocol.HTTP1))) as client:
                app.fresh_probes.clear()
                for _ in range(PROBES):
                    self.calls.append(probe := Call(f"a POST to {service} while nobody is sick", client.call(PROBE)))
                    if probe.failure:
                        break
                not_reused[service] = len(app.fresh_probes)
        pids = {node: self.processes[node].pid for node in NODES}
        return Holdings({node: len(os.listdir(f"/proc/{pid}/fd")) for node, pid in pids.items()},
                        {node: private_bytes(pid) >> 20 for node, pid in pids.items()},
                        {service: len(app.connections) for service, app in self.apps.items()}, not_reused)

    def wait(self, condition: Callable[[], object]) -> None:
        """The judge says what is missing if the condition never holds."""
        with contextlib.suppress(TimeoutError):
            eventually(condition, "", self.patience)

    def play(self, sickness: Callable[[NeighbourLab], contextlib.AbstractContextManager[None]]) -> Record:
        clients, visitor = self.steady_clients(), self.client(self.door(SICK, Road.GATEWAY, "n1", Protocol.HTTP1), keeps=False)
        for client in (*clients.values(), visitor, self.client(self.sick_door, keeps=False)):
            eventually(lambda: client.call() is None, f"a first call passes: {client.door}", self.patience)
        before, usual = self.holdings(), self.problems()
        firsts: list[Problem | None] = []
        afters: list[Holdings] = []

        def look() -> None:
            firsts.append(next((one for one in self.problems() if one not in usual), None))

        def has_recovered() -> bool:
            # Probes that leave connections behind must not bring the node to its limit.
            time.sleep(len(afters))
            afters.append(self.holdings())
            return not any(scars(before, afters[-1]))

        def pass_rounds(rounds: int) -> None:
            """Ends early once a call has failed, since each further one may take all the patience."""
            goals = [len(load.results) + rounds for load in loads]
            eventually(lambda: all(len(load.results) >= goal for load, goal in zip(loads, goals)) or any(call.failure for call in self.calls),
                       "the steady calls go on", rounds * self.patience)

        with contextlib.ExitStack() as steady:
            loads = [steady.enter_context(Load(functools.partial(self.note, kind, client.call), pause=PAUSE)) for kind, client in clients.items()]
            steady.callback(lambda: [load.ended.set() for load in loads])
            pass_rounds(2)
            with Load(look, pause=1) as looks, sickness(self):
                for number in range(CHANGES):
                    self.calls.append(change := Call("a small change", self.change_a_little(number)))
                    if change.failure:
                        break
                    pass_rounds(ROUNDS // CHANGES)
                was_short = self.scene.debt is Debt.SERVICE_IF_SHORT and self.was_short()
                self.wait(lambda: is_paid(self.scene.debt, firsts, was_short))
                looks.ended.set()
            pass_rounds(3)
        self.wait(lambda: visitor.call() is None)
        self.wait(has_recovered)
        print(f"before: {before}\nafterwards: {afters[-1]}\n{len(self.calls)} calls; top began with {list(dict.fromkeys(firsts))}")
        return Record(self.scene, self.calls, firsts, was_short, before, afters[-1])
