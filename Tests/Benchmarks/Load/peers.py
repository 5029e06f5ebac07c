"""The proxies that are measured: each does the same work, on one worker thread, with metrics as it has them."""

import grp
import json
import os
import pwd
import re
import shutil
import signal
import socket
import subprocess
import sys

from builds import Build, builds

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../Processes/harness"))
from mesh import PERMISSIONS, Mesh, eventually  # noqa: E402, F401
from process_costs import cpu_seconds_once_quiet, private_bytes, resident_bytes  # noqa: E402
from required_tools import require  # noqa: E402

HTTP, GRPC, TCP, TLS = 8080, 8082, 8084, 8443
CLOSED_BY = 20
SPLICE, UNBUFFERED = "splice", "unbuffered"
# These modes differ from the default only where bodies are long.
BULK_MODES = (SPLICE, UNBUFFERED)


class Site:
    """Addresses, certificates and directories of one run."""

    def __init__(self, directory, network, origin_port):
        require("openssl", "taskset")
        self.directory, self.network = directory, network
        self.origin = f"{network}.200"
        self.origin_port, self.sink_port = origin_port, origin_port + 1
        self.redis_port = origin_port + 2
        self.scale_services, self.scale_endpoints = 1000, 10
        self.make_certificates()

    def address(self, host):
        return f"{self.network}.{host}"

    def path(self, name):
        return os.path.join(self.directory, name)

    def endpoint(self, service, index):
        """Ten thousand different addresses, which are all the origin's."""
        number = service * self.scale_endpoints + index
        return f"127.{100 + number // 62500}.{number // 250 % 250}.{number % 250 + 1}"

    def make_certificates(self):
        """One authority, and one leaf that is server and client."""
        def openssl(*arguments):
            subprocess.run(["openssl", *arguments], check=True, capture_output=True, cwd=self.directory)
        new_key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
        openssl("req", "-x509", *new_key, "-keyout", "ca.key", "-out", "ca.pem", "-days", "2", "-subj", "/CN=bench")
        openssl("req", *new_key, "-keyout", "leaf.key", "-out", "leaf.csr", "-subj", "/CN=bench.example")
        with open(self.path("leaf.ext"), "w") as out:
            out.write("subjectAltName=DNS:bench.example\n")
        openssl("x509", "-req", "-in", "leaf.csr", "-CA", "ca.pem", "-CAkey", "ca.key", "-CAcreateserial",
                "-out", "leaf.pem", "-days", "2", "-extfile", "leaf.ext")
        with open(self.path("pair.pem"), "w") as out:
            for name in ("leaf.pem", "leaf.key"):
                out.write(open(self.path(name)).read())


