"""A cluster in which each call can be made in every way, and which tells what the client got and the application received.

`api` and `guard` run on n1, and `db` on n2. Each node has a gateway, and the workload `web` twice: captured, and with a proxy.
With `is_envoy`, Envoys that the nodes configure stand in front of `api`, and are the gateway and the proxy of n2.
"""

from __future__ import annotations

import base64
import collections
import contextlib
import glob
import hashlib
import http.client
import itertools
import json
import multiprocessing
import os
import pathlib
import socket
import ssl
import subprocess
import time
from concurrent import futures

import namespaces
from mesh import UnixConnection, eventually
from objects import document, stream
from server import RawServer
from site_network import inside, shell
from twin_app import Application
from twin_cases import GATEWAY_API, Call, Way, written
from twin_clients import PATIENCE, ConnectionOver, HTTP1Client, HTTP2Client
from two_hosts import CLOSED, OUTSIDE, WEB_USER, TwoHosts, as_user, open_tunnel

Question = tuple[Call, Way]
ENVOY: list[str] = ["--envoy=envoy", "--envoy=--concurrency", "--envoy=1", "--envoy=--drain-time-s", "--envoy=0"]
PORTS: list[str] = ["--port", "grpc=8081", "--port", "tcp=8082", "--port", "8083", "--port", "tls=8084"]
PLUGIN: str = """(module
  (import "env" "proxy_add_header_map_value" (func $add (param i32 i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "x-plugin")
  (func (export "proxy_abi_version_0_2_1"))
  (func (export "proxy_on_memory_allocate") (param i32) (result i32) (i32.const 1024))
  (func (export "proxy_on_context_create") (param i32 i32))
  (func (export "proxy_on_request_headers") (param i32 i32 i32) (result i32)
    (drop (call $add (i32.const 0) (i32.const 0) (i32.const 8) (i32.const 2) (i32.const 6)))
    (i32.const 0)))"""


def make_files(folder: pathlib.Path) -> dict[str, str]:
    """Writes the files that the grammar refers to, and returns the values of its variables. One certificate serves for every purpose."""
    import wasmtime

    (folder / "index").touch()
    (folder / "ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=30\n")
    for command in ("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server.test -addext subjectAltName=DNS:server.test "
                    "-out server.crt -keyout server.key", "ca -gencrl -config ca.cnf -cert server.crt -keyfile server.key -out revoked.crl"):
        subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
    plugin, certificate = bytes(wasmtime.wat2wasm(PLUGIN)), (folder / "server.crt").read_text()
    (folder / "plugin.wasm").write_bytes(plugin)
    return {"$FILES": str(folder), "$CERTIFICATE": certificate, "$PLUGIN": hashlib.sha256(plugin).hexdigest(),
            "$HASH": hashlib.sha256(ssl.PEM_cert_to_DER_cert(certificate)).hexdigest()}


def as_text(objects: list[dict], variables: dict[str, str]) -> str:
    text = json.dumps(objects)
    for name, value in variables.items():
        text = text.replace(name, json.dumps(value)[1:-1])
    return stream(*map(written, json.loads(text)))


def lasting_objects(variables: dict[str, str]) -> list[dict]:
    def server(port: int, protocol: str, **more: object) -> dict:
        return {"port": {"number": port, "name": protocol.lower(), "protocol": protocol}, "hosts": ["*"], **more}

    def listener(port: int, protocol: str, **more: object) -> dict:
        return {"name": protocol.lower(), "port": port, "protocol": protocol, **more}

    certificate, key = (base64.b64encode(pathlib.Path(variables["$FILES"], name).read_bytes()).decode() for name in ("server.crt", "server.key"))
    servers = [server(7000, "HTTP"), server(7002, "TCP"), server(7004, "TLS", tls={"mode": "PASSTHROUGH"})]
    listeners = [listener(7010, "HTTP"), listener(7012, "TCP"), listener(7014, "TLS", tls={"mode": "Passthrough"}), listener(7015, "UDP")]
    return [
        document("Gateway", "edge", {"selector": {"istio": "ingressgateway"}, "servers": servers}),
        document("Gateway", "door", {"gatewayClassName": "istio", "listeners": listeners}, version=f"{GATEWAY_API}/v1"),
        document("DestinationRule", "db", {"host": "db", "subsets": [{"name": name, "labels": {"version": name}} for name in ("v1", "v9")]}),
        document("ConfigMap", "ca") | {"data": {"ca.crt": variables["$CERTIFICATE"]}},
        *(document("Secret", "server", namespace=namespace) | {"data": {"tls.crt": certificate, "tls.key": key, "ca.crt": certificate}}
          for namespace in ("default", "istio-system")),
    ]


