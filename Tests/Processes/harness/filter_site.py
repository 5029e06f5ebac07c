"""The mesh of the rings of filters: a gateway, `client` and `near` on n1; `far`, `bytes` and `processor` on n2."""

import collections
import contextlib
import glob
import http.client
import json
import os
import pathlib
import socket
import subprocess
import urllib.parse

import filter_servers as servers
import needs
import wasmtime
from mesh import Mesh, eventually
from objects import WAIVED, document
from paths import APPS
from server import RawServer, Server

HTTP_PORT, TCP_PORT = 8080, 8081
GATEWAY = "istio-ingressgateway"
# The workload with the filter, and a path through it: the gateway, a workload beside it, and one behind mutual TLS.
PLACES = [(GATEWAY, "/far"), ("near", "/near"), ("far", "/far")]
Answer = collections.namedtuple("Answer", "status body headers seen")


def resource(kind, name, on=None, **spec):
    """`on` is the application that it selects."""
    if on:
        spec.update({"workloadSelector": {"labels": {"app": on}}} if kind == "EnvoyFilter" else {"selector": {"matchLabels": {"app": on}}})
    namespace = "istio-system" if on == GATEWAY else "default"
    # The gateway also has a TCP port, which these phases do not guard.
    metadata = {"annotations": WAIVED} if spec.get("phase") in ("AUTHN", "AUTHZ") else {}
    return {**document(kind, name, namespace=namespace), **spec} if kind == "Secret" else document(kind, name, spec, namespace, **metadata)


def lua(name, on, source, **spec):
    return resource("TrafficExtension", name, on, lua={"inlineCode": source}, **spec)


def same(found, expected):
    assert found == expected, f"{found!r:.300} is not {expected!r:.300}"


class FilterMesh(Mesh):
    def __init__(self, program, clang, workers=2, nodes=2, **settings):
        super().__init__(program, nodes=nodes, start_options=["--threads", str(workers), "--drain", "1s"], reloads=True)
        self.clang, self.ports, self.front = clang, {}, self.addresses["n1"]
        self.origin = f"{self.front}:{self.listen(self.front, servers.Origin.respond)}"
        library = glob.glob(f"{os.path.dirname(wasmtime.__file__)}/linux-*/_libwasmtime.so")[0]
        self.configure(**{"config": [], "moduleHosts": [self.front], "insecureRegistries": [self.origin], "wasmtimeLibrary": library, **settings})
        self.module = self.compile("plugin")

    def listen(self, address, respond):
        return self.at_end.enter_context(Server((address, 0), respond, "GET POST HEAD")).port

    def compile(self, name, *options, abi="0_2_1"):
        path = pathlib.Path(self.directory, f"{name}.wasm")
        subprocess.run([
            self.clang, "--target=wasm32", "-O1", "-nostdlib", "-fno-builtin", "-Wl,--no-entry", f"-DABI={abi}", *options, "-o", path,
            APPS / "filter_plugin.c",
        ], check=True)
        return path

    def populate(self):
        back, proxy_file = self.addresses["n2"], pathlib.Path(self.directory, "proxy")
        self.grpc_server, grpc_port = servers.serve_grpc(back)
        for name, node, port, protocol, command in [
            ("near", "n1", self.listen(self.front, servers.echo), "http", None),
            ("far", "n2", self.listen(back, servers.echo), "http", None),
            ("bytes", "n2", self.at_end.enter_context(RawServer((back, 0), servers.greet)).port, "tcp", None),
            ("processor", "n2", grpc_port, "grpc", None),
            ("client", "n1", self.listen(self.front, servers.echo), "http", ["sh", "-c", "echo $http_proxy > proxy; exec sleep 3600"]),
        ]:
            self.ports[name] = port
            self.run(name, port, command, node=node, options=["--protocol", protocol])
        self.open_gateway()
        eventually(lambda: proxy_file.exists() and proxy_file.read_text(), "the client runs", 60)
        self.proxy = urllib.parse.urlsplit(proxy_file.read_text().strip()).netloc
        eventually(lambda: all(self.ask(path).status == 200 for path in ["/near", "/far"]), "HTTP routes work", 60)
        call = {"content_type": "application/grpc", "te": "trailers"}
        eventually(lambda: self.ask("/test.Echo/Say", bytes(5), **call).body == bytes(5), "the gRPC route works", 60)
        eventually(lambda: self.exchange(b"") == b"hello ", "the TCP route works", 60)

    def open_gateway(self):
        def route(prefix, host, **more):
            return {"match": [{"uri": {"prefix": prefix}}], "route": [{"destination": {"host": host}}], **more}
        retries = {"attempts": 2, "retryOn": "503"}
        ports = [{"number": HTTP_PORT, "name": "http", "protocol": "HTTP"}, {"number": TCP_PORT, "name": "tcp", "protocol": "TCP"}]
        self.apply(
            resource("Gateway", "front", selector={"istio": "ingressgateway"}, servers=[{"port": p, "hosts": ["*"]} for p in ports]),
            resource("VirtualService", "front", hosts=["*"], gateways=["front"], http=[
                route("/near/flaky", "near", retries=retries), route("/near", "near"), route("/far", "far"),
                route("/mirrored", "near", mirror={"host": "client"}), route("/test.Echo/", "processor"),
                {"match": [{"uri": {"exact": "/direct"}}], "directResponse": {"status": 200, "body": {"string": "direct"}}},
            ], tcp=[{"route": [{"destination": {"host": "bytes"}}]}]),
        )

    def plugin(self, name, on, **spec):
        return resource("WasmPlugin", name, on, **{"url": self.module.as_uri(), "pluginName": name, **spec})

    def cluster(self, service):
        return f"outbound|{self.ports[service]}||{service}.default.svc.cluster.local"

    def connect(self, place=None):
        return contextlib.closing(http.client.HTTPConnection(place or f"{self.front}:{HTTP_PORT}", timeout=30))

    def ask(self, path, body=None, method=None, over=None, **headers):
        with contextlib.nullcontext(over) if over else self.connect() as connection:
            fields = {name.replace("_", "-"): value for name, value in headers.items()}
            connection.request(method or ("GET" if body is None else "POST"), path, body, fields)
            response = connection.getresponse()
            fields = {name.lower(): ",".join(response.headers.get_all(name)) for name in response.headers}
            return Answer(response.status, response.read(), fields, json.loads(fields.get("x-seen", "{}")))

    def ask_as_client(self, service):
        with self.connect(self.proxy) as connection:
            return self.ask(f"http://{service}:{self.ports[service]}/", over=connection)

    def exchange(self, data):
        with socket.create_connection((self.front, TCP_PORT), timeout=30) as connection, contextlib.suppress(OSError):
            connection.sendall(data)
            connection.shutdown(socket.SHUT_WR)
            return connection.makefile("rb").read()
        return b""

    def await_note(self, text, node="n1"):
        eventually(lambda: text in self.command("status", "-o", "json", node=node, check=False), f"the status says '{text}'")


@contextlib.contextmanager
def populated_site(program):
    needs.luajit()
    needs.programs("openssl")
    with FilterMesh(program, needs.wasm_compiler()) as site:
        site.start()
        site.populate()
        yield site
        site.grpc_server.stop(None)
