"""The trials that take many nodes or minutes."""

import sys
import time

import needs
import pytest
from trial_scene import ALLOW_ALL, DENY_ALL, LOST_ROUTE, Scene, eventually, outcome, side_by_side  # noqa: F401

pytestmark = [pytest.mark.clock, pytest.mark.long]
STRICT = "apiVersion: security.istio.io/v1\nkind: PeerAuthentication\nmetadata: {name: default}\nspec: {mtls: {mode: STRICT}}\n"
GATEWAY = """
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: entrance}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ["*"]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: entrance}
spec: {hosts: ["*"], gateways: [entrance], http: [{route: [{destination: {host: web}}]}]}
"""
VISITOR = """
import http.client, sys, time
while True:
    for gateway in sys.argv[1:]:
        connection = http.client.HTTPConnection(gateway, 8080, timeout=5)
        try:
            connection.request("GET", "/")
            connection.getresponse()
        except (OSError, http.client.HTTPException):
            pass
        connection.close()
    time.sleep(0.1)
"""
DATABASE = """
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{name: tcp, port: 9002}]
"""
# Opens tunnels to its own service through the proxy. It greets, since a connection that ends without an answer counts as failed.
DATABASE_APP = """
import contextlib, os, socket, sys, threading, time, urllib.parse
server = socket.create_server((sys.argv[1], 9002))
def serve():
    while True:
        with server.accept()[0] as client, contextlib.suppress(OSError):
            client.sendall(b"hello")
threading.Thread(target=serve, daemon=True).start()
proxy = urllib.parse.urlsplit(os.environ["http_proxy"])
while True:
    try:
        with socket.create_connection((proxy.hostname, proxy.port), 2) as tunnel:
            tunnel.sendall(b"CONNECT db:9002 HTTP/1.1\\r\\nhost: db:9002\\r\\n\\r\\n")
            tunnel.recv(1000)
    except OSError:
        pass
    time.sleep(0.2)
"""


def nine_of_ten_nodes_never_serve_a_policy_that_denies_all(program, config):
    with Scene(program, nodes=10) as scene:
        scene.start_with_traffic()
        revision, began = scene.json("status")["revision"], time.monotonic()
        trial = outcome(scene.try_out(DENY_ALL, "--trial", "2m"), 1)
        seconds = time.monotonic() - began
        print(f"\nten nodes: dropped after {seconds:.1f} s: {trial['reason']}")
        assert trial["phase"] == "dropped" and "failed or were refused" in trial["reason"]
        assert seconds < 60 or not config.option.timed
        assert [node for node in scene.addresses if scene.metric("mesh_refusals_total", node, reason="denied")] == trial["nodes"]
        assert len(trial["nodes"]) == 1 and scene.json("status")["revision"] == revision


def a_trial_node_goes_back_without_a_majority(program, config):
    with Scene(program) as scene:
        scene.start_with_traffic()
        apply = scene.try_out(DENY_ALL, "--trial", "40s", "--trial-nodes", "n1")
        scene.await_serving("n1")
        began = time.monotonic()
        scene.kill("n2")
        scene.kill("n3")
        scene.await_serving("n1", False, seconds=120)
        seconds = time.monotonic() - began
        print(f"\nno majority: a trial of 40 s ended on its node after {seconds:.1f} s")
        assert seconds < 40 + 35 or not config.option.timed
        before = scene.answered("n1", "destination")
        eventually(lambda: scene.answered("n1", "destination") > before, "calls pass again")
        assert "no verdict" in outcome(apply, 1)["told"]

        scene.start_node("n2")
        eventually(lambda: scene.json("trial", "status")["phase"] == "dropped", "the next leader ends the trial", 60)
        assert "web" not in scene.command("get", "authorizationpolicies", check=False)


def denied_connections_drop_a_trial(program, _):
    with Scene(program, nodes=2) as scene:
        scene.write_config("db.yaml", DATABASE)
        scene.start()
        for node, address in scene.addresses.items():
            scene.run("db", 9002, [sys.executable, "-c", DATABASE_APP, address], node=node)
        opened = "istio_tcp_connections_opened_total"
        eventually(lambda: all(scene.metric(opened, node, reporter="destination") > 5 for node in scene.addresses), "all nodes have connections", 120)
        trial = outcome(scene.try_out(DENY_ALL, "--trial", "2m"), 1)
        assert "→ default/db" in trial["reason"], trial


def a_gateway_that_loses_its_host_drops_a_trial(program, _):
    with Scene(program, gateways=("n2", "n3")) as scene:
        scene.write_config("gateway.yaml", GATEWAY)
        scene.start_with_traffic()
        scene.spawn("visitor", [sys.executable, "-c", VISITOR, scene.addresses["n2"], scene.addresses["n3"]])
        eventually(lambda: all(scene.metric("istio_requests_total", node, source_workload="*gateway*") for node in ("n2", "n3")), "visitors come")
        trial = outcome(scene.try_out(GATEWAY.replace('HTTP}, hosts: ["*"]', "HTTP}, hosts: [shop.example]"), "--trial", "2m"), 1)
        assert trial["nodes"] in (["n2"], ["n3"]) and "gateway before any destination" in trial["reason"], trial


def the_requests_of_envoy_drop_a_trial(program, _):
    needs.xds_packages()
    with Scene(program, nodes=2) as scene:
        scene.start_applications("--xds", "envoy", "--envoy=envoy", "--envoy=--concurrency", "--envoy=1")
        for node in scene.addresses:
            eventually(lambda node=node: scene.json("status", node=node)["xdsClients"], f"{node} has its Envoy", 120)
        eventually(lambda: "web" in scene.command("top", "edges"), "Envoy reports requests", 120)
        trial = outcome(scene.try_out(LOST_ROUTE, "--trial", "2m", "--trial-nodes", "n2"), 1)
        assert "failed or were refused on n2" in trial["reason"], trial


def a_change_without_traffic_is_not_judged(program, _):
    with Scene(program, nodes=1) as scene:
        scene.start()
        assert "could not be analyzed" in outcome(scene.try_out(STRICT, "--trial", "40s"), 1)["told"]
        assert outcome(scene.try_out(STRICT, "--trial", "40s", "--trial-nodes", "n1"), 1)["reason"].startswith("not analyzed: 0 of 20")


CASES = [nine_of_ten_nodes_never_serve_a_policy_that_denies_all, a_trial_node_goes_back_without_a_majority, denied_connections_drop_a_trial,
         a_gateway_that_loses_its_host_drops_a_trial, the_requests_of_envoy_drop_a_trial, a_change_without_traffic_is_not_judged]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.__name__)
def test_trial(case, side_by_side):  # noqa: F811
    side_by_side[case].result()
