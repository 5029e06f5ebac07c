"""Faults that operators meet. Each breaks something, yields, and then does what the remedy in `top` says."""

from __future__ import annotations

import contextlib
import dataclasses
import importlib.util
import itertools
import json
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from fault_lab import APP_PORT, OK, TO_APP, FaultLab, answering, route, with_status
from guard_lab import api_gateway, login, made, oidc, target
from machines import Machines
from mesh import eventually
from objects import GATEWAY, GATEWAY_PORT, WAIVED, document, mesh_config

Steps = Iterator[None]
AT_APP: dict = {"matchLabels": {"app": "app"}}
AT_GATEWAY: dict = {"matchLabels": {"istio": "ingressgateway"}}
KEYS: str = json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "a", "x": "A" * 43}]})
HALF: bytes = b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nhalf"


@dataclasses.dataclass(frozen=True)
class Fault:
    code: str
    # Patterns for the first line of `top`.
    cause: str
    remedy: str
    steps: Callable[[FaultLab], Steps]
    nodes: int
    # False where the steps start the nodes themselves.
    is_open: bool


FAULTS: dict[str, Fault] = {}


def fault(code: str, cause: str, remedy: str, nodes: int = 1, is_open: bool = True) -> Callable:
    def add(steps: Callable[[FaultLab], Steps]) -> None:
        FAULTS[steps.__name__] = Fault(code, cause, remedy, steps, nodes, is_open)

    return add


def reset(connection: socket.socket) -> None:
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def server(port: int, protocol: str, **more: object) -> dict:
    spec = {"port": {"number": port, "name": protocol.lower(), "protocol": protocol}, "hosts": ["*"], **more}
    return document("Gateway", f"port-{port}", {"selector": AT_GATEWAY["matchLabels"], "servers": [spec]})


def secret(data: dict[str, str]) -> dict:
    return {**document("Secret", "tls", namespace="istio-system"), "type": "kubernetes.io/tls", "stringData": data}


def outside(host: str, port: int, **spec: object) -> dict:
    return document("ServiceEntry", "outside", {"hosts": [host], "ports": [{"number": port, "name": "http", "protocol": "HTTP"}], **spec})


@contextlib.contextmanager
def dropping(match: str) -> Iterator[None]:
    subprocess.run(["nft", f"table inet fault {{ chain in {{ type filter hook input priority 0; {match} drop; }}; }}"], check=True)
    yield
    subprocess.run(["nft", "delete table inet fault"], check=True)


# Applications


@fault("service_failing", "app fails .*: it has answered 500", "explain --latest app", nodes=2)
def application_answers_500(lab: FaultLab) -> Steps:
    with lab.behaving(with_status(500)):
        yield


@fault("service_failing", "app fails .*: it closed the connection before its answer was whole", "explain --latest app", nodes=2)
def application_breaks_off_its_bodies(lab: FaultLab) -> Steps:
    with lab.behaving(lambda connection: (connection.sendall(HALF), connection.shutdown(socket.SHUT_RDWR))):
        yield


@fault("service_failing", "app fails .*: it closed the connection without an answer", "explain --latest app", nodes=2)
def application_hangs_up(lab: FaultLab) -> Steps:
    with lab.behaving(lambda connection: connection.shutdown(socket.SHUT_RDWR)):
        yield


@fault("service_failing", "app fails .*: what it answered is no HTTP", "another protocol", nodes=2)
def application_speaks_another_protocol(lab: FaultLab) -> Steps:
    with lab.behaving(answering(b"-ERR unknown command\r\n\r\n")):
        yield


@fault("service_failing", "app fails .*: it did not answer within the time limit", "explain --latest app", nodes=2)
def application_hangs_beyond_the_timeout(lab: FaultLab) -> Steps:
    with lab.routed({**TO_APP, "timeout": "2s"}), lab.behaving(answering(b"")):
        yield


@fault("service_failing", "app fails .*: it began to answer, but did not finish", "explain --latest app", nodes=2)
def application_stalls_in_its_bodies(lab: FaultLab) -> Steps:
    with lab.routed({**TO_APP, "timeout": "2s"}), lab.behaving(answering(HALF)):
        yield


@fault("service_failing", "app fails .*: the client gave up", "explain --latest app", nodes=2)
def application_hangs_until_its_callers_give_up(lab: FaultLab) -> Steps:
    lab.await_good_time()
    lab.call = lambda: lab.through_gateway(timeout=2)
    with lab.behaving(answering(b"")):
        yield


