"""Certificates by ACME on three gateways, against Pebble, which refuses 30% of all nonces, and Knot.

With --minutes, the node that orders is killed at every step, the times are judged, and short certificates are renewed under load.
"""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path

import needs
import pytest
from acme_lab import BINDING, DIRECTORY, FRONT, TSIG, ZONE, Door
from kubernetes_tools import API
from mesh import eventually
from paths import APPS

pytestmark = pytest.mark.long
ORIGINS = f"{APPS}/origins.py"
CERTIFICATES = "/apis/cert-manager.io/v1/namespaces/{}/certificates"
PLAIN = """apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: plain, namespace: istio-system}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [plain.door.test], tls: {httpsRedirect: true}}]"""


def certificate(name, issuer="pebble", names=None, more="privateKey: {algorithm: ECDSA},", namespace="istio-system", kind="ClusterIssuer"):
    return f"""apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{name: {name}, namespace: {namespace}}}
spec: {{secretName: {name}, {more} dnsNames: {json.dumps(names or [f"{name}.{ZONE}"])}, issuerRef: {{kind: {kind}, name: {issuer}}}}}"""


def gateway(name, host=None, mode="SIMPLE"):
    return f"""apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {{name: {name}, namespace: istio-system}}
spec:
  selector: {{istio: ingressgateway}}
  servers: [{{port: {{number: 443, name: https, protocol: HTTPS}}, hosts: ['{host or f"{name}.{ZONE}"}'], tls: {{mode: {mode}, credentialName: {name}}}}}]"""


def secret(name, value, key="key", namespace="cert-manager"):
    return json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace}, "stringData": {key: value}})


def by_update(key="tsig", signature="tsigKeyName: acme, tsigAlgorithm: HMACSHA256", more=""):
    return f"[{{dns01: {{{more} rfc2136: {{nameserver: 127.0.0.1, {signature}, tsigSecretSecretRef: {{name: {key}, key: key}}}}}}}}]"


def openssl(der, *options):
    return subprocess.run(["openssl", "x509", "-inform", "DER", "-noout", *options], input=der, capture_output=True, check=True).stdout.decode()


def problem(kind, status, *headers):
    return status, list(headers), json.dumps({"type": f"urn:ietf:params:acme:error:{kind}", "detail": "says the test"}).encode()


@pytest.fixture(scope="module")
def door(mesh_node, own_host):
    needs.programs("pebble", "knotd", "knsupdate", "openssl")
    with Door(mesh_node) as door:
        door.start()
        door.run("web", 8080, [sys.executable, ORIGINS, "echo", door.addresses["n2"], "8080"])
        yield door


@pytest.fixture(scope="module")
def minutes(request):
    return request.config.getoption("--minutes")


@pytest.fixture
def issue(door, minutes):
    def issue(host, *documents, by=None):
        """Applies, and returns the certificate that all gateways then show; it has taken one order, and challenges of type `by`."""
        told = len(door.witness.validations)
        before, began = len(door.witness.orders(host)), time.monotonic()
        door.store(*documents)
        shown = door.served(host)
        print(f"{host}: served by all after {(seconds := time.monotonic() - began):.1f} s")
        assert seconds < 10 or not minutes
        assert len(door.witness.orders(host)) == before + 1
        assert by is None or set(door.witness.validations[told:]) == {by}
        return shown
    return issue


@pytest.mark.step
def test_tls_alpn_where_there_is_no_port_80(door, issue):
    issue(f"alpn.{ZONE}", door.issuer("pebble"), certificate("alpn"), gateway("alpn"), by="tls-alpn-01")
    assert door.witness.count("sign-me-up", 201) == 1
    # A server that demands client certificates lets the authority in, and keeps its CA.
    door.store(secret("mutual", Path(door.directory, "api.crt").read_text(), "ca.crt", "istio-system"),
               certificate("mutual"), gateway("mutual", mode="MUTUAL"))
    eventually(lambda: door.report("mutual").get("ready"), "the certificate is issued", 60)
    assert "ca.crt" in door.command("get", "secret", "mutual", "-n", "istio-system", "-o", "yaml")


