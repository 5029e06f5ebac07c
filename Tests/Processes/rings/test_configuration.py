"""A fact of the configuration has one answer: with or without a Service object, in each command, and for old and new connections."""

import concurrent.futures
import contextlib
import http.client
import itertools
import os
import random
import re
import signal
import ssl
import subprocess
import sys
import threading
import time

import pytest
from mesh import Mesh, eventually
from objects import GATEWAY, GATEWAY_PORT, document, mesh_config, stream
from server import Server

GATEWAY_API = "gateway.networking.k8s.io/v1"
PORTS = itertools.count(9100)
SERVER = "echo $$ > {0}.pid; exec " + sys.executable + " -m http.server {1} -b 127.0.0.1 -d /usr/share/common-licenses"


class Application(Server):
    """Answers with the caller's port. A request for /hold waits until the gate opens."""

    def respond(self, request):
        if request.path.endswith("/hold"):
            self.held.append(request)
            self.gate.wait(60)
        fails = request.path.endswith("/fail")
        self.failures += fails
        request.answer(500 if fails else 200, fields=[("x-port", request.connection.getpeername()[1])])

    def __init__(self, mesh, name, node, answers=True):
        super().__init__(("127.0.0.1", next(PORTS)), self.respond)
        self.held = []
        self.failures = 0
        self.gate = threading.Event()
        mesh.run(name, self.port, [], node=node, options=["--address", "127.0.0.1", "--service-port", "80"])
        eventually(lambda: by_proxy(mesh, name).status == 200 if answers else health(mesh, name) == ["healthy"], f"{name} is up")


@pytest.fixture(scope="module")
def mesh(mesh_node):
    with Mesh(mesh_node) as mesh:
        mesh.start()
        mesh.apply(GATEWAY)
        mesh.run("client", next(PORTS), [], node="n1")
        listener = eventually(lambda: re.search(r"(\S+) +(\d+) +outbound", mesh.command("config", "listeners")), "the client has its port")
        mesh.proxy = listener[1], int(listener[2])
        Application(mesh, "web", "n1")
        yield mesh


def ask(connection, target, **headers):
    with contextlib.closing(connection):
        connection.request("GET", target, headers={name.replace("_", "-"): value for name, value in headers.items()})
        response = connection.getresponse()
        response.body = response.read()
        return response


def by_proxy(mesh, host, path="/"):
    return ask(http.client.HTTPConnection(*mesh.proxy, timeout=90), f"http://{host}{path}")


def at_gateway(mesh, host, port=GATEWAY_PORT, **headers):
    return ask(http.client.HTTPConnection(mesh.addresses["n1"], port, timeout=30), "/", host=host, **headers)


def status_at(mesh, host, port, context=None):
    options = {"context": context} if context else {}
    kind = http.client.HTTPSConnection if context else http.client.HTTPConnection
    try:
        return ask(kind(mesh.addresses["n1"], port, timeout=30, **options), "/", host=host).status
    except OSError:
        return None


def health(mesh, service):
    return sorted(one["health"] for one in mesh.json("workload", "list") if one.get("service") == service)


def start(mesh, service, name):
    port = next(PORTS)
    options = ["--address", "127.0.0.1", "--service-port", "9000", "--name", name]
    supervisor = mesh.run(service, port, ["sh", "-c", SERVER.format(f"{mesh.directory}/{name}", port)], options=options)
    mesh.processes[name] = supervisor
    eventually(lambda: any(one["name"] == name and one["health"] == "healthy" for one in mesh.json("workload", "list")), f"{name} is healthy")


def crash(mesh, name):
    with open(f"{mesh.directory}/{name}.pid") as file:
        os.kill(int(file.read()), signal.SIGKILL)
    mesh.processes[name].wait(30)