@fault("service_slow", "app is slow: .* requests .*have had no response", "mesh-node tap", nodes=2)
def application_hangs_and_its_callers_wait(lab: FaultLab) -> Steps:
    lab.await_good_time()
    lab.call = lambda: lab.through_gateway(timeout=600)
    repaired = threading.Event()
    with lab.behaving(lambda connection: (repaired.wait(), connection.sendall(OK))):
        yield
    repaired.set()


@fault("service_slow", "app is slow: .*have had no response", "mesh-node tap", nodes=2)
def application_stalls_in_its_bodies_and_its_callers_wait(lab: FaultLab) -> Steps:
    lab.await_good_time()
    lab.call = lambda: lab.through_gateway(timeout=600)
    repaired = threading.Event()
    with lab.behaving(lambda connection: (connection.sendall(HALF), repaired.wait(), connection.sendall(bytes(96)))):
        yield
    repaired.set()


@fault("service_failing", "warning: app fails .*: the client gave up", "explain --latest app", nodes=2)
def one_path_hangs_until_its_callers_give_up(lab: FaultLab) -> Steps:
    lab.await_good_time()
    lab.call = lambda: lab.through_gateway(timeout=2)
    turns = itertools.cycle((OK, OK, b""))
    with lab.behaving(lambda connection: connection.sendall(next(turns))):
        yield
    lab.call = lab.through_gateway


@fault("service_failing", "api fails .*: it has answered gRPC status 14", "explain --latest api")
def application_is_unavailable_by_grpc(lab: FaultLab) -> Steps:
    from http2_peer import HTTP2Peer

    status = ["14"]

    def answer(connection: socket.socket) -> None:
        peer = HTTP2Peer(connection, is_client=False)
        for stream, _, _ in peer.messages():
            peer.send(stream, [(":status", "200"), ("content-type", "application/grpc"), ("grpc-status", status[0])])

    lab.serve(9002).takes_over = answer
    lab.run("api", 9002, [], "n1", ["--protocol", "http2"])
    lab.await_healthy("api")
    lab.apply(route({"route": [{"destination": {"host": "api"}}]}))
    lab.call = lambda: lab.through_gateway(headers={"content-type": "application/grpc"})
    yield
    status[0] = "0"


@fault("service_failing", "db fails .* connections.*: it reset the connection", "mesh-node tap")
def database_resets_connections(lab: FaultLab) -> Steps:
    database = lab.serve(9002)
    lab.run("db", 9002, [], "n1", ["--protocol", "tcp"])
    to_db = document("VirtualService", "db", {"hosts": ["*"], "gateways": ["port-7000"], "tcp": [{"route": [{"destination": {"host": "db"}}]}]})
    lab.apply(server(7000, "TCP"), to_db)
    lab.await_healthy("db")
    lab.call = lambda: lab.get((lab.address, 7000), "/")
    database.behaviour = reset
    yield
    database.behaviour = answering(OK)


@fault("no_endpoint", "app has no healthy endpoint", "why its health check fails")
def application_dies(lab: FaultLab) -> Steps:
    lab.app.stop()
    yield
    lab.serve(APP_PORT)


@fault("no_endpoint", "app has no workload any more", "start it again on n1")
def only_workload_of_a_route_stops(lab: FaultLab) -> Steps:
    lab.top()
    lab.stop("run-app-n1")
    yield
    lab.run("app", APP_PORT, [], "n1")


@fault("no_endpoint", "app has no workload any more", "start it again on n1")
def only_workload_of_a_name_stops(lab: FaultLab) -> Steps:
    lab.from_web(f"http://app:{APP_PORT}/")
    lab.top()
    lab.stop("run-app-n1")
    yield
    lab.run("app", APP_PORT, [], "n1")


@fault("replica_unhealthy", "app has lost 1 of 2 replicas", "describe service app")
def one_of_two_workloads_is_unhealthy(lab: FaultLab) -> Steps:
    second = lab.serve(9002)
    lab.run("app", 9002, [], "n1", ["--version", "v2", "--service-port", str(APP_PORT)])
    lab.await_healthy("app", 2)
    second.stop()
    yield
    lab.serve(9002)


@fault("endpoint_ejected", "sends nothing to app-v2 on n1 of app", "repair that workload")
def one_of_two_workloads_fails(lab: FaultLab) -> Steps:
    second = lab.serve(9002)
    lab.run("app", 9002, [], "n1", ["--version", "v2", "--service-port", str(APP_PORT)])
    lab.await_healthy("app", 2)
    detection = {"consecutive5xxErrors": 1, "baseEjectionTime": "20s", "maxEjectionPercent": 50}
    lab.apply(document("DestinationRule", "app", {"host": "app", "trafficPolicy": {"outlierDetection": detection}}))
    second.behaviour = with_status(500)
    yield
    second.behaviour = answering(OK)


