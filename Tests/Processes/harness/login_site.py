"""Three gateways before one application, with a login for each host."""

from __future__ import annotations

import base64
import concurrent.futures
import json
import subprocess
import sys
import time
import urllib.parse
from collections.abc import Callable

from login_provider import GROUPS, Answer, Browser, Provider
from mesh import Mesh, eventually
from paths import APPS
from server import Request, Server

APPLICATION: str = f"{APPS}/headers_app.py"
JSON: tuple[str, str] = ("content-type", "application/json")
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


class TokenRelay(Server):
    """Stands before the provider's token endpoint: it counts, shortens lifetimes, and can play a provider that errs."""

    def __init__(self, provider: Provider) -> None:
        super().__init__((provider.address, 0), lambda request: request.answer(*self.relay(request), [JSON]), "POST")
        self.provider: Provider = provider
        self.url: str = f"http://{provider.address}:{self.port}/token"
        self.refreshes: int = 0
        # Of the tokens that a code is traded for. Those of a refresh outlast the test.
        self.seconds: int = 2
        self.claims: dict[str, object] = {}
        self.refusal: tuple[int, str] | None = None

    def relay(self, request: Request) -> tuple[int, str]:
        form = request.body().decode()
        is_refresh = urllib.parse.parse_qs(form)["grant_type"] == ["refresh_token"]
        self.refreshes += is_refresh
        if self.refusal:
            return self.refusal
        headers = {name: request.headers[name] for name in ("authorization", "content-type") if name in request.headers}
        answer = Browser().request("POST", f"{self.provider.issuer}/token", headers, form)
        if answer.status != 200 or is_refresh:
            return answer.status, answer.body
        tokens = {**json.loads(answer.body), "expires_in": self.seconds}
        if self.claims:
            tokens["id_token"] = self.signed(tokens["id_token"], self.claims)
        return 200, json.dumps(tokens)

    def signed(self, token: str, claims: dict[str, object]) -> str:
        head, payload, _ = token.split(".")
        text = f"{head}.{base64url(json.dumps({**json.loads(base64.urlsafe_b64decode(payload + '==')), **claims}).encode())}"
        sign = ["openssl", "dgst", "-sha256", "-sign", self.provider.key_file]
        return f"{text}.{base64url(subprocess.run(sign, input=text.encode(), capture_output=True, check=True).stdout)}"


class LoginMesh(Mesh):
    def __init__(self, program: str) -> None:
        super().__init__(program, nodes=3, gateways=("n1", "n2", "n3"), start_options=["--threads", "2"], reloads=True)
        self.network: str = self.addresses["n1"].rsplit(".", 1)[0]
        self.gateways: list[str] = list(self.addresses.values())
        callbacks = [url(host, "/oauth2/callback") for host in OIDC_HOSTS] + [f"http://{self.network}.200:4180/oauth2/callback"]
        callbacks.append("https://auth.corp.test:8443/back")
        self.provider: Provider = Provider(f"{self.network}.200", callbacks)
        self.configure(keySetHosts=[self.provider.address])

    def open(self) -> None:
        """With the provider running."""
        self.relay: TokenRelay = self.at_end.enter_context(TokenRelay(self.provider))
        self.start()
        self.run("web", 9001, [sys.executable, APPLICATION, self.addresses["n1"], "9001"], node="n1")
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
