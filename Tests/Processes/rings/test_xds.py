"""Real Envoys and grpcio as members of a mesh of three nodes."""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys

import needs
import pytest

needs.xds_packages()

import lua_envoy
import token_cases
import xds_apps
import xds_cases as cases
import yaml
from load import Load
from mesh import has_ended
from objects import document, mesh_config
from paths import APPS
from replaceable import has_ipv6
from steady_load import observed_during_reloads
from xds_mesh import ONE_THREAD, SIDECAR, XDSMesh, becomes, request

pytestmark = pytest.mark.grpc
SECRET = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"
ACCOUNT = "spiffe://cluster.local/ns/default/sa/"
SUBSETS = [{"name": version, "labels": {"version": version}} for version in ("v1", "v2", "v3", "v9")]
PROVIDERS = """
extensionProviders:
- {name: collector, opentelemetry: {service: collector.default.svc.cluster.local, port: 9080}}
- {name: authorizer, envoyExtAuthzGrpc: {service: authorizer.default.svc.cluster.local, port: 9080}}
- {name: by-http, envoyExtAuthzHttp: {service: web.default.svc.cluster.local, port: 9080}}
- {name: zipkin, zipkin: {service: twin.default.svc.cluster.local, port: 9080, path: /spans/zipkin}}
- {name: otlp, opentelemetry: {service: twin.default.svc.cluster.local, port: 9080, http: {path: /spans/otlp}}}
"""


@pytest.fixture(scope="module")
def mesh(mesh_node):
    with XDSMesh(mesh_node, nodes=3) as mesh:
        start(mesh)
        yield mesh


def start(mesh):
    """Clients are on n1, and most of what they call is on n2 and n3."""
    def bookinfo(service, version):
        program = os.path.join(os.path.dirname(mesh.program), "BookinfoDemo")
        return lambda address, port: [program, service, "--version", version, "--address", address, "--port", port]

    mesh.start()
    mesh.envoy_gateway = mesh.addresses["n1"].rsplit(".", 1)[0] + ".9"
    mesh.workload("edge", "n1", "--xds", "envoy-gateway", *ONE_THREAD, "--xds-sotw", "--address", mesh.envoy_gateway,
                  "--label", "istio=ingressgateway", command=lambda *_: [])
    mesh.workload("plain", "n1")
    mesh.workload("sidecar", "n1", *SIDECAR, "--label", "guarded=yes")
    mesh.workload("proxyless", "n1", "--xds", "grpc")
    mesh.workload("twin", "n2", "--label", "guarded=yes")
    mesh.workload("opaque", "n3", *SIDECAR, "--protocol", "tcp")
    mesh.workload("server", "n1", "--xds", "grpc-server", kind="grpc-xds")
    for version, node in (("v1", "n2"), ("v2", "n2"), ("v3", "n3")):
        mesh.workload("web", node, version=version)
        mesh.workload("echo", node, version=version, kind="grpc")
    mesh.workload("productpage", "n2", *SIDECAR, command=bookinfo("productpage", "v1"))
    for service, version, node in (("details", "v1", "n2"), ("reviews", "v2", "n3"), ("ratings", "v1", "n2")):
        mesh.workload(service, node, version=version, command=bookinfo(service, version))
    mesh.workload("collector", "n3", kind="grpc", command=lambda *place: [sys.executable, f"{APPS}/collector.py", *place, "spans"])
    mesh.workload("authorizer", "n3", kind="grpc", command=lambda *place: [sys.executable, f"{APPS}/authorizers.py", "grpc", *place])
    mesh.await_workloads(but=["edge-v1"])
    mesh.apply(
        mesh_config(PROVIDERS),
        *(document("DestinationRule", host, {"host": host, "subsets": SUBSETS}) for host in ("web", "echo")),
        document("Gateway", "entrance", """{selector: {istio: ingressgateway}, servers: [
            {port: {number: 8080, name: http, protocol: HTTP}, hosts: ["*"]}, {port: {number: 8081, name: tcp, protocol: TCP}, hosts: ["*"]}]}"""),
    )


def call(mesh, service, count=1, **options):
    return mesh.do("proxyless", "call", target=f"xds:///{service}:9080", count=count, **options)


def policy(name, labels, action, rules, **more):
    return document("AuthorizationPolicy", name, {"selector": {"matchLabels": labels}, "action": action, "rules": yaml.safe_load(rules), **more})


def outcome(place, target, headers, method, hidden=()):
    """The parts of an answer, and of the request that the application got, that configuration decides."""
    def chosen(fields):
        return {name: value for name, value in fields.items() if re.match("x-test|x-mesh|access-control|location|host|authorization|set-cookie", name)}

    status, fields, body = request(place, target, headers, method)
    seen = json.loads(body) if body.startswith("{") else {"body": body if status != 401 else ""}
    seen.update(chosen(seen.pop("headers", {})))
    return status, chosen(fields), {name: value for name, value in seen.items() if name not in hidden}


