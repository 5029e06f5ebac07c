"""Draws configurations and calls for explain_lab.py."""

from __future__ import annotations

import random

import udp_routes
from explain_lab import APPLICATIONS, Call, ExplainLab
from objects import WAIVED, document, mesh_config
from two_hosts import N1, N2, OUTSIDE

HTTP_PORT, TCP_PORT, UDP_PORT = 8080, 7000, 7001
AUTHORIZER: dict = {"name": "guard", "envoyExtAuthzHttp": {"service": "guard.default.svc.cluster.local", "port": 80, "timeout": "60s"}}
GATEWAYS: list[dict | str] = [
    document("Gateway", "edge", {"selector": {"istio": "ingressgateway"}, "servers": [
        {"port": {"number": HTTP_PORT, "name": "http", "protocol": "HTTP"}, "hosts": ["*"]},
        {"port": {"number": TCP_PORT, "name": "tcp", "protocol": "TCP"}, "hosts": ["*"]}]}),
    udp_routes.gateway("door", [("UDP", UDP_PORT)]),
    *(document("Service", f"{name}-udp", {"selector": {"app": name}, "ports": [{"name": "udp", "port": 7, "targetPort": port, "protocol": "UDP"}]})
      for name, port in (("api", 9001), ("db", 9011), ("mail", 9021))),
]
PATHS: list[str] = ["/", "/", "/secret", "/moved", "/fixed", "/broken", "/renamed", "/marked", "/other"]
PREFLIGHT: tuple[tuple[str, str], ...] = (("origin", "http://page.test"), ("access-control-request-method", "GET"))


def to(host: str, port: int, subset: str | None = None, **more: object) -> dict:
    return {"destination": {"host": host, "port": {"number": port}, **({"subset": subset} if subset else {})}, **more}


def policy(name: str, labels: dict, action: str, *rules: dict, namespace: str | None = None, **more: object) -> dict:
    # Each application also has a TCP port, which the authorizer does not guard.
    metadata = {"annotations": WAIVED} if action == "CUSTOM" else {}
    return document("AuthorizationPolicy", name, {"selector": {"matchLabels": labels}, "action": action, "rules": list(rules), **more}, namespace, **metadata)


def service_of_api(**more: object) -> dict:
    """It declares the first port as HTTP."""
    ports = [{"name": "http", "port": 80, "targetPort": 9000}, {"name": "tcp", "port": 9001}]
    return document("Service", "api", {"selector": {"app": "api"}, "ports": ports, **more})


def destinations(draw: random.Random, is_http: bool) -> list[dict]:
    def one(**more: object) -> dict:
        host, subset, port = draw.choice([("api", None, 9001), ("api", "v1", 9001), ("api", "v2", 9001), ("api", "v9", 9001), ("db", None, 9011)])
        return to(host, 80 if is_http else port, subset, **more)

    return [one(weight=50), one(weight=50)] if draw.random() < 0.3 else [one()]


def http_rules(draw: random.Random) -> list[dict]:
    def forward(**more: object) -> dict:
        return {"route": destinations(draw, True), **more}

    actions = {
        "/moved": {"redirect": {"uri": "/"}},
        "/fixed": {"directResponse": {"status": 418}},
        "/broken": forward(fault={"abort": {"httpStatus": 555, "percentage": {"value": 100}}}),
        "/renamed": forward(rewrite={"uri": "/secret"}),
        "/marked": forward(headers={"request": {"set": {"x-role": "guest"}}}),
        "/other": forward(corsPolicy={"allowOrigins": [{"exact": "http://page.test"}], "allowMethods": ["GET"]}),
    }
    rules = [{"match": [{"uri": {"prefix": prefix}}], **action} for prefix, action in actions.items() if draw.random() < 0.7]
    return rules + [forward()] if not rules or draw.random() < 0.8 else rules


def policies(draw: random.Random) -> list[dict]:
    found = []
    for number, labels in enumerate([{"app": "api"}, {"app": "api", "version": "v2"}, {"app": "db"}, {"app": "mail"}]):
        caller = {"from": [{"source": {"principals": [f"cluster.local/ns/default/sa/{draw.choice(['web', 'cli'])}"]}}]}
        action, rule = draw.choice([
            ("DENY", {}), ("DENY", caller), ("ALLOW", caller), ("CUSTOM", {}),
            ("DENY", {"to": [{"operation": {"paths": ["/secret"], "ports": ["9000", "9010", "9020"]}}]}),
            ("DENY", {"to": [{"operation": {"ports": ["9001", "9011", "9021"]}}]}),
            ("DENY", {"when": [{"key": "request.headers[x-role]", "values": ["guest"]}]}),
            ("ALLOW", {"to": [{"operation": {"methods": ["GET"]}}]}),
        ])
        if draw.random() < 0.5:
            found.append(policy(f"p{number}", labels, action, rule, **({"provider": {"name": "guard"}} if action == "CUSTOM" else {})))
    if draw.random() < 0.3:
        rule = {"to": [{"operation": draw.choice([{"paths": ["/secret"]}, {"ports": [str(TCP_PORT)]}])}]}
        found.append(policy("edge", {"istio": "ingressgateway"}, "DENY", rule, namespace="istio-system"))
    return found


