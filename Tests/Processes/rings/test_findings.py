"""A change says what it does at the gateways, and a finding says for whom it holds."""

import http.client
import itertools
import re

import pytest
from mesh import Mesh, eventually
from objects import GATEWAY, GATEWAY_PORT, document, stream
from server import Server

GATEWAY_API = "gateway.networking.k8s.io/v1"
PORTS = itertools.count(9300)
PRIVATE = "networking.istio.io/service-type"


@pytest.fixture(scope="module")
def mesh(mesh_node):
    with Mesh(mesh_node) as mesh:
        mesh.start()
        mesh.apply(GATEWAY)
        mesh.proxy = mesh.run_caller("client", "n1")
        serve(mesh, "web")
        yield mesh


def serve(mesh, name):
    server = Server(("127.0.0.1", next(PORTS)), lambda request: request.answer(200))
    mesh.servers.append(server)
    process = mesh.run(name, server.port, [], options=["--address", "127.0.0.1", "--service-port", "80", "--service-account", name])
    eventually(lambda: any(one["name"] == name and one.get("address") for one in mesh.json("services")), f"{name} has its address")
    eventually(lambda: status(mesh.proxy, f"http://{name}/") == 200, f"{name} is up")
    return process


def status(address, target="/", **headers):
    connection = http.client.HTTPConnection(*address, timeout=30)
    try:
        connection.request("GET", target, headers=headers)
        return connection.getresponse().status
    except ConnectionRefusedError:
        return None
    finally:
        connection.close()


def findings(mesh, code, *objects, verb="apply", options=("--wait",)):
    """The level and message of each finding with this code."""
    report = mesh.json(verb, *options, "-f", "-", stdin=stream(*objects))
    return [(one["level"], one["message"]) for one in report["findings"] if one["code"] == code]


def analyzed(mesh, code, *options):
    return [one for one in mesh.json("analyze", *options, check=False) if one["code"] == code]


def istio_gateway(name, port, **server):
    server = {"port": {"number": port, "name": name, "protocol": "HTTPS" if "tls" in server else "HTTP"}, "hosts": [f"{name}.test"], **server}
    return document("Gateway", name, {"selector": {"istio": "ingressgateway"}, "servers": [server]})


def api_gateway(name, port, **metadata):
    listener = {"name": "main", "port": port, "protocol": "HTTP", "hostname": f"{name}.test"}
    return document("Gateway", name, {"gatewayClassName": "istio", "listeners": [listener]}, version=GATEWAY_API, **metadata)


def route_to(host, name, **spec):
    return document("VirtualService", name, {"hosts": [f"{name}.test"], "http": [{"route": [{"destination": {"host": host}}]}], **spec})


@pytest.mark.parametrize("gateway", [istio_gateway, api_gateway])
def test_the_first_gateway_opens_a_port_and_the_last_one_closes_it(mesh, gateway):
    port = next(PORTS)
    first, second = gateway("first", port), gateway("second", port)
    [(level, message)] = findings(mesh, "MESH0062", first, options=("--wait", "--strict"))
    assert level == "info" and re.fullmatch(f"port {port} of the gateway istio-ingressgateway opens for .* default/first", message)
    assert findings(mesh, "MESH0062", second) == []
    assert findings(mesh, "MESH0062", first, verb="delete") == []
    assert status((mesh.address, port)) == 404
    other = next(PORTS)
    moved = findings(mesh, "MESH0062", gateway("second", other), options=("--wait", "--strict"))
    assert [(level, message.split()[1], message.split()[6]) for level, message in moved] == [("info", str(port), "closes"), ("info", str(other), "opens")]
    [(level, message)] = findings(mesh, "MESH0062", second, verb="delete")
    assert level == "info" and f"port {other} of the gateway istio-ingressgateway closes" in message
    assert status((mesh.address, other)) is None


def test_explain_says_when_the_clients_address_decides(mesh):
    def verdict():
        return mesh.outcome("explain", "--gateway", str(GATEWAY_PORT), "http://office.test/")[1]

    route = document("VirtualService", "office", {"hosts": ["office.test"], "gateways": ["edge"], "http": [{"route": [{"destination": {"host": "web"}}]}]})
    rules = [{"from": [{"source": {"ipBlocks": ["192.0.2.0/24"]}}]}]
    policy = document("AuthorizationPolicy", "office", {"selector": {"matchLabels": {"istio": "ingressgateway"}}, "rules": rules}, namespace="istio-system")
    with mesh.applied(route):
        assert "depends on the client's address" not in verdict()
        with mesh.applied(policy):
            assert "depends on the client's address" in verdict()