def compare(requests, by_node, by_envoy):
    for method, path, headers, status in requests:
        wanted = by_node(path, headers, method)
        assert wanted[0] == status, f"the node answers {method} {path} {headers} with {wanted}"
        becomes(lambda: by_envoy(path, headers, method), wanted, f"{method} {path} {headers}")


def test_grpc_reaches_all_endpoints_by_mutual_tls(mesh):
    becomes(lambda: set(call(mesh, "echo", 60)), {"echo-v1", "echo-v2", "echo-v3"})
    assert call(mesh, "echo", method="Caller") == {ACCOUNT + "proxyless": 1}
    assert call(mesh, "nobody") == {"UNAVAILABLE": 1}


def test_grpc_follows_routes_weights_faults_and_timeouts(mesh):
    with mesh.applied(document("VirtualService", "echo", """{hosts: [echo], http: [
      {match: [{headers: {user: {exact: jason}}, withoutHeaders: {plan: {exact: free}}}], route: &v3 [{destination: {host: echo, subset: v3}}]},
      {match: [{headers: {user: {exact: broken}}}], fault: {abort: {grpcStatus: NOT_FOUND, percentage: {value: 100}}}, route: *v3},
      {match: [{headers: {user: {exact: banned}}}], directResponse: {status: 403}},
      {match: [{uri: {exact: /test.Echo/Slow}}], timeout: 2s, route: *v3},
      {route: [{destination: {host: echo, subset: v1}, weight: 80}, {destination: {host: echo, subset: v2}, weight: 20}]}]}""")):
        becomes(lambda: call(mesh, "echo", metadata={"user": "broken"}), {"NOT_FOUND": 1})
        assert call(mesh, "echo", metadata={"user": "banned"}) == {"PERMISSION_DENIED": 1}
        assert call(mesh, "echo", 10, metadata={"user": "jason"}) == {"echo-v3": 10}
        assert call(mesh, "echo", method="Slow") == {"DEADLINE_EXCEEDED": 1}
        shares = call(mesh, "echo", 300, metadata={"user": "jason", "plan": "free"})
        assert set(shares) == {"echo-v1", "echo-v2"} and 20 < shares["echo-v2"] < 105, shares


def test_grpc_server_knows_its_callers_and_enforces_policies(mesh):
    def callers():
        proxied = [mesh.do(name, "call", target="server:9080", method="Caller") for name in ("plain", "twin", "sidecar")]
        return [answer.removeprefix(ACCOUNT) for answers in (call(mesh, "server", method="Caller"), *proxied) for answer in answers]

    becomes(callers, ["proxyless", "plain", "twin", "sidecar"])
    with mesh.applied(policy("some", {"app": "server"}, "ALLOW", '[{from: [{source: {principals: ["*/proxyless", "*/twin"]}}]}]'),
                      policy("guests", {"app": "server"}, "DENY", cases.DENY)):
        becomes(callers, ["proxyless", "PERMISSION_DENIED", "twin", "PERMISSION_DENIED"])
        assert call(mesh, "server", metadata={"x-test-role": "a, guest"}) == {"PERMISSION_DENIED": 1}


def test_policies_that_grpc_cannot_enforce_deny(mesh):
    labels = {"app": "server"}
    for written in (policy("asked", labels, "CUSTOM", "[{}]", provider={"name": "authorizer"}),
                    policy("name", labels, "DENY", "[{when: [{key: 'request.headers[grpc-encoding]', values: [gzip]}]}]"),
                    document("RequestAuthentication", "tokens", {"selector": {"matchLabels": labels}, "jwtRules": cases.TOKEN_RULES})):
        becomes(lambda: call(mesh, "server"), {"server-v1": 1})
        with mesh.applied(written):
            becomes(lambda: call(mesh, "server"), {"PERMISSION_DENIED": 1})
            assert re.search("default/server-v1: .*the client cannot", mesh.command("status"))


def test_envoy_routes_like_a_node(mesh):
    def by_proxy(place):
        return lambda path, headers, method: outcome(place, f"http://web:9080{path}", headers, method)

    def by_gateway(address):
        return lambda path, headers, method: outcome((address, 8080), path, {"host": "web.default.svc.cluster.local", **headers}, method)

    with mesh.applied(document("VirtualService", "web", cases.ROUTES)):
        compare(cases.ROUTED_REQUESTS, by_proxy(mesh.proxy("plain")), by_proxy(mesh.proxy("sidecar")))
        compare(cases.ROUTED_REQUESTS, by_gateway(mesh.addresses["n1"]), by_gateway(mesh.envoy_gateway))


def test_envoy_authorizes_like_a_node(mesh):
    def at(service):
        return lambda path, headers, method: outcome(proxy, f"http://{service}:9080{path}", headers, method, hidden=("name", "host"))

    labels, proxy = {"guarded": "yes"}, mesh.proxy("plain")
    with mesh.applied(policy("allow", labels, "ALLOW", cases.ALLOW), policy("deny", labels, "DENY", cases.DENY),
                      policy("custom", labels, "CUSTOM", cases.CUSTOM, provider={"name": "authorizer"}),
                      document("RequestAuthentication", "tokens", {"selector": {"matchLabels": labels}, "jwtRules": cases.TOKEN_RULES})):
        compare(cases.GUARDED_REQUESTS, at("twin"), at("sidecar"))
    with mesh.applied(document("EnvoyFilter", "limit", cases.LOCAL_RATE_LIMIT)):
        becomes(lambda: request(proxy, "http://sidecar:9080/")[0], 429)


