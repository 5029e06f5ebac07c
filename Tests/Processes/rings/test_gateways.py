"""Gateways as workloads, on two nodes: Knative's two gateways, Istio's egress gateway, a Gateway at its own address."""

import contextlib
import http.client
import json
import pathlib
import signal
import socket
import ssl
import subprocess
import sys

import pytest
from mesh import Mesh, eventually
from paths import APPS

ORIGINS = f"{APPS}/origins.py"
ISTIO, API = "apiVersion: networking.istio.io/v1", "apiVersion: gateway.networking.k8s.io/v1"
EGRESS = "istio-egressgateway.istio-system.svc.cluster.local"


def certify(site, name):
    """Replaces live.crt and live.key, and returns the certificate."""
    with open(site.make_certificate("live", f"/CN={name}", options=("-days", "30"))[0]) as file:
        return ssl.PEM_cert_to_DER_cert(file.read())


def get(address, target, host=None):
    """Status and body; the status is 0 where nobody answers."""
    with contextlib.closing(http.client.HTTPConnection(*address, timeout=60)) as connection:
        try:
            connection.request("GET", target, headers={"Host": host} if host else {})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, ""


def served(address, target, host=None):
    return eventually(lambda: (answer := get(address, target, host))[0] == 200 and answer[1], f"{host or target} at {address}")


@pytest.fixture(scope="module")
def site(mesh_node):
    """n1 has the default gateway and, by the cluster file, an egress gateway. The applications are on n2."""
    with Mesh(mesh_node) as site:
        site.egress, site.inner, site.outside = (f"{site.address.rpartition('.')[0]}.{last}" for last in (11, 12, 13))
        site.configure({"gateways": [{"name": "istio-egressgateway", "addresses": [site.egress], "ports": ["80:8080", "443:8443"]}]})
        site.start()
        site.spawn("outside", [sys.executable, ORIGINS, "echo", site.outside, "9100"])
        site.run("web", 9001, [sys.executable, ORIGINS, "echo", site.addresses["n2"], "9001"])
        site.client, site.stranger = site.run_caller("client", "n2"), site.run_caller("stranger", "n2")
        served(site.client, "http://web:9001/head")
        yield site


def test_knative_has_a_public_and_a_local_gateway(site):
    site.apply("""
apiVersion: v1
kind: Service
metadata:
  name: knative-local-gateway
  namespace: istio-system
  labels: {experimental.istio.io/disable-gateway-port-translation: "true"}
spec: {selector: {istio: ingressgateway}, ports: [{name: http2, port: 8000, targetPort: 8081}]}
---
apiVersion: v1
kind: Service
metadata: {name: hello}
spec: {type: ExternalName, externalName: knative-local-gateway.istio-system.svc.cluster.local, ports: [{name: http2, port: 8000}]}
""" + "".join(f"""---
{ISTIO}
kind: Gateway
metadata: {{name: {name}, namespace: knative-serving}}
spec:
  selector: {{istio: ingressgateway}}
  servers: [{{port: {{number: {port}, name: http, protocol: HTTP}}, hosts: ["*"]}}]
---
{ISTIO}
kind: VirtualService
metadata: {{name: hello-{name}}}
spec:
  hosts: [{host}]
  gateways: [knative-serving/{name}]
  http: [{{headers: {{request: {{set: {{x-through: {name}}}}}}}, route: [{{destination: {{host: web, port: {{number: 9001}}}}}}]}}]
""" for name, port, host in [("public", 8000, "hello.example.com"), ("local", 8081, "hello.default.svc.cluster.local")]))
    public = (site.addresses["n1"], 8000)
    assert "x-through: public" in served(public, "/head", "hello.example.com")
    assert "x-through: local" in served(site.client, "http://hello.default.svc.cluster.local:8000/head")
    assert get(public, "/head", "hello.default.svc.cluster.local")[0] == 404


