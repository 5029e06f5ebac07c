"""Error pages and compression by a BackendTrafficPolicy, at a gateway on n1. The application is on n2, and curl is the client."""

import contextlib
import http.client
import queue
import socket
import subprocess
import threading
import time

import needs
import pytest
from mesh import Mesh, eventually
from objects import document
from server import Server

PORT = 8080
TEXT = "".join(f"line {number} of a long page\n" for number in range(8000)).encode()
API = "apiVersion: gateway.networking.k8s.io/v1"
OBJECTS = f"""
{API}
kind: Gateway
metadata: {{name: door}}
spec:
  gatewayClassName: istio
  listeners: [{{name: shop, port: {PORT}, protocol: HTTP}}, {{name: bare, hostname: bare.test, port: {PORT}, protocol: HTTP}}]
---
{API}
kind: HTTPRoute
metadata: {{name: shop}}
spec:
  parentRefs: [{{name: door}}]
  rules:
  - {{matches: [{{path: {{value: /app}}}}], backendRefs: [{{name: app, port: 9000}}]}}
  - {{matches: [{{path: {{value: /hold}}}}], timeouts: {{request: 200ms}}, backendRefs: [{{name: app, port: 9000}}]}}
  - {{matches: [{{path: {{value: /empty}}}}], backendRefs: [{{name: empty, port: 80}}]}}
  - {{matches: [{{path: {{value: /down}}}}], backendRefs: [{{name: down, port: 9001}}]}}
  - {{name: own, matches: [{{path: {{value: /own}}}}], backendRefs: [{{name: app, port: 9000}}]}}
---
{{apiVersion: v1, kind: Service, metadata: {{name: empty}}, spec: {{ports: [{{name: http, port: 80}}]}}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: sorry}}
data: {{response.body: '<p style="width:100%">Sorry: %RESPONSE_CODE% %REQ(x-name)%</p>'}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {{name: door}}
spec:
  targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: door, sectionName: shop}}]
  compressor: [{{type: Zstd, zstd: {{}}}}, {{type: Brotli, brotli: {{}}}}, {{type: Gzip, gzip: {{}}}}]
  responseOverride:
  - source: Local
    match: {{statusCodes: [{{type: Range, range: {{start: 502, end: 504}}}}, {{value: 404}}]}}
    response: {{contentType: text/html, body: {{type: ValueRef, valueRef: {{group: "", kind: ConfigMap, name: sorry}}}}}}
  - match: {{statusCodes: [{{value: 401}}, {{value: 500}}]}}
    response: {{body: {{inline: replaced}}, header: {{set: [{{name: x-page, value: "yes"}}]}}}}
  - match: {{statusCodes: [{{value: 410}}]}}
    redirect: {{path: {{type: ReplaceFullPath, replaceFullPath: /app/status/200}}}}
  - match: {{statusCodes: [{{value: 409}}]}}
    redirect: {{path: {{type: ReplaceFullPath, replaceFullPath: /app/status/409}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {{name: own}}
spec:
  targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop, sectionName: own}}]
  responseOverride: [{{match: {{statusCodes: [{{value: 500}}]}}, response: {{statusCode: 200, body: {{inline: of the rule}}}}}}]
"""


