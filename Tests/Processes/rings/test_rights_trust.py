"""Certificates, tokens and Secrets of worker nodes. n1 is the only control node; w1 and w2 have a grant for `shop` and `mail/out`."""

import base64
import io
import json
import re
import socket
import ssl
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import needs
import pytest
from kubernetes_tools import API
from mesh import Mesh, eventually

pytestmark = pytest.mark.step

API_ID = "spiffe://cluster.local/ns/shop/sa/api"
CONFIGURATION = """
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  selector: {app: edge}
  servers:
  - {port: {number: 8443, name: own, protocol: HTTPS}, hosts: ["*"], tls: {mode: SIMPLE, credentialName: edge}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: edge, namespace: shop}
spec: {hosts: ["*"], gateways: [edge], http: [{route: [{destination: {host: api}}]}]}
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: mesh, namespace: istio-system}
spec: {jwtRules: [{issuer: "spiffe://cluster.local"}]}
"""


class Cluster(Mesh):
    def __init__(self, program):
        super().__init__(program, nodes=1, gateways=(), start_options=["--threads", "1"])
        network = self.addresses["n1"].removesuffix(".1")
        self.workers = {"w1": f"{network}.11", "w2": f"{network}.12"}

    def address_of(self, node):
        return (self.addresses | self.workers)[node]

    def at(self, node):
        return ["--config", f"{self.directory}/{node}/cluster.json" if node in self.workers else self.cluster_file, "--node", node]

    def command_line(self, node, *arguments):
        return [self.program, *arguments, *self.at(node)]

    def refusal(self, *arguments, node):
        done = self.attempt(*arguments, node=node)
        assert done.returncode != 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stderr

    def start_worker(self, node, *options):
        Path(self.directory, node).mkdir(exist_ok=True)
        self.start_node(node, *options)

    def workload(self, node, namespace, name, *command):
        return [self.program, "run", *self.at(node), "-n", namespace, "--service", name, "--service-account", name, *command]

    def serve(self, node, namespace, name, port):
        server = [sys.executable, "-m", "http.server", str(port), "--bind", self.address_of(node), "--directory", f"{self.directory}/seed"]
        self.spawn(name, self.workload(node, namespace, name, "--port", str(port), "--", *server))

    def caller(self, node, namespace, name):
        """Returns a function that calls a URL through the workload's outbound port, and gives the status."""
        address, port = self.run_caller(name, node, "-n", namespace)

        def call(url, **headers):
            request = urllib.request.Request(url, headers=headers)
            request.set_proxy(f"{address}:{port}", "http")
            try:
                with urllib.request.urlopen(request, timeout=60) as response:
                    return response.status
            except OSError as error:
                return getattr(error, "code", None)

        return call

    def pki(self, node):
        return next(Path(self.directory).glob(f"**/{node}/pki"))

    def status(self, node):
        return self.json("status", node=node)

    def certificate(self, name, *extensions, signer=None):
        """The paths of a new certificate and its key."""
        signed = ["-CA", signer[0], "-CAkey", signer[1]] if signer else []
        return self.make_certificate(name, f"/CN={name}", *extensions, options=["-config", "/dev/null", *signed])

    def signed_by(self, node, uri):
        return self.certificate(f"by-{node}", f"subjectAltName=URI:{uri}", "keyUsage=digitalSignature", "extendedKeyUsage=serverAuth,clientAuth",
                                signer=(self.pki(node) / "ca-cert.pem", self.pki(node) / "ca-key.pem"))

    def put_secret(self, namespace, name):
        """Returns the new certificate in DER."""
        certificate, key = (Path(path).read_text() for path in self.certificate(f"{namespace}-{name}"))
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace},
                  "stringData": {"tls.crt": certificate, "tls.key": key, "password": "sesame"}}
        self.apply(secret)
        return ssl.PEM_cert_to_DER_cert(certificate)

    def borrowed(self, node):
        """The values of each Secret in the file that `FetchedSecret.file(of:)` writes."""
        file = io.BytesIO((self.pki(node) / "borrowed-secrets").read_bytes()[1:])

        def count():
            byte = file.read(1)[0]
            return byte if byte < 128 else byte - 128 + 128 * count()

        kept = {}
        for _ in range(count()):
            name = f"{file.read(count()).decode()}/{file.read(count()).decode()}"
            file.read(8 + 8 + 1)
            kept[name] = {file.read(count()).decode(): file.read(count()) for _ in range(count())}
        return kept

    def connect(self, node, port, name=None, identity=None, protocols=()):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(protocols)
        if identity:
            context.load_cert_chain(*identity)
        return context.wrap_socket(socket.create_connection((self.address_of(node), port), timeout=10), server_hostname=name)

    def edge(self):
        """The certificate that w1's gateway shows; None unless a request through it succeeds."""
        try:
            with self.connect("w1", 8443, "shop.example") as client:
                client.sendall(b"GET / HTTP/1.1\r\nHost: shop.example\r\n\r\n")
                return client.getpeercert(binary_form=True) if b" 200 " in client.recv(100) else None
        except OSError:
            return None

    def mesh_connection(self, node, name, identity):
        """An HTTP/2 connection to a mesh port; None where the certificate is refused."""
        try:
            client = self.connect(node, 15008, f"{name}.workload.mesh", identity, ["h2"])
            client.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
            return client if client.recv(100) else None
        except OSError:
            return None

    def token(self, node, namespace, name):
        """The reply to a workload's FetchJWTSVID."""
        Path(self.directory, "audience").write_bytes(b"\0\0\0\0\3\n\1a")
        fetch = ("curl -sSi --noproxy '*' --http2-prior-knowledge --unix-socket ${SPIFFE_ENDPOINT_SOCKET#unix://} -H 'workload.spiffe.io: true' "
                 "-H 'content-type: application/grpc' --data-binary @audience localhost/SpiffeWorkloadAPI/FetchJWTSVID")
        command = self.workload(node, namespace, name, "--name", "once", "--", "sh", "-c", fetch)
        return subprocess.run(command, cwd=self.directory, capture_output=True, timeout=60).stdout.decode(errors="replace")