def leave_by_gateway(site, name, port, server, tls):
    site.apply(f"""
{ISTIO}
kind: ServiceEntry
metadata: {{name: {name}}}
spec:
  hosts: [{name}.test]
  resolution: STATIC
  ports: [{{number: 80, targetPort: 9100, name: http, protocol: HTTP}}]
  endpoints: [{{address: {site.outside}}}]
---
{ISTIO}
kind: Gateway
metadata: {{name: {name}}}
spec:
  selector: {{istio: egressgateway}}
  servers: [{{port: {{number: {port}, name: out, protocol: {server}}}, hosts: [{name}.test], {tls}}}]
---
{ISTIO}
kind: DestinationRule
metadata: {{name: way-out}}
spec:
  host: {EGRESS}
  subsets: [{{name: plain}}, {{name: secure, trafficPolicy: {{tls: {{mode: ISTIO_MUTUAL, sni: secure.test}}}}}}]
---
{ISTIO}
kind: VirtualService
metadata: {{name: {name}}}
spec:
  hosts: [{name}.test]
  gateways: [{name}, mesh]
  http:
  - match: [{{gateways: [mesh], port: 80}}]
    route: [{{destination: {{host: {EGRESS}, subset: {name}, port: {{number: {port}}}}}}}]
  - match: [{{gateways: [{name}], port: {port}}}]
    headers: {{request: {{set: {{x-through: egress}}}}}}
    route: [{{destination: {{host: {name}.test, port: {{number: 80}}}}}}]
""")


def test_calls_leave_by_the_egress_gateway(site):
    leave_by_gateway(site, "plain", 80, "HTTP", "")
    assert "x-through: egress" in served(site.client, "http://plain.test/head")


def test_the_egress_gateway_knows_its_callers_by_mutual_tls(site):
    leave_by_gateway(site, "secure", 443, "HTTPS", "tls: {mode: ISTIO_MUTUAL}")
    assert "x-through: egress" in served(site.stranger, "http://secure.test/head")
    site.apply("""
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: who-leaves, namespace: istio-system}
spec:
  selector: {matchLabels: {istio: egressgateway}}
  rules: [{from: [{source: {principals: [cluster.local/ns/default/sa/client]}}]}]
""")
    assert get(site.client, "http://secure.test/head")[0] == 200
    assert get(site.stranger, "http://secure.test/head")[0] == 403
    assert get((site.egress, 8443), "/head", "secure.test")[0] == 0
    # Behind a ServiceEntry, the gateway's port is any server with a certificate of the mesh.
    for account, statuses in ("istio-egressgateway-service-account", [200, 403]), ("other", [503, 503]):
        site.apply(f"""
{ISTIO}
kind: ServiceEntry
metadata: {{name: peer}}
spec:
  hosts: [peer.test]
  resolution: STATIC
  ports: [{{number: 80, targetPort: 8443, name: http, protocol: HTTP}}]
  endpoints: [{{address: {site.egress}}}]
  subjectAltNames: [spiffe://cluster.local/ns/istio-system/sa/{account}]
---
{ISTIO}
kind: DestinationRule
metadata: {{name: peer}}
spec: {{host: peer.test, trafficPolicy: {{tls: {{mode: ISTIO_MUTUAL, sni: secure.test}}}}}}
---
{ISTIO}
kind: VirtualService
metadata: {{name: peer}}
spec: {{hosts: [peer.test], http: [{{rewrite: {{authority: secure.test}}, route: [{{destination: {{host: peer.test}}}}]}}]}}
""")
        assert [get(caller, "http://peer.test/head")[0] for caller in (site.client, site.stranger)] == statuses
    site.command("delete", "authorizationpolicy", "who-leaves", "-n", "istio-system", "--wait")


def test_renewed_certificate_files_are_served(site):
    def shown():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with contextlib.suppress(OSError), socket.create_connection((site.addresses["n1"], 8443), 10) as plain:
            with context.wrap_socket(plain, server_hostname="files.test") as secure:
                return secure.getpeercert(binary_form=True)

    first = certify(site, "first")
    site.apply(f"""
{ISTIO}
kind: Gateway
metadata: {{name: files}}
spec:
  selector: {{istio: ingressgateway}}
  servers:
  - port: {{number: 8443, name: https, protocol: HTTPS}}
    hosts: [files.test]
    tls: {{mode: SIMPLE, serverCertificate: {site.directory}/live.crt, privateKey: {site.directory}/live.key}}
""")
    assert shown() == first
    second = certify(site, "second")
    eventually(lambda: shown() == second, "the renewed certificate is shown")


