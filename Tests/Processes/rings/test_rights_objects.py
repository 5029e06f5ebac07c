"""Upgrades an unhardened cluster under load whose objects use files, sockets, scripts and local addresses. All of those are the test's own."""

import contextlib
import http.client
import pathlib
import ssl
import subprocess
import sys

import needs
import pytest
from kubernetes_tools import API, routes
from load import Load
from mesh import eventually
from objects import document, stream
from replaceable import ReplaceableMesh
from server import Server
from steady_load import answers, no_request_fails

pytestmark = pytest.mark.step
# An address of the test's network namespace that is neither loopback nor a node's: only the kernel knows that it is local.
OWN = "192.0.2.77"
PORT, TLS_PORT, TCP_PORTS = 8081, 8443, {"shop": 8091, "bank": 8092}
USES = ("socket", "loopback", "own", "file", "script", "tcp")


def entry(use, namespace, address, port, protocol="HTTP"):
    ports = [{"number": port, "name": "main", "protocol": protocol}]
    spec = {"hosts": [f"{use}.{namespace}.example"], "resolution": "STATIC", "ports": ports, "endpoints": [{"address": address}]}
    return document("ServiceEntry", use, spec, namespace)


class UsingMesh(ReplaceableMesh):
    """The cluster file permits `shop` all that it uses, and `bank` nothing. Their endpoints are the same, so that pools could be shared."""

    def prepare(self):
        self.files = pathlib.Path(self.directory, "files")
        self.port = self.at_end.enter_context(Server(("", 0))).port
        for namespace in ("shop", "bank"):
            (folder := self.files / namespace).mkdir(parents=True)
            self.servers.append(Server(str(folder / "s")))
            request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key -out cert"
            subprocess.run(request.split(), cwd=folder, check=True, capture_output=True)
        roots = [f"{self.files}/shop"]
        self.configure(fileRoots=roots, socketRoots=roots, scriptNamespaces=["shop"], localEndpointNamespaces=["shop"])

    def objects(self, namespace):
        folder = self.files / namespace

        def server(port, protocol, host, **more):
            return {"port": {"number": port, "name": f"p{port}", "protocol": protocol}, "hosts": [host], **more}

        def route(use, to, kind="http"):
            rules = [{"route": [{"destination": {"host": to}}]}]
            return document("VirtualService", use, {"hosts": [f"{use}.{namespace}.example"], "gateways": ["uses"], kind: rules}, namespace)

        tls = {"mode": "SIMPLE", "serverCertificate": f"{folder}/cert", "privateKey": f"{folder}/key"}
        servers = [
            server(PORT, "HTTP", f"*.{namespace}.example"),
            server(TLS_PORT, "HTTPS", f"file.{namespace}.example", tls=tls),
            server(TCP_PORTS[namespace], "TCP", f"tcp.{namespace}.example"),
        ]
        script = {"lua": {"inlineCode": "function envoy_on_request(h) end"}}
        return [
            document("Gateway", "uses", {"selector": {"istio": "ingressgateway"}, "servers": servers}, namespace),
            entry("socket", namespace, f"unix://{folder}/s", 80),
            entry("loopback", namespace, "127.0.0.1", self.port),
            entry("own", namespace, OWN, self.port),
            entry("tcp", namespace, OWN, self.port, "TCP"),
            *(route(use, f"{use}.{namespace}.example") for use in ("socket", "loopback", "own")),
            route("tcp", f"tcp.{namespace}.example", "tcp"),
            route("script", f"{namespace}-app"),
            document("TrafficExtension", "script", script, namespace),
        ]

    def ended(self, *arguments, node="n2", **options):
        """With all that the command says as its `stdout`."""
        return self.attempt(*arguments, node=node, stderr=subprocess.STDOUT, **options)

    def works(self, use, namespace, node="n1"):
        host = f"{use}.{namespace}.example"
        port = {"file": TLS_PORT, "tcp": TCP_PORTS[namespace]}.get(use, PORT)
        with contextlib.closing(http.client.HTTPConnection(self.addresses[node], port, timeout=30)) as client:
            try:
                client.connect()
                if use == "file":
                    context = ssl.create_default_context(cafile=self.files / namespace / "cert")
                    context.check_hostname = False
                    client.sock = context.wrap_socket(client.sock, server_hostname=host)
                    return True
                client.request("GET", "/", headers={"host": host})
                return client.getresponse().status == 200
            except (OSError, http.client.HTTPException):
                return False

    def working(self, namespace, node="n1"):
        return {use for use in USES if self.works(use, namespace, node)}

    def await_workloads(self):
        def sees_all(node):
            return self.is_ready(node) and [workload["health"] for workload in self.json("workload", "list", node=node)] == ["healthy"] * 4

        eventually(lambda: all(map(sees_all, self.addresses)), "four healthy workloads", 60)

    def api(self, user: str) -> API:
        return API(f"{self.directory}/{user}.kubeconfig")

    def permissions(self, node: str = "n1") -> dict[str, list[str]]:
        """For the text of each migrated permission, the arguments of the command that ends its remedy."""
        problems = [one for one in self.json("status", node=node)["problems"] if one["code"] == "migrated_permission"]
        return {one["text"]: one["remedy"].rpartition("mesh-node ")[2].split() for one in problems}

    def replace(self, node: str, program: str) -> None:
        """No call fails meanwhile, whatever its objects use."""
        self.install(node, program)
        self.program = program
        with no_request_fails(self.address), Load(lambda: self.working("bank", node) & self.working("shop", node), pause=0.005) as load:
            load.advance(1)
            self.command("node", "reload", node=node)
            load.advance(3)
        assert [set(USES) - working for working in load.results if working != set(USES)] == []
        self.await_workloads()


