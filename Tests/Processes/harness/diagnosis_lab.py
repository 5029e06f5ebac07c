"""Nodes on hosts of their own, and the scenes that play on them. The caller has network and mount namespaces of its own."""

from __future__ import annotations

import concurrent.futures
import functools
import itertools
import pathlib
import socket
import ssl
import subprocess
import threading
import urllib.parse
from collections.abc import Callable, Iterator

from diagnosis_traffic import SERVING, App, Calls, outcome, until
from fault_lab import FaultLab
from mesh import COMMAND_SECONDS
from objects import document
from server import echo
from site_network import inside, shell

NETWORK: str = "192.0.2"
# The host without a node, which has the bridge, the visitors of gateways and the servers outside the mesh.
OUTSIDE: str = "outside"
OUTSIDE_ADDRESS: str = f"{NETWORK}.254"
DATABASE_PORT: int = 5432
CHECKED: tuple[str, ...] = ("--health-path", "/health")
# `top` takes the calls of a pair's first 10 s as usual, whatever their results.
CALM_SECONDS: int = 25
LOOK_SECONDS: int = 2
# `top` gives up after 10 s, which a busy machine can need.
LOOK_ATTEMPTS: int = 3
Steps = Iterator[None]


def service(name: str, selected: str, **metadata: object) -> dict:
    return document("Service", name, {"selector": {"app": selected}, "ports": [{"name": "http", "port": 80}]}, **metadata)


class DiagnosisLab(FaultLab):
    def __init__(self, program: str, nodes: int) -> None:
        super().__init__(program, nodes)
        self.addresses = {node: f"{NETWORK}.{node[1:]}" for node in self.addresses}
        self.prefixes = {node: ["nsenter", f"--net=/run/netns/{node}"] for node in self.addresses}
        self.forward_ports: Iterator[int] = itertools.count(7000)
        self.wanted_looks: list[tuple[tuple[str, ...], concurrent.futures.Future[str]]] = []
        self.configure(nodes=[{"name": node, "address": address, "gateway": node == "n1"} for node, address in self.addresses.items()])

    def start(self) -> None:
        for host in (OUTSIDE, *self.addresses):
            subprocess.run(["ip", "netns", "add", host], check=True)
        shell(OUTSIDE, f"ip link add lan up type bridge; ip address add {OUTSIDE_ADDRESS}/24 dev lan")
        for node, address in self.addresses.items():
            shell(OUTSIDE, f"ip link add {node} type veth peer name eth0 netns {node}; ip link set {node} master lan up")
            shell(node, f"ip link set lo up; ip link set eth0 up; ip address add {address}/24 dev eth0")
        self.command("cluster", "init")
        for node in self.addresses:
            self.start_node(node)
        for node in self.addresses:
            until(lambda: self.is_ready(node), f"{node} is ready")
        threading.Thread(target=self.take_looks, daemon=True).start()

    def settle(self, scenes: list[Scene]) -> None:
        """Returns when every node serves the workloads and objects of the scenes, so that their first calls pass."""
        def is_known(node: str) -> bool:
            listed = {one["name"] for one in self.json("workload", "list", node=node) if one["health"] == "healthy" or not one["ports"]}
            return all(listed.issuperset(scene.workloads) for scene in scenes)

        for node in self.addresses:
            until(lambda: is_known(node), f"{node} knows all workloads")
        # Without a change there would be nothing to wait for.
        unused = document("ServiceEntry", "unused", {"hosts": ["unused.test"], "ports": [{"number": 81, "name": "http", "protocol": "HTTP"}]})
        self.apply(unused, *(one for scene in scenes for one in scene.objects))

    def look(self, *operands: str) -> str:
        seen: concurrent.futures.Future[str] = concurrent.futures.Future()
        self.wanted_looks.append((operands, seen))
        return seen.result(COMMAND_SECONDS)

    def take_looks(self) -> None:
        """In rounds, so that the node collects and judges the calls once for all scenes."""
        while not self.ended.wait(LOOK_SECONDS):
            count = len(self.wanted_looks)
            with concurrent.futures.ThreadPoolExecutor(count + 1) as pool:
                for _ in range(count):
                    pool.submit(self.take_look, *self.wanted_looks.pop(0))

    def take_look(self, operands: tuple[str, ...], seen: concurrent.futures.Future[str]) -> None:
        for _ in range(LOOK_ATTEMPTS):
            done = self.attempt("top", *operands, "--once")
            if done.stdout:
                break
        seen.set_result(done.stdout or f"top has failed: {done.stderr}")

    def drop(self, node: str, match: str) -> None:
        shell(node, f"nft 'table inet fault {{ chain in {{ type filter hook input priority 0; {match} drop; }}; }}'")


