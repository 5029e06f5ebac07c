"""The call that databases make: opaque TCP through two proxies with mutual TLS, of which the far one checks who calls."""

from __future__ import annotations

from pairs import FAR_PORT, STRICT, OursCaptured
from peers import HTTP, TCP, Envoy, HAProxy, Rival, Site, envoy_cluster, envoy_type, eventually, rivals

LARGE_BUFFERS: str = "large buffers"
REDIS: int = 6379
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


def redis_command(site: Site) -> list[str]:
    return ["taskset", "-c", "1", "redis-server", "--bind", site.origin, "--port", str(site.redis_port), "--save", "", "--protected-mode", "no"]


class OursCapturedTCP(OursCaptured):
    def __init__(self, site: Site, host: int, program: str, origin: list[str]) -> None:
        super().__init__(site, host, program, origin)
        self.addresses: dict[str, str] = {}
        self.mesh.write_config("bench.yaml", "".join(SERVICE.replace("NAME", name) for name in ("echo", "sink", "redis")))
        self.mesh.write_config("policies.yaml", STRICT + POLICY)

    def start(self) -> None:
        super().start()
        self.mesh.spawn("redis-server", [*self.mesh.network, *redis_command(self.site)])
        for work, name in (("tcp", "sink"), ("redis", "redis")):
            self.addresses[work] = eventually(lambda: self.resolve(name), f"{name} has an address")

    def run_workloads(self) -> None:
        for name, port in (("sink", self.site.sink_port), ("redis", self.site.redis_port)):
            self.mesh.run(name, port, None, node="n1", options=("--address", self.site.origin, "--service-port", "9080"))
        super().run_workloads()

    def target(self, work: str) -> tuple[str, int]:
        return self.addresses.get(work, self.service), 9080


class TCPPair(Rival):
    does: tuple[str, ...] = ("mesh", "tcp")

    def ways(self) -> list[tuple[int, int, int]]:
        """The ports of the near proxy, the far proxy and the server."""
        return [(HTTP, FAR_PORT, self.site.origin_port), (TCP, FAR_PORT + 1, self.site.sink_port), (REDIS, FAR_PORT + 2, self.site.redis_port)]

    def target(self, work: str) -> tuple[str, int]:
        return (self.address, REDIS) if work == "redis" else super().target(work)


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
