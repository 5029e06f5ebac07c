"""Three proxies with the same routes and limits. Load/peers.py tunes its rivals, whereas these keep their defaults."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
from typing import NamedTuple

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "Load"))
import peers  # noqa: E402
from peers import HTTP, TCP, TLS, envoy_address, envoy_type  # noqa: E402

FILES: int = 4096
LIMITED: list[str] = ["prlimit", f"--nofile={FILES}"]
HEALTHY, NEIGHBOUR = "healthy.bench", "neighbour.bench"


class Site(peers.Site):
    def __init__(self, directory: str) -> None:
        super().__init__(directory, "127.0.9", 9000)
        self.neighbour_port, self.flood_port = self.origin_port + 1, self.origin_port + 2

    def make_certificates(self) -> None:
        """RSA, which costs a server far more than its client, so that one core of clients can keep a proxy busy."""
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "leaf.key", "-out", "leaf.pem", "-days", "2",
                        "-subj", f"/CN={NEIGHBOUR}"], check=True, capture_output=True, cwd=self.directory)
        pathlib.Path(self.path("pair.pem")).write_text("".join(pathlib.Path(self.path(name)).read_text() for name in ("leaf.pem", "leaf.key")))


class Setup(NamedTuple):
    megabytes: int | None = None
    health_command: str | None = None


class Change(NamedTuple):
    """What is added to the first configuration: services by name with their addresses, and routes of the neighbour."""

    services: dict[str, list[str]] = {}
    expressions: list[str] = []


class Proxy(peers.Peer):
    """`rendered` does a change's work that is not the proxy's, before the measurement. `submit` hands the result over."""

    has_health_commands: bool = True

    def has_crashed(self) -> bool:
        return self.processes[0].poll() is not None

    def stop(self) -> None:
        """A graceful end would wait for the neighbour's calls."""
        for pid in self.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for process in self.processes:
            process.wait()

    def pids(self) -> set[int]:
        self.processes = [process for process in self.processes if process.poll() is None]
        return super().pids()


class Ours(Proxy):
    name = "mesh-node"

    def __init__(self, site: Site, program: str) -> None:
        super().__init__(site, 1)
        self.mesh = peers.BenchMesh(program, site, 1, 1)
        self.mesh.network = LIMITED

    def start(self, setup: Setup) -> None:
        site, mesh = self.site, self.mesh
        if setup.megabytes:
            mesh.configure(limits={"memoryMegabytes": setup.megabytes})
        files = f"serverCertificate: {site.path('leaf.pem')}, privateKey: {site.path('leaf.key')}"
        mesh.write_config("bench.yaml", peers.gateway([
            f"{{ port: {{ number: {HTTP}, name: http, protocol: HTTP }}, hosts: ['*'] }}",
            f"{{ port: {{ number: {TCP}, name: tcp, protocol: TCP }}, hosts: ['*'] }}",
            f"{{ port: {{ number: {TLS}, name: https, protocol: HTTPS }}, hosts: ['*'], tls: {{ mode: SIMPLE, {files} }} }}",
        ]) + peers.VIRTUAL_SERVICE.format(name="healthy", host=HEALTHY, target="healthy", port=site.origin_port)
            + self.routes("flood", "*", tcp=[{"match": [{"port": TCP}], "route": [{"destination": {"host": "flood"}}]}]) + self.rendered(Change()))
        try:
            mesh.start()
            here = ("--address", site.origin)
            check = ("--health-exec", setup.health_command) if setup.health_command else ()
            mesh.run("healthy", site.origin_port, None, node="n0", options=here)
            mesh.run("neighbour", site.neighbour_port, None, node="n0", options=(*here, *check))
            mesh.run("flood", site.flood_port, None, node="n0", options=(*here, "--protocol", "tcp"))
        finally:
            self.processes = list(mesh.processes.values())

    @staticmethod
    def routes(name: str, host: str, **routes: list[dict]) -> str:
        return json.dumps({"apiVersion": "networking.istio.io/v1", "kind": "VirtualService", "metadata": {"name": name},
                           "spec": {"hosts": [host], "gateways": ["entrance"], **routes}}) + "\n---\n"

    def rendered(self, change: Change) -> str:
        route = {"route": [{"destination": {"host": "neighbour"}}]}
        text = self.routes("neighbour", NEIGHBOUR, http=[*({"match": [{"uri": {"regex": one}}], **route} for one in change.expressions), route])
        for name, addresses in change.services.items():
            endpoints = ", ".join(f"{{ address: {address}, ports: {{ http: {self.site.neighbour_port} }} }}" for address in addresses)
            text += peers.SERVICE_ENTRY.format(name=name, host=f"{name}.bench", port=80, protocol="http", upper="HTTP", endpoints=endpoints)
            text += peers.VIRTUAL_SERVICE.format(name=name, host=f"{name}.bench", target=f"{name}.bench", port=80)
        return text

    def submit(self, rendered: str) -> None:
        self.mesh.attempt("apply", "-f", "-", node="n0", stdin=rendered)


