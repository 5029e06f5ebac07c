"""The gateway of guard_lab with hosts of `expose`. Their certificate is made here, so no authority has to run."""

from __future__ import annotations

import contextlib
import http.client
import itertools
import pathlib
import ssl
from collections.abc import Iterable, Mapping

import needs
from guard_lab import ISTIO_PORT, GuardLab, Response, for_team, made, password, users

SECURE_PORT: int = 8443
INSIDE: str = "127.0.2.5"
OUTSIDE: str = "127.0.3.5"
HOSTS: tuple[str, ...] = ("a.apps.test", "b.apps.test")
PATHS: tuple[str, ...] = ("/", "/admin", "/admin/api/x", "/files/x", "/files/admin")
KINDS: str = ("gtw,gateway,httproute,vs,certificate,serviceentry,securitypolicy,authorizationpolicy,envoyfilter,backendtrafficpolicy,"
              "referencegrant")
ISSUER: dict = {"apiVersion": "cert-manager.io/v1", "kind": "ClusterIssuer", "metadata": {"name": "away"},
                "spec": {"acme": {"server": "https://127.0.0.1:9/", "privateKeySecretRef": {"name": "away"}, "solvers": [{"http01": {}}]}}}
# The server name of the handshake (None: no TLS), the host, the path, the client's address and its user.
Probe = tuple["str | None", str, str, str, str]


def name_of(host: str) -> str:
    return host.replace(".", "-")


def wildcard_of_team() -> dict:
    listener = {**for_team("*.apps.test"), "port": SECURE_PORT, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "wild"}]}}
    return made("APIGateway", "default/wild", {"gatewayClassName": "istio", "listeners": [listener]})


class ExposeLab(GuardLab):
    def open(self) -> None:
        needs.programs("openssl")
        super().open()
        self.tls: dict[str, str] = self.certificate("*.apps.test")
        self.trust: ssl.SSLContext = ssl.create_default_context(cadata=self.tls["tls.crt"])
        for user in ("boss", "lee"):
            pathlib.Path(self.directory, user).write_text(users("default/any", user)["stringData"][".htpasswd"])
        self.apply(ISSUER, *self.secrets())

    def certificate(self, name: str) -> dict[str, str]:
        self.make_certificate("tls", "/CN=door", f"subjectAltName=DNS:{name}")
        return {file: pathlib.Path(self.directory, file).read_text() for file in ("tls.crt", "tls.key")}

    def secrets(self) -> list[dict]:
        names = ["wild", *(f"{name_of(host)}-tls" for host in (*HOSTS, "c.apps.test", "www.apps.test"))]
        return [{**made("Secret", f"{namespace}/{name}"), "stringData": self.tls} for namespace in ("default", "istio-system") for name in names]

    def expose(self, line: str) -> tuple[int, str]:
        ports = [] if "--remove" in line else ["--no-wait", "--http-port", str(ISTIO_PORT), "--https-port", str(SECURE_PORT)]
        return self.outcome("expose", *line.split(), *ports)

    def clear(self) -> None:
        if stored := self.json("get", KINDS, "-A")["items"]:
            self.delete(*stored)
        self.command("delete", "--ignore-not-found", *(f"secret/{name_of(host)}.{use}" for host in HOSTS for use in ("passwords", "client")))
        self.apply(*self.secrets())

    def ask(self, server: str | None, host: str, path: str = "/", source: str = INSIDE, user: str = "boss",
            headers: Mapping[str, str] = {}) -> Response:
        """The status is 0 where the port is closed or the handshake fails."""
        port = SECURE_PORT if server else ISTIO_PORT
        with contextlib.closing(http.client.HTTPConnection(self.address, port, timeout=60, source_address=(source, 0))) as client:
            try:
                client.connect()
                if server:
                    client.sock = self.trust.wrap_socket(client.sock, server_hostname=server)
                client.request("GET", path, headers={"host": host, **password(user), **headers})
                answer = client.getresponse()
            except (ConnectionError, ssl.SSLError):
                return Response(0, [], "")
            return Response(answer.status, [(name.lower(), value) for name, value in answer.getheaders()], answer.read().decode(errors="replace"))

    def survey(self, hosts: Iterable[str] = HOSTS) -> dict[Probe, tuple[int, str | None, str | None]]:
        """The status of each request, with the application and the path that it reaches."""
        probes = []
        for host in hosts:
            probes += [(host, host, path, *client) for path, client in itertools.product(PATHS, [(INSIDE, "boss"), (INSIDE, "lee"), (OUTSIDE, "boss")])]
            probes += [(None, host, "/files/x", INSIDE, "boss"), ("other.apps.test", host, "/", OUTSIDE, "lee")]
        found = {}
        for probe in probes:
            response = self.ask(*probe)
            echo = response.echo or {}
            found[probe] = response.status, echo.get("application"), echo.get("path")
        return found