@fault("service_slow", "app is slow", "mesh-node tap", nodes=2)
def application_becomes_slow(lab: FaultLab) -> Steps:
    lab.await_good_time()
    with lab.behaving(lambda connection: (time.sleep(6), connection.sendall(OK))):
        yield


@fault("workload_stopped", "app on n2 has stopped; its callers are web", "start it again", nodes=2)
def workload_that_is_called_by_address_stops(lab: FaultLab) -> Steps:
    lab.from_web(f"http://{lab.addresses['n2']}:{APP_PORT}/")
    lab.top()
    lab.stop("run-app-n2")
    lab.app.stop()
    yield
    lab.serve(APP_PORT, node="n2")
    lab.run("app", APP_PORT, [], "n2")


# Configuration


@fault("missing_destination", "sends its requests to subset v9", "define it")
def route_names_an_unknown_subset(lab: FaultLab) -> Steps:
    with lab.routed({"route": [{"destination": {"host": "app", "subset": "v9"}}]}):
        yield


@fault("missing_destination", "sends its requests to ap.default", "correct the route")
def route_names_a_misspelt_host(lab: FaultLab) -> Steps:
    with lab.routed({"route": [{"destination": {"host": "ap"}}]}):
        yield


@fault("missing_destination", "sends its requests to port 81 of app", "correct the route")
def route_names_a_wrong_port(lab: FaultLab) -> Steps:
    with lab.routed({"route": [{"destination": {"host": "app", "port": {"number": 81}}}]}):
        yield


@fault("gateway_closed", "the Gateway default/edge is not found", "apply that Gateway")
def gateway_is_deleted(lab: FaultLab) -> Steps:
    lab.delete(GATEWAY)
    yield
    lab.apply(GATEWAY)


@fault("gateway_closed", "default/edge: no running gateway serves it", "a gateway that it may select")
def gateway_has_a_wrong_selector(lab: FaultLab) -> Steps:
    lab.apply({**GATEWAY, "spec": {**GATEWAY["spec"], "selector": {"istio": "ingress"}}})
    yield
    lab.apply(GATEWAY)


@fault("service_failing", "app fails .*: VirtualService default/app .* injected fault", "remove `fault`")
def fault_injection_is_left_on(lab: FaultLab) -> Steps:
    with lab.routed({**TO_APP, "fault": {"abort": {"httpStatus": 503, "percentage": {"value": 100}}}}):
        yield


@fault("calls_refused", "No ALLOW rule admits calls from web to app", "mesh-node policy allow web app")
def default_deny_lacks_a_caller(lab: FaultLab) -> Steps:
    lab.from_web(f"http://app:{APP_PORT}/")
    lab.apply(document("AuthorizationPolicy", "nothing", {}))
    yield
    lab.command("policy", "allow", "web", "app")


@fault("calls_refused", "A policy denies calls from web to app", "change the policy")
def policy_denies_a_caller(lab: FaultLab) -> Steps:
    lab.from_web(f"http://app:{APP_PORT}/")
    with lab.applied(document("AuthorizationPolicy", "deny", {"selector": AT_APP, "action": "DENY", "rules": [{}]})):
        yield


