"""Guards that protect less than they seem to are named by apply, get, analyze and status. One node, with a gateway."""

import contextlib
import http.client
import socket
import sys

import pytest
from login_site import document, policy, secret
from mesh import Mesh, eventually
from server import RawServer
from udp_routes import ECHO, ask

GATEWAY_API = "gateway.networking.k8s.io/v1"
DOOR = "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door}]"
WEB, RAW, DATAGRAMS = 7080, 7081, 7082
PASSWORDS = "basicAuth: {users: {name: users}}"
STAFF = "when: [{key: 'request.auth.claims[groups]', values: [staff]}]"


def authorization(spec):
    return document("security.istio.io/v1", "AuthorizationPolicy", "guard", spec)


def custom(app, rule):
    return authorization(f"selector: {{matchLabels: {{app: {app}}}}}, action: CUSTOM, provider: {{name: web}}, rules: [{rule}]")


def route(kind, name, listener, rule, host=""):
    return document(GATEWAY_API, kind, name, f"parentRefs: [{{name: door, sectionName: {listener}}}], {host} rules: [{{{rule}}}]")


def redirect(name, more=""):
    rule = f"filters: [{{type: RequestRedirect, requestRedirect: {{scheme: https, {more}}}}}]"
    return route("HTTPRoute", name, "web", rule, f"hostnames: [{name}.test],")


OBJECTS = "".join([
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: "
    "'extensionProviders: [{name: web, envoyExtAuthzHttp: {service: authorizer.default.svc.cluster.local, port: 80}}]'}}",
    secret("users", {".htpasswd": "kim:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="}),
    document("v1", "Service", "web", "selector: {app: web}, ports: [{name: http, port: 80, targetPort: 9080}]"),
    document("v1", "Service", "authorizer", "ports: [{name: http, port: 80}]"),
    document("v1", "Service", "echo", "selector: {app: echo}, ports: [{name: echo, port: 7, targetPort: 9007, protocol: UDP}]"),
    document(GATEWAY_API, "Gateway", "door", f"gatewayClassName: istio, listeners: [{{name: web, port: {WEB}, protocol: HTTP}}, "
             f"{{name: raw, port: {RAW}, protocol: TCP}}, {{name: datagrams, port: {DATAGRAMS}, protocol: UDP}}]"),
    route("HTTPRoute", "web", "web", "backendRefs: [{name: web, port: 80}]"),
    route("TCPRoute", "raw", "raw", "backendRefs: [{name: web, port: 80}]"),
    route("UDPRoute", "echo", "datagrams", "backendRefs: [{name: echo, port: 7}]"),
    redirect("same"), redirect("other", "hostname: hidden.test"),
])


class Site(Mesh):
    def get(self, host):
        with contextlib.closing(http.client.HTTPConnection(self.address, WEB, timeout=30)) as connection:
            connection.request("GET", "/", headers={"host": host})
            return connection.getresponse().status

    def raw(self, text):
        with socket.create_connection((self.address, RAW), timeout=30) as client, contextlib.suppress(ConnectionError):
            client.sendall(text)
            return client.recv(100)
        return b""

    def echo(self, seconds=30):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.connect((self.address, DATAGRAMS))
            return ask(client, seconds=seconds)

    def refused(self, text: str) -> str:
        code, said = self.outcome("apply", "-f", "-", stdin=text)
        assert code == 1, said
        return said

    def enforced(self, kind):
        return self.command("get", kind, "guard").split()[-1]

    def analyzed(self):
        return [line["code"] for line in self.json("analyze") if line["object"].endswith("/guard")]

    def told(self, field):
        return [line for line in self.json("status")[field] if "/guard" in line]


@pytest.fixture(scope="module")
def site(mesh_node):
    with Site(mesh_node, nodes=1, start_options=["--threads", "1"]) as site:
        site.start()
        options = ["--address", site.address]
        site.run("web", 9080, [sys.executable, "-m", "http.server", "-b", site.address, "9080"], node="n1", options=options)
        site.run("echo", 9007, [sys.executable, ECHO, "echo", site.address, "9007"], node="n1", options=[*options, "--health-exec", "true"])
        site.apply(OBJECTS)
        eventually(lambda: site.get("web.test") == 200 and site.echo(1), "both applications answer", 120)
        yield site


@pytest.mark.parametrize(("kind", "written", "code"), [
    ("securitypolicy", policy("guard", f"targetRefs: [{{kind: HTTPRoute, name: wbe}}], {PASSWORDS}"), "MESH0060"),
    ("securitypolicy", policy("guard", f"targetRefs: [{{kind: HTTPRoute, name: web, sectionName: a}}], {PASSWORDS}"), "MESH0060"),
    ("authorizationpolicy", authorization(DOOR.replace("door", "dor")), "IST0127"),
    ("authorizationpolicy", authorization("selector: {matchLabels: {app: wbe}}"), "IST0127"),
    ("peerauthentication", document("security.istio.io/v1", "PeerAuthentication", "guard", "selector: {matchLabels: {app: wbe}}"), "IST0127"),
], ids=["route", "section", "gateway", "selector", "peers"])
def test_a_guard_that_is_attached_to_nothing_says_so_everywhere(site, kind, written, code):
    with site.applied(written) as said:
        assert (said.count(code), site.enforced(kind), site.analyzed(), bool(site.told("notes"))) == (1, "no", [code], True), said