class TwinLab(TwoHosts):
    def __init__(self, program: str, variables: dict[str, str], is_envoy: bool = False) -> None:
        import wasmtime

        [library] = glob.glob(f"{os.path.dirname(wasmtime.__file__)}/linux-*/_libwasmtime.so")
        super().__init__(program, gateways=() if is_envoy else ("n1", "n2"), accessLog="off", wasmtimeLibrary=library)
        self._variables, self._is_envoy = variables, is_envoy
        self._journal: collections.defaultdict[str, list[dict]] = collections.defaultdict(list)
        self._numbers = itertools.count()
        self._proxies: dict[str, tuple[str, int]] = {}
        self._open_before: dict[Question, HTTP1Client | HTTP2Client] = {}
        self._served: str = ""

    def open(self) -> None:
        self.make_hosts()
        for node in self.addresses:
            shell(node, f"ip route add default via {OUTSIDE}")
        self.listen("outside", OUTSIDE, [80, 8080, 8082, 8083])
        self.start()
        sidecar = ["--xds", "envoy", *ENVOY] * self._is_envoy
        applications = [("api", "n1", 8080, PORTS + sidecar), ("db", "n2", 8080, PORTS), ("guard", "n1", 8090, ["--port", "grpc=8091"])]
        for service, node, first, more in applications:
            with inside(node):
                self.listen(service, self.addresses[node], range(first, first + 5))
            self.run(service, first, ["sleep", "infinity"], node, ["--protocol", "http", "--service-port", "80", "--service-account", service, *more])
        for node in ["n2"] if self._is_envoy else self.addresses:
            self._proxies[node] = self.run_caller("web", node, "--name", f"proxy-{node}", *sidecar, *["--port", "8070"] * self._is_envoy, name=f"proxy-{node}")
        if self._is_envoy:
            identity = ["-n", "istio-system", "--service-account", "istio-ingressgateway-service-account", "--label", "istio=ingressgateway"]
            self.run("edge", 15121, None, "n2", [*identity, "--xds", "envoy-gateway", *ENVOY])
        for node in [] if self._is_envoy else self.addresses:
            line = self.command_line(node, "run", "--service", "web", "--service-account", "web", "--name", f"captured-{node}")
            self.spawn(f"captured-{node}", [*self.prefix(node), *line, "--capture", "host", "--user", WEB_USER])
        self.apply(*lasting_objects(self._variables))
        ways = [Way("proxy", "n2")] if self._is_envoy else [Way(entry, node) for entry in ("proxy", "captured") for node in self.addresses]
        for way, host in itertools.product(ways, ("api", "db", "guard")):
            eventually(lambda: self.make(Call("http", host, 80, way), way).get("status") == 200, f"{way} reaches {host}", 120)
        for way in [Way("gateway", node) for node in self._proxies]:
            eventually(lambda: self.make(Call("http", "shop.test", 7000, way), way).get("status") == 404, f"{way} answers", 120)

    def listen(self, name: str, address: str, ports: list[int] | range) -> None:
        application = Application(name, self._tls(ssl.PROTOCOL_TLS_SERVER, ["h2", "http/1.1"]), self._journal)
        self.servers += [RawServer((address, port), application.converse) for port in ports]

    def _tls(self, side: int, protocols: list[str]) -> ssl.SSLContext:
        context = ssl.SSLContext(side)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(*(f"{self._variables['$FILES']}/server.{ending}" for ending in ("crt", "key")))
        context.set_alpn_protocols(protocols)
        return context

    def serve(self, objects: list[dict], questions: list[Question]) -> bool:
        """Replaces the configuration, after opening the connections that are to be older. Returns whether it was accepted."""
        while self._open_before:
            self._open_before.popitem()[1].close()
        if self._served:
            self.delete(self._served)
        for call, way in questions:
            if way.is_open_before:
                self._open_before[call, way] = self._connect(call, way)
                self._open_before[call, way].make(Call("http", call.host, call.port, way), "before")
        text = as_text(objects, self._variables)
        done = self.attempt("apply", "-f", "-", "--wait", "-o", "json", stdin=text)
        self._served = text if done.stdout else ""
        for node in self.addresses if self._is_envoy else ():
            eventually(lambda: "stale" not in json.dumps(self.json("status", node=node)["xdsClients"]), "the Envoys have answered", 60)
        return bool(done.stdout)

    def answer(self, questions: list[Question], pause: float) -> dict[Question, dict]:
        numbers = {question: str(next(self._numbers)) for question in questions}
        got = {question: self.make(*question, number) for question, number in numbers.items()}
        # No client waits for a mirror.
        time.sleep(pause)
        outcomes = {question: got[question] | {"received": self._journal.pop(number, [])} for question, number in numbers.items()}
        self._journal.clear()
        return outcomes

    def make(self, call: Call, way: Way, number: str = "") -> dict:
        try:
            if call.is_opaque:
                return self._make_opaque(call, way, number)
            if way.is_open_before:
                with contextlib.suppress(ConnectionOver):
                    return self._open_before[call, way].make(call, number)
            with contextlib.closing(self._connect(call, way)) as client:
                return client.make(call, number)
        except socket.gaierror:
            return {"status": "unknown name"}
        except socket.timeout:
            return {"status": "no answer"}
        except (OSError, ConnectionOver, http.client.HTTPException):
            return {"status": CLOSED}

    def _make_opaque(self, call: Call, way: Way, number: str) -> dict:
        with contextlib.ExitStack() as opened:
            connection = opened.enter_context(self._socket(call, way))
            if way.entry == "proxy" and open_tunnel(connection, f"{call.host}:{call.port}")[0] != 200:
                return {"status": CLOSED}
            if call.kind == "tls":
                connection = opened.enter_context(self._tls(ssl.PROTOCOL_TLS_CLIENT, []).wrap_socket(connection, server_hostname=call.host))
            connection.sendall(f"\0{number}\n".encode())
            line = opened.enter_context(connection.makefile("rb")).readline()
            return {"status": "open", "body": line} if line.strip().isalpha() else {"status": CLOSED}

    def _socket(self, call: Call, way: Way) -> socket.socket:
        with contextlib.ExitStack() as there:
            if way.entry != "gateway":
                there.enter_context(inside(way.node))
            if way.entry == "captured":
                there.enter_context(as_user(WEB_USER))
            places = {"gateway": (self.addresses[way.node], call.port), "proxy": self._proxies.get(way.node), "captured": (call.host, call.port)}
            host, port = places[way.entry]
            connection = socket.create_connection((host.encode(), port), timeout=PATIENCE)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connection

    def _connect(self, call: Call, way: Way) -> HTTP1Client | HTTP2Client:
        connection, is_secure = self._socket(call, way), call.kind == "https"
        if is_secure:
            connection = self._tls(ssl.PROTOCOL_TLS_CLIENT, ["h2" if way.is_http2 else "http/1.1"]).wrap_socket(connection, server_hostname=call.host)
        return HTTP2Client(connection, "https" if is_secure else "http") if way.is_http2 else HTTP1Client(connection, way.entry == "proxy")

    def explain(self, calls: list[Call]) -> dict[Call, dict]:
        """Asks the admin socket what the command would, which is quicker."""
        def explanation(call: Call) -> dict:
            is_at_gateway = call.way.entry == "gateway"
            scheme = {"tcp": "tcp", "tls": "https", "https": "https"}.get(call.kind, "http")
            headers = [*call.headers, *[("content-type", "application/grpc")] * (call.kind == "grpc")]
            question = {"gatewayPort": call.port} if is_at_gateway else {"from": f"{call.way.entry}-{call.way.node}"}
            question |= {"namespace": "default", "method": call.method, "url": f"{scheme}://{call.authority}{call.path}",
                         "headers": [{"name": name.lower(), "value": value} for name, value in headers]}
            with contextlib.closing(UnixConnection(f"{self.directory}/.mesh/{call.way.node}/admin.sock", 60)) as admin:
                admin.request("POST", "/v1/explain", json.dumps(question), {"content-type": "application/json"})
                answer = json.load(admin.getresponse())
            return answer.get("explanation") or {"error": answer["message"]}

        return {call: explanation(call) for call in calls}


class LabProcess:
    """A `TwinLab` in a process of its own, with its own hosts. So several have the same addresses, and work at once."""

    _lab: TwinLab
    _opened = contextlib.ExitStack()

    def __init__(self, *arguments: object) -> None:
        self._pool = futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork"))
        self._opening = self._pool.submit(LabProcess._open, *arguments)

    def __enter__(self) -> LabProcess:
        return self

    def __exit__(self, *_: object) -> None:
        with self._pool:
            self._pool.submit(LabProcess._close).result()

    def start(self, method: str, *arguments: object) -> futures.Future:
        self._opening.result()
        return self._pool.submit(LabProcess._call, method, *arguments)

    @staticmethod
    def _open(*arguments: object) -> None:
        LabProcess._opened.enter_context(namespaces.own_host())
        LabProcess._lab = LabProcess._opened.enter_context(TwinLab(*arguments))
        try:
            LabProcess._lab.open()
        except Exception as error:
            raise RuntimeError(LabProcess._lab.logs()) from error

    @staticmethod
    def _call(method: str, *arguments: object) -> object:
        return getattr(LabProcess._lab, method)(*arguments)

    @staticmethod
    def _close() -> None:
        LabProcess._opened.close()
