"""WebAssembly plug-ins, Lua scripts and external processors. Each case removes what it applies."""

import base64
import contextlib
import hashlib
import hmac
import io
import json
import os
import pathlib
import socket
import tarfile
from concurrent import futures

import needs
import pytest

needs.xds_packages()

import grpc
from filter_servers import BODIES, Origin
from filter_site import GATEWAY, HTTP_PORT, PLACES, TCP_PORT, FilterMesh, lua, populated_site, resource, same
from mesh import eventually
from steady_load import observed_during_reloads

pytestmark = pytest.mark.grpc


@pytest.fixture(scope="module")
def site(mesh_node):
    with populated_site(mesh_node) as site:
        yield site


def refusal(site, wanted):
    try:
        site.apply(wanted)
    except RuntimeError as error:
        return str(error)
    raise AssertionError("it was accepted")


def envoy_filter(on, message, **settings):
    return resource("EnvoyFilter", "patch", on, configPatches=[{
        "applyTo": "HTTP_FILTER",
        "match": {
            "context": "GATEWAY" if on == GATEWAY else "SIDECAR_INBOUND",
            "listener": {"filterChain": {"filter": {"subFilter": {"name": "envoy.filters.http.router"}}}},
        },
        "patch": {"operation": "INSERT_BEFORE", "value": {
            "name": "filter", "typed_config": {"@type": f"type.googleapis.com/envoy.extensions.filters.http.{message}", **settings},
        }},
    }])


def processor(site, on, **settings):
    service = {"envoy_grpc": {"cluster_name": site.cluster("processor")}}
    return envoy_filter(on, "ext_proc.v3.ExternalProcessor", grpc_service=service, **{"message_timeout": "20s", **settings})


def grpc_echo(site, *metadata):
    """Returns the trailers."""
    with grpc.insecure_channel(f"{site.front}:{HTTP_PORT}", options=[("grpc.enable_http_proxy", 0)]) as channel:
        sent = [b"A", b"B" * 300_000]
        call = channel.stream_stream("/test.Echo/Say")(iter(sent), timeout=30, metadata=metadata)
        same(list(call), sent)
        return dict(call.trailing_metadata())


def test_plugins_add_headers_by_phase_and_priority(site):
    for on, path in PLACES:
        with site.applied(
            site.plugin("e", on, priority=99, pluginConfig={"key": [1]}), site.plugin("d", on, phase="STATS"),
            site.plugin("c", on, phase="AUTHZ"), site.plugin("b", on, phase="AUTHZ", priority=-5),
            resource("TrafficExtension", "a", on, phase="AUTHN", wasm={"url": site.module.as_uri(), "pluginName": "a"}),
        ):
            for body in [None, b"body", b"x" * 2_000_000]:
                answer = site.ask(path, body)
                same((answer.seen["x-plugins"], answer.headers["x-plugins"], answer.body), ("a,b,c,d,e", "e,d,c,b,a", body or b""))
            same(answer.seen["x-configuration"], '{"key":[1]}')
        assert "x-plugins" not in site.ask(path).seen


def test_a_plugin_reads_the_first_value_of_a_repeated_header(site):
    with site.applied(site.plugin("token", "near")):
        same([site.ask("/near", x_token=first, X_Token=second).status for first, second in [("secret", "b"), ("a", "secret")]], [200, 401])


