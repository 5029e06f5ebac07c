"""Filters: scripts beside Envoy, scripts that would end their node, and those that fail."""

import base64
import contextlib
import hmac
import http.client
import json
import os
import pathlib
import signal
import socket
import ssl
import subprocess
from concurrent import futures

import needs
import pytest

needs.xds_packages()

import lua_envoy
from filter_site import GATEWAY, PLACES, lua, populated_site, resource, same
from mesh import eventually, has_ended
from paths import APPS

pytestmark = pytest.mark.grpc
ENDLESS_MATCH = "string.find(string.rep('a', 1e5), '.-.-.-.-b')"


@pytest.fixture(scope="module")
def site(mesh_node):
    with populated_site(mesh_node) as site:
        yield site


def on_request(body):
    return f"function envoy_on_request(h) {body} end"


def crash(site, node):
    os.kill(pid := site.pid(node), signal.SIGSEGV)
    eventually(lambda: has_ended(pid), f"{node} ends", 60)


def test_a_script_gets_the_same_results_as_in_envoy(site, tmp_path):
    def ask(port, case, path="/near", body=None, certificate=None, **headers):
        connection = http.client.HTTPConnection(site.front, port, timeout=30)
        if certificate is not None:
            context = ssl.create_default_context(cafile=tmp_path / "ca.pem")
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers("ECDHE-ECDSA-AES128-GCM-SHA256")
            if certificate:
                context.load_cert_chain(tmp_path / "client.pem", tmp_path / "client.key")
            connection.sock = context.wrap_socket(socket.create_connection((site.front, port + 1), 30), server_hostname="shop.test")
        with contextlib.closing(connection):
            fields = {"host": "shop.test", "x-case": case, "x-cluster": site.cluster("near"), **headers}
            connection.request("POST" if body else "GET", path, body, {name.replace("_", "-"): value for name, value in fields.items()})
            response = connection.getresponse()
            seen = json.loads(response.headers.get("x-seen", "{}"))
            told = ["x-result", "x-twice", "location", "content-type", "connection", "grpc-status", "grpc-message"]
            return {
                "response": (response.status, response.reason if case == "reason" else None, response.read()),
                "request": [seen.get(name) for name in [":path", "x-one", "x-two", "user-agent", "accept-encoding", "x-same"]],
                **{name: response.headers.get_all(name) for name in told},
            }

    lua_envoy.make_certificates(tmp_path)
    script, port = (APPS / "envoy_api.lua").read_text(), lua_envoy.PORT + 2
    secret = lua_envoy.server_secret(tmp_path, "shop", "istio-system")
    gateway = resource("Gateway", "shop", selector={"istio": "ingressgateway"}, servers=[
        {"port": {"number": port, "name": "http", "protocol": "HTTP"}, "hosts": ["*"]},
        {"port": {"number": port + 1, "name": "https", "protocol": "HTTPS"}, "hosts": ["*"], "tls": {"mode": "OPTIONAL_MUTUAL", "credentialName": "shop"}},
    ])
    routes = resource("VirtualService", "shop", hosts=["*"], gateways=["shop"], http=[
        {"name": "shop", "match": [{"uri": {"prefix": "/near"}}], "route": [{"destination": {"host": "near"}}]}])
    plain = "headers path body chunks respond respond_empty respond_wrongly call late_call info tls metadata state stats helpers drain reason page"
    cases = [(case, {}) for case in plain.split()] + [
        ("body", {"body": b"body"}), ("chunks", {"body": b"x" * 300_000}), ("page", {"path": "/none"}), ("path", {"path": "/none"}),
        ("respond_grpc", {"content_type": "application/grpc"}), ("info", {"certificate": False}),
        ("tls", {"certificate": False}), ("tls", {"certificate": True}), ("override", {"x_endpoint": f"{site.front}:1"}),
        *[("override", {"x_endpoint": f"{site.front}:{number}", "x_strict": "1"}) for number in [site.ports["near"], 1]],
    ]
    with lua_envoy.envoy(site, script, tmp_path), site.applied(secret, gateway, routes, lua("api", GATEWAY, script)):
        pairs = [(case, ask(port, case, **request), ask(lua_envoy.PORT, case, **request)) for case, request in cases]
        differences = [f"{case}: {key}: {ours[key]} is not {envoys[key]}" for case, ours, envoys in pairs for key in ours if ours[key] != envoys[key]]
        assert not differences, "\n".join(differences)
        stopped = {case for case, ours, _ in pairs if ours["x-result"] == ["none"]}
        same(stopped, {"respond", "respond_empty", "respond_grpc"})
        # The script can respond, so only Envoy lets a request pass its error.
        same([ask(at, "mistake")["response"][0] for at in (port, lua_envoy.PORT)], [503, 200])
        assert "lua_calls{" in site.metrics("n1")


