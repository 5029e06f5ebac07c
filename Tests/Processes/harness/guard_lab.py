"""A gateway before applications that echo their requests, with an administrator, the team `shop`, and clients that send paths as written."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import functools
import hashlib
import http.client
import json
import os
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from unittest import mock

from kubernetes_tools import API
from mesh import NO_PERMISSIONS, Mesh, eventually, has_ended
from objects import document
from server import Request, Server

ISTIO_PORT: int = 8080
API_PORT: int = 8081
GATEWAY_API: str = "gateway.networking.k8s.io"
VERSIONS: dict[str, str] = {
    "SecurityPolicy": "gateway.envoyproxy.io/v1alpha1", "BackendTrafficPolicy": "gateway.envoyproxy.io/v1alpha1",
    "HTTPRoute": f"{GATEWAY_API}/v1", "ReferenceGrant": f"{GATEWAY_API}/v1beta1", "Ingress": "networking.k8s.io/v1",
}
AT_GATEWAY: dict = {"matchLabels": {"istio": "ingressgateway"}}
# Namespace, service, version and port. `guard` is an authorizer that refuses all but the header `x-pass`.
APPLICATIONS: list[tuple[str, str, str, int]] = [
    ("default", "site", "v1", 9001), ("default", "site", "v2", 9002), ("default", "blog", "v1", 9003), ("default", "guard", "v1", 9004),
    ("shop", "cart", "v1", 9005),
]


def made(kind: str, name: str, spec: dict | None = None, **metadata: object) -> dict:
    """`name` is `namespace/name`. `APIGateway` is the Gateway of the Gateway API."""
    namespace, _, name = name.partition("/")
    version = f"{GATEWAY_API}/v1" if kind == "APIGateway" else VERSIONS.get(kind)
    return document(kind.removeprefix("API"), name, spec, namespace, version, **metadata)


def target(kind: str, name: str, **more: str) -> dict:
    return {"group": "networking.istio.io" if kind in ("Gateway", "VirtualService") else GATEWAY_API, "kind": kind.removeprefix("API"),
            "name": name, **more}


def users(name: str, user: str) -> dict:
    """The password is the user's name."""
    digest = base64.b64encode(hashlib.sha1(user.encode()).digest()).decode()
    return {**made("Secret", name), "stringData": {".htpasswd": f"{user}:{{SHA}}{digest}"}}


def password(user: str) -> dict[str, str]:
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode()}


def login(name: str, guarded: dict, user: str, header: str | None = None) -> list[dict]:
    method = {"users": {"name": name.partition("/")[2]}, **({"forwardUsernameHeader": header} if header else {})}
    return [users(name, user), made("SecurityPolicy", name, {"targetRefs": [guarded], "basicAuth": method})]


def oidc(name: str, guarded: dict, **settings: object) -> list[dict]:
    """Its provider does not exist, so nobody passes it."""
    method = {"provider": {"issuer": "https://login.invalid"}, "clientID": "c", "clientSecret": {"name": name.partition("/")[2]}, **settings}
    return [{**made("Secret", name), "stringData": {"client-secret": "s"}}, made("SecurityPolicy", name, {"targetRefs": [guarded], "oidc": method})]


def gateway(name: str, *hosts: str, port: int = ISTIO_PORT) -> dict:
    server = {"port": {"number": port, "name": "http", "protocol": "HTTP"}, "hosts": list(hosts)}
    return made("Gateway", name, {"selector": {"istio": "ingressgateway"}, "servers": [server]})


def to(service: str, namespace: str = "default") -> dict:
    return {"route": [{"destination": {"host": f"{service}.{namespace}.svc.cluster.local"}}]}


def under(prefix: str, action: dict) -> dict:
    return {"match": [{"uri": {"prefix": prefix}}], **action}


def routes(name: str, hosts: Sequence[str], gateways: Sequence[str], *rules: dict) -> dict:
    return made("VirtualService", name, {"hosts": list(hosts), "gateways": list(gateways), "http": list(rules)})


def rule(prefix: str, service: str = "site", **more: object) -> dict:
    return {"matches": [{"path": {"type": "PathPrefix", "value": prefix}}], "backendRefs": [{"name": service, "port": 80}], **more}


def http_route(name: str, host: str, *rules: dict, parents: Sequence[str] = ("default/edge",)) -> dict:
    references = [dict(zip(("namespace", "name"), parent.split("/"))) for parent in parents]
    return made("HTTPRoute", name, {"parentRefs": references, "hostnames": [host], "rules": list(rules)})


def api_gateway(name: str, *listeners: dict) -> dict:
    return made("APIGateway", name, {"gatewayClassName": "istio", "listeners": [{"port": API_PORT, "protocol": "HTTP", **one} for one in listeners]})


def for_team(hostname: str) -> dict:
    selector = {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}
    return {"name": "shop", "hostname": hostname, "allowedRoutes": {"namespaces": {"from": "Selector", "selector": selector}}}


def respond(application: str, request: Request) -> None:
    if "upgrade" in request.headers:
        request.wfile.write(b"HTTP/1.1 101 -\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n")
        request.close_connection = True
        while data := request.rfile.read1():
            request.wfile.write(data)
        return
    is_refused = application == "guard" and "x-pass" not in request.headers
    fields = sorted([name.lower(), value] for name, value in request.headers.items())
    # In `request.path`, the slashes at the beginning are merged.
    path = request.requestline.split(" ")[1]
    body = b"refused" if is_refused else json.dumps({"application": application, "path": path, "headers": fields}).encode()
    request.send(403 if is_refused else 200, [("content-length", len(body))], body)