def test_phases_stand_around_tokens_and_policies(site):
    def encoded(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
    key = b"k" * 32
    token = encoded(b'{"alg":"HS256"}') + "." + encoded(b'{"iss":"test","sub":"jo","exp":9999999999}')
    token += "." + encoded(hmac.digest(key, token.encode(), "sha256"))
    rule = {"issuer": "test", "jwks": json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": encoded(key)}]})}
    login = 'function envoy_on_request(h) h:headers():add("authorization", "Bearer " .. h:headers():get("x-login")) end'
    allowed = {"from": [{"source": {"requestPrincipals": ["test/jo"]}}], "when": [{"key": "request.headers[x-plugins]", "values": ["z"]}]}
    for on, path in PLACES:
        with site.applied(
            lua("login", on, login, phase="AUTHN"), site.plugin("z", on, phase="AUTHZ"), site.plugin("late", on),
            resource("RequestAuthentication", "jwt", on, jwtRules=[rule]), resource("AuthorizationPolicy", "jo", on, rules=[allowed]),
        ):
            answers = [site.ask(path, x_login=token), site.ask(path, x_login="bad"), site.ask(path)]
            same([(a.status, a.headers.get("x-plugins")) for a in answers], [(200, "late,z"), (401, None), (403, "z")])


def test_match_and_target_references_select_traffic(site):
    with site.applied(
        site.plugin("out", "client", match=[{"mode": "CLIENT", "ports": [{"number": site.ports["far"]}]}]),
        site.plugin("in", "client", match=[{"mode": "SERVER"}]),
        site.plugin("service", None, targetRefs=[{"kind": "Service", "group": "", "name": "near"}]),
    ):
        same([site.ask_as_client(name).seen["x-plugins"] for name in ["far", "client", "near"]], ["out", "in", "service"])


def test_a_gateway_of_a_shared_port_has_its_own_plugins(site):
    group, port, objects = "gateway.networking.k8s.io", 8082, []
    for name in ["open", "guarded"]:
        listener = {"name": "http", "port": port, "protocol": "HTTP", "hostname": f"{name}.test"}
        objects += [{**item, "apiVersion": f"{group}/v1"} for item in [
            resource("Gateway", name, gatewayClassName="istio", listeners=[listener]),
            resource("HTTPRoute", name, parentRefs=[{"name": name}], rules=[{"backendRefs": [{"name": "far", "port": site.ports["far"]}]}]),
        ]]
    move = 'function envoy_on_request(h) if h:headers():get("x-move") then h:headers():replace("host", "guarded.test") end end'
    with site.applied(
        *objects, site.plugin("token", None, targetRefs=[{"kind": "Gateway", "group": group, "name": "guarded"}]),
        lua("move", None, move, targetRefs=[{"kind": "Gateway", "group": group, "name": "open"}]),
    ), site.connect(f"{site.front}:{port}") as connection:
        requests = [{"host": "open.test"}, {"host": "guarded.test"}, {"host": "open.test", "x_move": "1"}]
        same([site.ask("/", over=connection, **headers).status for headers in requests], [200, 401, 403])


def test_a_plugin_refuses_by_token(site):
    for on, path in PLACES:
        with site.applied(site.plugin("token", on, phase="AUTHN")):
            same(site.ask(f"{path}/refused", b"body")[:2], (401, b"refused"))
            same(BODIES[f"{path}/refused"], [])
            answer = site.ask(path, x_token="secret")
            same((answer.status, answer.seen.get("x-token")), (200, None))


def test_changed_bodies_are_framed_anew(site):
    for on, path in PLACES:
        with site.applied(site.plugin("wrap", on)), site.connect() as connection:
            for body in [b"a", b"b" * 300_000, b"c"]:
                answer = site.ask(path, body, over=connection)
                same((answer.body, answer.seen["content-length"]), (b"<<" + body + b">>", str(len(body) + 2)))
            same(site.ask(path, method="HEAD", over=connection)[:2], (200, b""))
            same(site.ask(path, iter([b"in ", b"chunks"]), over=connection).body, b"<<in chunks>>")
            same(site.ask(path, b"x" * ((8 << 20) + 1)).status, 413)
        with site.applied(site.plugin("append", on)):
            body = os.urandom(12 << 20)
            same(site.ask(path, body).body, body + b">>")


def test_retries_and_mirrors_pass_each_filter_once(site):
    with site.applied(site.plugin("append", GATEWAY), site.plugin("wrap", "near"), site.plugin("append", "client")):
        same(site.ask("/near/flaky", b"a").seen["x-plugins"], "append,wrap")
        same(BODIES["/near/flaky"], [b"<a>>"] * 2)
        site.ask("/mirrored", b"a")
        eventually(lambda: sorted(BODIES["/mirrored"]) == [b"<a>>", b"a>>"], "the mirror has its copy")


def test_a_changed_path_is_normalised_and_routed(site):
    with site.applied(site.plugin("mark", GATEWAY)):
        same(site.ask("/nowhere", x_path="/x/../near?q").seen[":path"], "/near?q")
        same(site.ask("/near", x_path="/a b").status, 500)
        answer = site.ask("/direct")
        same((answer.body, answer.headers["x-plugins"]), (b"direct", "mark"))


def test_grpc_upgrades_and_expect_pass_plugins(site):
    with site.applied(site.plugin("front", GATEWAY), site.plugin("back", None, match=[{"mode": "SERVER"}])):
        same(grpc_echo(site)["x-trailer"], "front")
        for path in [b"/near", b"/far"]:
            for fields, status in [(b"connection: upgrade\r\nupgrade: echo", b"101"), (b"expect: 100-continue\r\ncontent-length: 5", b"100")]:
                with socket.create_connection((site.front, HTTP_PORT), timeout=30) as connection, connection.makefile("rb") as lines:
                    connection.sendall(b"GET %s HTTP/1.1\r\nhost: a\r\n%s\r\n\r\n" % (path, fields))
                    same(lines.readline().split()[1], status)
                    connection.sendall(b"ping\n")
                    assert b"ping\n" in lines


def test_a_plugin_calls_services(site):
    with site.applied(site.plugin("call", GATEWAY)), futures.ThreadPoolExecutor(8) as pool:
        answers = pool.map(lambda name: site.ask("/near", b"x" * 200_000, x_cluster=site.cluster(name)), ["far", "near"] * 10)
        same({(answer.seen["x-answer"], len(answer.body)) for answer in answers}, {("askedt: v", 200_000)})
        for kind, text in [("unary", "once"), ("stream", "streamed")]:
            same(site.ask("/near", x_cluster=site.cluster("processor"), x_call=kind).seen["x-answer"], text)
        same(site.ask("/near", x_cluster="unknown").status, 502)
        with site.applied(site.plugin("token", "client")):
            same(site.ask("/near", x_cluster=site.cluster("client")).seen["x-answer"], "refused")


def test_ticks_queues_shared_data_properties_and_metrics(site):
    with site.applied(site.plugin("host", "far", vmConfig={"env": [{"name": "A", "value": "b"}, {"name": "PATH", "valueFrom": "HOST"}]})):
        eventually(lambda: site.ask("/far/host").seen["x-shared"] == "tick", "a tick has passed the queue")
        seen = site.ask("/far/host").seen
        same(seen["x-properties"], f"GET,default,spiffe://cluster.local/ns/istio-system/sa/{GATEWAY}-service-account,mine")
        same((seen["x-environment"], seen["x-statuses"]), ("A=b", "6282"))
        values = {line.split("{")[0]: float(line.split()[-1]) for line in site.metrics("n2").splitlines() if line.startswith("plugin_")}
        count = len(BODIES["/far/host"])
        same((values["plugin_requests"], values["plugin_sizes_sum"]), (count, 7 * count))
        eventually(lambda: "request logged" in site.log("n2"), "the plug-in's line is logged")


def test_a_plugin_that_loops_or_traps_hurts_only_itself(site):
    for fault in ["loop", "slow", "trap", "recurse", "address", "memory"]:
        with site.applied(site.plugin("faulty", "near")), site.connect() as connection:
            requests = [("/near", "none"), ("/near", fault), ("/near", "none"), ("/far", fault)]
            same([site.ask(path, over=connection, x_fault=value).status for path, value in requests], [200, 503, 503, 200])
            site.await_note("has failed: proxy_on_request_headers")
            assert 'filter="WasmPlugin default/faulty"} 1' in site.metrics("n1")


def test_fail_strategies(site):
    with site.applied(site.plugin("faulty", "near", failStrategy="FAIL_OPEN")), site.connect() as connection:
        eventually(lambda: "x-plugins" in site.ask("/near", over=connection).seen, "the plug-in runs")
        same(site.ask("/near", b"a", over=connection, x_fault="trap")[:2], (200, b"a"))
        assert "x-plugins" not in site.ask("/near", over=connection).seen
    with site.applied(site.plugin("faulty", "near", failStrategy="FAIL_RELOAD")), site.connect() as connection:
        same(site.ask("/near", over=connection, x_fault="trap").status, 503)
        eventually(lambda: "x-plugins" in site.ask("/near", over=connection).seen, "the plug-in runs again")
    with site.applied(site.plugin("misconfigured", "near")):
        same(site.ask("/near").status, 503)
        site.await_note("proxy_on_configure returned false")


def test_older_abi_versions_replace_each_other_without_a_failed_request(site):
    with site.applied(site.plugin("mark", "near")):
        for abi, options in [("0_1_0", ["-DFIRST_ABI"]), ("0_2_0", [])]:
            site.apply(site.plugin("mark", "near", pluginName=abi, url=site.compile(abi, *options, abi=abi).as_uri()))
            eventually(lambda: site.ask("/near").seen["x-plugins"] == abi, f"ABI {abi} runs")


def test_network_plugins_change_and_close_connections(site):
    on_tcp = [{"ports": [{"number": TCP_PORT}]}]
    with site.applied(site.plugin("append", GATEWAY, type="NETWORK", match=on_tcp), site.plugin("wrap", "bytes", type="NETWORK")):
        for data in [b"a", b"b" * 3_000_000]:
            same(site.exchange(data), b"<hello <" + data + b">>>>")
        same(site.exchange(b"quit"), b"")
        eventually(lambda: "connection closed" in site.log("n2"), "the plug-in hears of the end")


def test_modules_are_fetched_once_checked_and_kept(site):
    # A custom section of 2 MiB, so that the module passes between nodes in several parts.
    module = site.module.read_bytes() + b"\0\x80\x80\x80\1\1x" + bytes((2 << 20) - 2)
    Origin.files["/plugin.wasm"] = module
    url = f"http://{site.origin}/plugin.wasm"
    with site.applied(site.plugin("http", None, url=url, sha256=hashlib.sha256(module).hexdigest())):
        same([site.ask(path).seen["x-plugins"] for path in ["/far", "/near"]], ["http"] * 2)
    with site.applied(site.plugin("again", "far", url=url, sha256=hashlib.sha256(module).hexdigest())):
        same((site.ask("/far").seen["x-plugins"], Origin.fetches["/plugin.wasm"]), ("again", 1))
    Origin.files.update({"/page": b"<html>", "/cut": module[:200]})
    for spec, note in [
        ({"url": url, "sha256": "0" * 64}, "has the sha256"), ({"url": f"http://{site.origin}/page"}, "neither a WebAssembly"),
        ({"url": f"http://{site.origin}/cut"}, "is not loaded"), ({"url": f"oci://{site.origin}/private:1"}, "imagePullSecret"),
        ({"url": f"http://{site.addresses['n2']}:{site.ports['far']}/"}, "loopback"),
    ]:
        with site.applied(site.plugin("bad", "near", **spec)):
            same(site.ask("/near").status, 403)
            site.await_note(note)


def test_modules_come_from_registries(site):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        tar.add(site.module, "plugin.wasm")
    login = json.dumps({"auths": {site.origin: {"auth": Origin.credentials}}})
    secret = resource("Secret", "pull", type="kubernetes.io/dockerconfigjson", stringData={".dockerconfigjson": login})
    for name, media_type, layer in [
        ("artifact", "application/vnd.module.wasm.content.layer.v1+wasm", site.module.read_bytes()),
        ("image", "application/vnd.oci.image.layer.v1.tar+gzip", archive.getvalue()),
    ]:
        digest = Origin.push(name, media_type, layer)
        with site.applied(secret, site.plugin(name, "far", url=f"oci://{site.origin}/{name}:1", sha256=digest, imagePullSecret="pull")):
            same((site.ask("/far").seen["x-plugins"], Origin.fetches[f"/v2/{name}/manifests/1"]), (name, 1))


def test_a_registry_may_want_an_identity_token_be_busy_and_redirect(site):
    Origin.push("hosted", "application/wasm", site.module.read_bytes())
    login = json.dumps({"auths": {site.origin: {"auth": "bm86bmU="}, f"{site.origin}/hosted": {"identitytoken": "a+b&c"}}})
    secret = resource("Secret", "pull", type="kubernetes.io/dockerconfigjson", stringData={".dockerconfigjson": login})
    with site.applied(secret, site.plugin("hosted", "far", url=f"oci://{site.origin}/hosted:1", imagePullSecret="pull")):
        same((site.ask("/far").seen.get("x-plugins"), Origin.fetches["/v2/hosted/manifests/1"]), ("hosted", 2))


def test_apply_refuses_what_cannot_run(site):
    assert "script:1:" in refusal(site, lua("broken", "near", "function ("))
    with FilterMesh(site.program, site.clang, nodes=1, wasmtimeLibrary="missing.so") as bare:
        bare.start()
        assert "pip install" in refusal(bare, bare.plugin("mark", "near"))


def test_lua_changes_messages_calls_and_answers(site):
    source = """
      function envoy_on_request(handle)
        if handle:headers():get("x-stop") then handle:respond({[":status"] = "418", ["x-why"] = "tea"}, "stopped") end
        local request = {[":method"] = "POST", [":path"] = "/", [":authority"] = "client"}
        local headers, answer = handle:httpCall("%s", request, "asked", 20000)
        local body = handle:body()
        body:setBytes(body:getBytes(0, body:length()) .. answer .. headers[":status"])
        for name, value in pairs(handle:headers()) do handle:streamInfo():dynamicMetadata():set("test", name, value) end
        handle:headers():add("x-lua", handle:base64Escape("a") .. handle:streamInfo():protocol():sub(1, 4))
      end
      function envoy_on_response(handle)
        local request = handle:streamInfo():dynamicMetadata():get("test")
        if not request then return end
        handle:headers():replace(":status", 201)
        handle:headers():add("x-method", request[":method"])
        for chunk in handle:bodyChunks() do chunk:setBytes((chunk:getBytes(0, chunk:length()):gsub("x", "yy"))) end
      end""" % site.cluster("client")
    for on, path in PLACES:
        with site.applied(lua("script", on, source) if on == "near" else envoy_filter(on, "lua.v3.Lua", inlineCode=source)):
            for count in [1, 300_000]:
                answer = site.ask(path, b"x" * count)
                same(answer[:2], (201, b"yy" * count + b"asked200"))
                same((answer.seen["x-lua"], answer.headers["x-method"]), ("YQ==HTTP", "POST"))
            answer = site.ask(path, x_stop="1")
            same((answer.status, answer.body, answer.headers["x-why"]), (418, b"stopped", "tea"))
    assert 'reason="filter_denied"' in site.metrics("n1") + site.metrics("n2")


def test_an_envoy_filter_runs_a_module_at_its_place_among_plugins(site):
    settings = {"@type": "type.googleapis.com/google.protobuf.StringValue", "value": "a: b"}
    config = {"root_id": "b", "configuration": settings, "vm_config": {"code": {"local": {"filename": str(site.module)}}}}
    for on, path in PLACES:
        patch = envoy_filter(on, "wasm.v3.Wasm", config=config)
        with site.applied(patch, site.plugin("a", on)):
            answer = site.ask(path)
            same((answer.seen["x-plugins"], answer.seen["x-configuration"]), ("a,b", "a: b"))
        patch["spec"]["configPatches"][0]["patch"]["operation"] = "INSERT_FIRST"
        with site.applied(patch, site.plugin("a", on, phase="AUTHN")):
            same(site.ask(path).seen["x-plugins"], "b,a")


def test_a_response_that_is_cut_while_a_filter_holds_it_becomes_an_error(site):
    with site.applied(lua("hold", GATEWAY, "function envoy_on_response(h) h:body() end")):
        same(site.ask("/near/cut").status, 503)


def test_http_filters_keep_opaque_connections_out(site):
    def reply():
        host, port = site.proxy.split(":")
        with socket.create_connection((host, port), timeout=30) as connection, contextlib.suppress(ConnectionResetError):
            connection.sendall(b"CONNECT far:%d HTTP/1.1\r\nhost: far:%d\r\n\r\n\0\r\n\r\n" % ((site.ports["far"],) * 2))
            return connection.makefile("rb").read()
        return b""
    assert b"Bad request syntax" in reply()
    with site.applied(site.plugin("token", "far")):
        assert b"Bad request syntax" not in reply()


def test_lua_is_bounded(site):
    for body, status in [
        ("while true do pcall(function() while true do end end) end", 503),
        ("local function loop() while true do end end xpcall(loop, loop)", 503),
        ("local s = 'x' while true do s = s .. s end", 503),
        ("error('a mistake')", 200),
        ("if not (io or os.execute or load or debug or pcall(require, 'ffi')) then h:respond({[':status'] = 204}) end", 204),
    ]:
        with site.applied(lua("bounded", "near", f"function envoy_on_request(h) {body} end")):
            same((site.ask("/near").status, site.ask("/far").status), (status, 200))


def test_an_external_processor_changes_messages(site):
    for (on, path), mode in zip(PLACES, ["STREAMED", "BUFFERED", "BUFFERED_PARTIAL"]):
        modes = {"request_body_mode": mode, "response_body_mode": mode}
        with site.applied(processor(site, on, processing_mode=modes, allow_mode_override=True)):
            answer = site.ask(path, b"a" * 300_000, x_drop="1")
            same(answer.body, b"A" * 300_000 + b"!!")
            same((answer.seen["x-processed"], answer.headers["x-processed"]), ("request_headers", "response_headers"))
            assert not {"x-drop", "x-envoy-forbidden"} & set(answer.seen)
            for wish, expected in [
                ("refuse", (402, b"pay")), ("replace", (200, b"REPLACED!")), ("headers-only", (200, b"a")), ("leave", (200, b"a")),
                ("fail", (500, b"")),
            ]:
                same(site.ask(path, b"a", x_processor=wish)[:2], expected)
    with site.applied(processor(site, GATEWAY, processing_mode={"response_trailer_mode": "SEND"})):
        same(grpc_echo(site)["x-processed"], "response_trailers")


def test_an_external_processor_has_bodies_in_full_duplex(site):
    modes = {f"{side}_{part}_mode": mode for side in ["request", "response"]
             for part, mode in [("body", "FULL_DUPLEX_STREAMED"), ("trailer", "SEND")]}
    for on, path in PLACES:
        with site.applied(processor(site, on, processing_mode=modes, failure_mode_allow=True)):
            for length in [1, 3_000_000]:
                answer = site.ask(path, b"a" * length, x_processor="duplex")
                same((answer.seen["x-processed"], answer.body), (str(length), b"A" * length + b"!"))
            same(site.ask(path, x_processor="duplex").seen["x-processed"], "0")
            same([site.ask(path, body, x_processor="duplex").status for body in [b"fail", b"leave"]], [500, 500])
            if on == GATEWAY:
                same(grpc_echo(site, ("x-processor", "duplex-echo"))["x-processed"], "response_trailers")


def test_a_silent_processor_times_out(site):
    for allows, status in [(False, 504), (True, 200)]:
        with site.applied(processor(site, None, message_timeout="0.1s", failure_mode_allow=allows)):
            same(site.ask("/near", x_processor="silence").status, status)


def test_no_request_skips_a_filter_during_a_reload(site):
    def passed():
        answer = site.ask("/far")
        return answer.status, answer.seen.get("x-plugins"), answer.seen.get("x-lua")

    expected = (200, "a,b,c", "yes")
    with site.applied(
        site.plugin("a", GATEWAY, failStrategy="FAIL_OPEN"), site.plugin("b", "far", phase="AUTHN", failStrategy="FAIL_OPEN"),
        lua("script", "far", "function envoy_on_request(h) h:headers():add('x-lua', 'yes') end"),
        site.plugin("c", "far"),
    ):
        eventually(lambda: passed() == expected, "the filters run")
        same(set(observed_during_reloads(site, ["n1", "n2"], passed)), {expected})


def test_a_reload_waits_for_a_module_that_is_compiled_again(site):
    # Without workloads the new process has nothing else to wait for.
    with FilterMesh(site.program, site.clang, nodes=1) as gateway:
        gateway.start()
        gateway.open_gateway()
        gateway.apply(gateway.plugin("a", GATEWAY, failStrategy="FAIL_OPEN"))
        eventually(lambda: "x-plugins" in gateway.ask("/direct").headers, "the plug-in runs")
        for path in pathlib.Path(gateway.directory).glob(".mesh/*/modules/*.compiled"):
            path.unlink()
        same(set(observed_during_reloads(gateway, ["n1"], lambda: gateway.ask("/direct").headers.get("x-plugins"))), {"a"})
