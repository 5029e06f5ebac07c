"""The ways in which a mesh grows: each kind of object, and namespaces, workloads, hosts and remembered services."""

import concurrent.futures
import functools
import json
import subprocess

import harness_path  # noqa: F401
from mesh import eventually
from objects import document
from paths import ROOT

GATEWAY_API = "gateway.networking.k8s.io/v1"
# `KindTraitsTests` fails unless this has every kind that the program knows.
SAMPLES = json.loads((ROOT / "Tests/Support/Kinds/samples.json").read_text())


class Dimension:
    usual = 50

    def grow(self, mesh, numbers):
        """Adds the members that have these numbers."""
        mesh.change("apply", *self.shared(), *[one for number in numbers for one in self.objects(number)])

    def shared(self):
        return []

    def objects(self, number):
        """The first one is the member itself, and the others give it an effect."""
        raise NotImplementedError

    def change(self, mesh, turn):
        """Changes one member."""
        mesh.change("apply" if turn % 2 else "delete", self.objects(0)[0])


def sample(kind, number):
    entry = next(entry for entry in SAMPLES if name_of(entry) == kind)
    text = json.dumps({"apiVersion": entry["apiVersions"][0], **entry["object"]})
    return json.loads(text.replace("sample", f"s{number}").replace("written", f"s{number}"))


def name_of(entry):
    is_second_gateway = entry["object"]["kind"] == "Gateway" and entry["apiVersions"][0] == GATEWAY_API
    return "Gateway (Gateway API)" if is_second_gateway else entry["object"]["kind"]


def front(*listeners):
    return document("Gateway", "front", {
        "gatewayClassName": "istio", "listeners": list(listeners), "allowedListeners": {"namespaces": {"from": "Same"}},
    }, version=GATEWAY_API)