class Application:
    """The last two parts of a path are the method that answers, and its argument."""

    # Lets a held response go on.
    release = threading.Event()
    # The parts of a paced response; an empty one ends it.
    parts = queue.Queue()

    def __init__(self, request):
        self.request = request

    def respond(self):
        self.request.body()
        *_, what, argument = self.request.path.split("/")
        getattr(self, what)(argument)

    def begin(self, status, kind="text/html", length=None, **fields):
        fields |= {"content-length": length} if length is not None else {"transfer-encoding": "chunked"}
        self.request.begin(status, [(name.replace("_", "-"), value) for name, value in ({"content-type": kind} | fields).items() if value is not None])

    def status(self, number):
        body = f"the application's own answer to {self.request.command}".encode()
        self.begin(int(number), length=len(body), etag='"a"', www_authenticate="Basic", retry_after="7")
        self.request.wfile.write(b"" if self.request.command == "HEAD" else body)

    def hold(self, _):
        self.release.wait(600)

    def text(self, kind):
        if self.request.headers.get("if-none-match", "").removeprefix("W/") == '"v1"':
            return self.begin(304, kind=None, length=0, etag='"v1"')
        self.begin(200, {"html": "text/html", "png": "image/png"}.get(kind), len(TEXT), etag='"v1"', accept_ranges="bytes")
        self.request.wfile.write(TEXT)

    def stream(self, number):
        self.begin(int(number))
        self.request.chunk(b"first part")
        self.release.wait(600)
        self.request.chunk(b"")

    def paced(self, _):
        self.begin(200)
        while part := self.parts.get(timeout=600):
            self.request.chunk(part)
        self.request.chunk(b"")

    def cut(self, number):
        self.begin(int(number))
        self.request.chunk(TEXT[:1000])
        self.request.close_connection = True


def curl(site, path, *options):
    """Status, headers and body; the status is 0 where curl fails."""
    done = subprocess.run(["curl", "-si", "-m", "60", *options, f"http://{site.address}:{PORT}{path}"], capture_output=True)
    head, _, body = done.stdout.partition(b"\r\n\r\n")
    lines = head.decode().splitlines()
    fields = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines[1:])}
    return 0 if done.returncode else int(lines[0].split()[1]), fields, body


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.programs("curl")
    with Mesh(mesh_node) as site, Server((site.addresses["n2"], 9000), lambda request: Application(request).respond(), "GET HEAD POST"):
        site.start()
        options = ["--address", site.addresses["n2"]]
        site.run("app", 9000, ["sleep", "3600"], options=options)
        site.run("down", 9001, ["sleep", "3600"], options=[*options, "--health-exec", "true"])
        site.apply(OBJECTS)
        eventually(lambda: curl(site, "/app/status/200")[0] == 200 and curl(site, "/down")[0] == 503, "the routes are served", 120)
        yield site
        Application.release.set()


@pytest.fixture(params=["--http1.1", "--http2-prior-knowledge"])
def version(request):
    return request.param


@pytest.mark.parametrize(("path", "status"), [("/empty", 503), ("/down", 503), ("/hold/hold/", 504), ("/nowhere", 404)])
def test_the_meshs_own_errors_get_the_page(site, version, path, status):
    found, fields, body = curl(site, path, version, "--compressed", "-H", "x-name: <b>")
    assert (found, fields["content-type"]) == (status, "text/html")
    assert body.decode() == f'<p style="width:100%">Sorry: {status} &#60;b&#62;</p>'


def test_an_applications_own_503_passes_untouched(site, version):
    assert curl(site, "/app/status/503", version)[::2] == (503, b"the application's own answer to GET")


def test_a_page_keeps_the_fields_that_are_not_about_the_body(site, version):
    status, fields, body = curl(site, "/app/status/401", version)
    assert (status, body, fields["www-authenticate"], fields["retry-after"], fields["x-page"]) == (401, b"replaced", "Basic", "7", "yes")
    assert "etag" not in fields and fields["content-type"] == "text/plain"
    status, fields, body = curl(site, "/app/status/401", version, "--head")
    assert (status, fields["content-length"], body) == (401, "8", b"")


@pytest.mark.parametrize("path", ["/app/stream/500", "/app/cut/500"])
def test_a_page_does_not_depend_on_the_end_of_the_body_that_it_replaces(site, version, path):
    assert curl(site, path, version)[::2] == (500, b"replaced")


