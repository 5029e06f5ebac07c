"""Glewlwyd as a strict OpenID provider, and a client that logs in as a browser does. Call `needs.programs("glewlwyd", "openssl")` first.

    with Provider("127.0.0.1", ["http://shop.test:8080/oauth2/callback"]) as provider:
        apply(provider.objects("login", "{kind: HTTPRoute, name: shop}"))  # the cluster file needs keySetHosts: [provider.address]
        page = Browser("127.0.0.2").log_in("http://shop.test:8080/", provider, "ann")
"""

from __future__ import annotations

import dataclasses
import http.client
import json
import pathlib
import shutil
import sqlite3
import ssl
import subprocess
import tempfile
import threading
import urllib.parse
import uuid
from collections.abc import Mapping, Sequence

from mesh import eventually

CLIENT_ID: str = "door"
CLIENT_SECRET: str = "door-secret"
# Each user's password is the name.
GROUPS: dict[str, list[str]] = {
    "ann": ["admins", "staff"],
    "bob": [str(uuid.uuid5(uuid.NAMESPACE_DNS, f"group-{number}")) for number in range(200)],
    "cy": [str(uuid.uuid5(uuid.NAMESPACE_DNS, f"many-{number}")) for number in range(700)],
}
SCHEMA: str = "share/dbconfig-common/data/glewlwyd/install/sqlite3"
NAVIGATION: dict[str, str] = {"accept": "text/html", "sec-fetch-mode": "navigate"}
# Browsers drop a cookie whose name and value have more.
COOKIE_BYTES_MAX: int = 4096


@dataclasses.dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    body: str

    @property
    def location(self) -> str:
        return self.headers.get("location", "")

    @property
    def cookies(self) -> list[str]:
        return self.headers.get_all("set-cookie", [])


class Browser:
    """Keeps the cookies of one site by name and path, Secure ones also without TLS. It follows no redirect by itself."""

    def __init__(self, address: str | None = None, tls: ssl.SSLContext | None = None) -> None:
        """`address` stands for the hosts of all URLs."""
        self.address, self.tls = address, tls
        self.cookies: dict[tuple[str, str], str] = {}
        self.lock: threading.Lock = threading.Lock()

    def copy(self) -> Browser:
        other = Browser(self.address, self.tls)
        other.cookies = dict(self.cookies)
        return other

    def cookie_header(self, path: str = "/") -> str:
        with self.lock:
            return "; ".join(f"{name}={value}" for (name, start), value in self.cookies.items() if path.startswith(start))

    def request(self, method: str, url: str, headers: Mapping[str, str] = {}, body: str | None = None, at: str | None = None) -> Answer:
        parts = urllib.parse.urlsplit(url)
        is_secure = parts.scheme == "https"
        connection = http.client.HTTPConnection(at or self.address or parts.hostname, parts.port or (443 if is_secure else 80), timeout=60)
        try:
            connection.connect()
            if is_secure:
                connection.sock = (self.tls or ssl.create_default_context()).wrap_socket(connection.sock, server_hostname=parts.hostname)
            cookies = self.cookie_header(parts.path)
            target = parts.path + (f"?{parts.query}" if parts.query else "")
            connection.request(method, target, body, {"host": parts.netloc, **({"cookie": cookies} if cookies else {}), **headers})
            response = connection.getresponse()
            answer = Answer(response.status, response.headers, response.read().decode(errors="replace"))
        finally:
            connection.close()
        for line in answer.cookies:
            self.keep(line)
        return answer

    def keep(self, line: str) -> None:
        pair, *others = [part.strip() for part in line.split(";")]
        name, _, value = pair.partition("=")
        attributes = {key.lower(): text for key, _, text in (other.partition("=") for other in others)}
        with self.lock:
            if attributes.get("max-age") == "0":
                self.cookies.pop((name, attributes.get("path", "/")), None)
            elif len(pair) <= COOKIE_BYTES_MAX:
                self.cookies[name, attributes.get("path", "/")] = value

    def open(self, url: str, at: str | None = None) -> Answer:
        return self.request("GET", url, NAVIGATION, at=at)

    def begin(self, url: str, provider: Provider, user: str, at: str | None = None) -> str:
        """Opens a page, and logs in at the provider. Returns the URL of the callback."""
        start = self.open(url, at)
        assert start.status == 302 and start.location.startswith(provider.issuer), start
        return provider.consent(user, start.location)

    def log_in(self, url: str, provider: Provider, user: str) -> Answer:
        """Returns the page at which the login ends."""
        back = self.open(self.begin(url, provider, user))
        assert back.status == 302, back
        return self.open(urllib.parse.urljoin(url, back.location))


