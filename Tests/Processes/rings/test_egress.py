"""Istio's egress tasks under REGISTRY_ONLY, for a captured client and for one that uses `http_proxy`.

The servers outside the mesh, and their name server, are on addresses of a network namespace of this ring's own.
"""

import base64
import select
import socket
import ssl
import subprocess
from pathlib import Path

import needs
import pytest
from mesh import Mesh, eventually
from objects import document, mesh_config, stream
from server import RawServer, Server

pytestmark = pytest.mark.long
OUTSIDE, OTHER, NAME_SERVER = "198.51.100.1", "198.51.100.2", "198.51.100.53"
NAMES = ["news.test", "api.pay.test", "*.cloud.test"]
HTTP, HTTPS = {"number": 80, "name": "http", "protocol": "HTTP"}, {"number": 443, "name": "https", "protocol": "HTTPS"}
REFUSED = "refused"
UNKNOWN_SERVICE = ["payments.default.svc.cluster.local", "payments.default.svc", "payments.default"]


def respond(request):
    """Answers with the address and port that were called, the server name of TLS, and a header that routes may add."""
    if request.command == "CONNECT":
        return open_tunnel(request)
    address, port = request.connection.getsockname()
    request.answer(200, " ".join(filter(None, [f"{address}:{port}", getattr(request.connection, "asked", None), request.headers["x-through"]])))


def open_tunnel(request):
    with socket.create_connection((OUTSIDE, 443)) as server:
        request.begin(200)
        other = {server: request.connection, request.connection: server}
        while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
            other[ready].sendall(data)


class EgressMesh(Mesh):
    def serve(self):
        self.certificate, self.key = self.make_certificate("tls", "/CN=outside", "subjectAltName=" + ",".join(f"DNS:{name}" for name in NAMES))
        self.servers.append(RawServer((OUTSIDE, 5432), lambda connection: connection.sendall(b"hello")))
        self.bare = f"{self.directory}/bare.crt"
        subprocess.run(["openssl", "req", "-x509", "-key", self.key, "-subj", "/CN=bare.test", "-out", self.bare], check=True)
        for address, port in [(OUTSIDE, 80), (OUTSIDE, 443), (OUTSIDE, 8443), (OTHER, 80), (OTHER, 443), (OTHER, 3128), (OTHER, 8443)]:
            context = None
            if port in (443, 8443):
                context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.certificate)
                context.load_cert_chain(self.bare if (address, port) == (OTHER, 8443) else self.certificate, self.key)
                context.verify_mode = ssl.CERT_REQUIRED if port == 8443 else ssl.CERT_NONE
                context.sni_callback = lambda connection, name, _: setattr(connection, "asked", name)
            self.servers.append(Server((address, port), respond, "GET CONNECT", "HTTP/1.0", context))

    def client(self, options, *command):
        done = subprocess.run(
            [self.program, "run", "--config", self.cluster_file, "--node", "n1", "--service", "client", "--port", "9999", *options,
             "--", *command], capture_output=True, text=True, timeout=60,
        )
        return done.stdout if done.returncode == 0 else REFUSED

    def captured(self, *arguments):
        return self.client(["--capture", "private"], "curl", "-sf", "--cacert", self.certificate, *arguments)

    def proxied(self, *arguments):
        return self.client([], "curl", "-sf", "--cacert", self.certificate, *arguments)


def entry(host, *ports, **more):
    return document("ServiceEntry", host.removeprefix("*."), {"hosts": [host], "ports": list(ports), **more})


def origination(site, host, port=80):
    tls = {"mode": "SIMPLE", "caCertificates": site.certificate}
    return document("DestinationRule", "tls", {"host": host, "trafficPolicy": {"portLevelSettings": [{"port": {"number": port}, "tls": tls}]}})


@pytest.fixture(scope="module")
def site(mesh_node, own_host):
    needs.programs("dnsmasq", "curl", "nft", "openssl")
    for address in ["192.0.2.1", "192.0.2.2", OUTSIDE, OTHER, NAME_SERVER]:
        subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)
    with EgressMesh(mesh_node, network="192.0.2", gateways=()) as site:
        Path(site.directory, "resolv.conf").write_text(f"nameserver {NAME_SERVER}\n")
        subprocess.run(["mount", "--bind", f"{site.directory}/resolv.conf", "/etc/resolv.conf"], check=True)
        site.spawn("dnsmasq", ["dnsmasq", "--no-daemon", "--conf-file=", "--no-resolv", "--bind-interfaces", "--local=/#/",
                               f"--listen-address={NAME_SERVER}", f"--address=/test/{'/'.join(UNKNOWN_SERVICE)}/{OUTSIDE}"])
        site.serve()
        site.write_config("mesh.json", stream(mesh_config("outboundTrafficPolicy: {mode: REGISTRY_ONLY}")))
        site.start()
        yield site


