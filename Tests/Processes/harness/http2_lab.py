"""Applications that are reached in three ways: directly, through Envoy, and through a gateway on n1 and their own node n2.

Each way has an instance of its own, so that no way disturbs another.
Every proxy has one thread, so the clients of an application share its connections.
"""

from __future__ import annotations

import contextlib
import dataclasses
import http.client
import itertools
import json
import os
import pathlib
import select
import shutil
import socket
import ssl
import subprocess
from concurrent import futures

from mesh import Mesh, eventually
from objects import document
from paths import APPS, ROOT

DIRECT, ENVOY, MESH = WAYS = ("direct", "envoy", "mesh")
SOURCES = APPS / "http2-peers"
# Only ends a client that hangs.
PATIENCE = 120
EMPTY_MESSAGE = bytes(5)
NGINX = """
daemon off; master_process off; pid nginx.pid;
events {{}}
http {{
  access_log off; client_body_temp_path body; proxy_temp_path p; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;
  large_client_header_buffers 4 8k;
  server {{ listen {place} http2; root .; location = /hold {{}} location / {{ return 200; }} }}
}}
"""


@dataclasses.dataclass(frozen=True)
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes


@dataclasses.dataclass(frozen=True)
class Place:
    address: str
    port: int

    def __str__(self) -> str:
        return f"{self.address}:{self.port}"

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.address, self.port)) == 0

    def request(self, method: str, target: str, body: bytes | None = None, headers: dict | None = None, tls: ssl.SSLContext | None = None) -> Response:
        """One exchange of HTTP/1.1."""
        options = {"host": self.address, "port": self.port, "timeout": PATIENCE}
        connection = http.client.HTTPSConnection(**options, context=tls) if tls else http.client.HTTPConnection(**options)
        with contextlib.closing(connection):
            connection.request(method, target, body, headers or {})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())


@dataclasses.dataclass(frozen=True)
class Way:
    service: str
    entrance: Place
    application: Place