class HAProxy(Proxy, peers.Rival):
    name, command = "HAProxy", "haproxy"

    def start(self, setup: Setup) -> None:
        self.setup = setup
        memory = ["-m", str(setup.megabytes)] if setup.megabytes else []
        self.spawn("run", [*LIMITED, self.program, "-W", "-db", *memory, "-f", self.write("cfg", self.rendered(Change()))])

    def rendered(self, change: Change) -> str:
        site, command = self.site, self.setup.health_command
        # HAProxy has no default timeouts. These are those of Debian's package.
        lines = ["global", "nbthread 1", *(["external-check", "insecure-fork-wanted"] if command else []),
                 "defaults", "mode http", "timeout connect 5s", "timeout client 50s", "timeout server 50s",
                 "frontend web", f"bind {self.address}:{HTTP}", f"bind {self.address}:{TLS} ssl crt {site.path('pair.pem')}",
                 *(f"use_backend {NEIGHBOUR} if {{ hdr(host) {NEIGHBOUR} }} {{ path_reg '{one}' }}" for one in change.expressions),
                 "use_backend %[req.hdr(host),lower]",
                 "listen flood", "mode tcp", f"bind {self.address}:{TCP}", f"server a {site.origin}:{site.flood_port}",
                 f"backend {HEALTHY}", f"server a {site.origin}:{site.origin_port}",
                 f"backend {NEIGHBOUR}", f"server a {site.origin}:{site.neighbour_port} {'check inter 1s' if command else ''}",
                 *(["option external-check", f"external-check command {command}"] if command else [])]
        for name, addresses in change.services.items():
            lines += [f"backend {name}.bench", *(f"server {address} {address}:{site.neighbour_port}" for address in addresses)]
        return "\n".join([*lines, ""])

    def submit(self, rendered: str) -> None:
        os.replace(self.write("next", rendered), self.path("cfg"))
        os.kill(self.processes[0].pid, signal.SIGUSR2)


class Envoy(Proxy, peers.Rival):
    name, command, version_option = "Envoy", "envoy", "--version"
    has_health_commands = False

    def start(self, setup: Setup) -> None:
        site = self.site
        self.submit(self.rendered(Change()))
        router = {"name": "router", "typed_config": envoy_type("extensions.filters.http.router.v3.Router")}
        web = envoy_type("extensions.filters.network.http_connection_manager.v3.HttpConnectionManager", stat_prefix="web", http_filters=[router],
                         rds={"route_config_name": "web", "config_source": {"path_config_source": {"path": self.path("routes.json")}}})
        flood = envoy_type("extensions.filters.network.tcp_proxy.v3.TcpProxy", stat_prefix="flood", cluster="flood")
        files = {"certificate_chain": {"filename": site.path("leaf.pem")}, "private_key": {"filename": site.path("leaf.key")}}
        tls = envoy_type("extensions.transport_sockets.tls.v3.DownstreamTlsContext", common_tls_context={"tls_certificates": [files]})
        listeners = [{"address": envoy_address(self.address, port), "filter_chains": [{"filters": [{"name": "only", "typed_config": kind}], **more}]}
                     for port, kind, more in ((HTTP, web, {}), (TCP, flood, {}), (TLS, web, {"transport_socket": {"name": "tls", "typed_config": tls}}))]
        bootstrap = {"node": {"id": "bench", "cluster": "bench"}, "static_resources": {"listeners": listeners},
                     "dynamic_resources": {"cds_config": {"path_config_source": {"path": self.path("clusters.json")}}},
                     **({"overload_manager": self.overload_manager(setup.megabytes)} if setup.megabytes else {})}
        self.spawn("run", [*LIMITED, self.program, "-c", self.write("start.json", json.dumps(bootstrap)), "--concurrency", "1",
                           "--disable-hot-restart", "-l", "error"])

    @staticmethod
    def overload_manager(megabytes: int) -> dict:
        heap = "envoy.resource_monitors.fixed_heap"
        limit = envoy_type("extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig", max_heap_size_bytes=megabytes << 20)
        return {"refresh_interval": "0.25s", "resource_monitors": [{"name": heap, "typed_config": limit}],
                "actions": [{"name": f"envoy.overload_actions.{action}", "triggers": [{"name": heap, "threshold": {"value": share}}]}
                            for action, share in (("shrink_heap", 0.95), ("stop_accepting_requests", 0.98))]}

    def rendered(self, change: Change) -> dict[str, str]:
        site = self.site
        endpoints = {HEALTHY: [(site.origin, site.origin_port)], NEIGHBOUR: [(site.origin, site.neighbour_port)],
                     **{f"{name}.bench": [(address, site.neighbour_port) for address in addresses] for name, addresses in change.services.items()}}
        clusters = [envoy_type("config.cluster.v3.Cluster", name=name, load_assignment=peers.envoy_cluster(name, own)["load_assignment"])
                    for name, own in {**endpoints, "flood": [(site.origin, site.flood_port)]}.items()]
        matches = {NEIGHBOUR: [{"safe_regex": {"regex": one}} for one in change.expressions]}
        hosts = [{"name": name, "domains": [name],
                  "routes": [{"match": match, "route": {"cluster": name}} for match in [*matches.get(name, []), {"prefix": "/"}]]} for name in endpoints]
        routes = [envoy_type("config.route.v3.RouteConfiguration", name="web", virtual_hosts=hosts)]
        return {"clusters.json": json.dumps({"resources": clusters}), "routes.json": json.dumps({"resources": routes})}

    def submit(self, rendered: dict[str, str]) -> None:
        """Envoy reloads a file when another is moved to its place."""
        for name, text in rendered.items():
            os.replace(self.write("next", text), self.path(name))