def test_envoy_reads_tokens_like_a_node(mesh):
    def answer(service, path, headers):
        status, _, body = request(proxy, f"http://{service}:9080{path}", headers)
        return status, {name: value for name, value in json.loads(body)["headers"].items() if "x-test" in name} if status == 200 else body

    labels, proxy = {"guarded": "yes"}, mesh.proxy("plain")
    with mesh.applied(policy("allow", labels, "ALLOW", token_cases.ALLOW),
                      document("RequestAuthentication", "tokens", {"selector": {"matchLabels": labels}, "jwtRules": token_cases.RULES})):
        becomes(lambda: [answer("sidecar", "/", headers)[0] for headers in ({}, {"x-whole": token_cases.GOOD})], [403, 200])
        seen = [(case, answer("twin", *case[:2]), answer("sidecar", *case[:2])) for case in token_cases.REQUESTS]
        assert [(case, node, envoy) for case, node, envoy in seen if node != envoy or node[0] != case[2]] == []
        seen = [(headers, answer("twin", "/", headers)[0], answer("sidecar", "/", headers)[0]) for headers, *_ in token_cases.DIFFERENCES]
        assert seen == token_cases.DIFFERENCES


def test_an_authorizer_adds_cookies_as_at_envoy(mesh):
    def at(service):
        return lambda path, headers, method: outcome(proxy, f"http://{service}:9080{path}", headers, method)[:2]

    proxy = mesh.proxy("plain")
    with mesh.applied(policy("custom", {"guarded": "yes"}, "CUSTOM", "[{}]", provider={"name": "authorizer"})):
        compare(token_cases.COOKIE_REQUESTS, at("twin"), at("sidecar"))


@contextlib.contextmanager
def login_services(mesh):
    def use(providers):
        mesh.apply(mesh_config(providers))

    names = ("dex", "oauth2-proxy")
    for name in names:
        mesh.workload(name, "n2", "--namespace", "auth", command=lambda *place: [sys.executable, f"{APPS}/login_apps.py", name, *place])
    try:
        mesh.await_workloads(but=["edge-v1"])
        use(PROVIDERS + token_cases.LOGIN_PROVIDER)
        yield
    finally:
        use(PROVIDERS)
        for name in names:
            del mesh.places[f"{name}-v1"]
            mesh.processes[f"{name}-v1"].terminate()


def test_kubeflows_login_with_an_issuer_in_the_mesh(mesh):
    def get(target, **headers):
        return request((address, 8080), target, {"host": "notebooks.test", "kubeflow-userid": "ann@example.com", **headers})

    def session(user):
        status, fields, _ = get("/notebook?a=1")
        assert (status, fields["set-cookie"]) == (302, "csrf=1")
        fields = get(get(f"{fields['location']}&user={user}")[1]["location"])[1]
        assert fields["location"] == "http://notebooks.test/notebook?a=1"
        return fields["set-cookie"]

    # Nodes take a revision one by one. In the same change as the rule for tokens, Dex's policy might come after the first fetch.
    with login_services(mesh), mesh.applied(token_cases.LOGIN_CLOSED), mesh.applied(*token_cases.LOGIN):
        becomes(lambda: bool(re.search("the key set of http://dex.* with 403", mesh.command("status"))), True, "Dex's policy denies the fetch")
        assert "key set" not in mesh.command("status", node="n2")
        with mesh.applied(token_cases.LOGIN_CALLERS):
            for address in (mesh.addresses["n1"], mesh.envoy_gateway):
                becomes(lambda: get("/notebook")[0], 302, address)
                cookie = session("ann")
                becomes(lambda: get("/notebook", cookie=cookie)[0], 200, address)
                seen = json.loads(get("/notebook", cookie=cookie)[2])["headers"]
                assert (seen["kubeflow-userid"], seen["kubeflow-groups"]) == ("ann@example.com", "WyJ0ZWFtIl0=")
                assert get("/notebook", authorization=seen["authorization"])[0] == 200
                assert get("/notebook", cookie=session("bob"))[0] == get("/notebook", authorization="Basic YTpi")[0] == 403
                assert get("/notebook", cookie="session=a.b.c")[0] == 401
            # Only n2 fetches the keys for a workload of n2, and lends them to an explanation on n1.
            own = {"selector": {"matchLabels": {"app": "twin"}}, "jwtRules": [{"jwksUri": f"{token_cases.ISSUER}/keys"}]}
            question = ["explain", "--from", "plain", "--token", cookie.removeprefix("session="), "http://twin:9080/"]
            with mesh.applied(document("RequestAuthentication", "own", own)):
                becomes(lambda: "default/own jwtRules[0] accepts it" in mesh.command(*question, check=False), True, "explain")
    # Without an authorizer, a gateway verifies the token before it routes.
    address = mesh.addresses["n1"]
    with mesh.applied(*(one for one in token_cases.LOGIN if one["kind"] != "AuthorizationPolicy")):
        status, fields, _ = get("/notebook", authorization="Bearer a.b.c", origin="https://page.test")
        assert (status, fields.get("access-control-allow-origin")) == (401, "https://page.test")