@fault("calls_refused", "REGISTRY_ONLY blocks calls from default/web to a.test", "a ServiceEntry admits them")
def outside_host_is_not_registered(lab: FaultLab) -> Steps:
    lab.apply(mesh_config({"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}}))
    lab.from_web("http://a.test:9003/")
    yield
    lab.serve(9003)
    lab.apply(outside("a.test", 9003, resolution="STATIC", endpoints=[{"address": lab.address}]))


@fault("calls_refused", "refuses the tokens of calls", "renew the tokens")
def callers_send_bad_tokens(lab: FaultLab) -> Steps:
    lab.apply(document("RequestAuthentication", "tokens", {"selector": AT_APP, "jwtRules": [{"issuer": "a", "jwks": KEYS}]}))
    lab.call = lambda: lab.through_gateway(headers={"authorization": "Bearer bad"})
    yield
    lab.call = lab.through_gateway


@fault("filter_failure", "TrafficExtension default/script .*boom", "correct or delete")
def script_fails(lab: FaultLab) -> Steps:
    script = "function envoy_on_request(handle) error('boom') end"
    with lab.applied(document("TrafficExtension", "script", {"selector": AT_APP, "lua": {"inlineCode": script}})):
        yield


@fault("login_failure", "SecurityPolicy default/staff: its routes answer 500: .*does not exist", "its Secret")
def login_lacks_its_secret(lab: FaultLab) -> Steps:
    users, policy = login("default/staff", target("VirtualService", "app"), "boss")
    lab.apply(policy)
    yield
    lab.apply(users)


@fault("open_guard", "RequestAuthentication default/tokens: .* passes unchecked", "protect such ports with an ALLOW or DENY policy")
def guarded_workload_starts_with_a_tcp_port(lab: FaultLab) -> Steps:
    spec = {"selector": {"matchLabels": {"app": "late"}}, "jwtRules": [{"issuer": "a", "jwks": KEYS, "presence": "REQUIRED"}]}
    lab.apply(document("RequestAuthentication", "tokens", spec))
    lab.serve(9003)
    lab.run("late", 9003, [], "n1", options=["--protocol", "tcp"])
    yield
    lab.apply(document("RequestAuthentication", "tokens", spec, annotations=WAIVED))


@fault("gateway_conflict", "default/other.*8080", "change or delete one of the two")
def two_gateways_want_one_port(lab: FaultLab) -> Steps:
    with lab.applied(api_gateway("default/other", {"name": "tcp", "port": 8080, "protocol": "TCP"}), check=False):
        yield


@fault("first_configuration", "seed: No such file", "mesh-node apply -f", is_open=False)
def first_configuration_is_missing(lab: FaultLab) -> Steps:
    os.rmdir(f"{lab.directory}/seed")
    lab.start()
    yield
    lab.apply(GATEWAY)


@fault("compiler_failure", "safe start without Sidecar default/new", "[Cc]hange or delete|roll")
def node_crashes_twice_after_a_change(lab: FaultLab) -> Steps:
    lab.prefixes["n1"] = ["env", "SWIFT_BACKTRACE=enable=no"]
    with lab.applied(document("Sidecar", "new", {"workloadSelector": {"labels": {"app": "none"}}, "egress": [{"hosts": ["./*"]}]})):
        revision = lab.json("status")["revision"]
        for by in (signal.SIGTERM, signal.SIGSEGV, signal.SIGSEGV):
            lab.stop("n1", by)
            lab.start_node("n1")
            eventually(lambda: json.loads(lab.command("status", "-o", "json", check=False) or "{}").get("servedRevision", 0) >= revision, "n1 serves", 120)
        yield


# Certificates


@fault("certificate_invalid", "certificate of Gateway .* expired", "apply a new Secret")
def gateway_certificate_has_expired(lab: FaultLab) -> Steps:
    lab.apply(secret(lab.certificate(days_ago=10, days=1)), server(8443, "HTTPS", tls={"mode": "SIMPLE", "credentialName": "tls"}))
    yield
    lab.apply(secret(lab.certificate()))


@fault("certificate_invalid", "port 8443 fail: there is no Secret tls", "apply that Secret")
def gateway_lacks_its_secret(lab: FaultLab) -> Steps:
    lab.apply(server(8443, "HTTPS", tls={"mode": "SIMPLE", "credentialName": "tls"}))
    yield
    lab.apply(secret(lab.certificate()))


@fault("certificate_invalid", "the listener https is not served: .*tls", "apply that Secret")
def listener_lacks_its_secret(lab: FaultLab) -> Steps:
    lab.apply(api_gateway("istio-system/door", {"name": "https", "port": 8443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "tls"}]}}))
    yield
    lab.apply(secret(lab.certificate()))


@fault("certificate_expiring", "certificate of Gateway .* ends at", "apply a new Secret")
def gateway_certificate_ends_soon(lab: FaultLab) -> Steps:
    lab.apply(secret(lab.certificate(days_ago=80)), server(8443, "HTTPS", tls={"mode": "SIMPLE", "credentialName": "tls"}))
    yield
    lab.apply(secret(lab.certificate()))


@fault("tls_files", "TLS handshakes at .* fail: .*tls.crt", "put a readable certificate")
def certificate_file_is_missing(lab: FaultLab) -> Steps:
    files = {"serverCertificate": f"{lab.directory}/tls.crt", "privateKey": f"{lab.directory}/tls.key"}
    lab.apply(server(8443, "HTTPS", tls={"mode": "SIMPLE", **files}))
    yield
    lab.certificate()