@pytest.mark.step
def test_annotated_gateway_whose_only_listener_waits_for_its_certificate(door, issue):
    door.command("delete", "--wait", "-n", "istio-system", "gateway/alpn", "gateway/mutual")
    issue(f"noted.{ZONE}", f"""apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: noted, annotations: {{cert-manager.io/cluster-issuer: pebble, cert-manager.io/private-key-algorithm: ECDSA}}}}
spec:
  gatewayClassName: istio
  listeners: [{{name: https, port: 443, protocol: HTTPS, hostname: noted.{ZONE}, tls: {{certificateRefs: [{{name: noted}}]}}}}]""")
    door.command("delete", "--wait", "gtw/noted")
    eventually(lambda: not door.report("noted"), "the Certificate goes with its Gateway")


@pytest.mark.step
def test_expose(door):
    eventually(lambda: "healthy" in door.command("services"), "web runs")
    host = f"shop.{ZONE}"
    printed = door.command("expose", "web", host, "--dry-run")
    assert printed.count("\nkind: ") == 4 and not door.report("shop-door-test")
    code, output = door.outcome("expose", "web", host)
    assert code == 0 and printed.strip() in output and f"https://{host} leads to web" in output, output
    first = door.served(host, seconds=1)
    assert "rsaEncryption" in openssl(first, "-text")
    with contextlib.closing(http.client.HTTPSConnection(host, context=door.clients, timeout=30)) as client:
        client.request("GET", "/head")
        assert client.getresponse().status == 200
    with contextlib.closing(http.client.HTTPConnection(host, timeout=30)) as client:
        client.request("GET", "/.well-known/acme-challenge/unknown")
        answer = client.getresponse()
        assert (answer.status, answer.headers["location"]) == (308, f"https://{host}/.well-known/acme-challenge/unknown")
    code, output = door.outcome("expose", "web", host, f"www.{ZONE}", node="n3")
    assert code == 0 and output.count("unchanged") == 4 and output.count("created\n") == 4, output
    assert door.served(f"www.{ZONE}") != door.served(host) == first
    assert len(door.witness.orders(host)) == 1 and door.witness.count("sign-me-up", 201) == 1
    door.command("delete", "--wait", "-f", door.write("exposed.yaml", door.command("expose", "web", host, f"www.{ZONE}", "--dry-run", check=False)))