@pytest.fixture(params=["captured", "proxied"])
def curl(request, site):
    return getattr(site, request.param)


@pytest.mark.parametrize("host, more", [
    ("*.cloud.test", {}), ("*.cloud.test", {"resolution": "DYNAMIC_DNS"}), ("a.cloud.test", {}), ("a.cloud.test", {"resolution": "DNS"}),
    ("a.cloud.test", {"resolution": "DNS_ROUND_ROBIN"}), ("*.cloud.test", {"resolution": "STATIC", "endpoints": [{"address": OUTSIDE}]}),
])
def test_an_entry_opens_its_hosts_and_no_others(site, curl, host, more):
    with site.applied(entry(host, HTTP, HTTPS, **more)):
        assert curl("http://a.cloud.test/") == f"{OUTSIDE}:80"
        assert curl("https://a.cloud.test/") == f"{OUTSIDE}:443 a.cloud.test"
        assert curl("http://news.test/") == curl("https://news.test/") == REFUSED


@pytest.mark.parametrize("host, resolution, server", [
    ("*.cloud.test", "NONE", OTHER), ("*.cloud.test", "DYNAMIC_DNS", OUTSIDE), ("a.cloud.test", "DNS", OUTSIDE),
])
def test_only_resolution_none_goes_to_the_address_that_the_client_has_chosen(site, host, resolution, server):
    with site.applied(entry(host, HTTP, HTTPS, resolution=resolution)):
        assert site.captured("--resolve", f"a.cloud.test:80:{OTHER}", "http://a.cloud.test/") == f"{server}:80"
        assert site.captured("--resolve", f"a.cloud.test:443:{OTHER}", "https://a.cloud.test/") == f"{server}:443 a.cloud.test"


@pytest.mark.parametrize("host, resolution", [("a.cloud.test", "DNS"), ("*.cloud.test", "NONE"), ("*.cloud.test", "DYNAMIC_DNS")])
def test_tls_is_originated(site, curl, host, resolution):
    with site.applied(entry(host, {**HTTP, "targetPort": 443}, resolution=resolution), origination(site, host)):
        assert curl("http://a.cloud.test/") == f"{OUTSIDE}:443 a.cloud.test"


def test_mutual_tls_is_originated_with_a_secret(site, curl):
    files = {"tls.crt": site.certificate, "tls.key": site.key, "ca.crt": site.certificate}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "credential"},
              "data": {name: base64.b64encode(Path(path).read_bytes()).decode() for name, path in files.items()}}
    rule = document("DestinationRule", "tls", {"host": "news.test", "workloadSelector": {"matchLabels": {"app": "client"}},
                                            "trafficPolicy": {"tls": {"mode": "MUTUAL", "credentialName": "credential"}}})
    with site.applied(entry("news.test", {**HTTP, "targetPort": 8443}, resolution="DNS"), secret, rule):
        assert curl("http://news.test/") == f"{OUTSIDE}:8443 news.test"


