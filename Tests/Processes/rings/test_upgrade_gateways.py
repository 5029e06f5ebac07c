"""An upgrade opens no page at a gateway: dedications and the policies of all host names stay, until an operator ends them."""

import contextlib
import http.client

import pytest
from load import Load
from mesh import eventually
from objects import document
from replaceable import ReplaceableMesh

pytestmark = [pytest.mark.long, pytest.mark.step]
PORT: int = 8092
API: str = "gateway.networking.k8s.io/v1"
SERVED: int = 302


def page(name: str, namespace: str) -> list[dict]:
    listener = {"name": "http", "port": PORT, "protocol": "HTTP", "hostname": f"{name}.test"}
    redirect = {"type": "RequestRedirect", "requestRedirect": {"hostname": "next.test"}}
    return [document("Gateway", name, {"gatewayClassName": "istio", "listeners": [listener]}, namespace, API),
            document("HTTPRoute", name, {"parentRefs": [{"name": name}], "rules": [{"filters": [redirect]}]}, namespace, API)]


def denial(name: str) -> dict:
    spec = {"selector": {"matchLabels": {"istio": "ingressgateway"}}, "action": "DENY", "rules": [{"to": [{"operation": {"paths": [f"/{name}"]}}]}]}
    return document("AuthorizationPolicy", name, spec, "staging", "security.istio.io/v1")


def status(site: ReplaceableMesh, name: str, path: str = "/") -> int:
    with contextlib.closing(http.client.HTTPConnection(site.addresses["n1"], PORT, timeout=60)) as client:
        client.request("GET", path, headers={"host": f"{name}.test"})
        return client.getresponse().status


@pytest.fixture(scope="module")
def site(last_release):
    """n1 is the only voter and has the default gateway. n2 has the gateway of `admin`, and has stopped."""
    with ReplaceableMesh(last_release) as site:
        site.start()
        site.command("gateway", "add", "--for", "admin", "--port", str(PORT), node="n2")
        site.apply(*page("admin", "default"), *page("shop", "shop"), *page("staging", "staging"), denial("old"))
        eventually(lambda: any(one["name"] == "admin-istio" and one.get("address") for one in site.json("services")), "the service has its address")
        site.stop_node("n2")
        eventually(lambda: "admin-istio" not in site.command("gateway", "list"), "n1 knows that n2 has stopped")
        yield site


def test_no_page_opens_during_the_upgrade(site, mesh_node):
    site.install("n1", mesh_node)
    site.program = mesh_node
    with Load(lambda: (status(site, "admin"), status(site, "shop", "/old"), status(site, "shop")), pause=0.005) as load:
        load.advance(1)
        site.command("node", "reload")
        site.apply(denial("new"))
        load.advance(3)
    assert set(load.results) == {(404, 403, SERVED)}


def test_only_the_stored_policy_guards_other_namespaces_until_it_is_revoked(site):
    assert [status(site, name, "/new") for name in ("staging", "shop")] == [403, SERVED]
    (problem,) = [one for one in site.json("status")["problems"] if "guards the host names" in one["text"]]
    assert "staging/old" in problem["text"]
    site.command(*problem["remedy"].rpartition("mesh-node ")[2].split())
    eventually(lambda: status(site, "shop", "/old") == SERVED, "the policy leaves shop alone")
    assert status(site, "staging", "/old") == 403


def test_the_dedication_of_a_lost_host_can_be_ended(site):
    site.command("services", "forget", "admin-istio")
    assert status(site, "admin") == 404
    site.command("gateway", "remove", "--for", "admin")
    eventually(lambda: status(site, "admin") == SERVED, "the default gateway serves the Gateway")