def test_a_service_without_an_object_answers_as_one_with_it(mesh, own_network):
    names = ["bare", "written"]
    routes = [document("VirtualService", name, {"hosts": [f"{name}.test"], "gateways": ["edge"], "http": [{"route": [{"destination": {"host": name}}]}]})
              for name in names]

    def answers(name):
        found = [(one.status, one.status != 200 and one.body) for one in (by_proxy(mesh, f"{name}:9000"), at_gateway(mesh, f"{name}.test"))]
        if not own_network and os.geteuid() == 0:
            curl = ["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code} %{exitcode}", f"http://{name}:9000/"]
            command = [mesh.program, "run", "--config", mesh.cluster_file, "--node", "n1", "--service", "job", "--capture", "private", "--", *curl]
            found.append(subprocess.run(command, capture_output=True, text=True, timeout=60).stdout)
        return found

    with mesh.applied(document("Service", "written", {"ports": [{"port": 9000}]}), *routes):
        for step, left in [("start", ["healthy"]), ("crash", ["crashed"]), ("start", ["healthy"]), ("stop", []), ("restart", []), ("start", ["healthy"])]:
            if step == "restart":
                mesh.kill("n1")
                mesh.restart("n1")
                eventually(lambda: health(mesh, "web") == ["healthy"] and "client" in mesh.command("config", "listeners"), "the workloads are back")
            for name in names:
                if step == "start":
                    start(mesh, name, name)
                elif step == "crash":
                    crash(mesh, name)
                elif step == "stop":
                    mesh.processes[name].terminate()
                eventually(lambda: health(mesh, name) == left, f"{name} after its {step}")
            expected = (200, False) if step == "start" else (503, b"no healthy upstream")
            eventually(lambda: answers("bare")[:2] == [expected] * 2, f"the answers after the {step}")
            eventually(lambda: answers("bare") == answers("written"), f"equal answers after the {step}")
            assert "IST0101" not in mesh.apply(*routes) + mesh.command("analyze", check=False)


def test_a_crash_stays_listed_until_the_workload_is_replaced_or_withdrawn(mesh):
    for name in "pair-a", "pair-b":
        start(mesh, "pair", name)
    crash(mesh, "pair-a")
    eventually(lambda: "pair-a on n2 crashed" in mesh.command("top"), "top names one of two replicas")
    start(mesh, "pair", "pair-c")
    eventually(lambda: health(mesh, "pair") == ["healthy"] * 2, "it is replaced")
    crash(mesh, "pair-b")
    mesh.kill("pair-c")
    eventually(lambda: "pair-b on n2 and pair-c on n2 crashed" in mesh.command("top"), "top names both")
    start(mesh, "pair", "pair-d")
    crash(mesh, "pair-d")
    for name in "pair-e", "pair-f":
        start(mesh, "pair", name)
    eventually(lambda: health(mesh, "pair") == ["healthy"] * 2, "two replace all three")
    for name in "pair-e", "pair-f":
        crash(mesh, name)
    eventually(lambda: health(mesh, "pair") == ["crashed"] * 2, "both are listed")
    mesh.command("workload", "withdraw", "pair-e", node="n2")
    eventually(lambda: health(mesh, "pair") == ["crashed"], "it is withdrawn")
    mesh.command("services", "forget", "pair")
    eventually(lambda: health(mesh, "pair") == [], "its service is forgotten")


