"""Istio as another site, with Envoy in place of its east-west gateway and its sidecars. No istiod runs."""

import http.client
import json
import pathlib
import shutil
import subprocess
import sys

import needs
import pytest
from mesh import Mesh, eventually
from objects import document, mesh_config
from site_lab import APPLICATION, STRICT, allow, export

pytestmark = pytest.mark.long
TYPES = "type.googleapis.com/envoy.extensions"
ALPN = ["istio-http/1.1", "istio", "http/1.1"]
THEIR_CLIENT, THEIR_SERVER = "k8s.example/ns/default/sa/client", "k8s.example/ns/pay/sa/billing"


def issue(folder, name, identity=None):
    leaf = ["-CA", "istio.crt", "-CAkey", "istio.key", "-addext", "basicConstraints=critical,CA:FALSE", "-addext", "keyUsage=critical,digitalSignature",
            "-addext", "extendedKeyUsage=serverAuth,clientAuth", "-addext", f"subjectAltName=URI:spiffe://{identity}"]
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", "-subj", f"/O={name}", "-keyout", f"{name}.key",
                    "-out", f"{name}.crt", *(leaf if identity else ["-addext", "keyUsage=critical,keyCertSign"])], cwd=folder, check=True, capture_output=True)


def envoy_config(own, our_gateway):
    def address(host, port):
        return {"socket_address": {"address": host, "port_value": port}}

    def tls(side, name, **more):
        trust = {"trusted_ca": {"filename": "ours.crt"}, "match_typed_subject_alt_names": [{"san_type": "URI", "matcher": {"prefix": "spiffe://east.example/"}}]}
        common = {"alpn_protocols": ALPN, "validation_context": trust, "tls_params": {"tls_maximum_protocol_version": "TLSv1_3"},
                  "tls_certificates": [{"certificate_chain": {"filename": f"{name}.crt"}, "private_key": {"filename": f"{name}.key"}}]}
        return {"name": "tls", "typed_config": {"@type": f"{TYPES}.transport_sockets.tls.v3.{side}TlsContext", "common_tls_context": common, **more}}

    def hop(port, to, chain=(), inspects=False, **cluster):
        proxy = {"name": "tcp", "typed_config": {"@type": f"{TYPES}.filters.network.tcp_proxy.v3.TcpProxy", "stat_prefix": "tcp", "cluster": str(port)}}
        inspector = {"name": "inspector", "typed_config": {"@type": f"{TYPES}.filters.listener.tls_inspector.v3.TlsInspector"}}
        return ({"address": address(own, port), "listener_filters": [inspector] * inspects, "filter_chains": [{"filters": [proxy], **dict(chain)}]},
                {"name": str(port), "load_assignment": {"cluster_name": "to", "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address(*to)}}]}]}, **cluster})

    match = {"server_names": ["outbound_.80_._.billing.pay.svc.cluster.local"], "application_protocols": ALPN[:2]}
    hops = [hop(15443, (own, 15006), {"filter_chain_match": match}, inspects=True),
            hop(15006, (own, 9100), {"transport_socket": tls("Downstream", "billing", require_client_certificate=True)}),
            hop(15001, (our_gateway, 15443), transport_socket=tls("Upstream", "client", sni="outbound_.80_._.orders.default.svc.cluster.local"))]
    return {"static_resources": {"listeners": [listener for listener, _ in hops], "clusters": [cluster for _, cluster in hops]}}


@pytest.fixture(scope="module")
def mesh(mesh_node):
    needs.xds_packages()
    needs.programs("openssl")
    with Mesh(mesh_node) as mesh:
        folder, mesh.istio = pathlib.Path(mesh.directory), mesh.addresses["n1"].rsplit(".", 1)[0] + ".9"
        for name, identity in ("ours", None), ("istio", None), ("client", THEIR_CLIENT), ("billing", THEIR_SERVER):
            issue(folder, name, identity)
        for name in "ca-cert", "root-cert", "cert-chain", "ca-key":
            shutil.copy(folder / ("ours.key" if name == "ca-key" else "ours.crt"), folder / f"{name}.pem")
        (folder / "envoy.json").write_text(json.dumps(envoy_config(mesh.istio, mesh.addresses["n1"])))
        mesh.spawn("envoy", ["envoy", "-c", "envoy.json", "--concurrency", "1", "--disable-hot-restart", "-l", "warn"])
        mesh.spawn("billing", [sys.executable, APPLICATION, "istio", "9100"])
        mesh.start()
        mesh.run("orders", 9102, [sys.executable, APPLICATION, "east", "9102"], options=["--service-port", "80", "--forward", "9104=billing.pay.svc.cluster.local:80"])
        server = {"port": {"number": 15443, "name": "tls", "protocol": "TLS"}, "hosts": ["*.local"], "tls": {"mode": "AUTO_PASSTHROUGH"}}
        mesh.apply(STRICT, mesh_config({"caCertificates": [{"pem": (folder / "istio.crt").read_text(), "trustDomains": ["k8s.example"]}]}),
              document("Gateway", "cross-network", {"selector": {"istio": "ingressgateway"}, "servers": [server]}),
              {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "orders"}, "spec": {"ports": [{"name": "http", "port": 80}]}})
        mesh.command("cert", "ca", "use", mesh.directory, timeout=120)
        mesh.command("site", "domain", "east.example", timeout=300)
        yield mesh


def get(address, port, host):
    connection = http.client.HTTPConnection(address, port, timeout=60)
    try:
        connection.request("GET", "/", headers={"host": host, "x-forwarded-client-cert": "URI=forged"})
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException):
        return 0, ""
    finally:
        connection.close()


def test_a_call_reaches_the_named_identity_behind_istios_gateway(mesh):
    host = "billing.pay.svc.cluster.local"
    for names, status in ([f"spiffe://{THEIR_SERVER}"], 200), ([f"spiffe://{THEIR_CLIENT}"], 503), ([], 503):
        mesh.apply(document("DestinationRule", "billing", {"host": host, "trafficPolicy": {"tls": {"mode": "ISTIO_MUTUAL"}}}),
              document("ServiceEntry", "billing", {"hosts": [host], "location": "MESH_INTERNAL", "resolution": "STATIC", "subjectAltNames": names, "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}], "endpoints": [{"address": mesh.istio, "ports": {"http": 15443}}]}))
        if status == 200:
            eventually(lambda: get(mesh.addresses["n2"], 9104, host)[0] == 200, "Envoy and the workloads run", 60)
        assert get(mesh.addresses["n2"], 9104, host)[0] == status


def test_istios_sidecar_calls_exported_services_under_its_own_domain(mesh):
    mesh.apply(export("orders"), allow("orders", {"principals": [THEIR_CLIENT]}))
    body = eventually(lambda: (answer := get(mesh.istio, 15001, "orders"))[0] == 200 and answer[1], "the sidecar is admitted", 60)
    assert f"URI=spiffe://{THEIR_CLIENT}" in body and "forged" not in body
    mesh.apply(allow("orders", {"principals": ["cluster.local/ns/default/sa/client"]}))
    assert get(mesh.istio, 15001, "orders")[0] == 403
    for kind in "ap", "serviceexport":
        mesh.command("delete", "--wait", kind, "orders")
    assert get(mesh.istio, 15001, "orders")[0] == 0