@pytest.fixture(scope="module")
def site(last_release, own_network):
    needs.skip_if(own_network)
    needs.luajit()
    subprocess.run(["ip", "address", "add", f"{OWN}/32", "dev", "lo"], check=True)
    with UsingMesh(last_release, nodes=2, gateways=("n1", "n2")) as site:
        site.at_end.callback(subprocess.run, ["ip", "address", "del", f"{OWN}/32", "dev", "lo"])
        site.prepare()
        site.start()
        site.run_front("n1")
        site.run_back("n2")
        for namespace, port in (("shop", 9003), ("bank", 9004)):
            command = [sys.executable, "-m", "http.server", "--bind", site.addresses["n2"], str(port)]
            site.run(f"{namespace}-app", port, command, options=("--namespace", namespace))
        site.await_workloads()
        site.apply(*site.objects("shop"), *site.objects("bank"), node="n2")
        eventually(lambda: answers(site.addresses["n1"]) and site.working("shop") == site.working("bank") == set(USES), "all uses work")
        eventually(lambda: site.working("shop", "n2") == site.working("bank", "n2") == set(USES), "all uses work at n2")
        for user in ("earlier", "replaced"):
            site.command("cluster", "kubeconfig", "--embed", "--user", user, "--file", f"{user}.kubeconfig")
        assert site.json("cluster", "kubeconfig", "list")["kubeconfigs"] == []
        yield site


def test_the_upgrade_fails_no_call_and_keeps_what_the_last_release_accepts_meanwhile(site, mesh_node):
    site.replace("n2", mesh_node)
    # n1 is the only voter, and validates.
    site.apply(entry("loopback", "mail", "127.0.0.1", site.port), node="n2")
    assert any("namespace mail" in text for text in site.permissions("n2"))
    site.replace("n1", mesh_node)
    site.api("earlier")("GET", routes("default"))


def test_a_node_starts_with_the_permissions_without_a_quorum(site):
    for node in ("n2", "n1"):
        site.stop_node(node)
    site.start_node("n2")
    eventually(lambda: site.working("bank", "n2") == set(USES), "n2 serves alone", 60)
    site.start_node("n1")
    site.await_workloads()
    eventually(lambda: site.ended("cluster", "kubeconfig", "list").returncode == 0 and answers(site.address), "n1 is back", 60)