class Peer:
    """A proxy, perhaps of several processes; `does` names the work it can do."""

    name = mode = ""
    does = ()
    # Stands before the command of its load.
    client = ()

    def __init__(self, site, host):
        self.site, self.address, self.processes = site, site.address(host), []

    def path(self, name: str) -> str:
        return self.site.path(re.sub(r"[ ,/]+", "-", f"{self.name}-{name}"))

    def spawn(self, name, arguments):
        log = open(self.path(f"{name}.log"), "ab")
        process = subprocess.Popen(["taskset", "-c", "0", *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                   cwd=self.site.directory)
        self.processes.append(process)
        return process

    def write(self, name, text):
        path = self.path(name)
        with open(path, "w") as out:
            out.write(text)
        return path

    def target(self, work):
        return {"http": (self.address, HTTP), "http2": (self.address, HTTP), "grpc": (self.address, GRPC),
                "tcp": (self.address, TCP), "tls": (self.address, TLS), "mesh": (self.address, HTTP)}[work]

    def stop(self):
        for process in self.processes:
            process.send_signal(signal.SIGTERM)
        for process in self.processes:
            try:
                process.wait(CLOSED_BY)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        self.processes = []

    def pids(self):
        """Its processes and their children."""
        roots, all_pids = [process.pid for process in self.processes], set()
        parents = {}
        for entry in os.listdir("/proc"):
            if entry.isdigit():
                try:
                    parents.setdefault(int(stat_fields(entry)[1]), []).append(int(entry))
                except (FileNotFoundError, ProcessLookupError):
                    pass
        while roots:
            pid = roots.pop()
            all_pids.add(pid)
            roots += parents.get(pid, [])
        return all_pids

    def cpu_seconds(self) -> float:
        return cpu_seconds_once_quiet(self.pids())

    def accepted_connections(self) -> int:
        """Those of every program in its network namespace."""
        with open(f"/proc/{self.processes[0].pid}/net/snmp") as counters:
            names, values = (line.split() for line in counters if line.startswith("Tcp:"))
        return int(values[names.index("PassiveOpens")])

    def resident_bytes(self):
        return sum(map(resident_bytes, self.pids()))

    def private_bytes(self):
        return sum(map(private_bytes, self.pids()))


class Rival(Peer):
    """One version of another proxy, in one of its modes."""

    command: str = ""
    version_option: str = "-v"
    modes: tuple[str, ...] = ("",)

    def __init__(self, site: Site, host: int, build: Build, mode: str) -> None:
        super().__init__(site, host)
        self.program, self.mode = build.program, mode
        self.name = f"{self.name} {build.version}" + (f", {mode}" if mode else "")

    @classmethod
    def builds(cls) -> list[Build]:
        return builds(cls.command, cls.version_option)


def rivals(site: Site, *kinds: type[Rival], **options: bool) -> list[Rival]:
    """Every installed version of each kind, in every mode."""
    variants = [(kind, build, mode) for kind in kinds for build in kind.builds() for mode in kind.modes]
    return [kind(site, host, build, mode, **options) for host, (kind, build, mode) in enumerate(variants, 101)]


def stat_fields(pid):
    """/proc/PID/stat from the state on, so that index 1 is the parent."""
    with open(f"/proc/{pid}/stat") as stat:
        return stat.read().rsplit(")", 1)[1].split()


# MARK: mesh-node


class BenchMesh(Mesh):
    def __init__(self, program, site, first_host, nodes, workers=1, cores="0"):
        super().__init__(program, nodes=nodes, start_options=("--threads", str(workers)))
        self.cores, self.network = cores, []
        shutil.rmtree(self.directory)
        self.directory = site.path(f"mesh-{first_host}")
        os.makedirs(f"{self.directory}/seed")
        self.addresses = {f"n{i}": site.address(first_host + i) for i in range(nodes)}
        file = {"cluster": "bench", "config": ["seed"], "accessLog": "off", **PERMISSIONS,
                "nodes": [{"name": name, "address": address, "locality": f"local/{name}", "gateway": name == "n0"}
                          for name, address in self.addresses.items()]}
        with open(self.cluster_file, "w") as out:
            json.dump(file, out)

    def prefix(self, node):
        return [*self.network, "taskset", "-c", self.cores]


SERVICE_ENTRY = """apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {{ name: {name} }}
spec:
  hosts: [{host}]
  location: MESH_EXTERNAL
  resolution: STATIC
  ports: [{{ number: {port}, name: {protocol}, protocol: {upper} }}]
  endpoints: [{endpoints}]
---
"""
VIRTUAL_SERVICE = """apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{ name: {name} }}
spec:
  hosts: ["{host}"]
  gateways: [entrance]
  http:
    - match: [{{ uri: {{ prefix: / }} }}]
      route: [{{ destination: {{ host: {target}, port: {{ number: {port} }} }} }}]
---
"""


def gateway(servers):
    return ("apiVersion: networking.istio.io/v1\nkind: Gateway\nmetadata: { name: entrance }\nspec:\n"
            "  selector: { istio: ingressgateway }\n  servers:\n" + "".join(f"    - {server}\n" for server in servers) + "---\n")


class Ours(Peer):
    name = "mesh-node"
    does = ("http", "http2", "grpc", "tcp", "tls")

    def __init__(self, site, host, program):
        super().__init__(site, host)
        self.mesh = BenchMesh(program, site, host, 1)
        self.mesh.write_config("bench.yaml", self.configuration())

    def configuration(self):
        site = self.site
        files = f"serverCertificate: {site.path('leaf.pem')}, privateKey: {site.path('leaf.key')}"
        text = gateway([
            f"{{ port: {{ number: {HTTP}, name: http, protocol: HTTP }}, hosts: ['*'] }}",
            f"{{ port: {{ number: {GRPC}, name: grpc, protocol: GRPC }}, hosts: ['*'] }}",
            f"{{ port: {{ number: {TCP}, name: tcp, protocol: TCP }}, hosts: ['*'] }}",
            f"{{ port: {{ number: {TLS}, name: https, protocol: HTTPS }}, hosts: ['*'], tls: {{ mode: SIMPLE, {files} }} }}",
        ])
        for name, protocol, number, port in (("origin", "http", 80, site.origin_port), ("calls", "grpc", 81, site.origin_port),
                                             ("sink", "tcp", 82, site.sink_port)):
            endpoints = f"{{ address: {site.origin}, ports: {{ {protocol}: {port} }} }}"
            text += SERVICE_ENTRY.format(name=name, host=f"{name}.bench", port=number, protocol=protocol,
                                         upper=protocol.upper(), endpoints=endpoints)
        text += VIRTUAL_SERVICE.format(name="entrance", host="*", target="origin.bench", port=80).replace(
            "    - match: [{ uri: { prefix: / } }]\n",
            f"    - match: [{{ port: {GRPC} }}]\n      route: [{{ destination: {{ host: calls.bench, port: {{ number: 81 }} }} }}]\n"
            "    - match: [{ uri: { prefix: / } }]\n")
        text = text.rstrip("-\n") + (
            f"\n  tcp:\n    - match: [{{ port: {TCP} }}]\n"
            "      route: [{ destination: { host: sink.bench, port: { number: 82 } } }]\n---\n")
        return text

    def start(self):
        self.mesh.start()
        self.processes = [self.mesh.processes["n0"]]

    def stop(self):
        self.mesh.__exit__()
        self.processes = []


class OursOnCores(Ours):
    """So many workers, free to use all cores."""

    does = ("http",)

    def __init__(self, site, host, program, workers):
        super().__init__(site, host, program)
        self.name, self.workers = f"{workers} worker{'s'[:workers - 1]}", workers
        self.mesh.start_options = ["--threads", str(workers)]
        self.mesh.cores = f"0-{os.cpu_count() - 1}"

    def busy_seconds(self):
        """CPU seconds of each worker thread."""
        tasks, seconds = f"/proc/{self.processes[0].pid}/task", []
        for task in os.listdir(tasks):
            with open(f"{tasks}/{task}/comm") as comm:
                if not comm.read().startswith("mesh-worker-"):
                    continue
            with open(f"{tasks}/{task}/stat") as stat:
                fields = stat.read().rsplit(")", 1)[1].split()
            seconds.append((int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"))
        return seconds


class OursScaled(Ours):
    name = "mesh-node"
    does = ("http",)

    def configuration(self):
        site, text = self.site, gateway([f"{{ port: {{ number: {HTTP}, name: http, protocol: HTTP }}, hosts: ['*'] }}"])
        for service in range(site.scale_services):
            endpoints = ", ".join(f"{{ address: {site.endpoint(service, i)}, ports: {{ http: {site.origin_port} }} }}"
                                  for i in range(site.scale_endpoints))
            text += SERVICE_ENTRY.format(name=f"s{service}", host=f"s{service}.bench", port=80, protocol="http",
                                         upper="HTTP", endpoints=endpoints)
            text += VIRTUAL_SERVICE.format(name=f"s{service}", host=f"s{service}.bench", target=f"s{service}.bench", port=80)
        return text


def rules():
    """A thousand rules of a hundred policies, half of which deny: each with its policy, methods and path. One admits the load."""
    for policy in range(100):
        for rule in range(10):
            path = "/bytes/" if (policy, rule) == (77, 5) else f"/service-{policy}/part-{rule}/"
            yield policy, "DENY" if policy < 50 else "ALLOW", ["GET", "HEAD", "POST"][:1 + rule % 3], path


class OursGuarded(Ours):
    """Who may pass the gateway is decided by a thousand rules."""

    does = ("http",)

    def configuration(self):
        policies = {}
        for policy, action, methods, path in rules():
            start = f"""apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {{ name: policy-{policy}, namespace: istio-system }}
spec:
  action: {action}
  rules:
"""
            policies.setdefault(start, []).append(f"    - to: [{{ operation: {{ methods: {json.dumps(methods)}, paths: ['{path}*'] }} }}]\n")
        return super().configuration() + "".join(start + "".join(lines) + "---\n" for start, lines in policies.items())


class OursTraced(Ours):
    """So many of a hundred requests are traced, and their spans sent to the origin."""

    does = ("http",)
    share = 100

    def configuration(self):
        return super().configuration() + f"""apiVersion: v1
kind: ConfigMap
metadata: {{ name: istio, namespace: istio-system }}
data:
  mesh: |
    extensionProviders:
    - name: collector
      opentelemetry: {{ service: origin.bench, port: 80, http: {{ path: /bytes/64, timeout: 5s }} }}
---
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {{ name: traces, namespace: istio-system }}
spec:
  tracing: [{{ providers: [{{ name: collector }}], randomSamplingPercentage: {self.share} }}]
---
"""


class OursSampled(OursTraced):
    share = 1


class OursTwoHops(Peer):
    """From an outbound port of one node, by mTLS, to the application of another."""

    name = "mesh-node"
    does = ("mesh",)
    nodes: int = 2

    def __init__(self, site, host, program):
        super().__init__(site, host)
        self.mesh = BenchMesh(program, site, host, self.nodes)
        self.mesh.write_config("bench.yaml", """apiVersion: v1
kind: Service
metadata: { name: echo }
spec:
  selector: { app: echo }
  ports: [{ name: http, port: 9080 }]
""")

    def start(self):
        self.mesh.start()
        self.run_workloads()
        self.processes = [self.mesh.processes["n0"], self.mesh.processes["n1"]]

    def run_workloads(self):
        origin = ("--address", self.site.origin)
        self.mesh.run("echo", self.site.origin_port, None, node="n1", options=(*origin, "--service-port", "9080"))
        self.mesh.run("caller", self.site.origin_port, None, node="n0", options=(*origin, "--service-account", "caller"))

    def target(self, work):
        return self.address, 15100

    def stop(self):
        self.mesh.__exit__()
        self.processes = []


# MARK: nginx


class Nginx(Rival):
    name = command = "nginx"
    modes = ("", UNBUFFERED)
    does = ("http", "http2", "grpc", "tls")

    def configuration(self):
        site, here = self.site, self.address
        return self.frame(f"""
  upstream origin {{ server {site.origin}:{site.origin_port}; keepalive 2048; keepalive_requests 1000000000; }}
  upstream calls {{ server {site.origin}:{site.origin_port}; keepalive 256; keepalive_requests 1000000000; }}
  server {{ listen {here}:{HTTP} backlog=4096; listen {here}:8081 http2; {self.forward("origin")} }}
  server {{ listen {here}:{GRPC} http2; location / {{ grpc_pass grpc://calls; }} }}
  server {{ listen {here}:{TLS} ssl; ssl_certificate {site.path("leaf.pem")}; ssl_certificate_key {site.path("leaf.key")};
    ssl_protocols TLSv1.3; ssl_session_cache off; {self.forward("origin")} }}""")

    def forward(self, upstream, scheme="http"):
        return (f"location / {{ proxy_pass {scheme}://{upstream}; proxy_http_version 1.1; proxy_set_header Connection ''; "
                "proxy_set_header Host $host; proxy_set_header X-Request-Id $request_id; "
                "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; proxy_set_header X-Forwarded-Proto $scheme; }")

    def frame(self, http, side=""):
        return f"""user nobody {grp.getgrgid(pwd.getpwnam("nobody").pw_gid).gr_name};
worker_processes 1; worker_rlimit_nofile 20000; daemon off; pid {self.site.path(f'nginx-{self.address}{side}.pid')};
error_log {self.site.path('nginx-error.log')} crit;
events {{ worker_connections 20000; }}
http {{
  access_log off; keepalive_requests 1000000000; keepalive_timeout 3600; server_names_hash_max_size 8192;
  server_names_hash_bucket_size 128; client_body_temp_path {self.site.directory}; proxy_temp_path {self.site.directory};
  fastcgi_temp_path {self.site.directory}; uwsgi_temp_path {self.site.directory}; scgi_temp_path {self.site.directory};
  http2_max_requests 1000000000; http2_max_concurrent_streams 1000;
  {"proxy_buffering off; proxy_buffer_size 128k; proxy_buffers 4 128k;" if self.mode == UNBUFFERED else ""}
{http}
}}
"""

    def target(self, work):
        return (self.address, 8081) if work == "http2" else super().target(work)

    def start(self):
        self.spawn("run", [self.program, "-p", self.site.directory, "-c", self.write("conf", self.configuration())])


class NginxScaled(Nginx):
    modes = ("",)
    does = ("http",)

    def configuration(self):
        site, text = self.site, ""
        for service in range(site.scale_services):
            servers = " ".join(f"server {site.endpoint(service, i)}:{site.origin_port};" for i in range(site.scale_endpoints))
            text += f"  upstream s{service} {{ {servers} keepalive 64; }}\n"
            text += f"  server {{ listen {self.address}:{HTTP}; server_name s{service}.bench; {self.forward(f's{service}')} }}\n"
        return self.frame(text)


# MARK: HAProxy


class HAProxy(Rival):
    name, command = "HAProxy", "haproxy"
    modes = ("", SPLICE)
    headers = "option forwardfor\n  unique-id-format %{+X}o%ci%cp%fi%fp%Ts%rt%pid\n  unique-id-header x-request-id"
    does = ("http", "http2", "grpc", "tcp", "tls")

    def configuration(self):
        site, here = self.site, self.address
        origin = f"{site.origin}:{site.origin_port}"
        return self.frame() + f"""
frontend web
  bind {here}:{HTTP}
  bind {here}:8081 proto h2
  bind {here}:{TLS} ssl crt {site.path("pair.pem")} ssl-min-ver TLSv1.3
  {self.headers}
  default_backend origin
backend origin
  http-reuse always
  server a {origin}
frontend calls
  bind {here}:{GRPC} proto h2
  default_backend calls
backend calls
  http-reuse always
  server a {origin} proto h2
frontend bytes
  mode tcp
  bind {here}:{TCP}
  default_backend bytes
backend bytes
  mode tcp
  server a {site.origin}:{site.sink_port}
"""

    def frame(self):
        splices = self.mode == SPLICE
        return f"""global
  nbthread 1
  maxconn {1000 if splices else 9900}
  {"tune.pipesize 1048576" if splices else ""}
  tune.ssl.cachesize 0
  tune.h2.max-concurrent-streams 1000
defaults
  mode http
  {"option splice-request" if splices else ""}
  {"option splice-response" if splices else ""}
  timeout client 1h
  timeout server 1h
  timeout connect 5s
  timeout http-keep-alive 1h
  default-server pool-purge-delay 1h
"""

    def target(self, work):
        return (self.address, 8081) if work == "http2" else super().target(work)

    def start(self):
        self.spawn("run", [self.program, "-db", "-f", self.write("cfg", self.configuration())])


class HAProxyScaled(HAProxy):
    modes = ("",)
    does = ("http",)

    def configuration(self):
        site = self.site
        mapping = self.write("map", "".join(f"s{i}.bench s{i}\n" for i in range(site.scale_services)))
        text = self.frame() + f"""
frontend web
  bind {self.address}:{HTTP}
  option forwardfor
  use_backend %[req.hdr(host),lower,map({mapping})]
"""
        for service in range(site.scale_services):
            text += f"backend s{service}\n  balance leastconn\n  http-reuse always\n"
            for index in range(site.scale_endpoints):
                text += f"  server e{index} {site.endpoint(service, index)}:{site.origin_port}\n"
        return text


# MARK: Envoy


def envoy_address(host, port):
    return {"socket_address": {"address": host, "port_value": port}}


def envoy_type(name, /, **fields):
    return {"@type": f"type.googleapis.com/envoy.{name}", **fields}


def envoy_manager(routes, prefix, filters=()):
    router = envoy_type("extensions.filters.http.router.v3.Router")
    manager = envoy_type(
        "extensions.filters.network.http_connection_manager.v3.HttpConnectionManager", stat_prefix=prefix, codec_type="AUTO",
        use_remote_address=True, route_config={"virtual_hosts": routes},
        http2_protocol_options={"max_concurrent_streams": 1000},
        http_filters=[*filters, {"name": "envoy.filters.http.router", "typed_config": router}])
    return {"name": "envoy.filters.network.http_connection_manager", "typed_config": manager}


def envoy_routes(cluster):
    return [{"name": cluster, "domains": ["*"], "routes": [{"match": {"prefix": "/"}, "route": {"cluster": cluster, "timeout": "0s"}}]}]


def envoy_cluster(name, endpoints, http2=False, tls=None):
    cluster = {"name": name, "type": "STATIC", "connect_timeout": "5s", "lb_policy": "LEAST_REQUEST",
               "circuit_breakers": {"thresholds": [{"max_connections": 100000, "max_pending_requests": 100000, "max_requests": 100000}]},
               "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": [
                   {"endpoint": {"address": envoy_address(*endpoint)}} for endpoint in endpoints]}]}}
    if http2:
        options = envoy_type("extensions.upstreams.http.v3.HttpProtocolOptions",
                             explicit_http_config={"http2_protocol_options": {"max_concurrent_streams": 1000}})
        cluster["typed_extension_protocol_options"] = {"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": options}
    if tls:
        cluster["transport_socket"] = tls
    return cluster