def test_a_backend_policy_originates_tls(site, curl):
    ca = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ca"}, "data": {"ca.crt": Path(site.certificate).read_text()}}
    policy = document("BackendTLSPolicy", "tls", {
        "targetRefs": [{"group": "networking.istio.io", "kind": "ServiceEntry", "name": "news.test", "sectionName": "http"}],
        "validation": {"hostname": "news.test", "caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "ca"}]},
    }, version="gateway.networking.k8s.io/v1")
    with site.applied(entry("news.test", {**HTTP, "targetPort": 443}, HTTPS, resolution="DNS"), ca, policy):
        assert curl("http://news.test/") == curl("https://news.test/") == f"{OUTSIDE}:443 news.test"


def test_a_service_with_only_a_tls_port_takes_plain_requests(site, curl):
    """By a ServiceEntry of its name, and by a route for port 80. The server's certificate has only a common name."""
    host, ports = "bare.outer.svc.cluster.local", [{"port": 8443}]
    endpoints = {"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "bare", "namespace": "outer"},
                 "subsets": [{"addresses": [{"ip": OTHER}], "ports": ports}]}
    routes = document("VirtualService", "bare", {"hosts": [host], "http": [{"match": [{"port": 80}], "route": to(host, 8443)}]})

    def rule(name):
        tls = {"mode": "MUTUAL", "sni": name, "caCertificates": site.bare, "clientCertificate": site.certificate, "privateKey": site.key}
        return document("DestinationRule", "tls", {"host": host, "trafficPolicy": {"tls": tls}})

    with site.applied(document("Service", "bare", {"ports": ports}, "outer"), endpoints):
        for way in routes, entry(host, {**HTTP, "targetPort": 8443}, resolution="DNS"):
            with site.applied(way, rule("bare.test")):
                assert curl(f"http://{host}/") == f"{OTHER}:8443 bare.test"
        with site.applied(routes, rule("other.test")):
            assert curl(f"http://{host}/") == REFUSED


def test_a_policy_holds_for_a_wildcard(site, curl):
    target = {"group": "networking.istio.io", "kind": "ServiceEntry", "name": "cloud.test"}
    deny = document("AuthorizationPolicy", "no", {"action": "DENY", "rules": [{}], "targetRefs": [target]})
    with site.applied(entry("*.cloud.test", HTTPS), deny):
        assert curl("https://a.cloud.test/") == REFUSED


@pytest.mark.parametrize("resolution", ["NONE", "DNS"])
def test_a_server_that_speaks_first_is_heard(site, resolution):
    read = ["python3", "-c", "import socket; print(socket.create_connection(('db.test', 5432)).recv(5).decode(), end='')"]
    assert site.client(["--capture", "private"], *read) == REFUSED
    with site.applied(entry("db.test", {"number": 5432, "name": "sql", "protocol": "TCP"}, resolution=resolution)):
        assert site.client(["--capture", "private"], *read) == "hello"


def test_an_https_proxy_outside_is_reached_by_its_address(site):
    with site.applied(entry("proxy.test", {"number": 3128, "name": "tcp", "protocol": "TCP"}, addresses=[f"{OTHER}/32"])):
        assert site.captured("--proxy", f"{OTHER}:3128", "https://news.test/") == f"{OUTSIDE}:443 news.test"


@pytest.mark.parametrize("protocol, address", [("TCP", f"{OUTSIDE}/31"), ("TCP", OUTSIDE), ("HTTP", f"{OUTSIDE}/31")])
def test_addresses_are_open_under_any_name(site, curl, protocol, address):
    ports = {**HTTP, "protocol": protocol}, {**HTTPS, "protocol": "TCP"}
    with site.applied(entry("listed.test", *ports, addresses=[address])):
        assert curl("http://news.test/") == curl(f"http://{OUTSIDE}/") == f"{OUTSIDE}:80"
        assert curl("https://news.test/") == f"{OUTSIDE}:443 news.test"
        assert curl(f"http://{OTHER}/") == REFUSED


def test_a_name_outside_the_addresses_is_refused(site, curl):
    with site.applied(entry("listed.test", {**HTTP, "protocol": "TCP"}, HTTPS, addresses=[f"{OTHER}/31"])):
        assert curl("http://news.test/") == curl("https://news.test/") == REFUSED


def test_services_of_kubernetes_lead_outside(site, curl):
    def alias(name, **more):
        return document("Service", name, {"type": "ExternalName", "externalName": "news.test", **more})

    ports = [{"port": 80, "name": "http"}]
    endpoints = {"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "listed"}, "subsets": [{"addresses": [{"ip": OTHER}], "ports": ports}]}
    with site.applied(alias("with-port", ports=ports), alias("bare"), document("Service", "listed", {"ports": ports}), endpoints):
        assert [curl(f"http://{name}/") for name in ("with-port", "listed", "bare")] == [f"{OUTSIDE}:80", f"{OTHER}:80", REFUSED]
        for allowing in entry("news.test", HTTP, resolution="DNS"), document("Sidecar", "any", {"outboundTrafficPolicy": {"mode": "ALLOW_ANY"}}):
            with site.applied(allowing):
                assert curl("http://bare/") == f"{OUTSIDE}:80"


def test_any_server_may_be_called_but_not_by_a_name_of_the_mesh(site, curl):
    """The name server has an address for each of these names, as with a wildcard in a search domain."""
    with site.applied(document("Sidecar", "any", {"outboundTrafficPolicy": {"mode": "ALLOW_ANY"}})):
        assert curl("https://news.test/") == f"{OUTSIDE}:443 news.test"
        for name in UNKNOWN_SERVICE:
            assert curl(f"http://{name}/") == curl("--insecure", f"https://{name}/") == REFUSED


@pytest.fixture(scope="module")
def egress_gateway(site):
    """On the other node than the clients."""
    site.command("gateway", "add", "istio-egressgateway", node="n2")
    eventually(lambda: "istio-egressgateway" in site.command("services"), "the clients' node knows the gateway")
    return "istio-egressgateway.istio-system.svc.cluster.local"


def to(host, port):
    return [{"destination": {"host": host, "port": {"number": port}}}]


def way_out(host, port, **server):
    return document("Gateway", "out", {"selector": {"istio": "egressgateway"}, "servers": [{"port": port, "hosts": [host], **server}]})


@pytest.mark.parametrize("host, resolution", [("a.cloud.test", "DNS"), ("*.cloud.test", "DYNAMIC_DNS")])
def test_a_gateway_originates_tls(site, curl, egress_gateway, host, resolution):
    routes = document("VirtualService", "out", {"hosts": [host], "gateways": ["out", "mesh"], "http": [
        {"match": [{"gateways": ["mesh"], "port": 80}], "route": to(egress_gateway, 80)},
        {"match": [{"gateways": ["out"], "port": 80}], "route": to(host, 443), "headers": {"request": {"set": {"x-through": "out"}}}}]})
    own_namespace = document("Sidecar", "own", {"egress": [{"hosts": ["./*"]}]})
    with site.applied(entry(host, HTTP, HTTPS, resolution=resolution), way_out(host, HTTP), routes, origination(site, host, 443), own_namespace):
        assert curl("http://a.cloud.test/") == f"{OUTSIDE}:443 a.cloud.test out"


@pytest.mark.parametrize("resolution", ["NONE", "DYNAMIC_DNS"])
def test_a_gateway_calls_no_host_outside_the_wildcard(site, egress_gateway, resolution):
    routes = document("VirtualService", "out", {"hosts": ["*"], "gateways": ["out"], "http": [{"route": to("*.cloud.test", 80)}]})
    with site.applied(entry("*.cloud.test", HTTP, resolution=resolution), way_out("*", HTTP), routes):
        answers = [site.captured("-H", f"host: {host}", f"http://{egress_gateway}/") for host in ("a.cloud.test", "news.test", OTHER)]
        assert answers == [f"{OUTSIDE}:80", REFUSED, REFUSED]


@pytest.mark.parametrize("server, address", [("*.cloud.test", OUTSIDE), ("www.test", OTHER)])
def test_tls_to_a_wildcard_passes_through_a_gateway(site, curl, egress_gateway, server, address):
    host = "*.cloud.test"
    routes = document("VirtualService", "out", {"hosts": [host], "gateways": ["out", "mesh"], "tls": [
        {"match": [{"gateways": [at], "port": 443, "sniHosts": [host]}], "route": to(destination, 443)}
        for at, destination in [("mesh", egress_gateway), ("out", server)]]})
    entries = entry(host, HTTPS, resolution="DYNAMIC_DNS"), entry("www.test", HTTPS, resolution="STATIC", endpoints=[{"address": OTHER}])
    with site.applied(*entries, routes):
        assert curl("https://a.cloud.test/") == REFUSED
        with site.applied(way_out(host, HTTPS, tls={"mode": "PASSTHROUGH"})):
            assert curl("https://a.cloud.test/") == f"{address}:443 a.cloud.test"


def test_routes_of_the_gateway_api_lead_through_a_gateway(site, curl):
    def route(kind, name, parent, backend, **more):
        return document(kind, name, {"parentRefs": [parent], "rules": [{"backendRefs": [backend]}], **more}, version="gateway.networking.k8s.io/v1")

    outside = {"group": "networking.istio.io", "kind": "Hostname", "name": "www.test"}
    parent = {"group": "networking.istio.io", "kind": "ServiceEntry", "name": "cloud.test"}
    listeners = [{"name": "http", "port": 8080, "protocol": "HTTP"}, {"name": "tls", "port": 8443, "protocol": "TLS", "tls": {"mode": "Passthrough"}}]
    site.command("gateway", "add", "--for", "way", "--port", "8080", "--port", "8443", node="n2")
    eventually(lambda: "way-istio" in site.command("services"), "the clients' node knows the gateway")
    with site.applied(
        entry("*.cloud.test", HTTP, HTTPS), entry("www.test", HTTP, HTTPS, resolution="STATIC", endpoints=[{"address": OTHER}]),
        document("Gateway", "way", {"gatewayClassName": "istio", "listeners": listeners}, version="gateway.networking.k8s.io/v1"),
        route("HTTPRoute", "there", parent, {"name": "way-istio", "port": 8080}), route("HTTPRoute", "on", {"name": "way"}, {**outside, "port": 80}),
        route("TLSRoute", "there", parent, {"name": "way-istio", "port": 8443}, hostnames=["*.cloud.test"]),
        route("TLSRoute", "on", {"name": "way"}, {**outside, "port": 443}, hostnames=["*.cloud.test"]),
    ):
        assert curl("http://a.cloud.test/") == f"{OTHER}:80"
        assert curl("https://a.cloud.test/") == f"{OTHER}:443 a.cloud.test"