def issue(site, name, identity=None, authority=None):
    """Makes NAME.crt and NAME.key: a CA, or a workload's certificate from one."""
    leaf = ["-CA", f"{authority}.crt", "-CAkey", f"{authority}.key", "-addext", "basicConstraints=critical,CA:FALSE",
            "-addext", "keyUsage=critical,digitalSignature", "-addext", "extendedKeyUsage=serverAuth,clientAuth",
            "-addext", f"subjectAltName=URI:spiffe://cluster.local/ns/{identity}"]
    site.make_certificate(name, f"/O={name}", options=["-days", "2", *(leaf if authority else ["-addext", "keyUsage=critical,keyCertSign"])])


def test_a_gateway_refuses_the_clients_that_its_secret_revokes(site):
    def read(name):
        return pathlib.Path(site.directory, name).read_text()

    def is_served(client):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(f"{site.directory}/{client}.crt", f"{site.directory}/{client}.key")
        with contextlib.suppress(OSError), socket.create_connection((site.addresses["n1"], 8444), 30) as plain:
            with context.wrap_socket(plain, server_hostname="revoking.test") as secure:
                secure.sendall(b"GET / HTTP/1.1\r\nhost: revoking.test\r\n\r\n")
                return secure.recv(100).startswith(b"HTTP/1.1 ")
        return False

    site.make_certificate("revoking", "/O=revoking")
    for client in "kept", "revoked":
        issue(site, client, f"far/sa/{client}", "revoking")
    pathlib.Path(site.directory, "index").touch()
    pathlib.Path(site.directory, "ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n")
    expired = "-gencrl -out expired.crl -crl_lastupdate 20200101000000Z -crl_nextupdate 20200201000000Z"
    for action in "-revoke revoked.crt", "-gencrl -out revoking.crl", expired:
        subprocess.run(f"openssl ca -config ca.cnf -cert revoking.crt -keyfile revoking.key {action}".split(), cwd=site.directory, check=True)
    server = {"port": {"number": 8444, "name": "https", "protocol": "HTTPS"}, "hosts": ["revoking.test"],
              "tls": {"mode": "MUTUAL", "credentialName": "revoking"}}
    gateway = f"{ISTIO}\nkind: Gateway\nmetadata: {{name: revoking}}\nspec: {json.dumps({'selector': {'istio': 'ingressgateway'}, 'servers': [server]})}"
    values = {"tls.crt": read("kept.crt"), "tls.key": read("kept.key"), "ca.crt": read("revoking.crt")}
    for more, expected, problem in [({}, [True, True], None), ({"ca.crl": read("expired.crl")}, [False, False], "expired at 2020"),
                                    ({"ca.crl": "no PEM"}, [False, False], "cannot be read"), ({"ca.crl": read("revoking.crl")}, [True, False], None)]:
        site.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "revoking", "namespace": "istio-system"}, "stringData": values | more}, gateway)
        assert [is_served("kept"), is_served("revoked")] == expected
        said = [line for line in site.outcome("status")[1].splitlines() if "revocation list" in line]
        assert [problem in line for line in said] == ([True] if problem else []), said


def body_by_http2(tls):
    """The first DATA frame of the response to GET /head."""
    fields = b"\x82\x86\x04\x05/head\x01\x05stock"
    settings, headers = bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]), bytes([0, 0, len(fields), 1, 5, 0, 0, 0, 1]) + fields
    tls.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings + headers)
    with tls.makefile("rb") as frames:
        while head := frames.read(9):
            payload = frames.read(int.from_bytes(head[:3], "big"))
            if head[3] == 0:
                return payload.decode()
    return ""