def test_a_script_knows_its_caller_and_leaves_values_to_its_own_workload(site):
    first = on_request("""
      local info = h:streamInfo()
      info:dynamicMetadata():set("shop", "caller", {id = info:downstreamSslConnection():uriSanPeerCertificate()[1]})
      info:filterState():set("plan", "envoy.string", os.getenv("POD_NAMESPACE"))
    """)
    second = on_request("""
      local metadata = h:streamInfo():dynamicMetadata()
      h:headers():add("x-caller", metadata:get("shop").caller.id:match("/ns/(.-)/") .. " " .. tostring(metadata:get("gateway")))
    """)
    tags = {"plan": "filter_state['plan']", "caller": "metadata.filter_metadata.shop.caller.id", "other": "metadata.filter_metadata.gateway.a",
            "own": "node.metadata['NAMESPACE']"}
    overrides = [{"match": {"mode": "SERVER"}, "tagOverrides": {name: {"value": value} for name, value in tags.items()}}]
    for on, node in [("near", "n1"), ("far", "n2")]:
        with site.applied(
            lua("first", on, first, priority=1), lua("second", on, second),
            lua("gateway", GATEWAY, on_request("h:streamInfo():dynamicMetadata():set('gateway', 'a', 'b')")),
            resource("Telemetry", "tags", on, metrics=[{"providers": [{"name": "prometheus"}], "overrides": overrides}]),
        ):
            same(site.ask(f"/{on}").seen.get("x-caller"), "istio-system nil")
            labels = ['plan="default"', 'caller="spiffe://', 'other="unknown"', 'own="default"']
            eventually(lambda: any(all(label in line for label in labels) for line in site.metrics(node).splitlines()), "the tags are counted")


def test_a_script_reads_its_route_and_environment_and_sees_the_reply_of_an_earlier_limit(site):
    script = """
      function envoy_on_response(h)
        local values = {h:metadata():get("plan").seats, h:virtualHost():metadata():get("team"), h:filterContext():get("on"), os.getenv("KEY")}
        h:headers():add("x-values", string.format("%s %s %s %s", unpack(values)))
      end"""
    types, always = "type.googleapis.com/envoy.extensions.filters.http", {"default_value": {"numerator": 100}}
    limit = {"@type": f"{types}.local_ratelimit.v3.LocalRateLimit", "stat_prefix": "s", "filter_enabled": always, "filter_enforced": always,
             "token_bucket": {"max_tokens": 1, "fill_interval": "600s"}}
    for on, path in PLACES:
        def patch(target, operation, value):
            match = {"context": "GATEWAY" if on == GATEWAY else "SIDECAR_INBOUND"}
            return {"applyTo": target, "match": match, "patch": {"operation": operation, "value": value}}
        patches = resource("EnvoyFilter", "values", on, configPatches=[
            patch("HTTP_FILTER", "INSERT_FIRST", {"name": "own", "typed_config": {"@type": f"{types}.lua.v3.Lua", "inline_code": script}}),
            *[patch("HTTP_FILTER", "INSERT_FIRST", {"name": name, "typed_config": limit}) for name in ["second", "first"]],
            patch("VIRTUAL_HOST", "MERGE", {"metadata": {"filter_metadata": {"own": {"team": "a"}}}}),
            patch("HTTP_ROUTE", "MERGE", {
                "metadata": {"filterMetadata": {"envoy.filters.http.lua": {"plan": {"seats": 3}}}},
                "typed_per_filter_config": {"own": {"@type": f"{types}.lua.v3.LuaPerRoute", "filter_context": {"on": True}}}}),
        ])
        with site.applied(patches), site.applied(resource("ProxyConfig", "own", on, environmentVariables={"KEY": "k"})):
            answers = [site.ask(path), site.ask(path)]
            same([(answer.status, answer.headers.get("x-values")) for answer in answers], [(200, "3 a true k"), (429, "3 a true k")])