@pytest.mark.step
def test_expose_shares_its_ports_and_a_rival_for_its_name_is_reported(door):
    eventually(lambda: "healthy" in door.command("services"), "web runs")
    one, two = f"one.{ZONE}", f"two.{ZONE}"
    door.store(door.issuer("pebble"), door.issuer("spare"))
    for written, host in [(f"{one}.", one), (two, two)]:
        code, output = door.outcome("expose", "web", written, "--issuer", "pebble")
        assert code == 0 and f"https://{host} leads to web" in output and "MESH0012" not in output, output
    assert "MESH0012" not in door.outcome("analyze")[1]
    ingress = """{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: later},
      spec: {ingressClassName: istio, defaultBackend: {service: {name: web, port: {number: 8080}}}}}"""
    assert "no longer be served" not in door.apply(ingress, options=("--dry-run",))
    ingress = ingress.replace("spec: {", f"spec: {{tls: [{{hosts: [{one}], secretName: missing}}], ")
    code, output = door.outcome("apply", "--strict", "-f", door.write("later.yaml", ingress))
    assert code == 1 and "the listener https of" in output and "one-door-test would no longer be served" in output, output
    door.served(one)

    def programmed():
        conditions = door.json("get", "gtw", "one-door-test")["status"]["conditions"]
        return next(each["reason"] for each in conditions if each["type"] == "Programmed")

    def displaces(*arguments):
        code, output = door.outcome(*arguments, "--wait")
        assert code == 0, output
        return "one-door-test would no longer be served" in output, programmed()

    taken, free = (True, "PortUnavailable"), (False, "Programmed")
    shield = "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: istio}, spec: {controller: other.test/ingress}}"
    assert displaces("apply", "-f", "later.yaml") == taken
    for question in (["analyze"], ["status"], ["top"], ["explain", "--gateway", "443", f"https://{one}/"]):
        output = " ".join(door.outcome(*question)[1].split())
        assert "is not served: port 443 is a port of Ingress default/later" in output, output
    assert door.command("get", "gtw", "one-door-test").split()[-1] == "no"
    assert "not served" in door.command("expose", "--list")
    revision = str(door.json("history")[0]["revision"])
    assert displaces("apply", "-f", door.write("shield.yaml", shield)) == free
    assert displaces("delete", "-f", "shield.yaml") == taken
    assert displaces("delete", "-f", "later.yaml") == free
    assert displaces("rollback", revision) == taken
    assert displaces("delete", "-f", "later.yaml") == free
    door.served(one)
    door.command("delete", "--wait", "-f", door.write("exposed.yaml", door.command("expose", "web", two, "--dry-run", check=False)))
    assert "would no longer be served" not in door.store(PLAIN)
    code, output = door.outcome("expose", "web", one)
    assert code == 0 and output.count(" unchanged\n") == 4, output
    door.served(one)
    door.command("delete", "-f", door.write("exposed.yaml", door.command("expose", "web", one, "--dry-run", check=False)))
    door.command("delete", "clusterissuer/spare")
    door.command("delete", "--wait", "-n", "istio-system", "gateway/plain")


def ask(door, host, headers=()):
    """The status and the body of /head."""
    with contextlib.closing(http.client.HTTPSConnection(host, context=door.clients, timeout=30)) as client:
        client.request("GET", "/head", headers=dict(headers))
        answer = client.getresponse()
        return answer.status, answer.read().decode()


def login(*targets):
    return f"""{{apiVersion: v1, kind: Secret, metadata: {{name: keys}}, stringData: {{kim: open}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {{name: login}}
spec:
  targetRefs: {json.dumps([{"kind": kind, "name": "guarded-door-test"} for kind in targets])}
  apiKeyAuth: {{credentialRefs: [{{name: keys}}], extractFrom: [{{headers: [key]}}]}}"""


def test_expose_takes_no_guard_from_a_host(door):
    eventually(lambda: "healthy" in door.command("services"), "web runs")
    host, expose = f"guarded.{ZONE}", ("expose", "web", f"guarded.{ZONE}", "--issuer", "pebble")
    door.store(door.issuer("pebble"))
    door.command(*expose, timeout=200)
    route = door.json("get", "httproute", "guarded-door-test")
    del route["metadata"]["resourceVersion"]
    route["spec"]["rules"][0]["filters"] = [{"type": "RequestHeaderModifier", "requestHeaderModifier": {"remove": ["x-user"]}}]
    door.apply(json.dumps(route), login("HTTPRoute"))
    door.command(*expose)
    status, head = ask(door, host, {"key": "open", "x-user": "admin"})
    assert status == 200 and "admin" not in head, head
    assert f"SecurityPolicy default/login protects web at {host}, but not" in door.outcome("expose", "web", f"second.{ZONE}", *expose[3:], "--dry-run")[1]

    # While the command waits for a new certificate, somebody edits the route that it has just written.
    door.command("expose", "--remove", host)
    door.command("delete", "secret/guarded-door-test-tls")
    door.store(PLAIN)

    def edit(step, _payload):
        if step == "finalize-order":
            door.store(json.dumps(route))

    former, door.witness.before_answer = door.witness.before_answer, edit
    try:
        door.command(*expose, timeout=200)
    finally:
        door.witness.before_answer = former
    status, head = ask(door, host, {"key": "open", "x-user": "admin"})
    assert (ask(door, host)[0], status) == (401, 200) and "admin" not in head, head
    door.command("delete", "-f", door.write("exposed.yaml", door.command(*expose, "--dry-run", check=False)))
    door.command("delete", "securitypolicy/login", "secret/keys")
    door.command("delete", "--wait", "-n", "istio-system", "gateway/plain")