def test_envoy_gateway_authorizes_like_a_node(mesh):
    def at(address):
        return lambda path, headers, method: outcome((address, 8080), path, {"host": "web.default.svc.cluster.local", **headers}, method)

    labels = {"istio": "ingressgateway"}
    written = [policy("allow", labels, "ALLOW", cases.ALLOW),
               policy("custom", labels, "CUSTOM", "[{to: [{operation: {paths: [/flaky, /open]}}]}]", provider={"name": "by-http"}),
               policy("more", labels, "ALLOW", "[{to: [{operation: {paths: [/flaky]}}]}, {when: [{key: connection.sni, values: ['*']}]}]"),
               document("RequestAuthentication", "tokens", {"selector": {"matchLabels": labels}, "jwtRules": cases.TOKEN_RULES})]
    for one in written:
        one["metadata"]["namespace"] = "istio-system"
    with mesh.applied(document("VirtualService", "web", cases.ROUTES), *written):
        compare(cases.GATEWAY_REQUESTS, at(mesh.addresses["n1"]), at(mesh.envoy_gateway))


def test_envoy_gateway_treats_slashes_and_origins_like_a_node(mesh):
    def at(address):
        return lambda path, headers, method: outcome((address, 8080), path, {"host": "web.test", **headers}, method)

    rule = {"route": [{"destination": {"host": "web", "subset": "v1"}}], "corsPolicy": {"allowOrigins": [{"prefix": "*"}]}}
    requests = [("GET", "/a//b", {}, 200), ("GET", "/a%2Fb", {}, 307), ("GET", "/", {"origin": "https://a.test"}, 200)]
    mesh.apply(mesh_config(PROVIDERS + "defaultConfig: {connectionSettings: {profile: EDGE}}"))
    try:
        with mesh.applied(document("VirtualService", "web", {"hosts": ["web.test"], "gateways": ["entrance"], "http": [rule]})):
            compare(requests, at(mesh.addresses["n1"]), at(mesh.envoy_gateway))
    finally:
        mesh.apply(mesh_config(PROVIDERS))


def test_envoy_gateway_tells_a_clients_chain_like_a_node(mesh, tmp_path):
    def told_chain(address):
        with contextlib.closing(http.client.HTTPSConnection(address, 8443, context=context, timeout=60)) as connection:
            connection.request("GET", "/", headers={"host": "web.test"})
            answer = connection.getresponse().read()
        return re.findall(rb'Chain=\\"(.*?)\\"', answer)

    lua_envoy.make_certificates(tmp_path)
    context = ssl.create_default_context(cafile=tmp_path / "ca.pem")
    context.check_hostname = False
    context.load_cert_chain(tmp_path / "client.pem", tmp_path / "client.key")
    secrets = [lua_envoy.server_secret(tmp_path, "mutual", namespace) for namespace in ("default", "istio-system")]
    server = {"port": {"number": 8443, "name": "https", "protocol": "HTTPS"}, "hosts": ["*"], "tls": {"mode": "MUTUAL", "credentialName": "mutual"}}
    route = {"hosts": ["web.test"], "gateways": ["mutual"], "http": [{"route": [{"destination": {"host": "web", "subset": "v1"}}]}]}
    mesh.apply(mesh_config(PROVIDERS + "defaultConfig: {proxyHeaders: {setCurrentClientCertDetails: {chain: true}}}"))
    try:
        with mesh.applied(*secrets, document("Gateway", "mutual", {"selector": {"istio": "ingressgateway"}, "servers": [server]}),
                          document("VirtualService", "web", route)):
            becomes(lambda: len(told_chain(mesh.addresses["n1"])), 1, "chains at the node")
            becomes(lambda: told_chain(mesh.envoy_gateway), told_chain(mesh.addresses["n1"]), "the chain at Envoy")
    finally:
        mesh.apply(mesh_config(PROVIDERS))


def test_apply_names_the_ports_of_an_envoy_gateway(mesh):
    server = {"port": {"number": 8082, "name": "http", "protocol": "HTTP"}, "hosts": ["*"]}
    with mesh.applied(document("Gateway", "more", {"selector": {"istio": "ingressgateway"}, "servers": [server]})) as said:
        assert "port 8082 of the gateway edge-v1 opens" in said


def test_no_internal_header_leaves_envoy_with_an_upgrade_that_is_ignored(mesh):
    route = {"hosts": ["web.test"], "gateways": ["entrance"], "http": [{"route": [{"destination": {"host": "web", "subset": "v1"}}]}]}
    place, headers = (mesh.envoy_gateway, 8080), {"host": "web.test"}
    with mesh.applied(document("VirtualService", "web", route)):
        becomes(lambda: request(place, "/", headers)[0], 200)
        status, fields, _ = request(place, "/", headers | {"connection": "upgrade", "upgrade": "websocket"})
        assert (status, [name for name in fields if name.startswith("x-mesh")]) == (101, [])