class Peers:
    """The command lines of the programs in apps/http2-peers. A client's takes the place that it calls."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        environment = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "CGO_ENABLED": "0", "GOCACHE": f"{ROOT}/.build/tools/go-cache"}
        subprocess.run(["go", "build", "-o", folder / "peer"], cwd=SOURCES, env={**os.environ, **environment}, check=True)
        subprocess.run(["javac", "-d", folder, SOURCES / "Client.java"], check=True)

    def go(self, role: str, *arguments: object):
        return lambda place, *more: [f"{self.folder}/peer", role, str(place), *map(str, arguments), *more]

    def node(self, script: str, *arguments: object):
        return lambda place: ["node", f"{SOURCES}/{script}", str(place), *map(str, arguments)]

    def java(self, certificate: str, *arguments: object):
        return lambda place: ["java", "-XX:TieredStopAtLevel=1", "-cp", str(self.folder), "Client", str(place), certificate, *map(str, arguments)]

    def nginx(self, place: Place) -> list[str]:
        folder = self.folder / f"nginx-{place.address}-{place.port}"
        folder.mkdir()
        (folder / "nginx.conf").write_text(NGINX.format(place=place))
        # nginx cannot hold a response back, so this one is larger than the buffers on its way.
        with open(folder / "hold", "wb") as body:
            body.seek(32 << 20)
            body.write(b"end")
        return [shutil.which("unpacked-nginx"), "-e", "stderr", "-p", str(folder), "-c", "nginx.conf"]


class Client(contextlib.AbstractContextManager):
    """A running program that prints lines of JSON."""

    def __init__(self, command: list[str]) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def __exit__(self, *error: object) -> None:
        self.process.kill()
        self.process.__exit__(*error)

    def says(self, seconds: int = PATIENCE):
        if not select.select([self.process.stdout], [], [], seconds)[0]:
            return f"nothing in {seconds} s"
        line = self.process.stdout.readline()
        return json.loads(line) if line else f"nothing, and ends with {self.process.wait()}"


def running(client, seconds: int = PATIENCE):
    """The scene in which a client program runs to its end."""
    def scene(way: Way):
        with Client(client(way.entrance)) as program:
            return program.says(seconds)

    return scene


def on_each(ways: dict[str, Way], scene) -> dict[str, object]:
    """Plays a scene on all ways at once. An error is a result too, so that a failed case shows the other ways."""
    with futures.ThreadPoolExecutor(len(ways)) as pool:
        plays = {name: pool.submit(scene, way) for name, way in ways.items()}
    results = {name: repr(play.exception()) if play.exception() else play.result() for name, play in plays.items()}
    print(*(f"{name}: {str(result)[:500]}" for name, result in results.items()), sep="\n")
    return results


@contextlib.contextmanager
def slow_lines(senders: list[Place], bytes_per_second: int):
    """Each of these places sends at this rate. The caller has to be in a network namespace of its own."""
    steps = ["qdisc add dev lo root handle 1: htb"]
    for number, sender in enumerate(senders, 1):
        steps.append(f"class add dev lo parent 1: classid 1:{number} htb rate {bytes_per_second}bps quantum 65536")
        steps.append(f"filter add dev lo parent 1: u32 match ip src {sender.address} match ip sport {sender.port} 0xffff flowid 1:{number}")
    try:
        subprocess.run(["tc", "-batch", "-"], input="\n".join(steps) + "\n", text=True, check=True)
        yield
    finally:
        subprocess.run(["tc", "qdisc", "del", "dev", "lo", "root"])


class Lab(Mesh):
    def __init__(self, program: str, **limits: int) -> None:
        super().__init__(program, start_options=["--threads", "1"], reloads=True, limits=limits)
        self.ports = itertools.count(9000)
        names = ",".join(f"IP:{address}" for address in self.addresses.values())
        self.certificate, self.key = self.make_certificate("server", "/CN=peer", f"subjectAltName={names}")
        self.trust = ssl.create_default_context(cafile=self.certificate)

    def place(self, node: str) -> Place:
        return Place(self.addresses[node], next(self.ports))

    @contextlib.contextmanager
    def serving(self, server, protocol: str = "http2", ways: tuple[str, ...] = WAYS, tls: bool = False):
        """Gives the ways to new instances of a server. With `tls`, the clients use TLS, and the proxies still call in plaintext."""
        earlier = set(self.processes)
        starters = {DIRECT: self.start_alone, ENVOY: self.start_behind_envoy, MESH: self.start_in_mesh}
        opened = {name: starters[name](server, protocol, tls) for name in ways}
        started = [process for name, process in self.processes.items() if name not in earlier]
        for way in opened.values():
            eventually(lambda: way.application.listens() and way.entrance.listens(), f"{way} is open", PATIENCE)
        self.await_route(opened[MESH], tls)
        try:
            yield opened
        finally:
            for process in started:
                process.terminate()

    def await_route(self, way: Way, tls: bool = False) -> None:
        def is_answered():
            # A gRPC server resets what is no gRPC call, and a proxy fails such a call with 200.
            response = way.entrance.request("POST", "/peer/Ready", EMPTY_MESSAGE, {"content-type": "application/grpc"}, self.trust if tls else None)
            return response.status == 200 and response.headers["grpc-status"] is None

        eventually(is_answered, f"{way} leads to its application", PATIENCE)

    def start_alone(self, server, _protocol: str, tls: bool) -> Way:
        place = self.place("n2")
        self.spawn(name := f"app-{place.port}", server(place, self.certificate, self.key) if tls else server(place))
        return Way(name, place, place)

    def start_in_mesh(self, server, protocol: str, tls: bool) -> Way:
        entrance, application = self.place("n1"), self.place("n2")
        name = f"app-{application.port}"
        self.run(name, application.port, server(application), options=["--protocol", protocol])
        listener = {"port": {"number": entrance.port, "name": "web", "protocol": "HTTPS" if tls else "HTTP"}, "hosts": ["*"]}
        if tls:
            listener["tls"] = {"mode": "SIMPLE", "serverCertificate": self.certificate, "privateKey": self.key}
        self.apply(
            document("Gateway", name, {"selector": {"istio": "ingressgateway"}, "servers": [listener]}),
            document("VirtualService", name, {"hosts": ["*"], "gateways": [name], "http": [{"route": [{"destination": {"host": name}}]}]}))
        return Way(name, entrance, application)

    def forwarded(self, way: Way) -> Way:
        """The way from a workload of n1, instead of the gateway."""
        entrance = self.place("n1")
        options = ["--forward", f"{entrance.port}={way.service}:{way.application.port}", "--health-exec", "true"]
        self.run(f"caller-{entrance.port}", self.place("n1").port, ["sleep", "infinity"], node="n1", options=options)
        eventually(entrance.listens, "the port is forwarded", PATIENCE)
        self.await_route(way := dataclasses.replace(way, entrance=entrance))
        return way

    def start_behind_envoy(self, server, protocol: str, tls: bool) -> Way:
        def address(place):
            return {"socket_address": {"address": place.address, "port_value": place.port}}

        def typed(kind, **settings):
            return {"@type": f"type.googleapis.com/envoy.extensions.{kind}", **settings}

        def named(kind, **settings):
            return {"name": kind, "typed_config": typed(kind, **settings)}

        way = dataclasses.replace(self.start_alone(server, protocol, False), entrance=self.place("n1"))
        # Istio turns off Envoy's route timeout too.
        routes = [{"match": {"prefix": "/"}, "route": {"cluster": "app", "timeout": "0s"}}]
        chain = {"filters": [named(
            "filters.network.http_connection_manager.v3.HttpConnectionManager", stat_prefix="test",
            route_config={"virtual_hosts": [{"name": "all", "domains": ["*"], "routes": routes}]},
            http_filters=[named("filters.http.router.v3.Router")])]}
        if tls:
            chain["transport_socket"] = named("transport_sockets.tls.v3.DownstreamTlsContext", common_tls_context={
                "alpn_protocols": ["h2"],
                "tls_certificates": [{"certificate_chain": {"filename": self.certificate}, "private_key": {"filename": self.key}}]})
        options = "upstreams.http.v3.HttpProtocolOptions"
        version = "http_protocol_options" if protocol == "http" else "http2_protocol_options"
        cluster = {
            "name": "app",
            "load_assignment": {"cluster_name": "app", "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address(way.application)}}]}]},
            "typed_extension_protocol_options": {f"envoy.extensions.{options}": typed(options, explicit_http_config={version: {}})},
        }
        resources = {"listeners": [{"address": address(way.entrance), "filter_chains": [chain]}], "clusters": [cluster]}
        self.spawn(f"envoy-{way.entrance.port}", ["envoy", "--config-yaml", json.dumps({"static_resources": resources}),
                                                  "--concurrency", "1", "--disable-hot-restart", "-l", "error"])
        return way

    def explanation(self, response: Response) -> str:
        request_id = response.headers["x-request-id"]

        def explained():
            done = self.attempt("explain", request_id)
            return done.returncode == 0 and done.stdout

        return eventually(explained, f"a node knows the request {request_id}", PATIENCE)