def test_check_names_each_permission_and_later_objects_get_none(site):
    site.apply(entry("named", "later", "198.51.100.7", 80), node="n2")
    said = " ".join(site.ended("check", node="n1").stdout.split())
    for key, value in [("socketRoots", f"{site.files}/bank/s"), ("fileRoots", f"{site.files}/bank/key"), ("scriptNamespaces", "bank"),
                       ("localEndpointNamespaces", "bank"), ("localEndpointNamespaces", "mail")]:
        assert f'"{key}": ["{value}"]' in said, said
    assert "revoke-permission kubeconfigs" in said and "namespace later" not in said, said
    for refused in (entry("new", "later", "127.0.0.1", site.port), entry("new", "later", f"unix://{site.files}/bank/s", 80)):
        assert "MESH0040" in site.apply(refused, options=("-o", "json"), check=False)
    assert "localEndpointNamespaces" in site.ended("cluster", "kubeconfig", "--namespace", "mail", "--file", "mail.kubeconfig").stdout


def test_a_kubeconfig_without_a_record_ends_when_it_is_issued_again(site):
    old = site.api("replaced")
    watch = old.watch(routes("idle"), "")
    site.command("cluster", "kubeconfig", "--embed", "--user", "replaced", "--file", "replaced.kubeconfig")
    assert [event["object"]["code"] for event in watch] == [401]
    old("GET", routes("default"), status=401)
    for user in ("replaced", "earlier"):
        site.api(user)("GET", routes("default"))


def test_after_the_remedies_only_the_cluster_file_permits(site):
    with no_request_fails(site.address):
        for arguments in site.permissions().values():
            site.command(*arguments)
        eventually(lambda: not site.permissions() and not site.permissions("n2") and not site.working("bank"), "the permissions are gone")
    assert site.working("shop") == set(USES)
    site.api("earlier")("GET", routes("default"), status=401)


def test_apply_names_the_missing_right_and_is_audited(site):
    new = stream(entry("new", "bank", "127.0.0.1", site.port))
    done = site.ended("apply", "--wait", "-f", "-", stdin=new)
    assert done.returncode == 1 and '"localEndpointNamespaces": ["bank"]' in done.stdout, done.stdout
    logs = list(pathlib.Path(site.directory).glob(".mesh/*/mesh-audit.log"))
    eventually(lambda: any("apply ServiceEntry bank/new" in log.read_text() for log in logs), "the refusal is audited")
    tried = site.ended("apply", "--trial", "2m", "--trial-nodes", "n1", "-f", "-", stdin=new)
    assert tried.returncode == 1 and '"localEndpointNamespaces": ["bank"]' in tried.stdout, tried.stdout
    # Stored objects can be applied unchanged.
    site.apply(*site.objects("bank"), node="n2")
    assert "[MESH0040] (ServiceEntry bank/" in site.ended("analyze", "-A").stdout
    assert "/dev/null/not-in-fileRoots" not in site.ended("status").stdout


def test_a_link_does_not_lead_out_of_a_root(site):
    (site.files / "shop/link").symlink_to("../bank/s")
    site.apply(entry("socket", "shop", f"unix://{site.files}/shop/link", 80), node="n2")
    assert not site.works("socket", "shop")


def test_a_restart_brings_no_permission_back_and_the_last_release_is_as_open_as_it_was(site, last_release):
    site.stop_node("n1")
    site.start_node("n1")
    eventually(lambda: site.works("own", "shop"), "the gateway is back", 60)
    assert site.working("bank") == set()
    site.program = last_release
    for node in site.addresses:
        site.install(node, last_release)
        site.command("node", "reload", node=node)
    eventually(lambda: site.working("shop") == site.working("bank") == set(USES), "all uses work again", 60)