@pytest.mark.parametrize("others", [[], [PLAIN]], ids=["gateway-api", "istio"])
def test_an_exposed_host_believes_no_forwarded_header(door, others):
    eventually(lambda: "healthy" in door.command("services"), "web runs")
    host = f"edge{len(others)}.{ZONE}"
    door.store(door.issuer("pebble"), *others)
    door.command("expose", "web", host, "--issuer", "pebble", timeout=200)
    forged = dict.fromkeys(["X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port", "X-Real-IP", "Forwarded", "X_Real_IP",
                            "x-forwarded_for", "X.Forwarded.Host", "X-Forwarded-Prefix", "True-Client-IP", "X_Envoy_External_Address"], "203.0.113.9")
    status, head = ask(door, host, {**forged, "Connection": "x-real-ip", "X-Hostile": "kept"})
    assert status == 200 and "203.0.113.9" not in head, head
    seen = dict(line.lower().split(": ", 1) for line in head.splitlines()[1:] if line)
    client = seen["x-envoy-external-address"]
    assert [seen.get(f"x-{name}") for name in ("forwarded-for", "real-ip", "forwarded-host", "forwarded-proto", "forwarded-port", "hostile")] == [
        client, client, host, "https", "443", "kept"], head
    assert ask(door, host, {"CDN-Loop": ", ".join(["mesh-node"] * 10)})[0] == 400
    door.apply("""{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system},
      data: {mesh: 'defaultConfig: {gatewayTopology: {numTrustedProxies: 1}}'}}""")
    head = ask(door, host, {"X-Forwarded-For": "203.0.113.9"})[1]
    door.command("delete", "-n", "istio-system", "configmap/istio")
    door.command("delete", "-f", door.write("exposed.yaml", door.command("expose", "web", host, "--issuer", "pebble", "--dry-run", check=False)))
    door.command("delete", "--wait", "--ignore-not-found", "-n", "istio-system", "gateway/plain")
    assert f"203.0.113.9, {client}" in head, head


def test_of_many_who_create_one_secret_at_once_one_succeeds(door):
    def create(number):
        return door.outcome("secret", "create", "generic", f"raced-{number // 6}", "--from-literal", f"key={number}", node=f"n{number % 3 + 1}")

    with concurrent.futures.ThreadPoolExecutor(18) as pool:
        outcomes = list(pool.map(create, range(18)))
    assert sum(code == 0 for code, _ in outcomes) == 3 and sum("already exists" in output for _, output in outcomes) == 15, outcomes


def test_expose_says_what_is_wrong(door):
    for arguments, code, words in [(["web"], 2, "specify a service and its host name"), (["web", "https://a.test/"], 2, "not a host name"),
                                   (["web", "a.test.."], 2, "not a host name"), (["web", "a_b.test"], 2, "not a host name"),
                                   (["wep", "a.test"], 1, "there is no service 'wep'"),
                                   (["web", "a.test", "--acme", "http://127.0.0.1/"], 2, "https URL"),
                                   (["web", "a.test", "--port", "8080", "--issuer", "other"], 1, "there is no issuer 'other'")]:
        found, output = door.outcome("expose", *arguments)
        assert (found, words in output) == (code, True), output
    printed = door.command("expose", "web", "a.test", "--port", "8080", "--acme", DIRECTORY, "--acme-ca", "api.crt", "--dry-run")
    assert door.outcome("apply", "--dry-run", "-f", door.write("printed.yaml", printed))[0] == 0 and "kind: ClusterIssuer" in printed