def entry(draw: random.Random) -> list[dict]:
    ports = [{"number": 9000, "name": "http", "protocol": "HTTP"}, {"number": 9001, "name": "tcp", "protocol": "TCP"}]
    spec = draw.choice([
        {"hosts": ["www.test"], "resolution": "STATIC", "endpoints": [{"address": OUTSIDE}]},
        {"hosts": ["listed.test"], "resolution": "NONE", "addresses": [OUTSIDE]},
    ])
    closed = {"targetRefs": [{"group": "networking.istio.io", "kind": "ServiceEntry", "name": "www"}], "action": "DENY", "rules": [{}]}
    return [document("ServiceEntry", "www", {**spec, "ports": ports})] + [document("AuthorizationPolicy", "www", closed)] * (draw.random() < 0.4)


def configuration(draw: random.Random) -> list[dict | str]:
    mode = "REGISTRY_ONLY" if draw.random() < 0.3 else "ALLOW_ANY"
    subsets = [{"name": name, "labels": {"version": name}} for name in ("v1", "v2")]
    optional = [
        (0.9, [document("DestinationRule", "api", {"host": "api", "subsets": subsets})]),
        (0.7, [document("VirtualService", "api", {"hosts": ["api"], "http": http_rules(draw), "tcp": [
            {"match": [{"port": 9001}], "route": destinations(draw, False)}]})]),
        (0.6, [service_of_api(**draw.choice([{}, {"clusterIP": "None"}]))]),
        (0.2, [document("Sidecar", "default", {"egress": [{"hosts": [f"./{name}.default.svc.cluster.local" for name in ("api", "guard")]}]})]),
        (0.3, [document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}})]),
        (0.5, entry(draw)),
    ]
    return [
        mesh_config({"outboundTrafficPolicy": {"mode": mode}, "extensionProviders": [AUTHORIZER]}),
        document("VirtualService", "edge", {"hosts": ["shop.test"], "gateways": ["edge"], "http": http_rules(draw), "tcp": [
            {"match": [{"port": TCP_PORT}], "route": destinations(draw, False)}]}),
        udp_routes.route("datagrams", UDP_PORT, f"{draw.choice(['api', 'db', 'mail', 'absent'])}-udp"),
        *policies(draw), *(one for chance, objects in optional if draw.random() < chance for one in objects),
    ]


def call(draw: random.Random, lab: ExplainLab) -> Call:
    request = {"path": draw.choice(PATHS)}
    if request["path"] == "/other" and draw.random() < 0.5:
        request.update(method="OPTIONS", headers=PREFLIGHT)
    if draw.random() < 0.25:
        scheme, port = draw.choice([("http", HTTP_PORT)] * 4 + [("tcp", TCP_PORT), ("udp", UDP_PORT)])
        return Call(port, scheme, draw.choice(["shop.test"] * 5 + ["other.test"]), port, **request)
    service, _, node, port = draw.choice(APPLICATIONS[:-1])
    is_first_port, form = draw.random() < 0.6, draw.choice(["name", "name", "virtual", "real", "host", "host", "outside"])
    host = {
        "name": draw.choice([service, f"{service}.default", f"{service}.default.svc.cluster.local", f"{service}.default.svc.clusterset.local"]),
        "virtual": lab.virtual_address(service) or service,
        "real": {"n1": N1, "n2": N2}[node],
        "host": f"h{node[1]}{draw.choice(['', '.test'])}",
        "outside": draw.choice(["www.test", OUTSIDE, "nowhere.test"]),
    }[form]
    port = 9000 if form == "outside" else port
    number = port + 1 if not is_first_port else 80 if form in ("name", "virtual") else port
    scheme = "http" if draw.random() < (0.75 if is_first_port else 0.25) else "tcp"
    return Call(draw.choice(["web", "web", "cli"]), scheme, host, number, **request)