@fault("certificate_order", "Certificate default/a is not issued", "correct the issuer")
def acme_server_is_down(lab: FaultLab) -> Steps:
    acme = {"server": f"https://{lab.address}:9003/dir", "privateKeySecretRef": {"name": "account"}, "solvers": [{"http01": {"ingress": {}}}]}
    wanted = {"secretName": "a", "dnsNames": ["a.test"], "issuerRef": {"kind": "ClusterIssuer", "name": "acme"}}
    with lab.applied(document("ClusterIssuer", "acme", {"acme": acme}, version="cert-manager.io/v1"),
                     document("Certificate", "a", wanted, version="cert-manager.io/v1")):
        yield


# Servers outside the mesh


@fault("key_set_fetch", "the key set of .*404", "repair its server")
def key_set_answers_404(lab: FaultLab) -> Steps:
    keys = lab.serve(9003, with_status(404))
    lab.apply(document("RequestAuthentication", "tokens", {"selector": AT_APP, "jwtRules": [{"issuer": "a", "jwksUri": f"http://{lab.address}:9003/"}]}))
    yield
    keys.behaviour = with_status(200, KEYS, "application/json")


@fault("spiffe_bundle_fetch", "the SPIFFE bundle of .*9003", "correct the spiffeBundleUrl")
def bundle_server_is_down(lab: FaultLab) -> Steps:
    with lab.applied(mesh_config({"caCertificates": [{"spiffeBundleUrl": f"https://{lab.address}:9003/", "trustDomains": ["partner.example"]}]})):
        yield


@fault("module_load", "the module .* is not loaded", "correct the url", is_open=False)
def module_server_answers_404(lab: FaultLab) -> Steps:
    package = pathlib.Path(importlib.util.find_spec("wasmtime").origin).parent
    lab.configure(wasmtimeLibrary=str(next(package.glob("linux-*/_libwasmtime.so"))))
    lab.open()
    lab.serve(9003, with_status(404))
    with lab.applied(document("WasmPlugin", "plugin", {"selector": AT_APP, "url": f"http://{lab.address}:9003/a.wasm"})):
        yield


@fault("login_failure", "SecurityPolicy default/sso: ", "repair its provider")
def openid_provider_is_down(lab: FaultLab) -> Steps:
    with lab.applied(*oidc("default/sso", target("VirtualService", "app"), provider={"issuer": f"https://{lab.address}:9003"})):
        yield


@fault("calls_refused", "authorizer refuses calls", "start the authorizer")
def authorizer_is_down(lab: FaultLab) -> Steps:
    lab.apply(mesh_config({"extensionProviders": [{"name": "guard", "envoyExtAuthzHttp": {"service": "guard.test", "port": 9003}}]}),
              outside("guard.test", 9003, resolution="STATIC", endpoints=[{"address": lab.address}]),
              document("AuthorizationPolicy", "guard", {"selector": AT_APP, "action": "CUSTOM", "provider": {"name": "guard"}, "rules": [{}]}))
    yield
    lab.serve(9003)


@fault("telemetry_export", "traces.test:9003 takes no telemetry", "start the receiver")
def trace_receiver_is_down(lab: FaultLab) -> Steps:
    lab.apply(mesh_config({"extensionProviders": [{"name": "traces", "zipkin": {"service": "traces.test", "port": 9003}}]}),
              outside("traces.test", 9003, resolution="STATIC", endpoints=[{"address": lab.address}]),
              document("Telemetry", "all", {"tracing": [{"providers": [{"name": "traces"}], "randomSamplingPercentage": 100}]}, "istio-system"))
    yield
    lab.serve(9003, with_status(202))


@fault("service_failing", "a.test fails .*: it could not be reached: Connection refused", "does the application run")
def outside_server_refuses_connections(lab: FaultLab) -> Steps:
    lab.apply(outside("a.test", 9003, resolution="STATIC", endpoints=[{"address": lab.address}]))
    lab.from_web("http://a.test:9003/")
    yield
    lab.serve(9003)


@fault("service_failing", "a.invalid fails .*: the name .* has no address", "correct the host")
def outside_name_cannot_be_resolved(lab: FaultLab) -> Steps:
    lab.serve(9003)
    lab.from_web("http://a.invalid:9003/")
    yield
    lab.apply(outside("a.invalid", 9003, resolution="STATIC", endpoints=[{"address": lab.address}]))


@fault("service_failing", "app fails .*: the name .* has no address", "correct the host")
def caller_uses_a_port_that_the_service_lacks(lab: FaultLab) -> Steps:
    lab.from_web("http://app:81/")
    yield
    lab.call = lab.through_gateway