def as_sidecar(site, name, certificate, protocols=("istio-http/1.1", "istio", "http/1.1")):
    """The response to a request that is sent to the east-west gateway as Istio's sidecars send it; empty without one."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(protocols)
    if certificate:
        context.load_cert_chain(f"{site.directory}/{certificate}.crt", f"{site.directory}/{certificate}.key")
    try:
        with socket.create_connection((site.addresses["n1"], 15443), 10) as plain, context.wrap_socket(plain, server_hostname=name) as tls:
            if "h2" in protocols:
                return body_by_http2(tls)
            tls.sendall(b"GET /head HTTP/1.1\r\nHost: stock\r\n\r\n")
            response = http.client.HTTPResponse(tls)
            response.begin()
            return f"{response.status} {response.read().decode()}"
    except (OSError, http.client.HTTPException):
        return ""


def test_auto_passthrough_leads_a_sidecar_to_the_workloads_policies(site):
    for node, port in ("n1", 9011), ("n2", 9012):
        site.run("stock", port, [sys.executable, ORIGINS, "echo", site.addresses[node], str(port)], node,
                 ["--service-port", "9010", "--version", node, "--service-account", f"stock-{node}"])
    issue(site, "trusted")
    issue(site, "unknown")
    for name, account, authority in ("buyer", "buyer", "trusted"), ("other", "other", "trusted"), ("untrusted", "buyer", "unknown"):
        issue(site, name, f"far/sa/{account}", authority)
    with open(f"{site.directory}/trusted.crt") as file:
        settings = json.dumps({"caCertificates": [{"pem": file.read()}]})
    site.apply(f"""
apiVersion: v1
kind: ConfigMap
metadata: {{name: istio, namespace: istio-system}}
data: {json.dumps({"mesh": settings})}
---
apiVersion: v1
kind: Service
metadata: {{name: stock}}
spec: {{selector: {{app: stock}}, ports: [{{name: http, port: 9010}}]}}
---
{ISTIO}
kind: Gateway
metadata: {{name: cross-network}}
spec:
  selector: {{istio: ingressgateway}}
  servers: [{{port: {{number: 15443, name: tls, protocol: TLS}}, hosts: [stock.default.svc.cluster.local], tls: {{mode: AUTO_PASSTHROUGH}}}}]
---
{ISTIO}
kind: DestinationRule
metadata: {{name: stock}}
spec: {{host: stock, subsets: [{{name: n1, labels: {{version: n1}}}}, {{name: n2, labels: {{version: n2}}}}]}}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {{name: stock}}
spec:
  selector: {{matchLabels: {{app: stock}}}}
  rules: [{{from: [{{source: {{principals: [cluster.local/ns/far/sa/buyer]}}}}, {{source: {{namespaces: [istio-system]}}}}]}}]
""")
    for node in "n1", "n2":
        name = f"outbound_.9010_.{node}_.stock.default.svc.cluster.local"
        head = eventually(lambda name=name: (text := as_sidecar(site, name, "buyer")).startswith("200") and text, f"{name} answers")
        assert f"By=spiffe://cluster.local/ns/default/sa/stock-{node}" in head and "URI=spiffe://cluster.local/ns/far/sa/buyer" in head
        assert "URI=spiffe://cluster.local/ns/far/sa/buyer" in as_sidecar(site, name, "buyer", ["istio-h2", "istio", "h2"])
        # The policy admits the gateway's own identity, which no client may get.
        assert as_sidecar(site, name, "other").startswith("403")
        assert as_sidecar(site, name, "untrusted") == as_sidecar(site, name, None) == ""
        assert as_sidecar(site, name, "buyer", ["http/1.1"]) == ""
    assert as_sidecar(site, "outbound_.9010_._.stock.default.svc.cluster.local", "buyer").startswith("200")
    for name in "outbound_.9001_._.web.default.svc.cluster.local", "outbound_.9010_.n3_.stock.default.svc.cluster.local", "stock.default.svc.cluster.local":
        assert as_sidecar(site, name, "buyer") == ""
    assert get((site.addresses["n1"], 15443), "/head")[0] == 0
    site.command("delete", "configmap", "istio", "-n", "istio-system")


def test_a_gateway_has_the_proxy_settings_of_its_annotation(site):
    site.apply(f"""
{API}
kind: Gateway
metadata: {{name: balanced}}
spec:
  gatewayClassName: istio
  infrastructure: {{annotations: {{proxy.istio.io/config: "gatewayTopology: {{proxyProtocol: {{}}}}"}}}}
  listeners: [{{name: http, port: 8094, protocol: HTTP}}]