@pytest.mark.step
def test_http_comes_before_redirects_and_policies(door, issue):
    door.store(PLAIN, """apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: closed, namespace: istio-system}
spec: {selector: {matchLabels: {istio: ingressgateway}}, action: DENY, rules: [{}]}""")
    accounts = door.witness.count("sign-me-up", 201)
    shown = issue(f"plain.{ZONE}", certificate("plain", more=f"ipAddresses: [{FRONT}], commonName: plain.{ZONE},"),
                  gateway("plain").replace("name: plain,", "name: plain-tls,", 1), by="http-01")
    assert door.witness.count("sign-me-up", 201) == accounts
    assert FRONT in openssl(shown, "-text")
    door.command("delete", "-n", "istio-system", "authorizationpolicy/closed")


@pytest.mark.step
def test_expose_beside_the_gateways_of_istio(door):
    host = f"beside.{ZONE}"
    assert "kind: HTTPRoute" in door.command("expose", "web", host, timeout=200)
    with contextlib.closing(http.client.HTTPSConnection(host, context=door.clients, timeout=30)) as client:
        client.request("GET", "/head")
        assert client.getresponse().status == 200
    with contextlib.closing(http.client.HTTPConnection(host, timeout=30)) as client:
        client.request("GET", "/a?b")
        assert client.getresponse().headers["location"] == f"https://{host}/a?b"


@pytest.mark.step
def test_annotated_ingress(door, issue):
    ingress = f"""apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: old
  annotations: {{cert-manager.io/cluster-issuer: pebble, nginx.ingress.kubernetes.io/ssl-redirect: 'true', nginx.ingress.kubernetes.io/x: 'y'}}
spec:
  ingressClassName: istio
  tls: [{{hosts: [old.{ZONE}], secretName: old-tls}}]
  rules: [{{host: old.{ZONE}, http: {{paths: [{{path: /, pathType: Prefix, backend: {{service: {{name: web, port: {{number: 8080}}}}}}}}]}}}}]"""
    issue(f"old.{ZONE}", ingress)
    assert door.store(ingress).count("ingress2gateway") == 2


@pytest.mark.step
def test_dns_proves_a_name_and_its_wildcard(door, issue):
    accounts = door.witness.count("sign-me-up", 201)
    issue(f"wild.{ZONE}", secret("tsig", TSIG), door.issuer("dns", by_update()),
          certificate("wild", "dns", [f"wild.{ZONE}", f"*.wild.{ZONE}"]), gateway("wild"), by="dns-01")
    # The steps so far have sent too many requests for Pebble to have taken every nonce.
    assert door.witness.count("sign-me-up", 201) == accounts + 1 and door.witness.refused_nonces
    eventually(lambda: not door.texts(f"_acme-challenge.wild.{ZONE}"), "the values are deleted")
    # cert-manager's default algorithm, and a delegated name.
    issue(f"alias.{ZONE}", door.issuer("md5", by_update(signature="tsigKeyName: old", more="cnameStrategy: Follow,")),
          certificate("alias", "md5"), gateway("alias"))


def test_a_wildcard_cname_is_not_followed_and_another_is_named(door):
    door.store(secret("tsig", TSIG), door.issuer("follow", by_update(more="cnameStrategy: Follow,")),
               certificate("mon", "follow"), certificate("astray", "follow"))
    eventually(lambda: door.report("mon").get("ready"), "the certificate is issued", 60)
    eventually(lambda: f"_acme-challenge.astray.{ZONE} leads to lb.other.test" in json.dumps(door.report("astray")), "the CNAME is named", 60)
    door.command("delete", "-n", "istio-system", "certificate/mon", "certificate/astray")


def test_dns_by_a_hook(door, issue):
    solver = f"[{{dns01: {{webhook: {{groupName: any, solverName: knot, config: {{secret: '{TSIG}'}}}}}}}}]"
    issue(f"hooked.{ZONE}", door.issuer("hook", solver), certificate("hooked", "hook"), gateway("hooked"))
    eventually(lambda: not door.texts(f"_acme-challenge.hooked.{ZONE}"), "the value is deleted")
    assert [json.loads(line)["action"] for line in Path(door.directory, "hook.log").read_text().splitlines()] == ["Present", "CleanUp"]


