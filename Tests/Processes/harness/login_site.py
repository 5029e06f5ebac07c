"""Three gateways before one application, with a login for each host.

usage: login_site.py ADDRESS PORT     the application, which answers with the request that it got
"""

from __future__ import annotations

import base64
import concurrent.futures
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from login_provider import GROUPS, Answer, Browser, Provider
from mesh import eventually
from replaceable import ReloadableMesh

PORT: int = 8080
OIDC_HOSTS: tuple[str, ...] = ("shop", "other", "short", "groups", "claims", "api", "strict", "board", "twin")
ROUTES: str = "route: [{destination: {host: web.default.svc.cluster.local}}]"


def url(host: str, target: str = "/") -> str:
    return f"http://{host}.test:{PORT}{target}"


def target(name: str) -> str:
    return f"{{kind: VirtualService, name: {name}}}"


def routes(name: str, http: str = f"{{{ROUTES}}}", host: str | None = None, namespace: str = "default") -> str:
    return document("networking.istio.io/v1", "VirtualService", name,
                    f"hosts: [{host or name}.test], gateways: [default/door], http: [{http}]", namespace)


def document(version: str, kind: str, name: str, spec: str, namespace: str = "default") -> str:
    return f"\n---\n{{apiVersion: {version}, kind: {kind}, metadata: {{name: {name}, namespace: {namespace}}}, spec: {{{spec}}}}}\n"


def policy(name: str, spec: str) -> str:
    return document("gateway.envoyproxy.io/v1alpha1", "SecurityPolicy", name, spec)


def secret(name: str, values: dict[str, str]) -> str:
    return f"\n---\n{{apiVersion: v1, kind: Secret, metadata: {{name: {name}}}, stringData: {json.dumps(values)}}}\n"


def at_once(count: int, call: Callable[[int], object]) -> list:
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(call, range(count)))


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Quiet(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_: object) -> None:
        pass

    def answer(self, status: int, text: str, fields: Iterable[tuple[str, str]] = ()) -> None:
        self.send_response(status)
        for field in fields:
            self.send_header(*field)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())


class Application(Quiet):
    def do_GET(self) -> None:
        seen = {name.lower(): value for name, value in self.headers.items()}
        if "upgrade" in seen:
            return self.answer(101, "", [("connection", "upgrade"), ("upgrade", seen["upgrade"])])
        self.answer(200, json.dumps({"path": self.path, **seen}), json.loads(seen.get("x-answer-with", "{}")).items())

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.do_GET()


class TokenRelay(ThreadingHTTPServer):
    """Stands before the provider's token endpoint: it counts, shortens lifetimes, and can play a provider that errs."""

    def __init__(self, provider: Provider) -> None:
        super().__init__((provider.address, 0), RelayedCall)
        self.provider: Provider = provider
        self.url: str = f"http://{provider.address}:{self.server_address[1]}/token"
        self.refreshes: int = 0
        # Of the tokens that a code is traded for. Those of a refresh outlast the test.
        self.seconds: int = 2
        self.claims: dict[str, object] = {}
        self.refusal: tuple[int, str] | None = None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def signed(self, token: str, claims: dict[str, object]) -> str:
        head, payload, _ = token.split(".")
        text = f"{head}.{base64url(json.dumps({**json.loads(base64.urlsafe_b64decode(payload + '==')), **claims}).encode())}"
        sign = ["openssl", "dgst", "-sha256", "-sign", self.provider.key_file]
        return f"{text}.{base64url(subprocess.run(sign, input=text.encode(), capture_output=True, check=True).stdout)}"


class RelayedCall(Quiet):
    def do_POST(self) -> None:
        relay = self.server
        form = self.rfile.read(int(self.headers["content-length"])).decode()
        is_refresh = urllib.parse.parse_qs(form)["grant_type"] == ["refresh_token"]
        relay.refreshes += is_refresh
        if relay.refusal:
            return self.answer(*relay.refusal)
        headers = {name: self.headers[name] for name in ("authorization", "content-type") if name in self.headers}
        answer = Browser().request("POST", f"{relay.provider.issuer}/token", headers, form)
        if answer.status != 200 or is_refresh:
            return self.answer(answer.status, answer.body)
        tokens = {**json.loads(answer.body), "expires_in": relay.seconds}
        if relay.claims:
            tokens["id_token"] = relay.signed(tokens["id_token"], relay.claims)
        return self.answer(200, json.dumps(tokens))