@dataclasses.dataclass
class Response:
    status: int
    headers: list[tuple[str, str]]
    body: str

    @property
    def echo(self) -> dict | None:
        """What an application has received; None where none was reached."""
        return json.loads(self.body) if self.body.startswith('{"application"') else None

    def received(self, name: str) -> list[str]:
        """The values of a header as CGI would see them."""
        return [value for other, value in self.echo["headers"] if other.replace("_", "-").replace(".", "-") == name]


class GuardLab(Mesh):
    def __init__(self, program: str) -> None:
        super().__init__(program, nodes=2, start_options=["--threads", "1"], reloads=True)
        self.configure(**NO_PERMISSIONS | {"scriptNamespaces": ["default"], "localEndpointNamespaces": ["default"]})
        self.connections: dict[int, http.client.HTTPConnection] = {}
        self.marks: int = 0
        self.at_end.enter_context(mock.patch.dict(os.environ, SWIFT_BACKTRACE="enable=no"))

    def open(self) -> None:
        self.start()
        for namespace, service, version, port in APPLICATIONS:
            self.servers.append(Server((self.address, port), functools.partial(respond, service)))
            self.spawn(f"run-{port}", self.command_line("n1", "run", "--service", service, "--version", version, "--port", str(port),
                                                        "--service-port", "80", "-n", namespace))
        self.command("cluster", "kubeconfig", "--file", path := f"{self.directory}/shop.kubeconfig", "--namespace", "shop", "--user", "kim", "--role", "admin")
        self.team: API = API(path)
        self.await_applications()

    def await_applications(self) -> None:
        def healthy() -> int:
            listed = json.loads(self.command("services", "-A", "-o", "json", check=False) or "[]")
            return sum(endpoint["health"] == "healthy" for service in listed for endpoint in service["endpoints"]
                       if any(service["name"] == name for _, name, _, _ in APPLICATIONS))

        eventually(lambda: healthy() >= len(APPLICATIONS), "the applications are healthy", 120)

    def get(self, port: int, host: str, path: str, headers: Mapping[str, str] = {}, method: str = "GET") -> Response:
        """A kept connection may have been closed by a change, so the request is sent again on a new one."""
        for is_last in (False, True):
            connection = self.connections.pop(port, None) or http.client.HTTPConnection(self.address, port, timeout=60)
            try:
                connection.request(method, path, headers={"host": host, **headers})
                answer = connection.getresponse()
                response = Response(answer.status, [(name.lower(), value) for name, value in answer.getheaders()], answer.read().decode(errors="replace"))
            except (ConnectionError, http.client.HTTPException):
                connection.close()
                if is_last:
                    return Response(0, [], "")
            else:
                self.connections[port] = connection
                return response

    def team_call(self, method: str, one: dict) -> int:
        kind = one["kind"].lower()
        plural = kind[:-1] + "ies" if kind.endswith(("cy", "ry")) else kind + ("es" if kind.endswith("ss") else "" if kind.endswith("s") else "s")
        path = f"/{'api' if one['apiVersion'] == 'v1' else 'apis'}/{one['apiVersion']}/namespaces/shop/{plural}"
        with self.team.open(method, *((path, one) if method == "POST" else (f"{path}/{one['metadata']['name']}",))) as response:
            return response.status

    @contextlib.contextmanager
    def written_by_team(self, objects: Sequence[dict]) -> Iterator[list[dict]]:
        """Those that the team's permissions accept are in force while the block runs."""
        accepted = [one for one in objects if self.team_call("POST", one) == 201]
        self.marks += 1
        self.apply({**made("ConfigMap", "default/mark"), "data": {"number": str(self.marks)}})
        try:
            yield accepted
        finally:
            if accepted:
                self.delete(*accepted)

    def await_trial(self, command: subprocess.Popen) -> None:
        def has_begun() -> bool:
            assert command.poll() is None, self.log("trial")
            return "RANDOM" in self.command("config", "clusters", "-o", "json").upper()

        eventually(has_begun, "the gateway serves the trial", 120)

    def crash_gateway(self, by: signal.Signals) -> None:
        """Returns when it runs again."""
        os.kill(pid := self.pid("n1"), by)
        eventually(lambda: has_ended(pid), "n1 ends", 120)
        self.start_node("n1")
        eventually(self.served_revision, "n1 serves", 120)

    def restart_gateway(self, by: signal.Signals) -> None:
        revision = self.served_revision()
        self.crash_gateway(by)
        eventually(lambda: self.served_revision() >= revision, "n1 has caught up", 120)

    def served_revision(self) -> int:
        return json.loads(self.command("status", "-o", "json", check=False) or "{}").get("servedRevision", 0)

    @contextlib.contextmanager
    def safe_start(self) -> Iterator[None]:
        """The gateway leaves out the objects of the latest revision while the block runs."""
        # A stop saves the latest revision. A node that started with an earlier one would suspect all since then.
        for by in (signal.SIGTERM, signal.SIGSEGV, signal.SIGSEGV):
            self.restart_gateway(by)
        self.await_applications()
        try:
            assert not self.is_ready("n1")
            yield
        finally:
            os.remove(f"{self.directory}/.mesh/n1/crashes")
            self.restart_gateway(signal.SIGKILL)
            self.await_applications()
