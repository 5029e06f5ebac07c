"""Two dual-stack nodes beside one with IPv4 only, and the way of that cluster to IPv6."""

import json
import subprocess

import pytest
from family_hosts import HEALTH_PORT, OUTSIDE, PATIENCE, Hosts, add_address, get, is_open, need_ipv6, shows, through, v4, v6
from kubernetes_tools import API
from objects import document

FOUNDERS = ("b1", "b2", "b3")


@pytest.fixture(scope="module")
def mesh(mesh_node, own_host, pytestconfig):
    need_ipv6()
    earlier = pytestconfig.option.beside
    hosts = {"b1": [v4(11), v6(11)], "b2": [v6(12), v4(12)], "b3": [v4(13)], "b4": [v6(14)]}
    founders = {name: hosts[name] for name in FOUNDERS}
    with Hosts(mesh_node, hosts) as mesh:
        for node in founders:
            mesh.write_file(node, founders)
        mesh.said("cluster", "init", node="b1")
        mesh.watch_gossip("b3", [v4(11), v4(12)])
        mesh.watch_gossip("b4", [v6(11), v6(12)])
        for node in founders:
            mesh.start_node(node, program=earlier if node == "b3" else None)
        mesh.await_ready(*founders)
        for node, own in founders.items():
            mesh.echo(node, own[0])
        yield mesh


@pytest.mark.parametrize("address", [v4(11), v6(11), v4(12), v6(12), v4(13)])
def test_a_gateway_reaches_all_nodes(mesh, address):
    shows(lambda: [through(address, node)[0] for node in FOUNDERS], "[200, 200, 200]")


def test_the_ipv4_node_gets_gossip_from_both_others(mesh):
    shows(lambda: mesh.has_gossip("b3"))


def test_members_has_both_addresses(mesh):
    shows(lambda: mesh.said("members", node="b2"), f"{v4(11)},{v6(11)}")


def test_health_at_the_second_address(mesh):
    shows(lambda: get(v6(11), HEALTH_PORT, "/healthz/ready")[0], "200")


@pytest.mark.parametrize("family", [v4, v6])
def test_targets_are_in_the_family_of_the_request(mesh, family):
    shows(lambda: mesh.scrape("b2", family(11), "/targets"), family(12))


def test_bind_keeps_to_one_family(mesh):
    mesh.apply(document("Gateway", "bound", {"selector": {"istio": "ingressgateway"}, "servers": [
        {"port": {"number": port, "name": f"http-{port}", "protocol": "HTTP"}, "hosts": ["*"], "bind": bind}
        for port, bind in [(8081, "0.0.0.0"), (8082, "::")]]}), node="b1")
    shows(lambda: [is_open(address, port) for port in (8081, 8082) for address in mesh.hosts["b1"]], "[True, False, False, True]")


def test_nodes_and_gateways_of_the_kubernetes_api_have_the_second_address(mesh):
    def status(path):
        return json.loads(mesh.on("b1", "curl", "-sSk", "--noproxy", "*", "--cert", "kubeconfig.pem", f"https://{api.server}{path}"))["status"]

    mesh.said("cluster", "kubeconfig", "--embed", "--file", "kubeconfig", node="b1")
    api, version = API(f"{mesh.directory}/kubeconfig"), "gateway.networking.k8s.io/v1"
    mesh.apply(document("Gateway", "both", {"gatewayClassName": "istio", "listeners": [{"name": "web", "port": 8083, "protocol": "HTTP"}]}, version=version), node="b1")
    shows(lambda: status("/api/v1/nodes/b1"), v6(11))
    shows(lambda: status(f"/apis/{version}/namespaces/default/gateways/both"), v6(11))


def test_an_ipv6_node_cannot_join_beside_an_ipv4_node(mesh):
    assert "no address family in common" in mesh.said("start", "--node", "b4", "--token", mesh.token("b1"), "--address", v6(14), node="b4")


@pytest.mark.step
def test_a_node_restarts_with_ipv6_in_place_of_ipv4(mesh):
    mesh.processes["b3"].terminate()
    mesh.processes["b3"].wait(PATIENCE)
    add_address(v6(13), "eth0", "-n", "b3")
    mesh.write_file("b3", {"b1": mesh.hosts["b1"], "b2": mesh.hosts["b2"], "b3": [v6(13)]})
    mesh.start_node("b3")
    # Either of them may admit the next node.
    for node in ("b1", "b2"):
        shows(lambda: [mesh.members(node)["b3"][key] for key in ("address", "state")], str([v6(13), "alive"]))


@pytest.mark.step
def test_then_the_ipv6_node_joins_and_works_with_ipv4_clients_and_applications(mesh):
    mesh.start_node("b4", "--token", mesh.token("b1"), "--address", v6(14), "--gateway")
    mesh.await_ready("b4")
    mesh.echo("b4", v6(14))
    shows(lambda: through(v4(11), "b4"), f'"x-forwarded-for": "{v4(OUTSIDE)}"')
    shows(lambda: mesh.curl("b4", "http://b1:9000/"), f'"at": "{v4(11)}"')
    shows(lambda: mesh.has_gossip("b4"))


@pytest.mark.parametrize(("servers", "said"), [
    (["fe80::1%lo"], "names only servers that the node cannot use: fe80::1%lo"),
    (["fe80::1%lo", "127.0.0.99"], "names outside the mesh go to 127.0.0.99"),
], ids=["alone", "beside another"])
def test_check_names_a_link_local_name_server(mesh_node, own_host, tmp_path, servers, said):
    (tmp_path / "resolv.conf").write_text("".join(f"nameserver {server}\n" for server in servers))
    script = 'mount --bind resolv.conf /etc/resolv.conf && exec "$0" check --pre'
    assert said in subprocess.run(["unshare", "--mount", "sh", "-c", script, mesh_node], cwd=tmp_path, capture_output=True, text=True).stdout