def test_a_global_rate_limit_denies_at_envoy(mesh):
    proxy = mesh.proxy("plain")
    becomes(lambda: request(proxy, "http://sidecar:9080/")[0], 200)
    with mesh.applied(document("EnvoyFilter", "global", cases.GLOBAL_RATE_LIMIT)):
        becomes(lambda: request(proxy, "http://sidecar:9080/")[0], 403)
        assert "cannot enforce a global rate limit" in mesh.command("status")


def test_filters_that_clients_cannot_run_deny_unless_they_fail_open(mesh):
    def processor(context, fails_open):
        settings = {"@type": "type.googleapis.com/envoy.extensions.filters.http.ext_proc.v3.ExternalProcessor",
                    "grpc_service": {"envoy_grpc": {"cluster_name": "absent"}}, "failure_mode_allow": fails_open}
        patch = {"operation": "INSERT_FIRST", "value": {"name": "processor", "typed_config": settings}}
        return document("EnvoyFilter", "processor", {"configPatches": [{"applyTo": "HTTP_FILTER", "match": {"context": context}, "patch": patch}]})

    def answers():
        return request(proxy, "http://sidecar:9080/")[0], *call(mesh, "server"), request((mesh.envoy_gateway, 8080), "/")[0]

    proxy = mesh.proxy("plain")
    for context, fails_open, expected in (("SIDECAR_INBOUND", False, (403, "PERMISSION_DENIED", 404)),
                                          ("GATEWAY", False, (200, "server-v1", 403)), ("ANY", True, (200, "server-v1", 404))):
        with mesh.applied(processor(context, fails_open)):
            becomes(answers, expected, context)
            becomes(lambda: "default/processor[0] runs only" in mesh.command("status"), True, "the status names the filter")


def test_requests_in_tunnels_meet_the_policies_of_envoy(mesh):
    def status(caller, path):
        with contextlib.closing(http.client.HTTPConnection(*mesh.proxy(caller), timeout=60)) as connection:
            connection.set_tunnel("sidecar:9080")
            connection.request("GET", path)
            return connection.getresponse().status

    becomes(lambda: status("plain", "/"), 200)
    with mesh.applied(policy("open", {"app": "sidecar"}, "ALLOW", "[{to: [{operation: {paths: [/open]}}]}]")):
        becomes(lambda: [status(caller, path) for caller in ("plain", "twin") for path in ("/open", "/")], [200, 403] * 2)
        # A TCP route carries the request unread.
        with mesh.applied(document("VirtualService", "tcp", '{hosts: ["*"], gateways: [entrance], tcp: [{route: [{destination: {host: sidecar}}]}]}')):
            with socket.create_connection((mesh.addresses["n1"], 8081), 20) as connection, contextlib.suppress(ConnectionResetError):
                connection.sendall(b"GET / HTTP/1.1\r\nhost: sidecar\r\n\r\n")
                assert connection.recv(100) == b""


def test_envoy_sends_spans_by_http_and_writes_access_logs(mesh):
    proxy = mesh.proxy("sidecar")
    for name in ("zipkin", "otlp"):
        with mesh.applied(document("Telemetry", "own", f"""{{selector: {{matchLabels: {{app: sidecar}}}}, accessLogging: [{{providers: [{{name: envoy}}]}}],
          tracing: [{{providers: [{{name: {name}}}], randomSamplingPercentage: 100, customTags: {{a: {{literal: {{value: marked}}}}}}}}]}}""")):
            becomes(lambda: request(proxy, "http://web:9080/logged") and f"/spans/{name} marked" in mesh.log("twin-v1"), True, name)
    becomes(lambda: "200 - via_upstream" in mesh.log("sidecar-v1"), True, "the access log")


def test_endpoints_may_have_ipv6_addresses_and_names(mesh):
    try:
        with socket.create_server(("::1", 0), family=socket.AF_INET6) as free:
            port = free.getsockname()[1]
    except OSError:
        needs.skip_if("this machine has no IPv6")
    for name, address in (("six", "::1"), ("four", "127.0.0.1")):
        mesh.spawn(name, [sys.executable, f"{APPS}/xds_apps.py", "grpc", address, str(port)])
    for host, resolution, address in (("six.example", "STATIC", "::1"), ("named.example", "DNS_ROUND_ROBIN", "localhost")):
        with mesh.applied(document("ServiceEntry", "out", {"hosts": [host], "resolution": resolution, "endpoints": [{"address": address}],
                                                           "ports": [{"number": 9080, "name": "grpc", "protocol": "GRPC", "targetPort": port}]})):
            becomes(mesh.unsynced, [])
            becomes(lambda: [*call(mesh, host), *mesh.do("sidecar", "call", target=f"{host}:9080")], ["outside"] * 2, host)