@fault("site_link", "site west is silent", "check the borders", is_open=False)
def other_site_is_down(lab: FaultLab) -> Steps:
    lab.configure({"border": f"{lab.address}:15443"}, cluster="east", trustDomain="east.example")
    lab.open()
    with FaultLab(lab.program, 1) as west:
        west.configure({"border": True}, cluster="west", trustDomain="west.example")
        west.start()
        west.command("site", "join", lab.command("site", "invite", "west").strip())
        eventually(lambda: "connected" in lab.command("site", "list"), "west is connected", 120)
        west.kill("n1")
        yield
        west.restart("n1")
        yield


# Hosts


@fault("port_in_use", "a listener could not be opened: .*7000", "stop the program that has the port")
def tcp_port_is_taken(lab: FaultLab) -> Steps:
    with socket.create_server((lab.address, 7000)):
        lab.apply(server(7000, "HTTP"), check=False)
        yield


@fault("port_in_use", "cannot open .*5353/udp", "stop the program that has the port")
def udp_port_is_taken(lab: FaultLab) -> Steps:
    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind((lab.address, 5353))
        names = document("UDPRoute", "names", {"parentRefs": [{"name": "udp"}], "rules": [{"backendRefs": [{"name": "app", "port": APP_PORT}]}]},
                         version="gateway.networking.k8s.io/v1alpha2")
        lab.apply(api_gateway("default/udp", {"name": "udp", "port": 5353, "protocol": "UDP"}), names, check=False)
        yield


@fault("disk_full", "disk .*is nearly full", "free space", is_open=False)
def disk_is_full(lab: FaultLab) -> Steps:
    os.makedirs(data := f"{lab.directory}/.mesh/n1", 0o700)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=48m,mode=700", "tmpfs", data], check=True)
    lab.open()
    pathlib.Path(data, "ballast").write_bytes(bytes(shutil.disk_usage(data).free - (8 << 20)))
    yield
    os.remove(f"{data}/ballast")


@fault("audit_log", "the audit log has 1024 MiB", "rotate")
def audit_log_is_full(lab: FaultLab) -> Steps:
    os.truncate(path := f"{lab.directory}/.mesh/n1/mesh-audit.log", 1 << 30)
    yield
    os.truncate(path, 0)


@fault("log_output", "requests takes no output", "its reader", is_open=False)
def access_log_has_no_reader(lab: FaultLab) -> Steps:
    os.mkfifo(path := f"{lab.directory}/requests")
    lab.configure(accessLog=path)
    lab.open()
    yield
    lab.spawn("reader", ["cat", path])


@fault("proxy_stalled", "a thread of the proxy stands still", "kill the node", is_open=False)
def proxy_thread_stands_still(lab: FaultLab) -> Steps:
    lab.prefixes["n1"] = lab.stallable()
    lab.start()
    lab.apply(GATEWAY)
    with lab.stalled("mesh-worker-0"):
        yield


@fault("out_of_files", "out of open files", "raise the limit")
def limit_of_open_files_is_lowered(lab: FaultLab) -> Steps:
    before = lab.limit_files(lab.open_files() + 4)
    yield
    lab.limit_files(before)


@fault("short_of_memory", "short of memory", "find the clients that do not read", is_open=False)
def clients_read_nothing(lab: FaultLab) -> Steps:
    lab.configure(limits={"memoryMegabytes": 150})
    lab.open()
    download = with_status(200, "x" * (16 << 20))
    ended = threading.Event()

    def serve(connection: socket.socket) -> None:
        while request := connection.recv(65536):
            (download if b"/large" in request else answering(OK))(connection)

    def stall() -> None:
        """The node drops such clients, so new ones keep coming."""
        clients: list[socket.socket] = []
        while not ended.wait(0.1):
            with contextlib.suppress(OSError):
                clients.append(socket.create_connection((lab.address, GATEWAY_PORT)))
                clients[-1].sendall(b"GET /large HTTP/1.1\r\nhost: app\r\n\r\n")
            if len(clients) > 200:
                clients.pop(0).close()
        for client in clients:
            client.close()

    lab.app.takes_over = serve
    for connection in list(lab.app.clients):
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
    lab.at_end.callback(ended.set)
    threading.Thread(target=stall, daemon=True).start()
    yield
    ended.set()


@fault("host_setup", "only 1024 files may be open", "LimitNOFILE", is_open=False)
def few_files_may_be_open(lab: FaultLab) -> Steps:
    lab.prefixes["n1"] = ["prlimit", "--nofile=1024"]
    lab.start()
    lab.apply(GATEWAY)
    yield
    lab.prefixes.clear()
    lab.stop("n1")
    lab.restart("n1")