class LoginMesh(ReloadableMesh):
    def __init__(self, program: str) -> None:
        super().__init__(program, nodes=3, gateways=("n1", "n2", "n3"), start_options=["--workers", "2"])
        self.network: str = self.addresses["n1"].rsplit(".", 1)[0]
        self.gateways: list[str] = list(self.addresses.values())
        callbacks = [url(host, "/oauth2/callback") for host in OIDC_HOSTS] + [f"http://{self.network}.200:4180/oauth2/callback"]
        callbacks.append("https://auth.corp.test:8443/back")
        self.provider: Provider = Provider(f"{self.network}.200", callbacks)
        file = json.loads(pathlib.Path(self.cluster_file).read_text())
        pathlib.Path(self.cluster_file).write_text(json.dumps({**file, "keySetHosts": [self.provider.address]}))

    def open(self) -> None:
        """With the provider running."""
        self.relay: TokenRelay = TokenRelay(self.provider)
        self.start()
        self.run("web", 9001, [sys.executable, os.path.abspath(__file__), self.addresses["n1"], "9001"], node="n1")
        self.apply(self.configuration())
        for gateway in self.gateways:
            eventually(lambda gateway=gateway: self.status("open", gateway) == 200, "the application answers", 60)

    def configuration(self) -> str:
        login, staff = self.provider.objects, "{'@request.auth.claims.groups': {exact: staff}}"
        servers = f"servers: [{{port: {{number: {PORT}, name: http, protocol: HTTP}}, hosts: ['*']}}]"
        at_gateway = "selector: {matchLabels: {istio: ingressgateway}}"
        cors = "corsPolicy: {allowOrigins: [{exact: 'https://app.test'}], allowMethods: [PUT]}"
        return "".join([
            document("networking.istio.io/v1", "Gateway", "door", f"selector: {{istio: ingressgateway}}, {servers}"),
            *(routes(name) for name in ("open", "other", "short", "groups", "api", "strict")),
            routes("shop", f"{{match: [{{uri: {{prefix: /app}}}}], {cors}, {ROUTES}}}"),
            routes("claims", f"{{match: [{{headers: {staff}}}], directResponse: {{status: 200, body: {{string: staff}}}}}}"),
            *(login(name, target(name)) for name in ("shop", "other", "groups", "claims")),
            login("short", target("short"), provider=f"tokenEndpoint: '{self.relay.url}'"),
            login("strict", target("strict"), oidc="cookieConfig: {sameSite: Strict}"),
            login("api", target("api"), oidc="passThroughAuthHeader: true, forwardAccessToken: true, forwardIDToken: {header: x-id-token}, "
                  "denyRedirect: {headers: [{name: x-script, type: Prefix, value: y}]}"),
            document("security.istio.io/v1", "RequestAuthentication", "tokens",
                     f"{at_gateway}, jwtRules: [{{issuer: '{self.provider.issuer}'}}]", "istio-system"),
            document("security.istio.io/v1", "AuthorizationPolicy", "last-group",
                     f"{at_gateway}, action: DENY, rules: [{{to: [{{operation: {{hosts: [groups.test, 'groups.test:*'], ports: ['{PORT}']}}}}], "
                     f"when: [{{key: 'request.auth.claims[groups]', notValues: ['{GROUPS['bob'][-1]}']}}]}}]", "istio-system"),
        ])

    def browser(self) -> Browser:
        return Browser(self.gateways[0])

    def logged_in(self, host: str, user: str = "ann", page: str = "/app") -> Browser:
        browser = self.browser()
        answer = browser.log_in(url(host, page), self.provider, user)
        assert answer.status == 200, answer
        return browser

    def expired(self) -> Browser:
        """Logged in at short.test, with a token that has expired and has not been refreshed."""
        browser = self.browser()
        assert browser.open(browser.begin(url("short"), self.provider, "ann")).status == 302
        end = time.time() + self.relay.seconds + 1
        eventually(lambda: time.time() > end, "the token expires")
        return browser

    def get(self, host: str, page: str = "/app", **headers: str) -> Answer:
        return self.browser().request("GET", url(host, page), {name.replace("_", "-"): value for name, value in headers.items()})

    def status(self, host: str, gateway: str, browser: Browser | None = None) -> int | None:
        try:
            return (browser or self.browser()).request("GET", url(host, "/app"), at=gateway).status
        except OSError:
            return None

    def events(self, login: str, event: str) -> float:
        """At all gateways."""
        return sum(self.metric("mesh_login_events_total", node, policy=f"default/{login}", event=event) for node in self.addresses)

    def logs(self) -> str:
        return super().logs() + self.provider.logs()


if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Application).serve_forever()