class Kind(Dimension):
    """Copies of a kind's sample. Each has what it refers to, so that it is not merely stored."""

    NEEDS = {
        **dict.fromkeys(["VirtualService", "DestinationRule", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"], ["Service"]),
        **dict.fromkeys(["BackendTLSPolicy", "ServiceExport", "Ingress", "Endpoints"], ["Service"]),
        "SecurityPolicy": ["HTTPRoute", "Service", "Secret"],
        "BackendTrafficPolicy": ["HTTPRoute", "Service"],
        "Certificate": ["Issuer"],
    }

    def __init__(self, name):
        self.name = name

    def shared(self):
        if not any(kind.endswith(("Route", "ListenerSet")) for kind in self.kinds()):
            return []
        return [front(
            {"name": "http", "port": 8092, "protocol": "HTTP"}, {"name": "tls", "port": 8094, "protocol": "TLS", "tls": {"mode": "Passthrough"}},
            {"name": "tcp", "port": 8095, "protocol": "TCP"}, {"name": "udp", "port": 8096, "protocol": "UDP"})]

    def kinds(self):
        return [self.name, *self.NEEDS.get(self.name, [])]

    def objects(self, number):
        return [self.apart(kind, sample(kind, number), number) for kind in self.kinds()]

    @staticmethod
    def apart(kind, copy, number):
        """Keeps a copy from competing with the others, and attaches it to the node's gateway."""
        spec, host = copy.get("spec", {}), f"s{number}.test"
        if kind.endswith("Route"):
            spec["parentRefs"] = [{"name": "front"}]
        if kind in ("HTTPRoute", "GRPCRoute"):
            spec["hostnames"] = [host]
        elif kind == "Gateway":
            spec["selector"] = {"istio": "ingressgateway"}
        elif kind == "Gateway (Gateway API)":
            spec["gatewayClassName"] = "istio"
            spec["listeners"][0]["hostname"] = host
        elif kind == "ListenerSet":
            spec["parentRef"]["name"] = "front"
            spec["listeners"][0]["hostname"] = host
        elif kind == "Ingress":
            rule = {"path": "/", "pathType": "Prefix", "backend": spec["defaultBackend"]}
            copy["spec"] = {"ingressClassName": "istio", "rules": [{"host": host, "http": {"paths": [rule]}}]}
        elif kind == "Sidecar":
            spec["workloadSelector"] = {"labels": {"app": f"s{number}"}}
        elif kind == "IPAddressPool":
            spec["addresses"] = [f"198.18.{number >> 7}.{number % 128 + 1}/32"]
        elif kind == "WorkloadEntry":
            spec["address"] = f"127.201.{number >> 8}.{number & 255}"
        return copy


class Hosts(Dimension):
    """Services outside the mesh, each with a route."""

    name = "hosts"
    usual = 300

    def objects(self, number):
        host = f"s{number}.test"
        return [
            document("ServiceEntry", f"s{number}", {
                "hosts": [host], "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}], "resolution": "STATIC",
                "endpoints": [{"address": f"127.202.{number >> 8}.{number & 255}"}]}),
            document("VirtualService", f"s{number}", {"hosts": [host], "http": [{"route": [{"destination": {"host": host}}]}]}),
        ]


@functools.cache
def certificate(serial):
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -addext subjectAltName=DNS:*.example.test"
    pem = subprocess.run([*command.split(), "-subj", f"/CN={serial}"], check=True, capture_output=True, text=True).stdout
    key, start, rest = pem.partition("-----BEGIN CERTIFICATE")
    return {"tls.crt": start + rest, "tls.key": key}


class HTTPSHosts(Dimension):
    """Each host has its own Gateway, route and certificate. A change renews one certificate."""

    name = "HTTPS hosts"
    namespace = "istio-system"

    def secret(self, number, serial):
        return {**document("Secret", f"s{number}", namespace=self.namespace), "stringData": certificate(serial)}

    def objects(self, number):
        name, host = f"s{number}", f"s{number}.example.test"
        server = {"port": {"number": 8443, "name": "https", "protocol": "HTTPS"}, "hosts": [host],
                  "tls": {"mode": "SIMPLE", "credentialName": name}}
        return [
            self.secret(number, number), document("Gateway", name, {"selector": {"istio": "ingressgateway"}, "servers": [server]}),
            document("VirtualService", name, {"hosts": [host], "gateways": [name], "http": [{"route": [{"destination": {"host": "client"}}]}]}),
        ]

    def change(self, mesh, turn):
        mesh.change("apply", self.secret(0, f"renewal-{turn}"))


class GatewayAPIHosts(HTTPSHosts):
    name = "HTTPS hosts (Gateway API)"
    namespace = "default"

    def objects(self, number):
        name, host = f"s{number}", f"s{number}.example.test"
        listener = {"name": "https", "port": 8443, "protocol": "HTTPS", "hostname": host, "tls": {"certificateRefs": [{"name": name}]}}
        route = {"parentRefs": [{"name": name}], "rules": [{"backendRefs": [{"name": "client", "port": 9000}]}]}
        return [
            self.secret(number, number), document("Gateway", name, {"gatewayClassName": "istio", "listeners": [listener]}, version=GATEWAY_API),
            document("HTTPRoute", name, route, version=GATEWAY_API),
        ]


class Workloads(Dimension):
    """Running workloads of one namespace, each of its own service. A change starts one more."""

    name = "workloads"

    def __init__(self):
        self.started = 0

    def namespace(self):
        return "default"

    def start(self, mesh):
        self.started += 1
        mesh.serve(f"w{self.started}", 10_000 + self.started, self.namespace())

    def grow(self, mesh, numbers):
        wanted = mesh.count_services() + len(numbers)
        for _ in numbers:
            self.start(mesh)
        eventually(lambda: mesh.count_services() >= wanted, "the workloads are registered", 600)

    def change(self, mesh, turn):
        self.started += 1
        mesh.job(f"w{self.started}", self.namespace())


class Namespaces(Workloads):
    """One workload in each. A change is the first workload of one more."""

    name = "namespaces"
    usual = 20

    def namespace(self):
        return f"team{self.started}"


class RememberedServices(Workloads):
    """Services whose workloads have ended, as those of preview environments do."""

    name = "remembered services"
    usual = 300

    def grow(self, mesh, numbers):
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda number: mesh.job(f"r{number}", f"preview{number // 15}"), numbers))

    def namespace(self):
        return f"team{self.started}"


def all_dimensions():
    kinds = [Kind(name_of(entry)) for entry in SAMPLES]
    return [Namespaces(), Workloads(), RememberedServices(), Hosts(), HTTPSHosts(), GatewayAPIHosts(), *kinds]
