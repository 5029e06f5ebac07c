"""Hardens a cluster under load whose objects use files, sockets, scripts and local addresses. All of those are the test's own."""

import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import ssl
import subprocess
import sys

import needs
import pytest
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


class HardeningMesh(ReplaceableMesh):
    """`shop` gets leave for all that it uses, and `bank` for nothing. Their endpoints are the same, so that pools could be shared."""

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

    def works(self, use, namespace):
        host = f"{use}.{namespace}.example"
        port = {"file": TLS_PORT, "tcp": TCP_PORTS[namespace]}.get(use, PORT)
        with contextlib.closing(http.client.HTTPConnection(self.addresses["n1"], port, timeout=30)) as client:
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

    def working(self, namespace):
        return {use for use in USES if self.works(use, namespace)}

    def await_workloads(self):
        def sees_all(node):
            return self.is_ready(node) and [workload["health"] for workload in self.json("workload", "list", node=node)] == ["healthy"] * 4

        eventually(lambda: all(map(sees_all, self.addresses)), "four healthy workloads", 60)

    def report(self):
        done = self.ended("cluster", "harden", "-o", "json")
        return done.returncode, json.loads(done.stdout)


@pytest.fixture(scope="module")
def site(mesh_node, own_network):
    needs.skip_if(own_network)
    needs.luajit()
    subprocess.run(["ip", "address", "add", f"{OWN}/32", "dev", "lo"], check=True)
    with HardeningMesh(mesh_node, nodes=2) as site:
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
        yield site


def test_harden_shows_what_would_stop(site):
    code, report = site.report()
    stopped = {finding["subject"]: finding for finding in report["findings"] if finding["effect"] == "stops"}
    entries = {f"ServiceEntry bank/{use}" for use in ("socket", "loopback", "own", "tcp")}
    assert (code, report["hardened"], set(stopped)) == (79, False, entries | {"Gateway bank/uses", "TrafficExtension bank/script"})
    assert stopped["ServiceEntry bank/socket"]["remedy"] == f'"socketRoots": ["{site.files}/bank/s"]'
    assert stopped["ServiceEntry bank/own"]["nodes"] == ["n1", "n2"]
    assert "the cluster is not hardened" in site.ended("check").stdout


def test_a_stopped_node_keeps_the_cluster_open(site):
    site.stop_node("n2")
    done = site.ended("cluster", "harden", "--yes", node="n1")
    assert done.returncode == 1 and "nothing was changed" in done.stdout and "n2 " in done.stdout, done.stdout
    site.start_node("n2")
    site.await_workloads()
    eventually(lambda: answers(site.addresses["n1"]) and not site.report()[1]["missing"], "n2 is back")


def test_hardening_fails_no_request_and_stops_what_it_said(site):
    with no_request_fails(site.addresses["n1"]), concurrent.futures.ThreadPoolExecutor() as pool:
        assert site.working("bank") == set(USES)
        hardening = pool.submit(site.ended, "cluster", "harden", "--yes")
        while not hardening.done():
            assert site.working("shop") == set(USES)
        assert hardening.result().returncode == 0, hardening.result().stdout
        assert [site.json("status", node=node)["hardened"] for node in site.addresses] == [True, True]
        assert (site.working("shop"), site.working("bank")) == (set(USES), set())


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
    assert any("a link out of its root" in finding["reason"] for finding in site.report()[1]["findings"])


def test_a_node_starts_hardened_and_undo_opens_it(site):
    site.stop_node("n1")
    site.start_node("n1")
    eventually(lambda: site.works("own", "shop"), "the gateway is back", 60)
    assert site.working("bank") == set()
    site.await_workloads()
    eventually(lambda: site.ended("cluster", "harden", "--undo").returncode == 0, "the cluster is opened")
    eventually(lambda: site.working("shop") == site.working("bank") == set(USES), "all uses work again")