class Envoy(Rival):
    name, command, version_option = "Envoy", "envoy", "--version"
    does = ("http", "http2", "grpc", "tcp", "tls")

    def tls(self, side, mutual=False, alpn=None):
        site = self.site
        files = {"certificate_chain": {"filename": site.path("leaf.pem")}, "private_key": {"filename": site.path("leaf.key")}}
        common = {"tls_params": {"tls_minimum_protocol_version": "TLSv1_3", "tls_maximum_protocol_version": "TLSv1_3"}}
        if mutual or side == "Downstream":
            common["tls_certificates"] = [files]
        if mutual:
            common["validation_context"] = {"trusted_ca": {"filename": site.path("ca.pem")}}
        if alpn:
            common["alpn_protocols"] = [alpn]
        fields = {"common_tls_context": common}
        if mutual and side == "Downstream":
            fields["require_client_certificate"] = True
        if side == "Upstream":
            fields["sni"] = "bench.example"
        context = envoy_type(f"extensions.transport_sockets.tls.v3.{side}TlsContext", **fields)
        return {"name": "envoy.transport_sockets.tls", "typed_config": context}

    def listener(self, port, filters, tls=None):
        chain = {"filters": [filters]}
        if tls:
            chain["transport_socket"] = tls
        return {"address": envoy_address(self.address, port), "filter_chains": [chain], "tcp_backlog_size": 4096}

    def resources(self):
        site, origin = self.site, (self.site.origin, self.site.origin_port)
        web = envoy_manager(envoy_routes("origin"), "web")
        bytes_proxy = envoy_type("extensions.filters.network.tcp_proxy.v3.TcpProxy", stat_prefix="bytes", cluster="sink")
        return {
            "listeners": [
                self.listener(HTTP, web), self.listener(GRPC, envoy_manager(envoy_routes("calls"), "calls")),
                self.listener(TLS, web, self.tls("Downstream")),
                self.listener(TCP, {"name": "envoy.filters.network.tcp_proxy", "typed_config": bytes_proxy})],
            "clusters": [envoy_cluster("origin", [origin]), envoy_cluster("calls", [origin], http2=True),
                         envoy_cluster("sink", [(site.origin, site.sink_port)])]}

    def run(self, name, resources):
        path = self.write(f"{name}.json", json.dumps({"static_resources": resources}))
        self.spawn(name, [self.program, "-c", path, "--concurrency", "1", "--disable-hot-restart", "-l", "error"])

    def start(self):
        self.run("one", self.resources())


