"""Pairs of proxies with mutual TLS between them, and the call that users make: captured, under STRICT, with an ALLOW policy."""

from __future__ import annotations

import subprocess

from builds import Build
from peers import (HTTP, Envoy, HAProxy, Nginx, OursTwoHops, Peer, Rival, Site, envoy_cluster, envoy_manager, envoy_routes, envoy_type,
                   eventually, rivals)

FAR_PORT: int = 15008
CLIENT_USER: str = "nobody"
HTTP1: str = "HTTP/1.1"
HTTP2: str = "HTTP/2"
STRICT: str = """apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: { name: default, namespace: istio-system }
spec: { mtls: { mode: STRICT } }
---
"""
POLICY: str = """apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: { name: echo }
spec:
  selector: { matchLabels: { app: echo } }
  action: ALLOW
  rules:
  - from: [{ source: { principals: [cluster.local/ns/default/sa/caller] } }]
    to: [{ operation: { methods: [GET], paths: ["/bytes/*"] } }]
"""


class Direct(Peer):
    """No proxy: the latency that the others add to."""

    name: str = "direct"

    def __init__(self, site: Site) -> None:
        super().__init__(site, 0)

    def start(self) -> None:
        pass

    def target(self, work: str) -> tuple[str, int]:
        return self.site.origin, self.site.origin_port