def test_a_wrong_tsig_key_is_named_and_its_correction_ends_the_pause(door):
    door.store(secret("wrong", base64.b64encode(b"wrong").decode()), door.issuer("wrong", by_update("wrong")), certificate("signed", "wrong"))
    assert "TSIG error 16" in eventually(lambda: door.report("signed").get("problem"), "the order fails", 60)
    door.store(secret("wrong", TSIG))
    eventually(lambda: door.report("signed").get("ready"), "the certificate is issued", 50)


@pytest.mark.step
def test_a_failure_shows_everywhere_and_the_other_challenge_is_next(door):
    door.store(door.issuer("hasty", "[{http01: {}, waitInsteadOfSelfCheck: 0s}]"), certificate("nowhere", "hasty"), gateway("nowhere"))
    assert "failed http-01" in eventually(lambda: door.report("nowhere", "n3").get("problem"), "the order fails", 60)
    assert "A and AAAA records" in door.outcome("status", node="n3")[1]
    assert "failed http-01" in door.outcome("explain", "--gateway", "443", "GET", f"https://nowhere.{ZONE}/", node="n3")[1]
    status = door.json("get", "certificate", "nowhere", "-n", "istio-system", node="n3")["status"]
    assert (status["failedIssuanceAttempts"], status["conditions"][0]["status"]) == (1, "False")
    metrics = door.metrics("n3")
    assert 'mesh_acme_certificate_ready{namespace="istio-system",name="nowhere"} 0' in metrics
    door.store(certificate("nowhere", "hasty", more=""))
    eventually(lambda: "failed tls-alpn-01" in door.report("nowhere").get("problem", ""), "the next order fails otherwise", 50)
    door.command("delete", "-n", "istio-system", "certificate/nowhere", "gateway/nowhere")


@pytest.mark.step
def test_edits_and_a_restart_make_no_fifth_validation_in_an_hour(door, minutes):
    """ACMETests has a whole week of this, in virtual time."""
    told, began = len(door.witness.validations), int(time.time())

    def edit(number):
        door.store(certificate("never", "hasty", more=f"privateKey: {{algorithm: ECDSA, size: {(256, 384)[number % 2]}}},"), gateway("never"))

    for number in range(1, 5):
        edit(number)
        eventually(lambda number=number: len(door.witness.validations) == told + number and door.report("never").get("nextAttempt"),
                   f"validation {number} fails", 50)
        if number == 2 and minutes:
            door.processes[node := door.orderer()].terminate()
            door.processes[node].wait()
            door.start_node(node)
            eventually(lambda node=node: door.is_ready(node), "the node is back", 120)
    edit(5)
    eventually(lambda: began + 3600 <= door.report("never").get("nextAttempt", 0) <= time.time() + 3600, "the order waits for an hour")
    assert len(door.witness.validations) == told + 4 == told + len(door.witness.orders(f"never.{ZONE}"))
    door.command("delete", "-n", "istio-system", "certificate/never", "gateway/never")


@pytest.mark.step
def test_retry_after_outlasts_a_change(door):
    door.witness.instead = lambda step, _: problem("rateLimited", 429, ("Retry-After", "7200")) if step == "order-plz" else None
    door.store(certificate("limited"))
    first = eventually(lambda: door.report("limited").get("nextAttempt"), "the order is refused", 60)
    door.witness.instead = lambda _step, _payload: None
    door.store(certificate("limited", more=""))
    assert eventually(lambda: door.report("limited").get("nextAttempt"), "the change is noted") == first > time.time() + 7000
    door.command("delete", "-n", "istio-system", "certificate/limited")