def test_an_ingress_of_another_controller_keeps_no_port_open(mesh):
    def ingress(name, kind="istio"):
        paths = [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}}]
        spec = {"ingressClassName": kind, "rules": [{"host": f"{name}.test", "http": {"paths": paths}}]}
        return document("Ingress", name, spec, version="networking.k8s.io/v1")

    def ports(verb, name):
        return [message for _, message in findings(mesh, "MESH0062", ingress(name), verb=verb, options=())]

    # The Service keeps the gateway from the privileged port.
    spec = {"selector": {"istio": "ingressgateway"}, "ports": [{"name": "http", "port": 80, "targetPort": (port := next(PORTS))}]}
    subject = f"port {port} of the gateway istio-ingressgateway"
    with mesh.applied(document("Service", "front", spec, namespace="istio-system"), ingress("a", "nginx")):
        assert ports("apply", "b") == [f"{subject} opens for Ingress default/b"]
        assert ports("apply", "c") + ports("delete", "b") == []
        assert ports("delete", "c") == [f"{subject} closes for Ingress default/c"]


def test_a_service_that_moves_a_port_gets_a_warning(mesh):
    port, target = next(PORTS), next(PORTS)
    spec = {"selector": {"istio": "ingressgateway"}, "ports": [{"name": "http", "port": port, "targetPort": target}]}
    service = document("Service", "istio-ingressgateway", spec, namespace="istio-system")
    with mesh.applied(istio_gateway("moved", port)):
        assert mesh.outcome("apply", "--strict", "--dry-run", "-f", "-", stdin=stream(service))[0] == 1
        relabelled = istio_gateway("moved", port)
        relabelled["metadata"]["labels"] = {"helm.sh/chart": "shop-2"}
        assert mesh.outcome("apply", "--strict", "--dry-run", "-f", "-", stdin=stream(service, relabelled))[0] == 1
        with mesh.applied(service) as said:
            assert re.search(rf"warning \[MESH0062\]: port {port} .* closes for Gateway default/moved: .* to {target}", said)
            assert re.search(rf"info \[MESH0062\]: port {target} .* opens", said)
            assert (status((mesh.address, port)), status((mesh.address, target))) == (None, 404)
    with mesh.applied(service, istio_gateway("moved", port), options=("--wait", "--strict")) as said:
        assert f"port {target} of the gateway istio-ingressgateway opens" in said


def allow(name, *rules):
    spec = {"selector": {"matchLabels": {"istio": "ingressgateway"}}, "action": "ALLOW", "rules": list(rules)}
    return document("AuthorizationPolicy", name, spec, namespace="istio-system")


def to(**operation):
    return {"to": [{"operation": operation}]}


@pytest.mark.parametrize("front", [[to(paths=["/", "/static*"])], []], ids=["some paths", "nothing"])
@pytest.mark.parametrize(("rule", "pages"), [
    ({"from": [{"source": {"ipBlocks": ["10.0.0.0/8"]}}], **to(paths=["/reports"])}, "/reports at shop.test"),
    (to(hosts=["shop.test", "shop.test:*"]), "http://shop.test:8080/")], ids=["path", "host"])
def test_a_further_allow_policy_is_information_that_names_it(mesh, front, rule, pages):
    expected = [("info", f"this opens {pages} to the clients of AuthorizationPolicy istio-system/reports")]
    strict = ("--strict", "--dry-run")
    with mesh.applied(route_to("web", "shop", gateways=["edge"]), allow("front", *front)):
        assert findings(mesh, "MESH0061", allow("reports", rule), options=strict) == expected
        with mesh.applied(allow("reports", to(paths=["/old"]))):
            assert findings(mesh, "MESH0061", allow("reports", rule), options=strict) == expected


def test_a_host_that_leaves_its_allow_policy_is_a_warning_beside_a_new_policy(mesh):
    ports = next(PORTS), next(PORTS)
    guarded = allow("guard", {"from": [{"source": {"ipBlocks": ["10.0.0.0/8"]}}], **to(ports=[str(ports[0])])})
    everybody = allow("everybody", to(ports=[str(ports[1])]))
    with mesh.applied(istio_gateway("leaves", ports[0]), route_to("web", "leaves", gateways=["leaves"]), guarded, everybody):
        said = findings(mesh, "MESH0061", istio_gateway("leaves", ports[1]), allow("new", to(paths=["/new"])), options=("--dry-run",))
        assert [level for level, _ in said] == ["warning"]


def private_subset():
    rule = document("DestinationRule", "web", {"host": "web", "exportTo": ["."], "subsets": [{"name": "v1", "labels": {"version": "v1"}}]})
    return rule, document("VirtualService", "web", {"hosts": ["web"], "http": [{"route": [{"destination": {"host": "web", "subset": "v1"}}]}]})