@pytest.fixture(scope="module")
def cluster(mesh_node):
    needs.programs("openssl", "curl")
    with Cluster(mesh_node) as cluster:
        cluster.start()
        cluster.shown = cluster.put_secret("shop", "edge")
        cluster.put_secret("shop", "unused")
        cluster.put_secret("bank", "edge")
        cluster.apply(CONFIGURATION, options=())
        made = cluster.command("token", "create", "--worker", "--allow", "shop", "--allow", "mail/out", "--uses", "2", "-o", "json")
        for node, address in cluster.workers.items():
            cluster.start_worker(node, "--address", address, "--gateway", "--token", json.loads(made)["token"])
        eventually(lambda: all(cluster.is_ready(node) for node in cluster.workers), "the worker nodes are ready")
        cluster.serve("n1", "bank", "vault", 9001)
        cluster.serve("w2", "shop", "api", 9002)
        cluster.web = cluster.caller("w1", "shop", "web")
        yield cluster


def test_workloads_of_a_worker_node_call_and_are_called(cluster):
    eventually(lambda: cluster.web("http://vault.bank:9001/") == cluster.web("http://api.shop:9002/") == 200, "calls work")
    cluster.command("gateway", "add", "edge", "-n", "shop", "--port", "8443", node="w1")
    assert cluster.edge() == cluster.shown
    eventually(lambda: [line.split()[:2] for line in cluster.command("top", "--once", "-A").splitlines()].count(["edge", "shop"]) == 1,
               "top lists the gateway once")
    for node in cluster.workers:
        eventually(lambda node=node: (status := cluster.status(node))["ready"] and len(status["notes"]) == 1
                   and "istio-ingressgateway does not run" in status["notes"][0], f"{node} complains of its default gateway alone")
        assert not cluster.status(node).get("notEnforced")


def test_it_refuses_workloads_and_gateways_outside_its_grant(cluster):
    for line in ("run -n bank --service vault", "run -n mail --service in --service-account in", "gateway add other -n bank --port 8444"):
        assert "mesh-node node grant w1 --allow" in cluster.refusal(*line.split(), node="w1")
    assert "--allow bank instead" in cluster.refusal("gateway", "add", "other", "-n", "bank", node="w1")
    assert "istio-ingressgateway" not in cluster.command("workload", "list", node="w1")


def test_it_has_only_the_secrets_that_its_workloads_use(cluster):
    assert {name: sorted(values) for name, values in cluster.borrowed("w1").items()} == {"shop/edge": ["tls.crt", "tls.key"]}
    assert cluster.borrowed("w2") == {}
    assert not (cluster.pki("w1") / "secrets-key").exists()


def test_changed_and_deleted_secrets_follow(cluster):
    assert cluster.put_secret("shop", "edge") == cluster.edge()
    cluster.command("delete", "secret", "edge", "-n", "shop")
    eventually(lambda: cluster.edge() is None and cluster.borrowed("w1") == {}, "the Secret is gone")
    cluster.shown = cluster.put_secret("shop", "edge")
    assert cluster.edge() == cluster.shown


def test_its_ca_signs_nothing_for_mesh_ports(cluster):
    for node, name in (("n1", "9001.vault-v1.bank"), ("w2", "9002.api-v1.shop")):
        assert cluster.mesh_connection(node, name, cluster.signed_by("n1", API_ID))
        assert not cluster.mesh_connection(node, name, cluster.signed_by("w1", API_ID))


def test_its_ca_signs_no_user_of_the_kubernetes_api(cluster):
    path = f"{cluster.directory}/kubeconfig"
    cluster.command("cluster", "kubeconfig", "--file", path)
    cluster.command("cluster", "kubeconfig", "--embed", "--file", path)
    api = API(path)
    roots = api("GET", "/api/v1/namespaces/istio-system/configmaps/istio-ca-root-cert")["data"]["root-cert.pem"]
    assert roots == (cluster.pki("n1") / "ca-cert.pem").read_text()
    names = subprocess.run(["openssl", "x509", "-in", f"{path}.pem", "-noout", "-ext", "subjectAltName"], capture_output=True, text=True).stdout
    forger = API(path, anonymous=True)
    forger.context.load_cert_chain(*cluster.signed_by("w1", re.search(r"URI:(\S+)", names)[1]))
    forger("GET", "/api/v1/namespaces", status=401)