def site(name, port, mistake=None):
    """A Gateway of either API with its route, and at most one mistake."""
    def choose(kind, right, wrong):
        return wrong if mistake == kind else right

    host = f"{name}.test"
    if mistake and mistake.startswith("istio"):
        destination = {"host": choose("istio host", "web", "wbe"), **choose("istio subset", {}, {"subset": "v9"})}
        server = {"port": {"number": port, "name": "http", "protocol": "HTTP"}, "hosts": [choose("istio hostname", host, "other.test")]}
        return [document("Gateway", f"{name}-gw", {"selector": {"istio": choose("istio selector", "ingressgateway", "none")}, "servers": [server]}),
                document("VirtualService", f"{name}-route", {
                    "hosts": [host], "gateways": [choose("istio parent", f"{name}-gw", "egde")], "http": [{"route": [{"destination": destination}]}]})]
    listener = {"name": "main", "port": port, "protocol": choose("protocol", "HTTP", "example.com/x"), "hostname": choose("hostname", host, "other.test"),
                **choose("secret", {}, {"protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "none"}]}}),
                **choose("kinds", {}, {"allowedRoutes": {"kinds": [{"kind": "GRPCRoute"}]}})}
    parent = {"name": choose("parent", f"{name}-gw", "egde"), "sectionName": choose("section", "main", "mian")}
    backend = {"name": choose("backend", "web", "wbe"), "port": choose("port", 80, 81)}
    annotations = choose("private", {}, {"networking.istio.io/service-type": "ClusterIP"})
    return [document("Gateway", f"{name}-gw", {"gatewayClassName": choose("class", "istio", "isto"), "listeners": [listener]}, version=GATEWAY_API,
                     annotations=annotations),
            document("HTTPRoute", f"{name}-route", {"parentRefs": [parent], "hostnames": [host], "rules": [{"backendRefs": [backend]}]},
                     version=GATEWAY_API)]


MISTAKES = ["parent", "section", "hostname", "secret", "class", "protocol", "kinds", "backend", "port", "private",
            "istio host", "istio subset", "istio hostname", "istio selector", "istio parent"]


@pytest.mark.parametrize("seed", range(4))
def test_apply_analyze_and_top_name_the_same_objects_and_only_of_sites_that_fail(mesh, seed):
    chosen = random.Random(seed).sample(MISTAKES + [None, "istio"] * 3, 14)
    ports = {f"site{number}": next(PORTS) for number in range(len(chosen))}
    objects = [one for (name, port), mistake in zip(ports.items(), chosen) for one in site(name, port, mistake)]

    def named(texts):
        return {found[0] for text in texts if (found := re.search(r"site\d+-\w+", text))}

    applied = named(one["field"] for one in mesh.json("apply", "--wait", "-f", "-", stdin=stream(*objects))["findings"] if one["level"] != "info")
    try:
        assert named(one["object"] for one in mesh.json("analyze", check=False) if one["level"] != "info") == applied
        eventually(lambda: named(one["field"] for one in mesh.json("top").get("findings", [])) == applied, "top names them")
        assert {name for name, port in ports.items() if status_at(mesh, f"{name}.test", port) != 200} == {one.split("-")[0] for one in applied}
    finally:
        mesh.delete(*objects)


def test_a_changed_gateway_warns_of_the_routes_that_it_drops(mesh):
    port = next(PORTS)
    with mesh.applied(*site("kept", port)):
        assert "kept-route" in mesh.apply(site("kept", port, "hostname")[0])
        eventually(lambda: any(one["code"] == "gateway_closed" and "kept-route" in one["message"] for one in mesh.json("top")["problems"]), "top")


def burst(mesh, name, application, count=8):
    """How many requests the application gets at once, and how many are refused. One may be pending."""
    application.held.clear()
    application.gate.clear()
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        calls = [pool.submit(by_proxy, mesh, name, "/hold") for _ in range(count)]
        try:
            eventually(lambda: len(application.held) + sum(call.done() for call in calls) >= count - 1, "the calls arrive or are refused")
            return len(application.held) > count // 2, any(call.done() for call in calls)
        finally:
            application.gate.set()


def keeps_connections(mesh, name, _application):
    """Each pause is longer than the limits on time below, however slow the machine is."""
    ports = []
    for _ in range(5):
        ports.append(by_proxy(mesh, name).getheader("x-port"))
        time.sleep(0.1)
    return len(set(ports)) < len(ports)


def status(mesh, name, _application):
    return by_proxy(mesh, name).status


def sets_cookie(mesh, name, _application):
    return by_proxy(mesh, name).getheader("set-cookie", "").startswith("seat=")


def status_after_a_failure(mesh, name, _application):
    by_proxy(mesh, name, "/fail")
    return by_proxy(mesh, name).status


def attempts(mesh, name, application):
    application.failures = 0
    with mesh.applied(document("VirtualService", name, {
            "hosts": [name], "http": [{"route": [{"destination": {"host": name}}], "retries": {"attempts": 2, "retryOn": "5xx"}}]})):
        by_proxy(mesh, name, "/fail")
    return application.failures


POLICIES = {
    "hash": ({"loadBalancer": {"consistentHash": {"httpCookie": {"name": "seat", "ttl": "1s"}}}}, sets_cookie, True),
    "outlier": ({"outlierDetection": {"consecutive5xxErrors": 1, "maxEjectionPercent": 100}}, status_after_a_failure, 503),
    "port": ({"portLevelSettings": [{"port": {"number": 80}, "connectionPool": {"http": {"http2MaxRequests": 1}}}]}, burst, (False, True)),
    "connections": ({"connectionPool": {"tcp": {"maxConnections": 1}, "http": {"http1MaxPendingRequests": 1}}}, burst, (False, True)),
    "requests": ({"connectionPool": {"http": {"http2MaxRequests": 1}}}, burst, (False, True)),
    "reuse": ({"connectionPool": {"http": {"maxRequestsPerConnection": 1}}}, keeps_connections, False),
    "idle": ({"connectionPool": {"http": {"idleTimeout": "0.01s"}}}, keeps_connections, False),
    "age": ({"connectionPool": {"tcp": {"maxConnectionDuration": "0.01s"}}}, keeps_connections, False),
    "tls": ({"tls": {"mode": "SIMPLE", "insecureSkipVerify": True}, "connectionPool": {"tcp": {"connectTimeout": "0.5s"}}}, status, 503),
}


@pytest.mark.parametrize("node", ["n1", "n2"])
@pytest.mark.parametrize("field", POLICIES)
def test_a_traffic_policy_holds_for_connections_that_are_open_already(mesh, field, node):
    policy, observe, expected = POLICIES[field]
    name = f"{field}-{node}"
    application = Application(mesh, name, node)
    generous = {"connectionPool": {"tcp": {"maxConnections": 100}}}
    for before in {}, generous:
        mesh.apply(document("DestinationRule", name, {"host": name, **({"trafficPolicy": before} if before else {})}))
        eventually(lambda: status(mesh, name, application) == 200, "it answers")
        assert burst(mesh, name, application) == (True, False)
        mesh.apply(document("DestinationRule", name, {"host": name, "trafficPolicy": policy}))
        eventually(lambda: observe(mesh, name, application) == expected, "the policy holds", 10)


PROTOCOLS = {
    "upgrade": ({"connectionPool": {"http": {"h2UpgradePolicy": "UPGRADE"}}}, status),
    "preface": ({"proxyProtocol": {"version": "V1"}}, status),
    "plain": ({"tls": {"mode": "DISABLE"}}, status),
    "budget": ({"retryBudget": {"percent": 1, "minRetryConcurrency": 0}}, attempts),
}


@pytest.mark.parametrize("node", ["n1", "n2"])
@pytest.mark.parametrize("field", PROTOCOLS)
def test_a_traffic_policy_gives_a_busy_service_the_behaviour_of_a_new_one(mesh, field, node):
    policy, observe = PROTOCOLS[field]
    busy, new = f"{field}-{node}", f"new-{field}-{node}"
    used = Application(mesh, busy, node)
    assert burst(mesh, busy, used) == (True, False)
    mesh.apply(*(document("DestinationRule", name, {"host": name, "trafficPolicy": policy}) for name in (busy, new)))
    fresh = Application(mesh, new, node, answers=False)
    eventually(lambda: observe(mesh, busy, used) == observe(mesh, new, fresh), "both behave alike", 10)


def test_a_trusted_proxy_decides_the_scheme(mesh, own_certificate):
    port = next(PORTS)
    gateway, route = site("behind", port, "istio")
    gateway["spec"]["servers"][0]["tls"] = {"httpsRedirect": True}
    route["spec"]["http"] = [{"redirect": {"uri": "/app"}}]
    with mesh.applied(gateway, route):
        assert at_gateway(mesh, "behind.test", port, x_forwarded_proto="https").getheader("location") == "https://behind.test/"
        with mesh.applied(mesh_config({"defaultConfig": {"gatewayTopology": {"numTrustedProxies": 1}}})):
            assert at_gateway(mesh, "behind.test", port, x_forwarded_proto="https").getheader("location") == "https://behind.test/app"
            assert at_gateway(mesh, "behind.test", port, x_forwarded_proto="http").getheader("location") == "https://behind.test/"
            files = dict.fromkeys(["serverCertificate", "privateKey", "caCertificates"], own_certificate)
            gateway["spec"]["servers"].append({
                "port": {"number": next(PORTS), "name": "https", "protocol": "HTTPS"}, "hosts": ["behind.test"], "tls": {"mode": "MUTUAL", **files}})
            mesh.apply(gateway)
            for host in "behind.test", "Behind.Test", "behind.test.", f"behind.test:{port}":
                assert "/app" not in at_gateway(mesh, host, port, x_forwarded_proto="https").getheader("location", "")


def test_selectors_see_the_canonical_labels(mesh):
    labels = {"service.istio.io/canonical-name": "web", "service.istio.io/canonical-revision": "v1"}
    with mesh.applied(document("AuthorizationPolicy", "canonical", {"selector": {"matchLabels": labels}, "action": "DENY", "rules": [{}]})):
        assert by_proxy(mesh, "web").status == 403


def test_a_missing_client_ca_is_named(mesh, own_certificate):
    gateway, _ = site("clients", next(PORTS), "secret")
    gateway["spec"]["listeners"][0]["tls"]["certificateRefs"] = [{"name": "clients"}]
    gateway["spec"]["tls"] = {"frontend": {"default": {"validation": {"caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "lost"}]}}}}
    mesh.command("secret", "create", "tls", "clients", "--cert", own_certificate, "--key", own_certificate)
    with mesh.applied(gateway):
        assert any("clients-gw" in one["object"] and "lost" in one["message"] for one in mesh.json("analyze", check=False))


def test_a_credential_that_no_namespace_has_is_a_problem_of_the_node(mesh):
    rule = document("DestinationRule", "web", {"host": "web", "trafficPolicy": {"tls": {"mode": "MUTUAL", "credentialName": "nowhere"}}})
    with mesh.applied(rule):
        assert by_proxy(mesh, "web").status == 503
        eventually(lambda: any(one["code"] == "tls_files" for one in mesh.json("status")["problems"]), "status names it", 30)


def test_a_missing_credential_of_a_backend_is_named_once(mesh):
    validation = {"hostname": "web", "caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "lost-ca"}]}
    objects = [document("BackendTLSPolicy", "web", {"targetRefs": [{"group": "", "kind": "Service", "name": "web"}], "validation": validation},
                        version=GATEWAY_API),
               document("DestinationRule", "web", {"host": "web", "trafficPolicy": {"tls": {"mode": "MUTUAL", "credentialName": "lost-key"}}})]
    with mesh.applied(*objects):
        for said in mesh.apply(*objects), mesh.command("analyze", check=False):
            assert (said.count("lost-ca"), said.count("lost-key")) == (1, 1)
            assert not re.search(r"IST0128.*default/web\b", said)


def test_policy_allow_guards_a_service_entry(mesh):
    with Server(("127.0.0.1", next(PORTS)), lambda request: request.answer(200)) as partner:
        entry = document("ServiceEntry", "outside", {"hosts": ["partner.example"], "resolution": "STATIC", "endpoints": [{"address": "127.0.0.1"}],
                                                     "ports": [{"number": 80, "targetPort": partner.port, "name": "http", "protocol": "HTTP"}]})
        with mesh.applied(entry):
            for caller, status in [("default/other", 403), ("default/client", 200)]:
                assert "targetRefs" in mesh.command("policy", "allow", caller, "partner.example")
                assert by_proxy(mesh, "partner.example").status == status
            mesh.command("delete", "--wait", "authorizationpolicy/allow-outside")


def test_settings_without_effect_are_named(mesh):
    settings = mesh_config({"trustDomain": "elsewhere", "defaultConfig": {"statusPort": 1, "proxyMetadata": {"METRICS_LOCALHOST_ACCESS_ONLY": "true"}}})
    with mesh.applied(settings):
        for said in mesh.apply(settings), mesh.command("analyze", "-o", "json", check=False):
            assert all(word in said for word in ("trustDomain", "statusPort", "MESH0011"))


@pytest.mark.parametrize(("rewrite", "is_idle"), [
    ({"uri": " "}, True), ({"uri": "/"}, False),
    *(({"uriRegexRewrite": {"match": match, "rewrite": text}}, is_idle)
      for match, text, is_idle in [("^/c/", "x", True), ("^/c(/.*)", r"\1", False), ("^/c", "/x", False), ("c", "x", False), ("^/a|c", "x", False)])])
def test_a_rewrite_that_never_gives_a_path_is_named(mesh, rewrite, is_idle):
    route = document("VirtualService", "web", {"hosts": ["web"], "http": [{"rewrite": rewrite, "route": [{"destination": {"host": "web"}}]}]})
    assert ("a path begins with a slash" in mesh.apply(route, options=("--dry-run",))) == is_idle


@pytest.mark.parametrize(("field", "text", "is_idle"), [
    ("FullPath", "x", True), ("FullPath", "/x", False), ("PrefixMatch", "x", True), ("PrefixMatch", "", False)])
def test_a_filter_that_never_gives_a_path_is_named(mesh, field, text, is_idle):
    gateway, route = site("rewritten", next(PORTS))
    route["spec"]["rules"][0]["filters"] = [{"type": "URLRewrite", "urlRewrite": {"path": {"type": f"Replace{field}", f"replace{field}": text}}}]
    assert ("a path begins with a slash" in mesh.apply(gateway, route, options=("--dry-run",))) == is_idle


def test_the_log_file_does_not_silence_the_default_providers(mesh):
    files = [f"{mesh.directory}/.mesh/n1/access-logs/{name}.log" for name in ("mesh", "provider")]
    provider = {"name": "second", "envoyFileAccessLog": {"path": files[1]}}
    with mesh.applied(mesh_config({"accessLogFile": files[0], "extensionProviders": [provider], "defaultProviders": {"accessLogging": ["second"]}})):
        eventually(lambda: by_proxy(mesh, "web") and all(os.path.exists(file) and os.path.getsize(file) for file in files), "both logs have lines")


def test_the_port_of_a_sidecar_fails_the_wait_and_leaves_the_node_ready(mesh):
    ingress = {"port": {"number": next(PORTS), "protocol": "HTTP", "name": "own"}, "bind": "192.0.2.99", "captureMode": "NONE", "defaultEndpoint": "127.0.0.1:1"}
    sidecar = document("Sidecar", "web", {"workloadSelector": {"labels": {"app": "web"}}, "ingress": [ingress]})
    try:
        assert "cannot open 192.0.2.99" in mesh.apply(sidecar, check=False)
        assert mesh.is_ready("n1")
    finally:
        mesh.delete(sidecar)


@pytest.fixture(scope="module")
def own_certificate(mesh):
    """The file with the certificate and key of the Secret wiki-lan-tls, which is its own CA."""
    path = f"{mesh.directory}/wiki.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", path, "-out", path, "-days", "90", "-subj", "/CN=wiki.lan",
                    "-addext", "subjectAltName=DNS:wiki.lan"], check=True, capture_output=True)
    with open(path) as file:
        key, begin, rest = file.read().partition("-----BEGIN CERTIFICATE")
    mesh.apply({**document("Secret", "wiki-lan-tls"), "stringData": {"tls.crt": begin + rest, "ca.crt": begin + rest, "tls.key": key}})
    return path


def test_the_option_for_mutual_tls_asks_for_a_client_certificate(mesh, own_certificate):
    port = next(PORTS)
    gateway, route = site("mutual", port)
    tls = {"certificateRefs": [{"name": "wiki-lan-tls"}], "options": {"gateway.istio.io/tls-terminate-mode": "MUTUAL"}}
    gateway["spec"]["listeners"] = [{"name": "main", "port": port, "protocol": "HTTPS", "tls": tls}]
    context = ssl.create_default_context(cafile=own_certificate)
    context.check_hostname = False
    with mesh.applied(gateway, route):
        assert status_at(mesh, "mutual.test", port, context) is None
        context.load_cert_chain(own_certificate)
        assert status_at(mesh, "mutual.test", port, context) == 200
        assert "IST0171" not in mesh.command("analyze", check=False)


def test_expose_uses_an_existing_secret(mesh, own_certificate):
    ports = ["--http-port", str(next(PORTS)), "--https-port", str(next(PORTS))]
    assert "secret create tls other-lan-tls" in mesh.attempt("expose", "web", "other.lan", *ports).stderr
    assert "leads to web" in mesh.command("expose", "web", "wiki.lan", *ports)


def test_an_unfinished_comparison_is_a_warning(mesh):
    gateway, route = site("large", next(PORTS))
    backends = route["spec"]["rules"][0]["backendRefs"]

    def routes(kind, pattern):
        return [document("HTTPRoute", f"large-{kind.lower()}{first}", {**route["spec"], "rules": [
            {"matches": [{"path": {"type": kind, "value": pattern.format(first + n)}} for n in range(50)], "backendRefs": backends}]}, version=GATEWAY_API)
            for first in range(0, 150, 50)]

    with mesh.applied(gateway, *routes("PathPrefix", "/p{}"), *routes("RegularExpression", ".*[.]e{}")):
        assert "may open protected pages" in mesh.apply(route, options=("--strict",), check=False)
        assert "large-route" not in mesh.command("get", "httproute")
        route["spec"]["rules"][0]["matches"] = [{"path": {"type": "PathPrefix", "value": "/small"}}]
        mesh.apply(route, options=("--strict", "--dry-run"))
