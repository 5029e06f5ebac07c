"""The call that databases make: opaque TCP through two proxies with mutual TLS, of which the far one checks who calls."""

from __future__ import annotations

from pairs import FAR_PORT, STRICT, OursCaptured
from peers import HTTP, TCP, Envoy, HAProxy, Rival, Site, envoy_cluster, envoy_type, eventually, rivals

LARGE_BUFFERS: str = "large buffers"
SERVICE: str = """---
apiVersion: v1
kind: Service
metadata: { name: NAME }
spec:
  selector: { app: NAME }
  ports: [{ name: tcp, port: 9080 }]
"""
POLICY: str = """apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: { name: callers }
spec:
  action: ALLOW
  rules: [{ from: [{ source: { principals: [cluster.local/ns/default/sa/caller] } }] }]
"""


class OursCapturedTCP(OursCaptured):
    def __init__(self, site: Site, host: int, program: str, origin: list[str]) -> None:
        super().__init__(site, host, program, origin)
        self.sink: str = ""
        self.mesh.write_config("bench.yaml", SERVICE.replace("NAME", "echo") + SERVICE.replace("NAME", "sink"))
        self.mesh.write_config("policies.yaml", STRICT + POLICY)

    def start(self) -> None:
        super().start()
        self.sink = eventually(lambda: self.resolve("sink"), "the sink has an address")

    def run_workloads(self) -> None:
        self.mesh.run("sink", self.site.sink_port, None, node="n1", options=("--address", self.site.origin, "--service-port", "9080"))
        super().run_workloads()

    def target(self, work: str) -> tuple[str, int]:
        return self.sink if work == "tcp" else self.service, 9080


class TCPPair(Rival):
    does: tuple[str, ...] = ("mesh", "tcp")

    def ways(self) -> list[tuple[int, int, int]]:
        """The ports of the near proxy, the far proxy and the server."""
        return [(HTTP, FAR_PORT, self.site.origin_port), (TCP, FAR_PORT + 1, self.site.sink_port)]


class HAProxyTCPPair(TCPPair, HAProxy):
    modes: tuple[str, ...] = ("", LARGE_BUFFERS)

    def start(self) -> None:
        site, here = self.site, self.address
        tls = f"ssl crt {site.path('pair.pem')} ca-file {site.path('ca.pem')} verify required ssl-min-ver TLSv1.3"
        policy = "tcp-request session reject unless { ssl_c_s_dn(CN) -m str bench.example }"
        buffers = "global\n  tune.bufsize 131072\n" if self.mode == LARGE_BUFFERS else ""
        sides = dict.fromkeys(("far", "near"), buffers + self.frame())
        for near, far, server in self.ways():
            sides["far"] += f"listen to{server}\n  mode tcp\n  bind {here}:{far} {tls}\n  {policy}\n  server a {site.origin}:{server}\n"
            sides["near"] += f"listen to{server}\n  mode tcp\n  bind {here}:{near}\n  server a {here}:{far} {tls} sni str(bench.example)\n"
        for side, text in sides.items():
            self.spawn(side, [self.program, "-db", "-f", self.write(f"{side}.cfg", text)])


class EnvoyTCPPair(TCPPair, Envoy):
    def start(self) -> None:
        policy = {"permissions": [{"any": True}], "principals": [{"authenticated": {"principal_name": {"exact": "bench.example"}}}]}
        rbac = envoy_type("extensions.filters.network.rbac.v3.RBAC", stat_prefix="callers", rules={"policies": {"callers": policy}})
        sides = {side: {"listeners": [], "clusters": []} for side in ("far", "near")}
        for near, far, server in self.ways():
            name = f"to{server}"
            proxy = {"name": "envoy.filters.network.tcp_proxy",
                     "typed_config": envoy_type("extensions.filters.network.tcp_proxy.v3.TcpProxy", stat_prefix=name, cluster=name)}
            guarded = self.listener(far, {"name": "envoy.filters.network.rbac", "typed_config": rbac}, self.tls("Downstream", mutual=True))
            guarded["filter_chains"][0]["filters"].append(proxy)
            sides["far"]["listeners"].append(guarded)
            sides["far"]["clusters"].append(envoy_cluster(name, [(self.site.origin, server)]))
            sides["near"]["listeners"].append(self.listener(near, proxy))
            sides["near"]["clusters"].append(envoy_cluster(name, [(self.address, far)], tls=self.tls("Upstream", mutual=True)))
        for side, resources in sides.items():
            self.run(side, resources)


def tcp_pairs(site: Site) -> list[Rival]:
    return rivals(site, HAProxyTCPPair, EnvoyTCPPair)