def test_no_script_ends_or_hangs_its_node(site):
    process = site.pid("n1")
    for body, limit in [
        ("local function f() coroutine.wrap(f)() end f()", "stack"),
        ("local function f() string.gsub('a', 'a', f) end f()", "stack"),
        ("local function f() table.sort({1, 2}, function() coroutine.wrap(f)() end) end f()", "stack"),
        ("local t = setmetatable({}, {__index = function(t) return ('a'):gsub('a', t) end}) return t.a", "stack"),
        # Neither an instruction nor an allocation lies between the calls.
        ("local f = print for _ = 1, 150000 do f = coroutine.wrap(f) end f()", "stack"),
        (ENDLESS_MATCH, "time"),
        ("string.find(string.rep('a', 2e7), string.rep('a', 1e7) .. 'b', 1, true)", "time"),
        ("table.insert({}, -2^31, 1)", "time"),
    ]:
        with site.applied(lua("wild", "near", on_request(body))):
            same((site.ask("/near").status, site.ask("/far").status), (503, 200))
            site.await_note(f"exceeded its {limit} limit")
    same(site.pid("n1"), process)


def test_a_script_reads_verified_claims_and_its_failures_are_shown(site):
    def encoded(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
    key = b"k" * 32
    claims = {"iss": "test", "sub": "jo", "exp": 9999999999, "verified": True, "groups": ["a", "b"], "scope": "read write", "plan": {"seats": 3}}
    token = encoded(b'{"alg":"HS256"}') + "." + encoded(json.dumps(claims).encode())
    token += "." + encoded(hmac.digest(key, token.encode(), "sha256"))
    rule = {"issuer": "test", "jwks": json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": encoded(key)}]})}
    script = on_request("""
      local found = h:streamInfo():dynamicMetadata():get("envoy.filters.http.jwt_authn")
      local claims = found.payload
      local values = {found.test.sub, tostring(claims.verified), claims.groups[2], claims.scope[2], claims.plan.seats + 1}
      h:headers():replace("x-claims", table.concat(values, " "))
    """)
    for on, path in PLACES:
        node = "n2" if on == "far" else "n1"
        with site.applied(resource("RequestAuthentication", "jwt", on, jwtRules=[rule]), lua("claims", on, script)):
            same(site.ask(path, authorization=f"Bearer {token}").seen.get("x-claims"), "jo true b write 4")
            assert "fails for some requests" not in site.command("status", node=node)
            same(site.ask(path).status, 200)
            site.await_note("fails for some requests: script:3", node)
            assert '/claims"} 1' in site.metrics(node)
            eventually(lambda: "fails for some requests" in site.command("top"), "top names the script")


def test_a_script_sees_the_replies_to_requests_that_did_not_reach_it(site):
    pages = """function envoy_on_response(h) h:body(true):setBytes("page " .. h:headers():get(":status")) end"""
    for on, path in PLACES:
        closed = resource("AuthorizationPolicy", "closed", on, action="DENY", rules=[{"to": [{"operation": {"paths": ["*/closed"]}}]}])
        login = lua("login", on, on_request("if h:headers():get('x-stop') then h:respond({[':status'] = 401}) end"), phase="AUTHN")
        with site.applied(closed, lua("pages", on, pages)):
            same(site.ask(f"{path}/closed")[:2], (403, b"page 403"))
            with site.applied(login):
                same([site.ask(path, x_stop="1")[:2], site.ask(path)[:2]], [(401, b"page 401"), (200, b"page 200")])


def test_a_script_verifies_signatures(site, tmp_path):
    def openssl(*arguments, data=b""):
        return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout
    key = tmp_path / "key.pem"
    key.write_bytes(openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"))
    public = openssl("pkey", "-in", key, "-pubout", "-outform", "DER").hex()
    signature = openssl("dgst", "-sha256", "-sign", key, data=b"/near/signed").hex()
    script = on_request(f"""
      local function bytes(hex) return (hex:gsub("..", function(pair) return string.char(tonumber(pair, 16)) end)) end
      local der, signature, path = bytes("{public}"), bytes(h:headers():get("signature") or ""), h:headers():get(":path")
      local ok, problem = h:verifySignature("SHA256", h:importPublicKey(der, #der):get(), signature, #signature, path, #path)
      if not ok then h:respond({{[":status"] = "403"}}, problem) end
    """)
    with site.applied(lua("signed", "near", script)):
        asked = [site.ask("/near/signed", signature=signature), site.ask("/near/other", signature=signature), site.ask("/near/signed")]
        same([answer.status for answer in asked], [200, 403, 403])


@pytest.mark.parametrize("line", ["require('ffi')", "os.getenv('KEY')", "io.open('key')", "h:headers():get('x-token'):lower()"])
def test_no_request_passes_a_guard_that_raises_an_error(site, line):
    with site.applied(lua("lacking", "near", on_request(f"{line} h:respond({{[':status'] = '403'}}, '')"))):
        same(site.ask("/near").status, 503)
    with site.applied(lua("lacking", "near", on_request(line))):
        same(site.ask("/near").status, 200)


def test_a_node_that_crashed_twice_in_a_filter_comes_up_without_it(site):
    def log():
        return pathlib.Path(site.directory, "n2.log").read_text()

    def ask_until_it_runs(before):
        while log().count("the match begins") == before:
            with contextlib.suppress(OSError):
                site.ask("/far")

    def crash_in_filter():
        before = log().count("the match begins")
        with futures.ThreadPoolExecutor() as pool:
            pool.submit(ask_until_it_runs, before)
            eventually(lambda: log().count("the match begins") > before, "the script runs", 60)
            crash(site, "n2")
        # The signal came after the script had passed its limit.
        if " in TrafficExtension default/fatal: SIGSEGV" not in log().rsplit("crashed at revision", 1)[1].splitlines()[0]:
            records.unlink()
        site.start_node("n2")
        return records.exists() and records.read_bytes().count(b"default/fatal") == 2

    records = pathlib.Path(site.directory, ".mesh/n2/crashes")
    with site.applied(lua("fatal", "far", on_request(f"h:logWarn('the match begins') {ENDLESS_MATCH}"))):
        eventually(crash_in_filter, "two crashes in the filter", 180)
        site.await_note("safe start without TrafficExtension default/fatal:", "n2")
        eventually(lambda: site.exchange(b"") == b"hello ", "other workloads of the node are served", 60)
        site.await_note("the safe start leaves it out", "n2")
        same((site.ask("/far").status, site.is_ready("n2")), (503, False))
        eventually(lambda: "safe start" in site.command("top"), "top on another node says so")
    eventually(lambda: site.is_ready("n2") and site.ask("/far").status == 200, "the safe start is over", 60)


def test_a_filter_of_the_revision_that_is_left_out_refuses_the_calls_of_its_workload(site):
    def status(ask, *arguments):
        with contextlib.suppress(OSError):
            return ask(*arguments).status

    def status_of_client():
        return status(site.ask_as_client, "far")

    with site.applied(lua("guard", "client", on_request(""), match=[{"mode": "CLIENT"}])):
        for _ in range(2):
            eventually(lambda: status_of_client() == 200, "the client is served", 60)
            crash(site, "n1")
            site.start_node("n1")
        site.await_note("mesh-safe-start-1 (connections) at default/client")
        eventually(lambda: status(site.ask, "/far") == 200, "the gateway is served", 60)
        assert status_of_client() != 200
    eventually(lambda: status_of_client() == 200 and site.is_ready("n1"), "the safe start is over", 60)