@fault("clock_skew", "clock of node n3 is .* ahead", "one time server", nodes=3, is_open=False)
def clock_jumps(lab: FaultLab) -> Steps:
    lab.prefixes["n3"] = lab.shifted("n3")
    lab.open()
    lab.shift("n3", 120)
    yield
    lab.shift("n3", 0)


@fault("moving_address", "203.0.113.7", "mesh-node (check|gateway list)")
def moving_address_is_on_no_link(lab: FaultLab) -> Steps:
    pool = document("IPAddressPool", "door", {"addresses": ["203.0.113.7/32"]}, "metallb-system", "metallb.io/v1beta1")
    listeners = [{"name": "http", "port": 80, "protocol": "HTTP"}]
    lab.apply(pool, made("APIGateway", "default/door", {"gatewayClassName": "istio", "addresses": [{"value": "203.0.113.7"}], "listeners": listeners}))
    yield
    lab.delete(made("APIGateway", "default/door", {"gatewayClassName": "istio", "listeners": listeners}))


# The cluster


@fault("node_down", "Node n3 is dead; app had no other endpoint", "start it", nodes=3)
def node_dies(lab: FaultLab) -> Steps:
    lab.kill("n3")
    yield
    lab.restart("n3")


@fault("node_down", "error: Node n1 is dead; Gateway default/edge had no other gateway", "start it", nodes=3)
def only_node_with_a_gateway_dies(lab: FaultLab) -> Steps:
    lab.asked = "n2"
    lab.kill("n1")
    yield
    lab.restart("n1")


@fault("node_down", "Node n2 is stopped", "start it", nodes=3)
def node_is_left_stopped(lab: FaultLab) -> Steps:
    lab.stop("n2")
    yield
    lab.restart("n2")


@fault("node_down", "Node n2 is dead", "start it", nodes=3)
def node_freezes(lab: FaultLab) -> Steps:
    lab.processes["n2"].send_signal(signal.SIGSTOP)
    frozen = lab.addresses.pop("n2")
    yield
    lab.addresses["n2"] = frozen
    lab.processes["n2"].send_signal(signal.SIGCONT)


@fault("no_quorum", "n2 and n3 are dead", "start the missing voters", nodes=3)
def majority_dies(lab: FaultLab) -> Steps:
    lab.kill("n2", "n3")
    yield
    lab.start_node("n2")
    lab.restart("n3")


@fault("single_voter", "is the only voter", "mesh-node node undrain", nodes=3)
def drain_is_forgotten(lab: FaultLab) -> Steps:
    lab.command("node", "drain", "n2")
    yield
    lab.command("node", "undrain", "n2")


@fault("node_refused", "n2 runs at .* another certificate authority", "mesh-node node forget n2", nodes=3)
def data_directory_is_wiped(lab: FaultLab) -> Steps:
    lab.kill("n2")
    shutil.rmtree(Machines(lab).data("n2"))
    lab.start_node("n2")
    yield
    lab.command("node", "forget", "n2")
    lab.stop("n2")
    lab.spawn("n2", lab.command_line("n2", "start", "--token", lab.command("token", "create").strip()))


@fault("node_lagging", "n4 runs, but cannot reach the leader", "mesh-node check", nodes=5)
def firewall_closes_the_links_of_a_node(lab: FaultLab) -> Steps:
    address = lab.addresses["n4"]
    with dropping(f"ip daddr {address} tcp dport 15010 drop; ip saddr {address} tcp dport 15010"):
        yield


@fault("history_lost", "On node n2, .* the cluster has lost revision .*outside", "objects.yaml, and then remove", nodes=2)
def only_voter_is_rolled_back(lab: FaultLab) -> Steps:
    machines = Machines(lab)
    machines.snapshot("n1")
    lab.apply(outside("later.test", 9003, resolution="DNS"))
    lab.kill("n1")
    machines.roll_back("n1")
    lab.restart("n1")
    yield
    shutil.rmtree(machines.data("n2") / "lost-history")


@fault("disk_failure", "On node n2, the disk of this node has not finished a write", "repair the disk", nodes=3, is_open=False)
def disk_stalls(lab: FaultLab) -> Steps:
    machines = Machines(lab)
    lab.prefixes["n2"] = machines.with_faulty_disk("n2")
    lab.open()
    machines.set_disk("stall", "n2")
    yield
    machines.set_disk(None, "n2")


@fault("gossip_failure", "gossip by UDP gets no answer", "open UDP 15010", nodes=3)
def firewall_drops_gossip(lab: FaultLab) -> Steps:
    with dropping("udp dport 15010"):
        yield