def private_entry():
    ports = [{"number": 80, "name": "http", "protocol": "HTTP"}]
    entry = document("ServiceEntry", "partner", {
        "hosts": ["partner.test"], "exportTo": ["."], "resolution": "STATIC", "ports": ports, "workloadSelector": {"labels": {"app": "web"}}})
    return entry, route_to("partner.test", "partner")


@pytest.mark.parametrize("objects", [private_subset(), private_entry()], ids=["subset", "entry"])
def test_a_private_destination_is_a_mistake_only_with_callers_elsewhere(mesh, objects):
    with mesh.applied(*objects) as said:
        assert "IST0101" not in said and analyzed(mesh, "IST0101") == []
        assert "503 NC" not in mesh.command("status")
        eventually(lambda: "IST0101" not in mesh.command("top", "-o", "json"), "top notes no mistake")
        mesh.run_caller("visitor", "n1", "-n", "other", name=objects[0]["kind"])
        [found] = eventually(lambda: analyzed(mesh, "IST0101"), "the callers are affected")
        assert re.search(r"(namespace|callers in) other\b.*export", found["message"]), found
        mesh.stop(objects[0]["kind"])


def test_a_missing_destination_is_not_blamed_on_a_private_one(mesh):
    def blamed():
        return [one["message"] for one in mesh.json("top")["problems"] if one["code"] == "missing_destination"]

    with mesh.applied(*private_subset(), route_to("nowhere", "broken", gateways=["edge"])):
        assert status((mesh.address, GATEWAY_PORT), host="broken.test") == 503
        [message] = eventually(blamed, "top names the route")
        assert "default/broken" in message


def test_a_route_to_a_stopped_service_is_information(mesh):
    route = route_to("gone", "gone", gateways=["edge"])
    process = serve(mesh, "gone")
    with mesh.applied(route) as said:
        assert "MESH0081" not in said
        process.terminate()
        [found] = eventually(lambda: analyzed(mesh, "MESH0081"), "analyze names the route")
        assert found["level"] == "info" and "default/gone" in found["object"]
        assert mesh.outcome("analyze", "--failure-threshold", "warning")[0] == 0
        assert findings(mesh, "MESH0081", route, options=("--strict",)) == [("info", "gone.default.svc.cluster.local has no workload any more")]
        assert [one["name"] for one in mesh.json("services") if one.get("absent")] == ["gone"]


def test_a_private_gateway_is_closed_for_its_annotation_and_has_dropped_nothing(mesh):
    with mesh.applied(api_gateway("private", next(PORTS), annotations={PRIVATE: "ClusterIP"})) as said:
        eventually(lambda: any(one["code"] == "gateway_closed" and PRIVATE in one["message"] for one in mesh.json("top")["problems"]), "top", 10)
        assert any(one.get("code") == "gateway_closed" and PRIVATE in one["finding"] for one in mesh.json("check", check=False))
        for text in said, mesh.command("analyze", check=False):
            assert PRIVATE in text and "MESH0011" not in text


def test_a_shared_certificate_is_a_finding_only_for_istio(mesh):
    certificate, key = mesh.make_certificate("shared", "/CN=shared", "subjectAltName=DNS:one.test,DNS:two.test")
    mesh.command("secret", "create", "tls", "shared", "-n", "istio-system", "--cert", certificate, "--key", key)
    port = next(PORTS)
    with mesh.applied(*(istio_gateway(name, port, tls={"mode": "SIMPLE", "credentialName": "shared"}) for name in ("one", "two"))) as said:
        assert "IST0138" not in said and analyzed(mesh, "IST0138") == []
        assert len(analyzed(mesh, "IST0138", "--kubernetes")) == 2


@pytest.mark.parametrize(("group", "kind", "words"), [
    ("inference.networking.k8s.io", "InferencePool", "a backend cannot be a InferencePool"),
    ("networking.istio.io", "ServiceEntry", "there is no ServiceEntry default/pool")])
def test_a_backend_that_leads_nowhere_is_a_warning(mesh, group, kind, words):
    port = next(PORTS)
    rules = [{"backendRefs": [{"group": group, "kind": kind, "name": "pool", "port": 80}]}]
    route = document("HTTPRoute", "models", {"parentRefs": [{"name": "models"}], "rules": rules}, version=GATEWAY_API)
    with mesh.applied(api_gateway("models", port), route) as said:
        assert status((mesh.address, port), host="models.test") == 500
        assert re.search(rf"warning \[IST0101\].*{words}", said)
        assert [one["level"] for one in analyzed(mesh, "IST0101") if words in one["message"]] == ["warning"]