class EnvoyScaled(Envoy):
    does = ("http",)

    def resources(self):
        site, hosts, clusters = self.site, [], []
        for service in range(site.scale_services):
            name = f"s{service}"
            hosts.append({**envoy_routes(name)[0], "domains": [f"{name}.bench"]})
            endpoints = [(site.endpoint(service, i), site.origin_port) for i in range(site.scale_endpoints)]
            clusters.append(envoy_cluster(name, endpoints))
        return {"listeners": [self.listener(HTTP, envoy_manager(hosts, "web"))], "clusters": clusters}


class EnvoyGuarded(Envoy):
    """The same rules as an Istio proxy has them: a filter for those that deny, and one for those that allow."""

    does = ("http",)

    def resources(self):
        policies = {"DENY": {}, "ALLOW": {}}
        for policy, action, methods, path in rules():
            method = [{"header": {"name": ":method", "string_match": {"exact": name}}} for name in methods]
            both = [{"or_rules": {"rules": method}}, {"or_rules": {"rules": [{"url_path": {"path": {"prefix": path}}}]}}]
            name = f"policy-{policy}-rule-{len(policies[action])}"
            policies[action][name] = {"permissions": [{"and_rules": {"rules": both}}], "principals": [{"any": True}]}
        filters = [{"name": f"envoy.filters.http.rbac.{action}", "typed_config": envoy_type(
            "extensions.filters.http.rbac.v3.RBAC", rules={"action": action, "policies": own})} for action, own in policies.items()]
        return {"listeners": [self.listener(HTTP, envoy_manager(envoy_routes("origin"), "web", filters))],
                "clusters": [envoy_cluster("origin", [(self.site.origin, self.site.origin_port)])]}


def answers(address, port):
    try:
        with socket.create_connection((address, port), 1):
            return True
    except OSError:
        return False