def test_a_guard_that_is_attached_is_not_named_and_keeps_its_target_from_being_deleted(site):
    extra = route("HTTPRoute", "extra", "web", "backendRefs: [{name: web, port: 80}]", "hostnames: [extra.test],")
    site.apply(extra)
    with site.applied(policy("guard", f"targetRefs: [{{kind: HTTPRoute, name: extra}}], {PASSWORDS}"), options=("--wait", "--strict")):
        assert (site.enforced("securitypolicy"), site.analyzed(), site.told("notes")) == ("yes", [], [])
        said = site.submit("delete", [extra], ("--wait",), check=False)
        assert "MESH0060" in said and "MESH0061" in said and site.enforced("securitypolicy") == "yes", said
    site.delete(extra)


@pytest.mark.parametrize("written", [custom("echo", "{}"), authorization(f"{DOOR}, action: CUSTOM, provider: {{name: web}}, rules: [{{}}]")],
                         ids=["workload", "gateway"])
def test_an_http_authorizer_beside_other_protocols_is_refused(site, written):
    said = site.refused(written)
    assert "error [MESH0014]" in said and "UDP port" in said, said


def test_a_guard_that_a_later_workload_opens_is_named_and_can_be_applied_again(site):
    with site.applied(written := custom("late", "{}")), RawServer((site.address, 9008), lambda _: None):
        process = site.run("late", 9008, [], node="n1", options=["--address", site.address, "--protocol", "tcp"])
        assert "TCP port 9008" in eventually(lambda: site.told("openGuards"), "the gap is named", 120)[0]
        assert site.enforced("authorizationpolicy") == "no" and "MESH0014" in site.analyzed()
        assert "warning [MESH0014]" in site.apply(written)
        process.terminate()
        process.wait()


def test_a_network_policy_is_refused_unless_its_namespace_is_annotated(site):
    closed = document("networking.k8s.io/v1", "NetworkPolicy", "closed", "podSelector: {}", "chart")
    assert "error [MESH0011]" in site.refused(closed)
    with site.applied("{apiVersion: v1, kind: Namespace, metadata: {name: chart, annotations: {mesh-node.io/enforced-elsewhere: 'true'}}}"):
        assert "MESH0011" not in site.apply(closed)


def test_an_http_authorizer_closes_the_ports_that_its_rule_lists(site):
    with site.applied(custom("echo", "{to: [{operation: {ports: ['9007']}}]}")):
        assert site.echo(1) is None and site.told("openGuards") == []


def test_an_http_authorizer_is_not_evaded_by_bytes_that_only_the_application_takes_for_a_request(site):
    lenient = b"GET\t/cluster.json\tHTTP/1.0\r\n\r\n"
    assert site.raw(lenient).startswith(b"HTTP/1.0 200")
    with site.applied(custom("web", "{to: [{operation: {paths: [/cluster.json]}}]}")):
        assert site.raw(lenient) == b"" and site.get("web.test") == 200


@pytest.mark.parametrize(("rule", "right"), [
    ("from: [{source: {principals: ['spiffe://cluster.local/ns/default/sa/batch']}}]", "write 'cluster.local/ns/default/sa/batch'"),
    ("to: [{operation: {ports: ['80']}}]", "write 9080"),
], ids=["principal", "port"])
def test_a_value_that_never_matches_is_refused_unless_it_only_admits(site, rule, right):
    written = authorization(f"selector: {{matchLabels: {{app: web}}}}, action: DENY, rules: [{{{rule}}}]")
    said = site.refused(written)
    assert "error [MESH0015]" in said and right in said, said
    with site.applied(written.replace("DENY", "ALLOW")) as said:
        assert right in said and site.analyzed() == ["MESH0015"]


@pytest.mark.parametrize(("spec", "status"), [
    (f"rules: [{{{STAFF}}}]", 302),
    ("rules: [{from: [{source: {requestPrincipals: ['*']}}]}]", 302),
    ("action: DENY, rules: [{from: [{source: {notRequestPrincipals: ['*']}}]}]", 302),
    (f"rules: [{{from: [{{source: {{ipBlocks: [192.0.2.0/24]}}}}], {STAFF}}}]", 403),
    ("action: DENY, rules: [{from: [{source: {ipBlocks: [127.0.0.0/8]}}]}]", 403),
    ("rules: []", 403),
], ids=["claims", "principals", "denial without a token", "address list", "denied address", "nothing allowed"])
def test_only_the_redirect_to_https_passes_rules_on_who_the_client_is(site, spec, status):
    with site.applied(authorization(f"{DOOR}, {spec}")):
        assert [site.get(f"{host}.test") for host in ("same", "other", "web")] == [status, 403, 403]


def test_explain_lets_the_redirect_pass_too(site):
    with site.applied(authorization(f"{DOOR}, rules: [{{{STAFF}}}]")):
        explained = [site.command("explain", "--gateway", str(WEB), f"http://{host}.test/", check=False) for host in ("same", "other")]
        assert ["denied by" in text for text in explained] == [False, True], explained