@pytest.mark.step
def test_kubernetes_api(door):
    door.command("cluster", "kubeconfig", "--embed", "--file", "admin.kubeconfig", node="n2")
    api, path = API(f"{door.directory}/admin.kubeconfig"), CERTIFICATES.format("default")
    api("POST", path, {"apiVersion": "cert-manager.io/v1", "kind": "Certificate", "metadata": {"name": "api"}, "spec": {
        "secretName": "api", "dnsNames": [f"api.{ZONE}"], "issuerRef": {"kind": "ClusterIssuer", "name": "pebble"}}})
    eventually(lambda: api("GET", f"{path}/api").get("status", {}).get("renewalTime"), "the status tells of the certificate", 60)
    assert {item["metadata"]["name"]: item["status"]["conditions"][0]["status"] for item in api("GET", path)["items"]} == {
        "api": "True", "beside-door-test": "True", "old-tls": "True"}
    assert api("GET", "/apis/cert-manager.io/v1/clusterissuers/pebble")["status"]["acme"]["uri"].startswith("https://127.0.0.1")


@pytest.mark.step
def test_a_team_proves_no_name_at_the_shared_gateway(door):
    door.command("cluster", "kubeconfig", "--embed", "--file", "team.kubeconfig", "--role", "admin", "--namespace", "team", node="n2")
    output = door.store(door.issuer("own", namespace="team"), certificate("borrowed", namespace="team"),
                        certificate("own", "own", namespace="team", kind="Issuer"))
    assert "ClusterIssuer orders nothing" in output and "not the team's" in door.report("borrowed")["problem"]
    eventually(lambda: "loopback" in door.report("own").get("problem", ""), "the node does not call its own host for a team")
    door.command("delete", "-n", "team", "certificate/own", "certificate/borrowed", "issuer/own")


@pytest.mark.step
def test_rollback_leaves_certificates_and_the_account(door, issue):
    revision = str(door.json("history")[0]["revision"])
    objects = door.issuer("kept"), certificate("kept", "kept"), gateway("kept")
    first, accounts = issue(f"kept.{ZONE}", *objects), door.witness.count("sign-me-up", 201)
    assert "secret/" not in door.command("rollback", revision, "--wait")
    door.store(*objects)
    eventually(lambda: door.report("kept").get("ready") and "True" in door.command("get", "clusterissuer", "kept", "-o", "yaml"), "all is back")
    assert door.served(f"kept.{ZONE}") == first
    assert (len(door.witness.orders(f"kept.{ZONE}")), door.witness.count("sign-me-up", 201)) == (1, accounts)


def test_preferred_chain(door):
    root = door.root(1)
    name = openssl(ssl.PEM_cert_to_DER_cert(root), "-subject").split("=", 2)[2].strip()
    door.store(PLAIN, door.issuer("other-root", more=f"preferredChain: '{name}',"), certificate("chain", "other-root"), gateway("chain"))
    eventually(lambda: door.shown(f"chain.{ZONE}", "n1", ssl.create_default_context(cadata=root)), "the other chain is served", 60)


# Pebble's path of a request, and whether it is one that writes.
DEATHS = [("finalize-order", True), ("order-plz", True), ("sign-me-up", True), ("my-order", False), ("authZ", False), ("chalZ", True),
          ("certZ", False)]


@pytest.mark.parametrize(("step", "writes"), DEATHS)
def test_the_orderer_dies_before_it_hears_the_answer(door, minutes, step, writes):
    if not minutes and (step, writes) not in DEATHS[:2]:
        needs.skip_if("needs --minutes")
    name, killed = f"dies-{step.lower()}", []
    accounts, issued = door.witness.count("sign-me-up", 201), door.witness.count("finalize-order", 200)

    def kill(asked, payload):
        if (asked, payload is not None) == (step, writes) and not killed:
            killed.append(door.orderer())
            door.kill(killed[0])

    door.witness.before_answer = kill
    # The answer to `apply` may die with the node.
    objects = "\n---\n".join([PLAIN, door.issuer(name), certificate(name, name), gateway(name)])
    door.outcome("apply", "-f", door.write("objects.yaml", objects))
    eventually(lambda: killed and door.processes[killed[0]].poll(), "the node is killed", 60)
    try:
        shown = door.served(f"{name}.{ZONE}", seconds=120)
    finally:
        door.restart(killed[0])
    assert door.served(f"{name}.{ZONE}") == shown
    assert len(door.witness.orders(f"{name}.{ZONE}")) == (2 if step == "order-plz" else 1)
    assert (door.witness.count("sign-me-up", 201), door.witness.count("finalize-order", 200)) == (accounts + 1, issued + 1)


