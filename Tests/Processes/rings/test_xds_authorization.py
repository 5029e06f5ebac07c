"""Sends the HTTP requests of Istio's authorization cases to a workload's node and to its Envoy sidecar, and compares their decisions.

Requests come from loopback and by mutual TLS, whatever the case says, so the two are compared with each other and not with its verdict.
No application listens: 503 means allowed.
"""

import contextlib
import functools
import json
import socket
import ssl
import subprocess

import needs
import pytest

needs.xds_packages()

import xds_cases
import yaml
from http2_peer import HTTP2Peer
from objects import WAIVED, document, mesh_config
from xds_mesh import SIDECAR, XDSMesh, becomes

pytestmark = pytest.mark.long
NODE_PORT, ENVOY_PORT = 15008, 15908
CASES = needs.CONFORMANCE / "istio/security/authz/cases.json"
GROUPS = json.loads(CASES.read_text()) if CASES.exists() else []
# The hosts and paths of each group that the node refuses and Envoy allows. docs/reference/differences.md says why.
STRICTER = {
    "TestAuthz_PathTemplating": ["/store//cart"],
    "http/allow-full-rule not hosts": ["not-exact.com:8080", "x.not-suffix.com:8080"],
    **{f"http/allow-{rule} paths": ["//path/template"] for rule in ("full-rule", "path")},
    **{f"http/allow-{rule} not paths": ["/NOT-EXACT", "/not-prefix"] for rule in ("full-rule", "path")},
    **{f"http/custom-simple-http {provider} provider": ["/HTTPBIN1", "/HTTPBIN2"] for provider in ("gRPC", "HTTP", "unknown")},
}
NEW_CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1".split()


def certificate(mesh, name, *options):
    path = f"{mesh.directory}/{name}"
    subprocess.run([*NEW_CERTIFICATE, "-subj", f"/O={name}", "-keyout", f"{path}.key", "-out", f"{path}.pem", *options],
                   cwd=mesh.directory, check=True, capture_output=True)
    return f"{path}.pem", f"{path}.key"


@functools.cache
def client_context(mesh, principal):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    extensions = [f"subjectAltName=URI:spiffe://{principal}", "basicConstraints=critical,CA:FALSE", "keyUsage=critical,digitalSignature",
                  "extendedKeyUsage=clientAuth,serverAuth"]
    context.load_cert_chain(*certificate(mesh, "client", "-CA", "authority.pem", "-CAkey", "authority.key",
                                         *(word for extension in extensions for word in ("-addext", extension))))
    return context


def decision(mesh, port, namespace, case):
    context = client_context(mesh, case.get("sourcePrincipal", "cluster.local/ns/nowhere/sa/nobody"))
    head = {":method": case["method"], ":scheme": "http", ":authority": case["host"], ":path": case["path"], **case.get("headers", {}),
            **(xds_cases.bearer(**case["claims"]) if "claims" in case else {})}
    name = f"{case['port']}.target.{namespace}.workload.mesh"
    with contextlib.suppress(OSError), context.wrap_socket(socket.create_connection((mesh.addresses["n1"], port), 20), server_hostname=name) as tls:
        tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        peer = HTTP2Peer(tls, is_client=True)
        peer.send(1, list(head.items()))
        for _, fields, _ in peer.messages():
            return int(dict(fields)[":status"])
    return "refused"


def waived(policy: dict) -> dict:
    """Some of Istio's policies exclude a value that never matches, which `apply` refuses."""
    policy["metadata"]["annotations"] = {**policy["metadata"].get("annotations", {}), **WAIVED}
    return policy


def configuration(group, cases, authority):
    settings = {**yaml.safe_load(group.get("mesh", "{}")), "caCertificates": [{"pem": authority}]}
    settings.pop("trustDomain", None)
    issuers = sorted({str(case["claims"].get("iss", "https://issuer.example")) for case in cases if "claims" in case})
    rules = [{"issuer": issuer, "jwks": xds_cases.TOKEN_RULES[0]["jwks"]} for issuer in issuers]
    return [mesh_config(settings),
            document("RequestAuthentication", "tokens", {"jwtRules": rules}, group["workload"]["namespace"]),
            *(waived(one) for one in yaml.safe_load_all(group["policies"]) if one and one["kind"] == "AuthorizationPolicy")]


@contextlib.contextmanager
def running(mesh, workload, ports):
    options = [*SIDECAR, f"--mesh-port={ENVOY_PORT}", "--name=target", f"--namespace={workload['namespace']}",
               *(f"--port={port}" for port in ports[1:]), *(f"--label={key}={value}" for key, value in workload["labels"].items())]
    process = mesh.run("target", ports[0], ["sleep", "infinity"], node="n1", options=options)
    try:
        becomes(lambda: socket.create_connection((mesh.addresses["n1"], ENVOY_PORT)).close(), None, "Envoy listens")
        yield
    finally:
        process.terminate()
        process.wait()


@pytest.fixture(scope="module")
def mesh(mesh_node):
    needs.programs("openssl")
    with XDSMesh(mesh_node, nodes=1) as mesh:
        mesh.start()
        with open(certificate(mesh, "authority", "-addext", "keyUsage=critical,keyCertSign")[0]) as pem:
            mesh.authority = pem.read()
        yield mesh


def requests_of(group):
    return [case for case in group["cases"] if case["protocol"] == "http"]


def decisions(mesh, group):
    """The node's and Envoy's, for each request."""
    cases, workload = requests_of(group), group["workload"]
    with mesh.applied(*configuration(group, cases, mesh.authority)), running(mesh, workload, sorted({case["port"] for case in cases})):
        return [tuple(decision(mesh, port, workload["namespace"], case) for port in (NODE_PORT, ENVOY_PORT)) for case in cases]


def test_these_requests_tell_allowed_from_denied(mesh):
    policy = document("AuthorizationPolicy", "open", {"rules": [{"to": [{"operation": {"paths": ["/open"]}}]}]})
    cases = [{"protocol": "http", "port": 8080, "method": "GET", "host": "target", "path": path} for path in ("/open", "/")]
    group = {"workload": {"namespace": "default", "labels": {}}, "policies": json.dumps(policy), "cases": cases}
    assert decisions(mesh, group) == [(503, 503), (403, 403)]


@pytest.mark.parametrize("group", [pytest.param(group, id=group["name"]) for group in GROUPS if requests_of(group)] or [None])
def test_envoy_decides_like_the_node(mesh, group):
    needs.skip_if(None if group else needs.NO_CONFORMANCE)
    stricter = STRICTER.get(group["name"], [])
    differences = [(case, node, envoy) for case, (node, envoy) in zip(requests_of(group), decisions(mesh, group)) if node != envoy]
    assert differences == [(case, 403, 503) for case in requests_of(group) if case["host"] in stricter or case["path"] in stricter]