---
{API}
kind: HTTPRoute
metadata: {{name: balanced}}
spec: {{parentRefs: [{{name: balanced}}], rules: [{{backendRefs: [{{name: web, port: 9001}}]}}]}}
""")

    def head():
        with contextlib.suppress(OSError), socket.create_connection((site.addresses["n1"], 8094), 10) as connection:
            connection.sendall(b"PROXY TCP4 192.0.2.7 192.0.2.1 1 80\r\nGET /head HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
            return connection.makefile().read()
        return ""

    eventually(lambda: "x-forwarded-for: 192.0.2.7" in head(), "the application sees the client of the PROXY header")
    assert get((site.addresses["n1"], 8094), "/head")[0] == 0


def test_the_gateway_for_a_gateway_has_its_name_account_and_labels(site):
    site.apply(f"""
{API}
kind: Gateway
metadata: {{name: shop, annotations: {{gateway.istio.io/name-override: edge, gateway.istio.io/service-account: door}}}}
spec: {{gatewayClassName: istio, infrastructure: {{labels: {{tier: edge}}}}, listeners: [{{name: http, port: 8093, protocol: HTTP}}]}}
""")
    site.command("gateway", "add", "--for", "shop")
    listed = site.json("gateway", "list", "-n", "default")
    assert [(item["serviceAccount"], item["labels"]["tier"]) for item in listed if item["name"] == "edge"] == [("door", "edge")]
    site.command("delete", "gtw", "shop")
    assert "default/edge has left" in site.command("gateway", "remove", "--for", "shop")


def test_a_gateway_that_does_not_fit_the_registry_is_not_kept(site):
    word, network = "a" * 61, site.inner.rpartition(".")[0]
    options = [f"--label={word}.{word}.{word}.{word}.aaaaa/{word}{number}={word}aa" for number in range(10, 48)]
    options += [f"--port={port}" for port in range(20000, 20064)] + [f"--address={network}.{last}" for last in range(100, 116)]
    refused = subprocess.run(
        [site.program, "gateway", "add", word, "-n", word, "--service-account", word, "--config", site.cluster_file, "--node", "n2", *options],
        capture_output=True, text=True,
    )
    assert "is too large" in refused.stderr
    removed = subprocess.run(
        [site.program, "gateway", "remove", word, "-n", word, "--config", site.cluster_file, "--node", "n2"], capture_output=True, text=True
    )
    assert "has no gateway" in removed.stderr


def test_a_gateway_of_its_own_keeps_routes_apart_and_outlives_its_process(site):
    site.apply("---".join(f"""
{API}
kind: Gateway
metadata: {{name: {name}}}
spec: {{gatewayClassName: istio, listeners: [{{name: http, port: 8092, protocol: HTTP}}]}}
---
{API}
kind: HTTPRoute
metadata: {{name: {name}}}
spec: {{parentRefs: [{{name: {name}}}], hostnames: [{name}.test], rules: [{{backendRefs: [{{name: web, port: 9001}}]}}]}}
""" for name in ("external", "internal")))
    public, inner = (site.addresses["n1"], 8092), (site.inner, 8092)
    assert f"{site.inner}:8092" in site.command("gateway", "add", "office", "--for", "internal", "--address", site.inner, node="n2")
    served(inner, "/head", "internal.test")
    eventually(lambda: get(public, "/head", "internal.test")[0] == 404, "the default gateway has given the Gateway up")
    assert get(inner, "/head", "external.test")[0] == 404

    site.processes["n2"].send_signal(signal.SIGTERM)
    site.processes["n2"].wait(30)
    eventually(lambda: "office" not in site.command("gateway", "list") and get(public, "/head", "external.test")[0] == 503, "n1 knows that n2 has stopped")
    assert get(public, "/head", "internal.test")[0] == 404
    eventually(lambda: "its own gateways on n2 are down" in " ".join(site.outcome("top", "-o", "json")[1].split()), "top names the Gateway")
    site.start_node("n2")
    served(inner, "/head", "internal.test")
    code, said = site.outcome("gateway", "remove", "--for", "internal")
    assert code != 0 and "has its gateways on n2" in said, said

    site.command("gateway", "remove", "--for", "internal", node="n2")
    served(public, "/head", "internal.test")
    assert get(inner, "/head", "internal.test")[0] == 0