class Authority:
    def __init__(self, lab: DiagnosisLab, name: str) -> None:
        self.path: str = f"{lab.directory}/{name}"
        self.root: str = f"{self.path}.crt"
        self.request(self.path, name, "-x509", "-out", self.root)

    @staticmethod
    def request(path: str, name: str, *options: str) -> bytes:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{path}.key"]
        return subprocess.run(["openssl", "req", *key, "-subj", f"/CN={name}", *options], check=True, capture_output=True).stdout

    def issue(self, host: str, days: int = 90) -> tuple[pathlib.Path, pathlib.Path]:
        """Returns the certificate and its key. One for 0 days expires at once."""
        path = f"{self.path}-{host}-{days}"
        pathlib.Path(f"{path}.names").write_text(f"subjectAltName=DNS:{host}")
        subprocess.run(["openssl", "x509", "-req", "-CA", self.root, "-CAkey", f"{self.path}.key", "-CAcreateserial", "-days", str(days),
                        "-extfile", f"{path}.names", "-out", f"{path}.crt"], input=self.request(path, host), check=True, capture_output=True)
        return pathlib.Path(f"{path}.crt"), pathlib.Path(f"{path}.key")

    def server(self, host: str, days: int = 90) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*self.issue(host, days))
        return context

    def client(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.root)
        return context


class Workload:
    def __init__(self, lab: DiagnosisLab, name: str, node: str, options: tuple[str, ...]) -> None:
        self.lab: DiagnosisLab = lab
        self.name: str = name
        self.said: pathlib.Path = pathlib.Path(lab.directory, f"{name}.proxy")
        self.line: list[str] = [*lab.prefix(node), *lab.command_line(node, "run", "--name", name, *options)]

    def start(self) -> None:
        self.lab.spawn(self.name, [*self.line, "--", "sh", "-c", f"echo $http_proxy > {self.said}; exec tail --pid=$PPID -f /dev/null"])

    @functools.cached_property
    def proxy(self) -> tuple[str, int]:
        until(lambda: self.said.exists() and self.said.read_text(), f"{self.name} has a proxy")
        url = urllib.parse.urlsplit(self.said.read_text().strip())
        return url.hostname, url.port

    def get(self, host: str, path: str = "/", timeout: float = 60) -> int:
        headers = {"x-request-id": SERVING.id} if getattr(SERVING, "id", None) else {}
        return outcome(lambda: self.lab.get(self.proxy, f"http://{host}{path}", headers, timeout))