def test_a_forgotten_account_and_renewal_windows(door):
    door.store(PLAIN, door.issuer("pebble"))
    eventually(lambda: "True" in door.command("get", "clusterissuer", "pebble", "-o", "yaml"), "the account is registered")
    # Certificates of 200 s are asked about every 10 s, and renewed after 100 s.
    door.start_pebble(life=200)
    door.store(certificate("advised"), gateway("advised"))
    host = f"advised.{ZONE}"
    first = door.served(host)
    serial = int(openssl(first, "-serial").split("=")[1], 16)

    def questions():
        return [name for name in door.witness.questions if int.from_bytes(base64.urlsafe_b64decode(name.split(".")[1] + "=="), "big") == serial]

    name = eventually(questions, "the window is asked for")[0]
    door.witness.windows[name] = b'{"suggestedWindow": "broken"}'
    usual, asked = door.report("advised")["renewalTime"], len(questions())
    # The second question shows that the answer to the first has been read.
    eventually(lambda: len(questions()) > asked + 1, "it is asked for twice more", 60)
    assert door.report("advised")["renewalTime"] == usual and len(door.witness.orders(host)) == 1
    refused, checks = [], []

    def refuse_replacement(step, payload):
        if step == "order-plz" and "replaces" in payload:
            refused.append(payload["replaces"])
            checks.append(len(questions()))
            return problem("alreadyReplaced", 409)

    door.witness.instead = refuse_replacement
    door.witness.windows[name] = b'{"suggestedWindow": {"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00.5+01:00"}}'
    asked = len(questions())
    second = door.served(host, other_than=first)
    assert checks[0] <= asked + 1, "the next check renews"
    door.witness.instead = lambda _step, _payload: None
    assert time.time() < usual and refused == [name] and len(door.witness.orders(host)) == 2
    assert openssl(first, "-pubkey") != openssl(second, "-pubkey")
    door.command("delete", "-n", "istio-system", "certificate/advised")


def test_external_account_binding(door, issue):
    door.start_pebble(needs_binding=True)
    door.store(PLAIN, door.issuer("bound"))
    eventually(lambda: "needs an externalAccountBinding" in door.command("get", "clusterissuer", "bound", "-o", "yaml"), "the lack is named")
    binding = "externalAccountBinding: {keyID: door, keySecretRef: {name: binding, key: key}},"
    issue(f"bound.{ZONE}", secret("binding", BINDING), door.issuer("bound", more=binding), certificate("bound", "bound"), gateway("bound"))


def test_short_certificates_under_load(door, minutes):
    if not minutes:
        needs.skip_if("needs --minutes")
    door.start_pebble(life=60)
    host = f"short.{ZONE}"
    door.store(PLAIN, door.issuer("short"), certificate("short", "short"), gateway("short"))
    door.served(host)
    end = time.monotonic() + minutes * 60

    def shake_hands(address):
        count, shown = 0, set()
        while time.monotonic() < end:
            with socket.create_connection((address, 443), 10) as plain, door.clients.wrap_socket(plain, server_hostname=host) as secured:
                shown.add(secured.getpeercert(binary_form=True))
            count += 1
            # Leaves the client ports for new connections.
            time.sleep(0.01)
        return count, shown

    with concurrent.futures.ThreadPoolExecutor() as pool:
        counts, shown = zip(*pool.map(shake_hands, door.addresses.values()))
    print(f"{sum(counts)} handshakes, none failed; {len(set().union(*shown))} certificates, {len(door.witness.orders(host))} orders")
    assert minutes <= len(set().union(*shown)) <= len(door.witness.orders(host)) <= 2 * minutes + 3
