"""Kinds of bad and of good change on hosts that each run other programs. No bad one is promoted, and every good one is."""

import json
import sys
from concurrent import futures

import pytest
from objects import document
from paths import APPS
from trial_scene import Scene, eventually, outcome

pytestmark = [pytest.mark.clock, pytest.mark.long]
APPLICATION = [sys.executable, f"{APPS}/trial_table_app.py"]
TO_API = {"route": [{"destination": {"host": "api"}}]}


def route(*rules):
    return [document("VirtualService", "api", {"hosts": ["api"], "http": list(rules)})]


def rule(**spec):
    return [document("DestinationRule", "api", {"host": "api", **spec})]


def shop_route(**more):
    return document("VirtualService", "shop", {"hosts": ["shop"], "http": [{"route": [{"destination": {"host": "shop"}}], **more}]})


def gateway(**more):
    server = {"port": {"number": 8080, "name": "http", "protocol": "HTTP"}, "hosts": ["*"], **more}
    return [document("Gateway", "entrance", {"selector": {"istio": "ingressgateway"}, "servers": [server]})]


def allow(*hosts):
    return [document("AuthorizationPolicy", "all", {"rules": [{"to": [{"operation": {"hosts": list(hosts)}}]}]})]


# The objects, and the words of the verdict. Each list runs on a cluster of its own, in this order.
BAD = [{
    "a route for one of two callers": (route({"match": [{"uri": {"prefix": "/v2"}}], **TO_API}), "default/front before any destination"),
    "a policy that forgets a service": (allow("api*", "127.*"), "default/ledger"),
    "the wrong service": (route({"route": [{"destination": {"host": "wrong"}}]}), "got 4xx"),
    "requests that hang": (route({"fault": {"delay": {"fixedDelay": "90s", "percentage": {"value": 30}}}, **TO_API}), "no response for 10 s"),
}, {
    "a redirect to HTTPS on the only port": (gateway(tls={"httpsRedirect": True}), "got 3xx"),
    "a redirect of everything": (route({"redirect": {"uri": "/new"}}), "got 3xx"),
    "the wrong prefix": (route({"rewrite": {"uri": "/api"}, **TO_API}), "got 4xx"),
}, {
    "a delay": (route({"fault": {"delay": {"fixedDelay": "2s", "percentage": {"value": 100}}}, **TO_API}), "took more than"),
    "a direct 404": (route({"directResponse": {"status": 404}}), "got 4xx"),
    "an empty subset": (rule(subsets=[{"name": "v9", "labels": {"version": "v9"}}]) + route({"route": [{"destination": {"host": "api", "subset": "v9"}}]}), "failed"),
}, {
    "TLS to a plain port": (rule(trafficPolicy={"tls": {"mode": "SIMPLE", "insecureSkipVerify": True}}), "failed"),
    "half of the calls to the wrong service": (route({"route": [{"destination": {"host": host}, "weight": 50} for host in ("api", "wrong")]}), "got 4xx"),
    "a Sidecar that hides a service": ([document("Sidecar", "default", {
        "egress": [{"hosts": ["./api.default.svc.cluster.local"]}], "outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}})], "default/batch"),
}]
GOOD = [
    {"a policy for all services": allow("api*", "ledger*", "127.*")},
    {"a timeout beside a scanner": route({"timeout": "30s", **TO_API})},
    {"a cut-over to a service without calls": route({"route": [{"destination": {"host": "next"}}]})},
    {"a load balancer": rule(trafficPolicy={"loadBalancer": {"simple": "ROUND_ROBIN"}})},
]
# Changes that fail next to none of the requests that they concern. They run on one more cluster.
SUBTLE = {
    "a policy that forgets a rare call": (document("AuthorizationPolicy", "shop", {
        "selector": {"matchLabels": {"app": "shop"}}, "rules": [{"to": [{"operation": {"methods": ["GET"]}}]}]}), "of the recorded calls"),
    "a timeout that an open stream escapes": (shop_route(timeout="5m"), "not tried: the new timeout"),
    "a timeout that cuts streams": (shop_route(timeout="5s"), "default/shop: a timeout has cut"),
    "an idleTimeout that cuts sessions": (document("DestinationRule", "db", {
        "host": "db", "trafficPolicy": {"connectionPool": {"tcp": {"idleTimeout": "2s"}}}}), "default/db: a timeout has cut"),
    "a header that is missed further down": (shop_route(headers={"request": {"remove": ["x-currency"]}}), "default/cart → default/rates"),
}


def try_subtle(program):
    application = [sys.executable, f"{APPS}/trial_chain_app.py"]
    with Scene(program) as scene:
        scene.start()
        for port, (service, node) in enumerate((("shop", "n2"), ("cart", "n3"), ("rates", "n3"), ("db", "n2")), 9100):
            options = ("--service-port", "80", "--protocol", "tcp" if service == "db" else "http")
            scene.run(service, port, [*application, service, scene.addresses[node], str(port)], node, options)
        for node in scene.addresses:
            eventually(lambda node=node: sum(one["health"] == "healthy" for one in scene.json("workload", "list", node=node)) == 4, "the servers run", 120)
        scene.run("front", 9110, [*application, "front"], "n1")
        eventually(lambda: all(scene.answered(node, "source") > 40 for node in scene.addresses), "all callers have a past", 120)
        return {name: outcome(scene.try_out(json.dumps(change), "--trial", "40s"), 1)["reason"] for name, (change, _) in SUBTLE.items()}


def try_all(program, bad, good):
    with Scene(program, gateways=("n3",)) as scene:
        scene.start()
        for service, node, prefix in (("api", "n3", "/v"), ("next", "n2", "/v"), ("wrong", "n2", "/other"), ("ledger", "n1", "/")):
            port = 9100 + len(scene.processes)
            scene.run(service, port, [*APPLICATION, "serve", scene.addresses[node], str(port), prefix], node, ("--service-port", "80"))
        entrance = document("VirtualService", "entrance", {"hosts": ["*"], "gateways": ["entrance"], "http": [TO_API]})
        scene.apply("\n---\n".join(map(json.dumps, [*gateway(), entrance])))
        for node in scene.addresses:
            eventually(lambda node=node: sum(one["health"] == "healthy" for one in scene.json("workload", "list", node=node)) == 4, "the servers run", 120)
        for service, node, urls in (("front", "n1", ["api/v1", "api/wp-admin"]), ("batch", "n2", ["api/v2", "ledger/"])):
            scene.run(service, 9100 + len(scene.processes), [*APPLICATION, "call", *(f"http://{url}" for url in urls)], node)
        scene.spawn("visitor", [*APPLICATION, "call", f"http://{scene.addresses['n3']}:8080/v1"])
        eventually(lambda: all(scene.answered(node, "source") > 60 for node in scene.addresses), "all callers have a past", 120)

        def tried(objects, code, *options):
            return outcome(scene.try_out("\n---\n".join(map(json.dumps, objects)), "--trial", "40s", *options), code)["reason"]

        reasons = {name: tried(objects, 1) for name, (objects, _) in bad.items()}
        if bad is BAD[-1]:
            reasons["untried"] = tried(route({"timeout": "30s", **TO_API}), 1, "--trial-nodes", "n1")
        return reasons | {name: tried(objects, 0) for name, objects in good.items()}


@pytest.fixture(scope="module")
def reasons(mesh_node):
    with futures.ThreadPoolExecutor(len(BAD) + 1) as pool:
        yield [pool.submit(try_all, mesh_node, bad, good) for bad, good in zip(BAD, GOOD)] + [pool.submit(try_subtle, mesh_node)]


@pytest.mark.parametrize(("index", "name"), [(index, name) for index, cases in enumerate(BAD) for name in cases])
def test_a_bad_change_is_dropped(reasons, index, name):
    assert BAD[index][name][1] in reasons[index].result()[name]


@pytest.mark.parametrize(("index", "name"), [(index, name) for index, cases in enumerate(GOOD) for name in cases])
def test_a_good_change_is_promoted(reasons, index, name):
    assert "median latency" in reasons[index].result()[name]


@pytest.mark.parametrize("name", SUBTLE)
def test_a_change_with_subtle_harm_is_dropped(reasons, name):
    assert SUBTLE[name][1] in reasons[-1].result()[name]


def test_a_pair_of_other_nodes_is_named(reasons):
    assert reasons[len(BAD) - 1].result()["untried"].startswith("not tried: default/batch → default/api")