class Scene:
    """Services, objects and calls that belong together. Callers run on n1, unless a scene says otherwise."""

    def __init__(self, lab: DiagnosisLab) -> None:
        self.lab: DiagnosisLab = lab
        self.objects: list[dict] = []
        self.workloads: dict[str, Workload] = {}
        self.services: set[str] = set()
        self.traffic: list[Calls] = []
        # What `top` has said of a healthy scene.
        self.problems: list[dict] = []
        self.may_warn: bool = False
        # What the nodes have reported at some looks, if the scene is recorded.
        self.looks: list[dict] = []
        lab.at_end.callback(self.end)

    def workload(self, name: str, node: str, *options: str, of: str = "") -> Workload:
        self.services.add(of or name)
        self.workloads[name] = Workload(self.lab, name, node, ("--service", of or name, *options))
        self.workloads[name].start()
        return self.workloads[name]

    def server(self, name: str, host: str) -> App:
        with inside(host):
            app = App(name, OUTSIDE_ADDRESS if host == OUTSIDE else "127.0.0.1")
        self.lab.servers.append(app)
        return app

    def app(self, name: str, node: str = "n2", *options: str, of: str = "", port: int = 80) -> App:
        app = self.server(name, node)
        # Checks that no scene is about would cost as much as all calls.
        period = "1s" if {"--health-path", "--service-check"}.intersection(options) else "5s"
        self.workload(name, node, "--address", "127.0.0.1", "--port", str(app.port), "--service-port", str(port), "--health-period", period,
                      *options, of=of)
        return app

    def database(self, name: str, node: str = "n2", *options: str, of: str = "") -> App:
        app = self.app(name, node, "--protocol", "tcp", *options, of=of, port=DATABASE_PORT)
        app.takes_over = echo
        return app

    def replicas(self, name: str, count: int, *options: str) -> list[App]:
        """Those with odd numbers run on n2, and the others on n3."""
        return [self.app(f"{name}-{number}", "n2" if number % 2 else "n3", *options, of=name) for number in range(1, count + 1)]

    def chain(self, *names: str, passes_id: bool = True) -> App:
        """Each calls the next, which is on another node, and passes its status on. Returns the last."""
        def relay(caller: Workload, host: str, path: str) -> int:
            status = caller.get(host, path)
            return status if status > 0 else 502

        apps = [self.app(name, node) for name, node in zip(names, itertools.cycle(("n2", "n3")))]
        for app, following in zip(apps, names[1:]):
            app.manner = functools.partial(relay, self.workloads[app.name], following)
            app.passes_id = passes_id
        return apps[-1]

    def outside(self, host: str) -> App:
        self.services.add(host)
        app = self.server(host, OUTSIDE)
        ports = [{"number": 80, "targetPort": app.port, "name": "http", "protocol": "HTTP"}]
        self.add("ServiceEntry", host, hosts=[host], ports=ports, resolution="STATIC", endpoints=[{"address": OUTSIDE_ADDRESS}])
        return app

    def add(self, kind: str, name: str, **spec: object) -> None:
        self.objects.append(document(kind, name, spec))

    def route(self, host: str, **rule: object) -> None:
        self.add("VirtualService", host, hosts=[host], http=[{"route": [{"destination": {"host": host}}], **rule}])

    def caller(self, node: str = "n1", *options: str) -> Workload:
        return self.workload(f"web{len(self.lab.processes)}", node, *options)

    def connector(self, host: str) -> Callable[[], socket.socket]:
        port = next(self.lab.forward_ports)
        self.caller("n1", "--forward", f"{port}={host}:{DATABASE_PORT}")
        return lambda: socket.create_connection((self.lab.address, port), 60)

    def repeat(self, call: Callable[[], int], rate: float = 2, host: str = "n1") -> Calls:
        self.traffic.append(Calls(call, rate, host))
        return self.traffic[-1]

    def calls(self, host: str, rate: float = 2, timeout: float = 60, node: str = "n1") -> Calls:
        return self.repeat(functools.partial(self.caller(node).get, host, timeout=timeout), rate, node)

    def begin(self, calls: Calls) -> None:
        with inside(calls.host):
            calls.start()

    def pass_calm_time(self) -> None:
        def is_calm(calls: Calls) -> bool:
            return sum(result.status == 200 for result in list(calls.results)) >= CALM_SECONDS * calls.rate + 1

        for calls in self.traffic:
            self.begin(calls)
        until(lambda: all(map(is_calm, self.traffic)), "the good calls of the calm time have passed")

    def end(self) -> None:
        for calls in self.traffic:
            calls.ended.set()