class OursCaptured(OursTwoHops):
    """Client, nodes and origin have a network namespace, so that the peers do not pay for its connection tracking."""

    does: tuple[str, ...] = ()

    def __init__(self, site: Site, host: int, program: str, origin: list[str]) -> None:
        super().__init__(site, host, program)
        self.origin, self.service = origin, ""
        self.mesh.write_config("policies.yaml", STRICT + POLICY)

    def start(self) -> None:
        origin = self.mesh.spawn("origin", ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *self.origin])
        eventually(lambda: origin.poll() is not None or "listening" in self.mesh.log("origin"), "the origin listens")
        if origin.poll() is not None:
            raise RuntimeError("capture needs root")
        self.mesh.network = ["nsenter", f"--net=/proc/{origin.pid}/ns/net"]
        # The capability lets the user run a program below root's home.
        self.client = [*self.mesh.network, "setpriv", f"--reuid={CLIENT_USER}", "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
        super().start()
        self.service = eventually(lambda: self.resolve("echo"), "the service has an address")

    def run_workloads(self) -> None:
        here = ("--address", self.site.origin)
        self.mesh.run("echo", self.site.origin_port, None, node="n1", options=(*here, "--service-port", "9080", "--service-account", "echo"))
        self.mesh.run("caller", self.site.origin_port, None, node="n0",
                      options=("--address", "127.0.0.1", "--service-account", "caller", "--capture", "host", "--user", CLIENT_USER))

    def resolve(self, service: str) -> str:
        """As the captured client does, whose queries the node answers."""
        query = [*self.client, "dig", "+short", "+time=1", "+tries=1", "@127.0.0.1", f"{service}.default.svc.cluster.local"]
        done = subprocess.run(query, capture_output=True, text=True)
        return done.stdout.strip() if done.returncode == 0 else ""

    def target(self, work: str) -> tuple[str, int]:
        return self.service, 9080


class Pair(Rival):
    """With `policy`, the far proxy checks the caller's name, the method and the path, and tells the origin who calls."""

    does: tuple[str, ...] = ("mesh",)
    modes: tuple[str, ...] = (HTTP2, HTTP1)

    def __init__(self, site: Site, host: int, build: Build, mode: str, policy: bool) -> None:
        super().__init__(site, host, build, mode)
        self.http2, self.policy = mode == HTTP2, policy
        self.alpn = "h2" if self.http2 else "http/1.1"


class HAProxyPair(Pair, HAProxy):
    def start(self) -> None:
        site, far = self.site, f"{self.address}:{FAR_PORT}"
        tls = f"ssl crt {site.path('pair.pem')} ca-file {site.path('ca.pem')} verify required ssl-min-ver TLSv1.3 alpn {self.alpn}"
        policy = """http-request deny unless { ssl_c_s_dn(CN) -m str bench.example } { method GET } { path_beg /bytes/ }
  http-request set-header x-forwarded-client-cert Subject=%[ssl_c_s_dn]""" if self.policy else ""
        sides = {
            "far": (f"bind {far} {tls}\n  {policy}", f"{site.origin}:{site.origin_port}"),
            "near": (f"bind {self.address}:{HTTP}\n  {self.headers}", f"{far} {tls} sni str(bench.example)"),
        }
        for side, (front, server) in sides.items():
            text = self.frame() + f"frontend web\n  {front}\n  default_backend next\nbackend next\n  http-reuse always\n  server a {server}\n"
            self.spawn(side, [self.program, "-db", "-f", self.write(f"{side}.cfg", text)])


class NginxPair(Pair, Nginx):
    # nginx multiplexes no requests to an upstream.
    modes: tuple[str, ...] = (HTTP1,)

    def start(self) -> None:
        site, far = self.site, f"{self.address}:{FAR_PORT}"
        kept = "keepalive 2048; keepalive_requests 1000000000; keepalive_timeout 3600;"
        own = f"ssl_certificate {site.path('leaf.pem')}; PREFIXssl_certificate_key {site.path('leaf.key')}; PREFIXssl_protocols TLSv1.3;"
        check = """if ($ssl_client_s_dn != "CN=bench.example") { return 403; } if ($request_method != GET) { return 403; }
      proxy_set_header X-Forwarded-Client-Cert Subject=$ssl_client_s_dn;""" if self.policy else ""
        sides = {
            "far": f"""upstream next {{ server {site.origin}:{site.origin_port}; {kept} }}
  server {{ listen {far} ssl backlog=4096; {own.replace("PREFIX", "")} ssl_client_certificate {site.path("ca.pem")}; ssl_verify_client on;
    location /bytes/ {{ {check} proxy_pass http://next; proxy_http_version 1.1; proxy_set_header Connection ''; proxy_set_header Host $host; }} }}""",
            "near": f"""upstream next {{ server {far}; {kept} }}
  server {{ listen {self.address}:{HTTP} backlog=4096; proxy_{own.replace("PREFIX", "proxy_")} proxy_ssl_verify on;
    proxy_ssl_trusted_certificate {site.path("ca.pem")}; proxy_ssl_name bench.example; {self.forward("next", "https")} }}""",
        }
        for side, http in sides.items():
            self.spawn(side, [self.program, "-p", site.directory, "-c", self.write(f"{side}.conf", self.frame(http, side))])


class EnvoyPair(Pair, Envoy):
    def start(self) -> None:
        inbound = envoy_manager(envoy_routes("origin"), "far", [self.rbac()] if self.policy else [])
        if self.policy:
            inbound["typed_config"].update(forward_client_cert_details="APPEND_FORWARD", set_current_client_cert_details={"subject": True})
        self.run("far", {"listeners": [self.listener(FAR_PORT, inbound, self.tls("Downstream", mutual=True, alpn=self.alpn))],
                         "clusters": [envoy_cluster("origin", [(self.site.origin, self.site.origin_port)])]})
        far = envoy_cluster("far", [(self.address, FAR_PORT)], http2=self.http2, tls=self.tls("Upstream", mutual=True, alpn=self.alpn))
        self.run("near", {"listeners": [self.listener(HTTP, envoy_manager(envoy_routes("far"), "near"))], "clusters": [far]})

    def rbac(self) -> dict[str, object]:
        rules = [{"header": {"name": ":method", "string_match": {"exact": "GET"}}}, {"url_path": {"path": {"prefix": "/bytes/"}}}]
        policy = {"permissions": [{"and_rules": {"rules": rules}}],
                  "principals": [{"authenticated": {"principal_name": {"exact": "bench.example"}}}]}
        return {"name": "envoy.filters.http.rbac",
                "typed_config": envoy_type("extensions.filters.http.rbac.v3.RBAC", rules={"action": "ALLOW", "policies": {"echo": policy}})}


def pairs(site: Site, policy: bool) -> list[Rival]:
    return rivals(site, NginxPair, HAProxyPair, EnvoyPair, policy=policy)
