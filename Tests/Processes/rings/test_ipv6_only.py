"""Three nodes on hosts with IPv6 only."""

import pathlib
import sys

import pytest
from family_hosts import ECHO, LINK_PORT, METRICS_PORT, OUTSIDE, Hosts, need_ipv6, shows, through, v4, v6
from objects import document

AT_A2, AT_OUTSIDE = f'"at": "{v6(2)}"', f'"at": "{v6(OUTSIDE)}"'


@pytest.fixture(scope="module")
def mesh(mesh_node, own_host):
    need_ipv6()
    with Hosts(mesh_node, {f"a{i}": [v6(i)] for i in (1, 2, 3)}) as mesh:
        for node in ("a1", "a2"):
            mesh.write_file(node, {"a1": [v6(1)], "a2": ["FD78:0:0::0002"]})
        mesh.said("cluster", "init", node="a1")
        mesh.watch_gossip("a1", [v6(2), v6(3)])
        mesh.start_node("a1")
        mesh.start_node("a2")
        mesh.await_ready("a1", "a2")
        mesh.start_node("a3", "--token", mesh.token("a1"), "--address", v6(3), "--join", f"[{v6(1)}]:{LINK_PORT}")
        mesh.await_ready("a3")
        mesh.echo("a1", v6(1), "--forward", "7000=a2:9000")
        mesh.echo("a2", v6(2))
        mesh.echo("a3", "::1", "--address", "::1")
        mesh.spawn("outside", [sys.executable, ECHO, v6(OUTSIDE)])
        shows(lambda: through(v6(1), "a2"), AT_A2)
        yield mesh


@pytest.mark.parametrize(("listed", "words"), [
    ([["fe80::1"]], "link-local"), ([["[fd78::1]"]], "without brackets"), ([["::"]], "write the host's own"),
    ([["::ffff:10.78.0.1"]], "write 10.78.0.1"), ([[v6(1), v6(2)]], "of the same family"),
    ([[v6(1)], [v4(2), "FD78::0:1"]], "already used"), ([[v6(1)], [v4(2)]], "no address family in common"),
])
def test_a_wrong_cluster_file_is_refused(mesh, listed, words):
    mesh.write_file("wrong", {f"a{i}": own for i, own in enumerate(listed, 1)})
    assert words in mesh.said("status", "--config", "wrong.json", node="a1")


def test_a_command_finds_the_node_of_its_host(mesh):
    shows(lambda: mesh.said("status", node="a2"), f"a2 at {v6(2)},")


def test_gossip(mesh):
    shows(lambda: mesh.has_gossip("a1"))


def test_a_gateway_passes_the_address_of_the_client_to_another_node(mesh):
    shows(lambda: through(v6(1), "a2"), f'"x-forwarded-for": "{v6(OUTSIDE)}"')


def test_mutual_tls_to_an_application_on_loopback_of_a_node_that_joined(mesh):
    shows(lambda: mesh.curl("a1", "http://a3:9000/"), "URI=spiffe://")


def test_a_tunnel_between_nodes(mesh):
    shows(lambda: mesh.curl("a1", "http://a2:9000/", "-p"), AT_A2)


@pytest.mark.parametrize("options", [["--noproxy", "*"], []], ids=["directly", "through http_proxy"])
def test_a_forwarded_port(mesh, options):
    shows(lambda: mesh.curl("a1", f"http://[{v6(1)}]:7000/", *options), AT_A2)


@pytest.mark.parametrize("options", [[], ["-p"]], ids=["request", "CONNECT"])
def test_passthrough_to_a_literal_address(mesh, options):
    shows(lambda: mesh.curl("a1", f"http://[{v6(OUTSIDE)}]:9000/", *options), AT_OUTSIDE)


def test_a_service_entry_by_name_and_by_its_address_spelled_otherwise(mesh):
    mesh.apply(document("ServiceEntry", "outside", {
        "hosts": ["outside.test"], "addresses": ["FD78:0:0:1::0001"], "ports": [{"number": 9000, "name": "http", "protocol": "HTTP"}],
        "resolution": "STATIC", "endpoints": [{"address": v6(OUTSIDE)}]}), node="a1")
    shows(lambda: mesh.curl("a1", "http://outside.test:9000/"), AT_OUTSIDE)
    shows(lambda: mesh.curl("a1", "http://[fd78:0:0:1::1]:9000/"), AT_OUTSIDE)


def test_metrics_and_targets_for_prometheus(mesh):
    shows(lambda: mesh.scrape("a3", v6(2)), "istio_requests_total{")
    shows(lambda: mesh.scrape("a3", v6(1), "/targets"), f"[{v6(3)}]:{METRICS_PORT}")


@pytest.mark.parametrize("command", ["services", "config endpoints", "describe service a2", "explain --from a1 GET http://a2:9000/"])
def test_commands_print_brackets(mesh, command):
    shows(lambda: mesh.said(*command.split(), node="a1"), f"[{v6(2)}]:9000")


def test_the_access_log_has_brackets(mesh):
    shows(pathlib.Path(mesh.directory, "a2.log").read_text, f'"[{v6(2)}]:9000"')


def test_a_policy_denies_a_block(mesh):
    mesh.apply(document("AuthorizationPolicy", "block", {
        "selector": {"matchLabels": {"istio": "ingressgateway"}}, "action": "DENY",
        "rules": [{"from": [{"source": {"ipBlocks": [f"{v6(OUTSIDE)}/127"]}}]}]}, "istio-system"), node="a1")
    shows(lambda: through(v6(1), "a2")[0], "403")


def test_check_names_the_node_that_udp_does_not_reach(mesh):
    mesh.on("a2", "nft", f"table inet wall {{ chain input {{ type filter hook input priority 0; udp dport {LINK_PORT} drop; }}; }}")
    shows(lambda: mesh.said("check", node="a1"), "gossip by UDP gets no answer from a2,")
    mesh.on("a2", "nft", "delete table inet wall")
    shows(lambda: "gossip by UDP" not in mesh.said("check", node="a1"))


def test_a_killed_node_is_found_dead(mesh):
    mesh.processes["a3"].kill()
    shows(lambda: mesh.members("a1")["a3"]["state"], "dead")