def own_token(cluster, node):
    """A JWT-SVID under the key of a node's CA, as a control node signs it."""
    def encoded(data):
        return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).rstrip(b"=")

    claims = {"iss": "spiffe://cluster.local", "sub": API_ID, "aud": ["a"], "exp": int(time.time()) + 300}
    signed = encoded({"alg": "ES256"}) + b"." + encoded(claims)
    der = subprocess.run(["openssl", "dgst", "-sha256", "-sign", cluster.pki(node) / "ca-key.pem"], input=signed, capture_output=True).stdout
    halves = der[4:4 + der[3]], der[6 + der[3]:]
    return (signed + b"." + encoded(b"".join(int.from_bytes(half, "big").to_bytes(32, "big") for half in halves))).decode()


def test_control_nodes_sign_its_tokens(cluster):
    token = re.search(r"eyJ[\w-]+\.[\w-]+\.[\w-]{86}", cluster.token("w1", "shop", "job"))[0]
    assert json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["sub"] == "spiffe://cluster.local/ns/shop/sa/job"
    for url in ("http://vault.bank:9001/", "http://api.shop:9002/"):
        tokens = token, own_token(cluster, "n1"), own_token(cluster, "w1")
        assert [cluster.web(url, authorization=f"Bearer {token}") for token in tokens] == [200, 200, 401]


def test_a_narrower_grant_ends_certificates_and_connections(cluster):
    out = cluster.caller("w1", "mail", "out")
    eventually(lambda: out("http://vault.bank:9001/") == 200, "the granted account calls")
    identity = cluster.pki("w1") / "workload.mail.out-cert.pem", cluster.pki("w1") / "workload.mail.out-key.pem"
    connection = cluster.mesh_connection("n1", "9001.vault-v1.bank", identity)
    cluster.command("node", "grant", "w1", "--allow", "shop")
    while connection.recv(100):
        pass
    assert not cluster.mesh_connection("n1", "9001.vault-v1.bank", identity)
    eventually(lambda: out("http://vault.bank:9001/") != 200, "the withdrawn account calls nobody")
    assert cluster.web("http://vault.bank:9001/") == 200 and cluster.is_ready("w1")
    cluster.command("node", "grant", "w1", "--allow", "shop", "--allow", "mail")
    eventually(lambda: out("http://vault.bank:9001/") == 200, "the account calls again")


def test_the_default_gateway_follows_the_grant(cluster):
    cluster.command("node", "grant", "w2", "--allow", "shop", "--allow", "istio-system")
    eventually(lambda: "istio-ingressgateway" in cluster.command("gateway", "list"), "the default gateway runs")
    cluster.command("node", "grant", "w2", "--allow", "shop")
    eventually(lambda: "istio-ingressgateway" not in cluster.command("gateway", "list", node="w2"), "the default gateway has stopped")


def test_it_gets_the_roots_of_an_operators_ca_and_not_the_key(cluster):
    folder = Path(cluster.directory, "authority")
    folder.mkdir()
    certificate, key = (Path(path).read_text() for path in cluster.certificate(
        "operator", "basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,cRLSign"))
    for name, text in (("ca-cert.pem", certificate), ("root-cert.pem", key + certificate), ("ca-key.pem", key)):
        (folder / name).write_text(text)
    cluster.command("cert", "ca", "use", str(folder))
    assert b"PRIVATE" not in b"".join(cluster.borrowed("w1")["istio-system/cacerts"].values())
    assert b"operator" in ssl.PEM_cert_to_DER_cert((cluster.pki("w1") / "workload.shop.web-cert.pem").read_text())
    assert cluster.web("http://vault.bank:9001/") == cluster.web("http://api.shop:9002/") == 200


def test_it_serves_without_control_nodes_also_after_a_restart(cluster):
    cluster.kill("n1")
    cluster.kill("w1")
    cluster.start_worker("w1")
    eventually(lambda: cluster.edge() == cluster.shown and cluster.web("http://api.shop:9002/") == 200, "w1 serves again")
    assert "grpc-status: 14" in cluster.token("w1", "shop", "web")
    cluster.start_node("n1")
    eventually(lambda: cluster.is_ready("n1") and cluster.status("n1")["members"]["alive"] == 3, "n1 is back")
    assert cluster.put_secret("shop", "edge") == cluster.edge()
    late = cluster.caller("w1", "shop", "late")
    eventually(lambda: late("http://api.shop:9002/") == 200, "a new account gets its certificate")


def test_forgetting_it_ends_its_certificates(cluster):
    identity = cluster.pki("w1") / "workload.shop.web-cert.pem", cluster.pki("w1") / "workload.shop.web-key.pem"
    assert cluster.mesh_connection("w2", "9002.api-v1.shop", identity)
    cluster.command("node", "forget", "--force", "w1")
    eventually(lambda: not cluster.mesh_connection("w2", "9002.api-v1.shop", identity), "another worker node refuses them")