def test_envoy_balances_by_destination_rules(mesh):
    def names():
        return {outcome(proxy, "http://web:9080/", {"user": "a"}, "GET")[2].get("name") for _ in range(20)}

    proxy = mesh.proxy("sidecar")
    for balancer, count in (("{consistentHash: {httpHeaderName: user}}", 1), ("{simple: ROUND_ROBIN, warmup: {duration: 1s}}", 3)):
        rules = yaml.safe_load(f"""{{loadBalancer: {balancer}, connectionPool: {{http: {{http2MaxRequests: 50}}}},
                                    outlierDetection: {{consecutive5xxErrors: 50}}}}""")
        mesh.apply(document("DestinationRule", "web", {"host": "web", "subsets": SUBSETS, "trafficPolicy": rules}))
        becomes(lambda: len(names() - {None}), count)
    mesh.apply(document("DestinationRule", "web", {"host": "web", "subsets": SUBSETS}))


def test_envoy_carries_and_guards_opaque_connections(mesh):
    def answer(place, tunnel=None):
        with contextlib.closing(http.client.HTTPConnection(*place, timeout=20)) as connection, contextlib.suppress(OSError):
            if tunnel:
                connection.set_tunnel(tunnel, headers={"host": tunnel})
            connection.request("GET", "/")
            return json.load(connection.getresponse())["name"]

    def answers():
        return [answer((mesh.envoy_gateway, 8081)), answer((mesh.addresses["n1"], 8081)), answer(mesh.proxy("sidecar"), "opaque:9080")]

    with mesh.applied(document("VirtualService", "tcp", '{hosts: ["*"], gateways: [entrance], tcp: [{route: [{destination: {host: opaque}}]}]}')):
        becomes(answers, ["opaque-v1"] * 3)
        with mesh.applied(policy("one", {"app": "opaque"}, "ALLOW", '[{from: [{source: {principals: ["*/sidecar"]}}]}]')):
            becomes(answers, [None, None, "opaque-v1"])


def test_policies_hold_for_calls_that_leave_the_mesh(mesh):
    address, proxy = mesh.addresses["n3"], mesh.proxy("sidecar")
    mesh.spawn("outside", [sys.executable, f"{APPS}/xds_apps.py", "grpc", address, "9099"])
    entry = f"{{hosts: [out.example], ports: [{{number: 9080, name: grpc, protocol: GRPC, targetPort: 9099}}], resolution: STATIC, endpoints: [{{address: {address}}}]}}"
    guard = "{targetRefs: [{group: networking.istio.io, kind: ServiceEntry, name: out}], action: DENY, rules: [{}]}"

    def answers():
        return [*call(mesh, "out.example"), *mesh.do("sidecar", "call", target="out.example:9080")]

    with mesh.applied(document("ServiceEntry", "out", entry)):
        becomes(answers, ["outside", "outside"])
        with mesh.applied(document("AuthorizationPolicy", "out", guard)):
            becomes(answers, ["UNAVAILABLE", "PERMISSION_DENIED"])
    assert request(proxy, f"http://{xds_apps.authority(*proxy)}/")[0] == 403