def test_the_most_specific_policy_holds_and_metrics_see_the_original_status(site):
    assert curl(site, "/own/status/500")[::2] == (200, b"of the rule")
    assert curl(site, "/own/status/401")[2].startswith(b"the application's")
    assert b"Sorry" not in curl(site, "/empty", "-H", "host: bare.test")[2]
    assert 'mesh_response_overrides_total{policy="default/own"} 1' in site.metrics()
    assert "for 500, sent as 200" in site.command("explain", "--gateway", str(PORT), "GET", "http://shop.test/own/a")


def page_of_the_route(**response):
    target = {"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "shop"}
    spec = {"targetRefs": [target], "responseOverride": [{"match": {"statusCodes": [{"value": 418}]}, "response": response}]}
    return document("BackendTrafficPolicy", "filled", spec, version="gateway.envoyproxy.io/v1alpha1")


@pytest.mark.parametrize(("change", "kind", "filled"), [
    ("set", "text/html", b"&#60;&#34;"), ("add", "text/html", b"&#60;&#34;"), ("set", "%REQ(x-type)%", b"&#60;&#34;"),
    ("set", "nonsense", b"&#60;&#34;"), ("set", "application/json", b'<\\"'), ("set", "text/csv; charset=utf-8", b'<"'),
])
def test_values_are_escaped_for_the_type_that_is_sent(site, change, kind, filled):
    with site.applied(page_of_the_route(body={"inline": "%REQ(a)%"}, header={change: [{"name": "content-type", "value": kind}]})):
        assert curl(site, "/app/status/418", "-H", 'a: <"', "-H", "x-type: image/svg+xml")[2] == filled


def test_a_filled_page_is_no_longer_than_a_written_one(site):
    with site.applied(page_of_the_route(contentType="text/html", body={"inline": "%REQ(a)%" * 128 + "end"})):
        body = curl(site, "/app/status/418", "-H", "a: " + '"' * 20_000)[2]
    assert 1_000_000 < len(body) <= 1 << 20 and body.endswith(b"&#34;end")


def local_replies(settings):
    name = "envoy.filters.network.http_connection_manager"
    manager = {"@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
               "local_reply_config": settings}
    patch = {"applyTo": "NETWORK_FILTER", "match": {"context": "GATEWAY", "listener": {"filterChain": {"filter": {"name": name}}}},
             "patch": {"operation": "MERGE", "value": {"typed_config": manager}}}
    return document("EnvoyFilter", "replies", {"configPatches": [patch]}, namespace="istio-system")


def test_a_local_reply_gets_its_headers_by_their_append_actions(site):
    steps = [("x-a", "first", "APPEND_IF_EXISTS_OR_ADD"), ("x-a", "second", "OVERWRITE_IF_EXISTS"), ("x-a", "third", "ADD_IF_ABSENT"),
             ("x-b", "first", "OVERWRITE_IF_EXISTS"), ("x-c", "%RESPONSE_CODE%", "ADD_IF_ABSENT"), ("x-d", "first", "OVERWRITE_IF_EXISTS_OR_ADD")]
    headers = [{"header": {"key": name, "value": value}, "append_action": action} for name, value, action in steps]
    with site.applied(local_replies({"mappers": [{"filter": {"response_flag_filter": {"flags": ["NR"]}}, "headers_to_add": headers}]})):
        _, fields, _ = curl(site, "/nowhere", "-H", "host: bare.test")
    assert [fields.get(name) for name in ("x-a", "x-b", "x-c", "x-d")] == ["second", None, "404", "first"]


@pytest.mark.parametrize(("page", "body"), [
    ({"body": {"inline_string": "<p>"}}, b"<p>"), ({"body_format_override": {"text_format": "<p>%REQ(a)%"}}, b"<p>&#60;"),
])
def test_a_local_reply_has_the_type_that_its_mapper_sets(site, page, body):
    headers = [{"header": {"key": "content-type", "value": "text/html"}, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD"}]
    with site.applied(local_replies({"mappers": [{"filter": {"response_flag_filter": {"flags": ["NR"]}}, "headers_to_add": headers, **page}]})):
        _, fields, got = curl(site, "/nowhere", "-H", "host: bare.test", "-H", "a: <")
    assert (fields["content-type"], got) == ("text/html", body)


def test_a_local_reply_is_escaped_for_the_type_that_its_route_sets(site):
    change = {"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "content-type", "value": "text/html"}]}}
    rule = {"matches": [{"path": {"value": "/typed"}}], "filters": [change], "backendRefs": [{"name": "empty", "port": 80}]}
    route = document("HTTPRoute", "typed", {"parentRefs": [{"name": "door"}], "rules": [rule]}, version="gateway.networking.k8s.io/v1")
    with site.applied(route, local_replies({"body_format": {"text_format": "%REQ(a)%"}})):
        bodies = [curl(site, path, "-H", "host: bare.test", "-H", "a: <")[2] for path in ("/typed", "/empty")]
    assert bodies == [b"&#60;", b"<"]


def test_grpc_is_left_alone(site):
    _, fields, body = curl(site, "/empty", "--http2-prior-knowledge", "-H", "content-type: application/grpc", "-d", "")
    assert (fields["grpc-status"], body) == ("14", b"")


def test_a_redirect_fetches_the_page_once(site, version):
    status, fields, body = curl(site, "/app/status/410", version, "-d", "a=b")
    assert (status, body) == (302, b"the application's own answer to GET") and "location" not in fields
    assert curl(site, "/app/status/409", version)[0] == 409


def test_a_connection_goes_on_after_pages_and_redirects(site):
    with contextlib.closing(http.client.HTTPConnection(site.addresses["n1"], PORT, timeout=60)) as connection:
        for path, status in [("/app/status/410", 302), ("/app/stream/500", 500), ("/nowhere", 404), ("/app/status/200", 200)] * 2:
            connection.request("GET", path)
            response = connection.getresponse()
            assert response.status == status and response.read() and not response.will_close


def test_a_missing_page_and_a_second_policy_are_reported(site):
    site.apply("""
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: later}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door, sectionName: shop}]
  responseOverride: [{match: {statusCodes: [{value: 404}]}, response: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: absent}}}}]
""")
    for name, reason in (("door", "Accepted"), ("later", "Conflicted")):
        (ancestor,) = site.json("get", "btp", name)["status"]["ancestors"]
        assert (ancestor["ancestorRef"]["name"], ancestor["conditions"][0]["reason"]) == ("door", reason)
    assert "ConfigMap default/absent is not found" in site.command("status", check=False) + site.command("analyze", check=False)
    assert 'mesh_response_policy_working{policy="default/later"} 0' in site.metrics()
    site.command("delete", "--wait", "btp", "later")
    assert "default/later" not in site.metrics()


def test_a_page_that_is_deleted_shows_in_metrics_and_explain_until_it_is_back(site):
    def told():
        explained = site.command("explain", "--gateway", str(PORT), "GET", "http://shop.test/empty")
        return 'mesh_response_policy_working{policy="default/door"} 0' in site.metrics(), "ConfigMap default/sorry is not found" in explained

    site.command("delete", "--wait", "configmap", "sorry")
    try:
        assert told() == (True, True) and b"Sorry" not in curl(site, "/empty")[2]
    finally:
        site.apply(OBJECTS)
    assert told() == (False, False) and 'mesh_response_policy_working{policy="default/door"} 1' in site.metrics()


def test_a_library_that_is_missing_is_reported(mesh_node):
    needs.programs("curl")
    with Mesh(mesh_node, nodes=1) as site:
        # The loader stops at a file that is no library.
        open(f"{site.directory}/libbrotlienc.so.1", "w").close()
        site.prefix = lambda _node: ["env", f"LD_LIBRARY_PATH={site.directory}"]
        site.start()
        site.apply(OBJECTS)
        for accepted, coding in (("br", None), ("br, gzip", "gzip"), ("identity", None)):
            _, fields, body = curl(site, "/nowhere", "--compressed", "-H", f"accept-encoding: {accepted}")
            assert fields.get("content-encoding") == coding and b"Sorry" in body
        lines = site.metrics().splitlines()
        assert {'mesh_compression_available{coding="br"} 0', 'mesh_compression_available{coding="gzip"} 1',
                'mesh_responses_not_compressed_total{reason="library"} 1'} <= set(lines)
        for command in (["status"], ["explain", "--gateway", str(PORT), "GET", "http://shop.test/empty"]):
            assert "not compressed by br: its library is not installed" in site.command(*command, check=False)


@pytest.mark.parametrize(("accepted", "coding"), [("gzip", "gzip"), ("gzip, br", "br"), ("gzip, br, zstd", "zstd"), ("zstd;q=0, gzip", "gzip"),
                                                  ("zstd;q=0.5, br", "br"), ("gzip;q=0", None)])
def test_each_coding_returns_the_same_bytes(site, version, accepted, coding):
    _, fields, body = curl(site, "/app/text/html", version, "--compressed", "-H", f"accept-encoding: {accepted}")
    assert (fields.get("content-encoding"), fields["vary"]) == (coding, "Accept-Encoding") and body == TEXT
    assert (fields["etag"], "accept-ranges" in fields) == (('W/"v1"', False) if coding else ('"v1"', True))


@pytest.mark.parametrize("kind", ["png", "none"])
def test_only_text_is_compressed(site, kind):
    assert "content-encoding" not in curl(site, f"/app/text/{kind}", "--compressed")[1]


def test_revalidation_gives_304(site):
    status, fields, _ = curl(site, "/app/text/html", "--compressed", "-H", 'if-none-match: W/"v1"')
    assert (status, fields["etag"], fields["vary"]) == (304, 'W/"v1"', "Accept-Encoding")


@pytest.mark.parametrize("coding", ["gzip", "br", "zstd"])
def test_a_streamed_part_does_not_wait_for_the_next(site, version, coding, pytestconfig):
    url = f"http://{site.addresses['n1']}:{PORT}/app/paced/"
    options = ["-sN", "-m", "60", "--compressed", "-H", f"accept-encoding: {coding}", "-w", "%header{content-encoding}", version]
    delays = []
    with subprocess.Popen(["curl", *options, url], stdout=subprocess.PIPE) as curl:
        try:
            for number in range(21):
                part, began = b"part %d\n" % number, time.monotonic()
                Application.parts.put(part)
                assert curl.stdout.readline() == part
                delays.append(time.monotonic() - began)
        finally:
            Application.parts.put(b"")
        assert curl.stdout.read().decode() == coding
    # The first part also waits for curl to start.
    slowest = max(delays[1:])
    print(f"\nthe slowest part took {slowest * 1000:.1f} ms")
    assert slowest < 0.05 or not pytestconfig.option.timed


def test_a_cut_body_never_looks_complete(site, version):
    assert curl(site, "/app/cut/200", version, "--compressed")[0] == 0


def test_stalled_clients_keep_encoders_within_their_budget(site, pytestconfig):
    count = pytestconfig.option.stalled
    with contextlib.ExitStack() as clients:
        compressed = 0
        for _ in range(count):
            client = clients.enter_context(socket.create_connection((site.addresses["n1"], PORT), 60))
            client.sendall(b"GET /app/stream/200 HTTP/1.1\r\nhost: a\r\naccept-encoding: br\r\n\r\n")
            compressed += b"content-encoding: br" in client.recv(4096)
        print(f"\n{compressed} of {count} are compressed; the node has {site.resident_bytes('n1') >> 20} MiB")
        assert 0 < compressed <= 64 / 2
        assert f'mesh_responses_not_compressed_total{{reason="memory"}} {count - compressed}' in site.metrics()
    eventually(lambda: "content-encoding" in curl(site, "/app/text/html", "--compressed")[1], "the memory is free again")