@fault("node_unreachable", "n3 cannot be reached from", "open the port", nodes=3)
def host_boots_with_the_mesh_port_closed(lab: FaultLab) -> Steps:
    lab.kill("n3")
    with dropping(f"ip daddr {lab.addresses['n3']} tcp dport 15008"):
        lab.restart("n3")
        yield


@fault("node_unreachable", "n3 cannot be reached from", "open the port", nodes=3)
def firewall_closes_the_mesh_port_of_a_running_node(lab: FaultLab) -> Steps:
    with dropping(f"ip daddr {lab.addresses['n3']} tcp dport 15008"):
        yield


@fault("network_failing", "n1 (cannot reach|to) n2", "the MTU", nodes=2)
def large_packets_are_lost(lab: FaultLab) -> Steps:
    lab.await_good_time()
    with dropping("tcp sport 15008 meta length > 4000"), lab.behaving(with_status(200, "x" * 9000)):
        yield


@fault("gateway_unreachable", f"port {GATEWAY_PORT} takes no connection", "open the port")
def firewall_closes_the_port_of_a_gateway(lab: FaultLab) -> Steps:
    lab.await_good_time()
    with dropping(f"tcp dport {GATEWAY_PORT}"):
        yield


@fault("floating_address", "n1 and n2 have the floating address 198.51.100.7 at once", "remove it from the host", nodes=2)
def two_hosts_have_a_floating_address(lab: FaultLab) -> Steps:
    lab.command("workload", "floating-address", "add", "198.51.100.0/24")
    # The nodes share their interfaces.
    subprocess.run(["ip", "address", "add", "198.51.100.7", "dev", "lo"], check=True)
    yield
    subprocess.run(["ip", "address", "delete", "198.51.100.7/32", "dev", "lo"], check=True)


@fault("replaced_process", r"the replaced process \d+ follows no change", "end it now with kill")
def replaced_process_is_frozen(lab: FaultLab) -> Steps:
    lab.run("db", APP_PORT + 1, [], "n1", ["--protocol", "tcp", "--health-listening", "--forward", f"15432=db:{APP_PORT + 1}"])
    database = lab.at_end.enter_context(socket.create_server((lab.address, APP_PORT + 1)))
    lab.await_healthy("db")
    with socket.create_connection((lab.address, 15432)), database.accept()[0]:
        successor = lab.json("node", "reload")["process"]
        lab.at_end.callback(os.kill, successor, signal.SIGKILL)
        lab.processes["n1"].send_signal(signal.SIGSTOP)
        yield
        lab.stop("n1", signal.SIGKILL)


@fault("not_a_member", "no member of the cluster", "token", nodes=3)
def node_is_shut_out(lab: FaultLab) -> Steps:
    lab.command("node", "forget", "n2", "--force")
    lab.asked = "n2"
    yield
    lab.stop("n2")
    lab.spawn("n2", lab.command_line("n2", "start", "--token", lab.command("token", "create").strip()))


@fault("credentials_missing", "worker node uses the Secret shop/tls", "mesh-node node grant w1", is_open=False)
def worker_node_lacks_a_grant(lab: FaultLab) -> Steps:
    lab.configure(voters=1)
    lab.open()
    token = lab.command("token", "create", "--worker", "--allow", "shop/cart").strip()
    os.mkdir(folder := f"{lab.directory}/w1")
    lab.addresses["w1"] = lab.address.rsplit(".", 1)[0] + ".9"
    place = ["--config", f"{folder}/cluster.json", "--node", "w1"]
    lab.spawn("w1", [lab.program, "start", *place, "--token", token, "--address", lab.addresses["w1"]])
    eventually(lambda: "is ready" in lab.log("w1"), "w1 is ready", 120)
    rule = {"host": "a.test", "workloadSelector": {"matchLabels": {"app": "cart"}}, "trafficPolicy": {"tls": {"mode": "MUTUAL", "credentialName": "tls"}}}
    data = lab.certificate()
    lab.apply({**secret({**data, "ca.crt": data["tls.crt"]}), "metadata": {"name": "tls", "namespace": "shop"}},
              outside("a.test", 9003, resolution="DNS"), document("DestinationRule", "a", rule, "shop"))
    lab.serve(9004, node="w1")
    lab.spawn("cart", [lab.program, "run", *place, "-n", "shop", "--service", "cart", "--service-account", "cart", "--port", "9004"])
    yield
    lab.command("node", "grant", "w1", "--allow", "shop")