def test_envoy_calls_workloads_and_outside_endpoints_of_one_service(mesh):
    outside, proxy = (mesh.addresses["n3"], 9098), mesh.proxy("sidecar")
    mesh.spawn("outside-http", [sys.executable, f"{APPS}/xds_apps.py", "http", *map(str, outside)])
    endpoints = [{"address": address, "ports": {"http": port}} for address, port in (outside, mesh.places["twin-v1"], mesh.places["sidecar-v1"])]
    with mesh.applied(document("ServiceEntry", "mixed", {"hosts": ["mixed.example"], "resolution": "STATIC", "location": "MESH_INTERNAL",
                                                         "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}], "endpoints": endpoints})):
        becomes(mesh.unsynced, [])
        becomes(lambda: {outcome(proxy, "http://mixed.example/", {}, "GET")[2].get("name") for _ in range(20)}, {"outside", "twin-v1", "sidecar-v1"})


def test_clients_get_only_their_own_secrets(mesh):
    question = {"path": mesh.socket, "type_url": SECRET, "names": ["default"], "node": "edge-v1.default"}
    [secret] = mesh.do("sidecar", "discover", **question)
    leaf = re.search("-----BEGIN CERTIFICATE.*?END CERTIFICATE-----", secret, re.DOTALL).group()
    assert (ACCOUNT + "sidecar").encode() in ssl.PEM_cert_to_DER_cert(leaf)
    assert mesh.do("proxyless", "discover", **question) == []
    assert mesh.do("plain", "discover", **question) == "PERMISSION_DENIED"
    assert xds_apps.discover(**question) == "PERMISSION_DENIED"
    assert mesh.do("sidecar", "discover", **{**question, "node": "x" * 5_000_000}) == "INVALID_ARGUMENT"


def test_status_shows_what_clients_have_and_reject(mesh):
    becomes(mesh.unsynced, [])
    assert re.search(r"default/sidecar-v1 .* envoy 1\.40.* delta( +\d+ synced){5}", mesh.command("status"))
    assert any("sidecar-v1.default" in client for client in xds_apps.discover(mesh.socket, "istio.io/debug/syncz"))
    taken = f"{{selector: {{app: edge}}, servers: [{{bind: {mesh.addresses['n1']}0, port: {{number: 8090, name: http, protocol: HTTP}}, hosts: ['*']}}]}}"
    with socket.create_server((mesh.addresses["n1"] + "0", 8090)), mesh.applied(document("Gateway", "taken", taken)):
        becomes(lambda: bool(re.search("edge-v1 rejected LDS: .*in use", mesh.command("status"))), True)
    becomes(mesh.unsynced, [])


def test_wrong_options_are_explained(mesh):
    for options, words in ((["--xds", "nginx"], "grpc-server"), (["--xds", "grpc"], "COMMAND"),
                           (["--xds", "envoy", "--envoy", "./missing", "--", "true"], "./missing")):
        done = subprocess.run([mesh.program, "run", "--node", "n3", "--service", "wrong", "--port", "9", *options],
                              cwd=mesh.directory, capture_output=True, text=True, timeout=60)
        assert done.returncode != 0 and words in done.stderr, done.stderr


def test_bookinfo_behind_envoy_has_one_trace_and_one_map(mesh):
    def is_whole():
        status, _, page = request((mesh.addresses["n1"], 8080), "/productpage", {"host": "books.example"})
        return status == 200 and "reviews-v2" in page and "Error fetching" not in page and "unavailable" not in page

    def has_one_trace():
        is_whole()
        traces = collections.defaultdict(list)
        with open(f"{mesh.directory}/spans") as lines:
            for span in (json.loads(line) for line in lines if line.endswith("\n")):
                traces[span["trace"]].append(span)
        return any({span["service"].split(".")[0] for span in spans} == {name for edge in edges for name in edge}
                   and {span["parent"] for span in spans} - {span["id"] for span in spans} == {""} for spans in traces.values())

    def missing_edges():
        shown = mesh.json("top", "edges")
        return edges - {(edge["source"], edge["destination"]) for edge in shown if edge["mutualTLS"]}

    edges = {("istio-ingressgateway", "productpage"), ("productpage", "details"), ("productpage", "reviews"), ("reviews", "ratings")}
    only_callers = [policy(called, {"app": called}, "ALLOW", f"[{{from: [{{source: {{principals: ['cluster.local/ns/{caller}*']}}}}]}}]")
                    for caller, called in (("istio-system", "productpage"), ("default/sa/productpage", "reviews"))]
    with mesh.applied(document("VirtualService", "books", "{hosts: [books.example], gateways: [entrance], http: [{route: [{destination: {host: productpage}}]}]}"),
                      document("Telemetry", "mesh", "{tracing: [{providers: [{name: collector}], randomSamplingPercentage: 100}]}", "istio-system"),
                      *only_callers):
        becomes(is_whole, True, "the page")
        becomes(lambda: request(mesh.proxy("plain"), "http://productpage:9080/")[0], 403)
        becomes(has_one_trace, True, "one trace")
        becomes(missing_edges, set(), "edges that the map lacks")


def test_a_sidecar_that_stops_finishes_its_requests(mesh):
    mesh.workload("leaving", "n3", *SIDECAR, "--stop-timeout", "60s")
    proxy = mesh.proxy("plain")
    becomes(lambda: request(proxy, "http://leaving:9080/")[0], 200)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        held = pool.submit(request, proxy, "http://leaving:9080/held")
        becomes(lambda: "holding" in mesh.log("leaving-v1"), True)
        mesh.processes["leaving-v1"].terminate()
        becomes(lambda: "withdrawn" in mesh.log("leaving-v1"), True)
        mesh.do("leaving", "release")
        assert held.result()[0] == 200
    assert mesh.processes["leaving-v1"].wait(30) == 0
    assert not os.path.exists(re.search("admin socket is (.*)/admin/", mesh.log("leaving-v1")).group(1))


def test_no_call_fails_while_the_node_dies_restarts_and_reloads(mesh):
    def rules(host, version):
        # The gateway speaks SotW, in which a restarted node cannot keep a cluster that it no longer knows.
        unused = [{"match": [{"gateways": ["entrance"], "uri": {"exact": f"/{name}"}}], "route": [{"destination": {"host": host, "subset": name}}]}
                  for name in ("v1", "v2", "v3")]
        return [*unused, {"route": [{"destination": {"host": host, "subset": version}}]}]

    def routes(version):
        return [document("VirtualService", host, {"hosts": [f"{host}.default.svc.cluster.local"], "gateways": ["mesh", "entrance"],
                                                  "http": rules(host, version)}) for host in ("web", "echo")]

    def versions():
        answers = [request(proxy, "http://web:9080/"), request((mesh.envoy_gateway, 8080), "/", {"host": "web.default.svc.cluster.local"})]
        names = [json.loads(body)["name"] if status == 200 else f"{status} {body}" for status, _, body in answers]
        return {name.removeprefix("web-").removeprefix("echo-") for name in (*names, *call(mesh, "echo"))}

    proxy = mesh.proxy("sidecar")
    with mesh.applied(*routes("v1")):
        becomes(versions, {"v1"})
        with Load(versions, pause=0.005) as load:
            seen = load.results
            for end, version in ((subprocess.Popen.kill, "v2"), (subprocess.Popen.terminate, "v3")):
                end(mesh.processes["n1"])
                mesh.processes["n1"].wait()
                before = len(seen)
                becomes(lambda: len(seen) > before + 30, True, "calls without the node")
                mesh.start_node("n1")
                becomes(lambda: mesh.is_ready("n1"), True, "the node is ready", 120)
                mesh.apply(*routes(version))
                becomes(versions, {version}, "a change after the restart", 120)
            mesh.command("node", "reload", timeout=200)
            mesh.apply(*routes("v1"))
            becomes(versions, {"v1"}, "a change after the reload", 120)
    assert set().union(*seen) <= {"v1", "v2", "v3"}, collections.Counter(name for names in seen for name in names)


def test_no_call_fails_while_the_holder_of_each_role_dies(mesh):
    def holder(role, asked):
        members = mesh.json("members", node=asked)
        return next((member["name"] for member in members if role in member["roles"]), None)

    def transfer(role, node):
        mesh.command("roles", "transfer", role, node, check=False)
        return holder(role, node)

    def routes(version, refused):
        refusal = {"match": [{"headers": {"user": {"exact": refused}}}], "directResponse": {"status": 403}}
        return [document("VirtualService", host, {"hosts": [f"{host}.default.svc.cluster.local"], "gateways": ["mesh", "entrance"],
                                                  "http": [refusal, {"route": [{"destination": {"host": host, "subset": version}}]}]})
                for host in ("web", "echo")]

    def answers(user="anyone"):
        found = [request(proxy, "http://web:9080/", {"user": user}),
                 request((mesh.envoy_gateway, 8080), "/", {"host": "web.default.svc.cluster.local", "user": user})]
        return (*(json.loads(body)["name"] if status == 200 else status for status, _, body in found), *call(mesh, "echo", metadata={"user": user}))

    proxy = mesh.proxy("sidecar")
    # The clients' own node is among the victims. What they call is on a node that lives.
    for role, victim, version in (("configuration", "n1", "v1"), ("configuration", "n2", "v3"), ("certificate-authority", "n3", "v1"),
                                  ("discovery", "n2", "v3")):
        witness, expected = "n3" if victim == "n1" else "n1", (f"web-{version}",) * 2 + (f"echo-{version}",)
        with mesh.applied(*routes(version, "nobody")):
            becomes(lambda: answers("nobody"), (403, 403, "PERMISSION_DENIED"))
            becomes(answers, expected, seconds=120)
            with Load(answers, pause=0.005) as load:
                becomes(lambda: (transfer(role, victim), holder(role, witness)), (victim, victim), role)
                os.kill(pid := mesh.pid(victim), signal.SIGKILL)
                becomes(lambda: has_ended(pid), True, f"{victim} ends")
                becomes(lambda: holder(role, witness) not in (victim, None), True, f"another node holds {role}", 120)
                mesh.apply(*routes(version, role), node=witness)
                if victim != "n1":
                    becomes(lambda: answers(role), (403, 403, "PERMISSION_DENIED"), f"a change without {victim}")
                mesh.start_node(victim)
                becomes(lambda: mesh.is_ready(victim), True, "the node is ready", 120)
                becomes(lambda: answers(role), (403, 403, "PERMISSION_DENIED"), f"a change after the death of {victim}", 120)
                mesh.await_workloads(but=["edge-v1", "leaving-v1"])
            assert set(load.results) == {expected}, (role, victim, collections.Counter(load.results))


def test_an_envoy_gateway_denies_requests_that_need_a_network_plugin(mesh):
    spec = {"selector": {"matchLabels": {"app": "edge"}}, "url": "file:///absent.wasm", "type": "NETWORK"}
    becomes(lambda: request((mesh.envoy_gateway, 8080), "/")[0], 404)
    with mesh.applied(document("WasmPlugin", "bytes", spec)):
        becomes(lambda: request((mesh.envoy_gateway, 8080), "/")[0], 403)


def test_clients_of_a_node_with_ipv6_outlast_a_reload(mesh_node):
    def calls():
        pairs = (("sidecar", "proxyless"), ("proxyless", "sidecar"))
        return *(request(mesh.proxy(caller), f"http://{called}:9080/")[0] for caller, called in pairs), *call(mesh, "echo")

    if not has_ipv6():
        needs.skip_if("this machine has no IPv6")
    with XDSMesh(mesh_node, nodes=1) as mesh:
        address = mesh.addresses["n1"]
        mesh.move("n1", "::1")
        mesh.start()
        for name, kind, options in (("sidecar", "http", SIDECAR), ("proxyless", "http", ["--xds", "grpc"]), ("echo", "grpc", [])):
            mesh.workload(name, "n1", *options, "--address", address, kind=kind, address=address)
        mesh.await_workloads()
        becomes(calls, (200, 200, "echo-v1"))
        seen = observed_during_reloads(mesh, ["n1"], calls)
        assert set(seen) == {(200, 200, "echo-v1")}, seen
        becomes(lambda: ({client["workload"] for client in mesh.clients()}, mesh.unsynced()), ({"sidecar-v1", "proxyless-v1"}, []))