class Provider:
    """Demands PKCE, and ends a login whose refresh token is used twice."""

    def __init__(self, address: str, callbacks: Sequence[str], port: int = 4593, token_seconds: int = 3600) -> None:
        self.address, self.port, self.callbacks, self.token_seconds = address, port, list(callbacks), token_seconds
        self.api: str = f"http://{address}:{port}/api"
        self.issuer: str = f"{self.api}/oidc"
        self.folder: pathlib.Path = pathlib.Path(tempfile.mkdtemp(prefix="mesh-provider-"))
        self.key_file: pathlib.Path = self.folder / "provider.key"
        self.sessions: dict[str, Browser] = {}
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Provider:
        try:
            self.prepare()
            self.start()
            self.configure()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    def prepare(self) -> None:
        # The package may be installed, or only unpacked.
        usr = pathlib.Path(shutil.which("glewlwyd")).resolve().parents[1]
        database = sqlite3.connect(self.folder / "provider.db")
        database.executescript((usr / SCHEMA).read_text())
        groups = json.dumps({"multiple": True, "read": True, "write": True})
        database.execute("UPDATE g_user_module_instance SET gumi_parameters = json_set(gumi_parameters, '$.data-format.groups', json(?))",
                         [groups])
        # By default each call of the token endpoint hashes the client's secret for a good part of a second.
        database.execute("""UPDATE g_client_module_instance SET gcmi_parameters = json_set(gcmi_parameters, '$."pbkdf2-iterations"', 100)""")
        database.commit()
        database.close()
        settings = {
            "bind_address": self.address, "external_url": f"http://{self.address}:{self.port}", "login_url": "login.html",
            "api_prefix": "api", "log_mode": "console", "log_level": "INFO", "admin_scope": "g_admin", "profile_scope": "g_profile",
            "hash_algorithm": "SHA512", "user_auth_scheme_module_path": f"{usr}/lib/glewlwyd/scheme",
            **{f"{kind}_module_path": f"{usr}/lib/glewlwyd/{kind}" for kind in ("user", "client", "plugin")},
        }
        lines = [f'{name}="{value}"' for name, value in settings.items()]
        lines += [f"port={self.port}", "cookie_secure=0", f'database = {{ type = "sqlite3"; path = "{self.folder}/provider.db"; }};']
        (self.folder / "provider.conf").write_text("\n".join(lines) + "\n")
        subprocess.run(["openssl", "genrsa", "-out", self.key_file, "2048"], check=True, capture_output=True)

    def start(self) -> None:
        with open(self.folder / "provider.log", "ab") as log:
            self.process = subprocess.Popen(["glewlwyd", "-c", self.folder / "provider.conf"], stdout=log, stderr=log)
        eventually(self.answers, "the provider listens", 60)

    def answers(self) -> bool:
        try:
            return Browser().request("GET", f"http://{self.address}:{self.port}/config").status == 200
        except OSError:
            return False

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def send(self, browser: Browser, method: str, path: str, body: object) -> None:
        answer = browser.request(method, f"{self.api}/{path}", {"content-type": "application/json"}, json.dumps(body))
        assert answer.status == 200, (path, answer, self.logs())

    def configure(self) -> None:
        public = subprocess.run(["openssl", "pkey", "-pubout", "-in", self.key_file], check=True, capture_output=True, text=True).stdout
        flows = {"code": True, "refresh": True, "token": False, "id-token": False, "none": False, "password": False, "client": False}
        parameters = {
            "iss": self.issuer, "subject-type": "public", "jwks-show": True, "oauth-as-iss-id": True,
            "jwt-type": "rsa", "jwt-key-size": "256", "key": self.key_file.read_text(), "cert": public,
            "code-duration": 600, "access-token-duration": self.token_seconds, "refresh-token-duration": 36000,
            "refresh-token-one-use": "always", "pkce-allowed": True, "pkce-required": True,
            "session-management-allowed": True, "session-cookie-name": "provider-session", "session-cookie-expiration": 36000,
            "front-channel-logout-allowed": True, "back-channel-logout-allowed": True, "email-claim": "mandatory",
            "claims": [{"name": "groups", "user-property": "groups", "type": "string", "mandatory": True}],
            **{f"auth-type-{flow}-enabled": is_on for flow, is_on in flows.items()},
        }
        admin = Browser()
        self.send(admin, "POST", "auth/", {"username": "admin", "password": "password"})
        self.send(admin, "POST", "mod/plugin/", {"module": "oidc", "name": "oidc", "display_name": "oidc", "parameters": parameters})
        self.send(admin, "POST", "client/", {
            "client_id": CLIENT_ID, "password": CLIENT_SECRET, "confidential": True, "enabled": True, "scope": [],
            "redirect_uri": self.callbacks, "authorization_type": ["code", "refresh_token"],
            "token_endpoint_auth_method": ["client_secret_basic"]})
        for name, groups in GROUPS.items():
            self.send(admin, "POST", "user/", {"username": name, "password": name, "email": f"{name}@door.test", "enabled": True,
                                               "scope": ["openid", "g_profile"], "groups": groups})

    def consent(self, user: str, url: str) -> str:
        """Does what the provider's page does. Returns where the provider sends the browser."""
        if user not in self.sessions:
            browser = Browser()
            self.send(browser, "POST", "auth/", {"username": user, "password": user})
            self.send(browser, "PUT", f"auth/grant/{CLIENT_ID}", {"scope": "openid"})
            self.sessions[user] = browser
        return self.sessions[user].request("GET", f"{url}&g_continue").location

    def objects(self, name: str, target: str, namespace: str = "default", oidc: str = "", provider: str = "") -> str:
        """A Secret and a SecurityPolicy, as YAML. `oidc` and `provider` are further fields of those mappings."""
        return f"""
---
{{apiVersion: v1, kind: Secret, metadata: {{name: {name}, namespace: {namespace}}}, stringData: {{client-secret: {CLIENT_SECRET}}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {{name: {name}, namespace: {namespace}}}
spec:
  targetRefs: [{target}]
  oidc: {{provider: {{issuer: "{self.issuer}", {provider}}}, clientID: {CLIENT_ID}, clientSecret: {{name: {name}}}, {oidc}}}
"""

    def logs(self) -> str:
        log = self.folder / "provider.log"
        return log.read_text(errors="replace")[-2000:] if log.exists() else ""
