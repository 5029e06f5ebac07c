"""Three gateways behind one address, with Pebble as their ACME authority and Knot as their name server."""

from __future__ import annotations

import base64
import contextlib
import http.client
import itertools
import json
import os
import select
import socket
import ssl
import subprocess
import threading
import urllib.parse
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from mesh import NO_PERMISSIONS, Mesh, eventually
from paths import ROOT
from server import Request, Server, tls_context

ZONE: str = "door.test"
# Every name of the zone leads here, and from here to the living gateways by turns.
FRONT: str = "127.0.0.80"
# For programs that know the public suffixes.
PUBLIC_ZONE: str = "door.example.com"
# Of login providers.
PROVIDER: str = "127.0.0.90"
TSIG: str = base64.b64encode(b"the secret of the zone's updates").decode()
BINDING: str = base64.urlsafe_b64encode(b"the key of the external account.").decode().rstrip("=")
DIRECTORY: str = "https://127.0.0.1:14443/dir"
Answer = tuple[int, list[tuple[str, str]], bytes]


class Reply(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


def is_listening(address: str, port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((address, port), 1):
        return True
    return False


class Balancer:
    """Passes connections on to the first gateway that takes them, beginning with another one each time."""

    def __init__(self, port: int, gateways: list[str]) -> None:
        self.listener: socket.socket = socket.create_server((FRONT, port))
        self.port: int = port
        self.gateways: list[str] = gateways
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            for turn in itertools.count():
                threading.Thread(target=self.relay, args=(self.listener.accept()[0], turn), daemon=True).start()

    def relay(self, client: socket.socket, turn: int) -> None:
        with client:
            for step in range(len(self.gateways)):
                try:
                    server = socket.create_connection((self.gateways[(turn + step) % len(self.gateways)], self.port), 10)
                except OSError:
                    continue
                with server, contextlib.suppress(OSError):
                    while data := (ready := select.select([client, server], [], [])[0][0]).recv(65536):
                        (server if ready is client else client).sendall(data)
                return

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Witness(Server):
    """Stands before Pebble. It notes what succeeds, gives renewal windows, and lets a test act before an answer is passed on."""

    def __init__(self, folder: str) -> None:
        self.trust: ssl.SSLContext = ssl.create_default_context(cafile=f"{folder}/api.crt")
        # The first part of the path, the status and the payload.
        self.seen: list[tuple[str, int, dict[str, Any]]] = []
        # The types of the challenges that Pebble was told to validate.
        self.validations: list[str] = []
        self.refused_nonces: int = 0
        self.windows: dict[str, bytes] = {}
        self.questions: list[str] = []
        self.before_answer: Callable[[str, dict[str, Any] | None], None] = lambda _step, _payload: None
        self.instead: Callable[[str, dict[str, Any] | None], Answer | None] = lambda _step, _payload: None
        # Takes the step, the path, the request's payload and Pebble's answer.
        self.changed: Callable[[str, str, dict[str, Any] | None, Answer], Answer] = lambda _step, _path, _payload, answer: answer
        super().__init__(("127.0.0.1", 14443), self.respond, "GET POST HEAD", "HTTP/1.0", tls_context(f"{folder}/api.crt", f"{folder}/api.key"))

    def respond(self, request: Request) -> None:
        status, headers, content = self.answer(request.command, request.path, dict(request.headers), request.body())
        kept = [(name, value) for name, value in headers if name.lower() not in ("content-length", "transfer-encoding", "connection")]
        request.send(status, [*kept, ("Content-Length", len(content))], content)

    def orders(self, name: str) -> list[dict[str, Any]]:
        return [payload for step, _, payload in self.seen
                if step == "order-plz" and any(each["value"] == name for each in payload["identifiers"])]

    def count(self, step: str, status: int) -> int:
        return sum((step, status) == entry[:2] for entry in self.seen)

    def answer(self, method: str, path: str, headers: dict[str, str], body: bytes) -> Answer:
        step = path.split("/")[1]
        if step == "windows":
            self.questions.append(name := path.split("/")[2])
            return (200, [], self.windows[name]) if name in self.windows else (404, [], b"")
        text = json.loads(body)["payload"] if body else ""
        payload = json.loads(base64.urlsafe_b64decode(text + "==")) if text else None
        if made := self.instead(step, payload):
            return made
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", 14000, context=self.trust, timeout=30)) as pebble:
            pebble.request(method, path, body, headers)
            response = pebble.getresponse()
            content = response.read()
        if step == "dir":
            content = json.dumps({**json.loads(content), "renewalInfo": "https://127.0.0.1:14443/windows"}).encode()
        if response.status == 400 and json.loads(content)["type"] == "urn:ietf:params:acme:error:badNonce":
            self.refused_nonces += 1
        if response.status < 300:
            if payload is not None:
                if step == "chalZ":
                    self.validations.append(json.loads(content)["type"])
                self.seen.append((step, response.status, payload))
            self.before_answer(step, payload)
        return self.changed(step, path, payload, (response.status, response.getheaders(), content))


class Door(Mesh):
    """Needs a network and mounts of its own: it takes ports 53, 80 and 443, and the host's resolver."""

    def __init__(self, program: str, nodes: int = 3) -> None:
        super().__init__(program, nodes=nodes, gateways=("n1", "n2", "n3"), start_options=["--threads", "1"], reloads=True)
        self.configure(**NO_PERMISSIONS | {"localEndpointNamespaces": ["default"]})
        hook = self.write("hook", f"""#!/bin/sh
tee -a {self.directory}/hook.log | python3 -c 'import json, sys
r = json.load(sys.stdin)
print("server 127.0.0.1", "key hmac-sha256:acme " + r["config"]["secret"], "zone " + r["resolvedZone"], sep="\\n")
print("add" if r["action"] == "Present" else "del", r["resolvedFQDN"], "10 TXT", json.dumps(r["key"]), "\\nsend")' | knsupdate
""")
        os.chmod(hook, 0o755)
        self.configure(dnsHooks={"knot": hook, "lexicon": f"{ROOT}/packaging/lexicon-hook"}, keySetHosts=[PROVIDER, f"id.{ZONE}"])
        self.make_certificate("api", "/CN=pebble", "subjectAltName=IP:127.0.0.1", options=("-days", "2"))
        self.witness: Witness = self.at_end.enter_context(Witness(self.directory))
        self.balancers: list[Balancer] = [Balancer(port, list(self.addresses.values())) for port in (80, 443)]
        for balancer in self.balancers:
            self.at_end.callback(balancer.close)
        self.clients: ssl.SSLContext = ssl.create_default_context()

    def start(self) -> None:
        zone = self.write("zone", f"$ORIGIN {ZONE}.\n$TTL 10\n@ SOA ns admin 1 60 60 600 10\n@ NS ns\nns A 127.0.0.1\n@ A {FRONT}\n"
                          f"* A {FRONT}\nid A {PROVIDER}\nnowhere A 127.0.0.81\nnever A 127.0.0.81\n_acme-challenge.alias CNAME delegated\n"
                          "*.mon CNAME lb.other.test.\n_acme-challenge.astray CNAME lb.other.test.\n")
        public = self.write("public", f"$ORIGIN {PUBLIC_ZONE}.\n$TTL 10\n@ SOA ns admin 1 60 60 600 10\n@ NS ns\nns A 127.0.0.1\n")
        self.spawn("knot", ["knotd", "-c", self.write("knot.conf", f"""server:\n  listen: 127.0.0.1@53\n  rundir: {self.directory}
database:\n  storage: {self.directory}
key:\n  - id: acme\n    algorithm: hmac-sha256\n    secret: {TSIG}\n  - id: old\n    algorithm: hmac-md5\n    secret: {TSIG}
acl:\n  - id: acme\n    key: [acme, old]\n    action: update\nzone:\n  - domain: {ZONE}\n    file: {zone}\n    acl: acme
  - domain: {PUBLIC_ZONE}\n    file: {public}\n    acl: acme\n""")])
        subprocess.run(["mount", "--bind", self.write("resolv.conf", "nameserver 127.0.0.1\n"), "/etc/resolv.conf"], check=True)
        self.at_end.callback(subprocess.run, ["umount", "/etc/resolv.conf"], capture_output=True)
        eventually(lambda: is_listening("127.0.0.1", 53), "Knot listens")
        self.start_pebble()
        super().start()

    def start_pebble(self, life: int = 7_776_000, needs_binding: bool = False, refused_nonces: int = 30) -> None:
        """A new Pebble knows no account of the one before, and has another root."""
        if "pebble" in self.processes:
            self.kill("pebble")
        settings = {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:14001", "httpPort": 80, "tlsPort": 443,
                    "certificate": "api.crt", "privateKey": "api.key", "externalAccountBindingRequired": needs_binding,
                    "externalAccountMACKeys": {"door": BINDING}, "certificateValidityPeriod": life,
                    "profiles": {"default": {"description": "the only one", "validityPeriod": life}}}
        self.spawn("pebble", ["pebble", "-config", self.write("pebble.json", json.dumps({"pebble": settings})), "-dnsserver", "127.0.0.1:53"],
                   env={"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": str(refused_nonces), "PEBBLE_AUTHZREUSE": "0",
                        "PEBBLE_ALTERNATE_ROOTS": "1"})
        eventually(lambda: is_listening("127.0.0.1", 14000) and is_listening("127.0.0.1", 14001), "Pebble listens", 60)
        self.clients = ssl.create_default_context(cadata=self.root(0))

    def root(self, number: int) -> str:
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", 14001, context=self.witness.trust, timeout=30)) as pebble:
            pebble.request("GET", f"/roots/{number}")
            return pebble.getresponse().read().decode()

    def store(self, *objects: str) -> str:
        """Applies them without waiting: a gateway serves a name only once it has the certificate."""
        return self.apply(*objects, options=())

    def issuer(self, name: str, solvers: str = "[{http01: {ingress: {}}}]", more: str = "", namespace: str = "") -> str:
        bundle = base64.b64encode(Path(self.directory, "api.crt").read_bytes()).decode()
        head = f"kind: Issuer\nmetadata: {{name: {name}, namespace: {namespace}}}" if namespace else f"kind: ClusterIssuer\nmetadata: {{name: {name}}}"
        return (f"apiVersion: cert-manager.io/v1\n{head}\nspec:\n  acme: {{server: '{DIRECTORY}', caBundle: {bundle}, "
                f"privateKeySecretRef: {{name: {name}-account}}, {more} solvers: {solvers}}}")

    def report(self, name: str, node: str = "n1") -> dict[str, Any]:
        reports = self.json("cert", "list", "--acme", node=node)
        return next((report for report in reports if report["name"] == name), {})

    def shown(self, name: str, node: str, context: ssl.SSLContext | None = None) -> bytes | None:
        """The certificate that a gateway shows, where a client accepts it."""
        with contextlib.suppress(OSError), socket.create_connection((self.addresses[node], 443), 10) as plain, \
                (context or self.clients).wrap_socket(plain, server_hostname=name) as secured:
            return secured.getpeercert(binary_form=True)
        return None

    def served(self, name: str, other_than: bytes | None = None, seconds: int = 60) -> bytes:
        """Waits until all living gateways show one valid certificate."""
        def common() -> bytes | None:
            shown = {self.shown(name, node) for node in self.addresses if self.processes[node].poll() is None}
            return shown.pop() if len(shown) == 1 and other_than not in shown else None
        return eventually(common, f"all gateways serve {name}", seconds)

    def ask(self, url: str, method: str = "GET", headers: dict[str, str] | None = None, body: bytes | None = None, source: str = "127.0.0.1",
            node: str = "n1") -> Reply:
        """At the gateway of one node, without the balancer."""
        parts = urllib.parse.urlsplit(url)
        address = self.addresses[node], parts.port or (443 if parts.scheme == "https" else 80)
        with contextlib.closing(http.client.HTTPConnection(*address, timeout=30, source_address=(source, 0))) as client:
            client.connect()
            if parts.scheme == "https":
                client.sock = self.clients.wrap_socket(client.sock, server_hostname=parts.hostname)
            client.request(method, parts.path + (f"?{parts.query}" if parts.query else ""), body, {"host": parts.netloc, **(headers or {})})
            response = client.getresponse()
            return Reply(response.status, response.headers, response.read())

    def orderer(self, asking: str = "n1") -> str | None:
        roles = self.json("roles", node=asking)
        return next(role.get("holder") for role in roles if role["role"] == "certificate-authority")

    def texts(self, name: str) -> str:
        return subprocess.run(["kdig", "@127.0.0.1", "+short", "TXT", name], capture_output=True, text=True, check=True).stdout

    def logs(self) -> str:
        return self.outcome("cert", "list", "--acme")[1] + super().logs()
