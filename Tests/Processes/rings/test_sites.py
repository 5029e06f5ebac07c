"""Sites and guests behind NAT, with the same addresses, 80 ms apart. test_sites_long.py has loss, long cuts and the times."""

import contextlib
import json
import os
import pathlib
import signal
import socket
import ssl

import pytest
from mesh import eventually
from objects import document, mesh_config
from site_lab import BORDER_PORT, PORTS, STRICT, SiteLoad, allow, await_end, export, laboratory, shared
from site_network import inside

pytestmark = pytest.mark.long
step = pytest.mark.step
WEST_CLIENT = "west.example/ns/default/sa/client"


@pytest.fixture(scope="module")
def lab(mesh_node, own_host):
    with laboratory(mesh_node) as lab:
        lab.east, lab.west = lab.site("east", 3, listening=(1, 2), trustDomain="cluster.local"), lab.site("west", 2, dialling=(1,))
        for started in (lab.east, lab.west):
            started.start()
            started.apply(STRICT)
        lab.in_east, lab.in_west = lab.east.client("n3"), lab.west.client("n2")
        yield lab


def answer(client, host, **headers):
    status, body = client.call(host, headers={name.replace("_", "-"): value for name, value in headers.items()})
    assert status == 200, body
    return json.loads(body)


@step
def test_a_running_cluster_takes_a_trust_domain_without_a_failed_call(lab):
    east = lab.east
    east.serve("private", "n2")
    # Each call makes a handshake.
    east.apply(allow("private", {"principals": ["cluster.local/ns/default/sa/client"]}),
               document("DestinationRule", "private", {"host": "private", "trafficPolicy": {"connectionPool": {"http": {"maxRequestsPerConnection": 1}}}}))
    assert "mesh-node site domain east.example" in east.refusal("site", "invite", "west")
    with SiteLoad(lab.in_east, "private", body=b"once"):
        east.command("site", "domain", "east.example", timeout=300)
    assert "URI=spiffe://east.example/ns/default/sa/client" in answer(lab.in_east, "private")["x-forwarded-client-cert"]
    east.kill("n3")
    east.restart("n3")
    lab.in_east.reaches("private", "east")
    east.command("delete", "ap", "private")


@step
def test_one_token_joins_two_sites_once(lab):
    east, west = lab.east, lab.west
    replaced, token = east.invite(west), east.invite(west)
    assert "cut short" in west.refusal("site", "join", token[:-6])
    assert "used or replaced" in west.refusal("site", "join", replaced)
    west.command("site", "join", token, timeout=120)
    east.await_borders(west, 2)
    assert "site remove west" in east.refusal("site", "invite", "west")
    assert "site remove west" in east.refusal("site", "domain", "other.example")
    thief = lab.site("thief", dialling=(1,), cluster="west", trustDomain="west.example")
    thief.start()
    assert "used or replaced" in thief.refusal("site", "join", token)
    thief.kill("n1")


@step
def test_exported_services_are_called_both_ways_under_the_callers_identity(lab):
    east, west = lab.east, lab.west
    east.serve("orders", "n3")
    west.serve("stock", "n2")
    east.apply(export("orders"))
    west.apply(export("stock"))
    west.await_import(east, "orders", 1)
    east.await_import(west, "stock", 1)
    trace = "0af7651916cd43dd8448eb211c80319c"
    seen = answer(lab.in_west, shared("orders"), traceparent=f"00-{trace}-b7ad6b7169203331-01")
    assert seen["at"] == "east/n3" and f"URI=spiffe://{WEST_CLIENT}" in seen["x-forwarded-client-cert"] and trace in seen["traceparent"]
    assert lab.in_east.place(shared("stock")) == "west"
    assert [service["name"] for service in west.view(east)["imports"]] == ["default/orders"]
    assert "orders.default.svc.cluster.local" not in [service["host"] for service in west.json("services")]
    body = os.urandom(6 << 20)
    assert lab.in_east.call(shared("stock"), body) == (200, body)
    lab.in_west.tunnel(shared("orders")).close()


@step
def test_a_border_sees_no_plain_text(lab):
    with inside(lab.west.host("n1")), socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)) as capture:
        body = b"plain text " * 500
        assert lab.in_west.call(shared("orders"), body) == (200, body)
        capture.setblocking(False)
        seen = b""
        with contextlib.suppress(BlockingIOError):
            while True:
                seen += capture.recv(1 << 17)
    assert len(seen) > 2 * len(body) and b"plain text" not in seen


@step
def test_a_stranger_at_the_border_gets_nothing(lab):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["mesh-site/1"])
    hello = b"\x04west\x0cwest.example" + bytes(9) + b"\x00\x20" + bytes(32)
    for sent, expected in ((bytes([len(hello)]) + hello, b"\x02\x00\x00"), (b"\xff\xff\xff\x01", b""), (b"PRI * HTTP/2.0\r\n" * 9, b"")):
        with inside(lab.west.host("n2")), context.wrap_socket(socket.create_connection((lab.east.network.public(1), BORDER_PORT), 60)) as connection:
            connection.sendall(sent)
            assert connection.recv(100) == expected


@step
def test_the_called_node_refuses_another_site_at_a_service_that_is_not_exported(lab):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(*(f"{lab.west.directory}/.mesh/n2/pki/workload.default.client-{part}.pem" for part in ("cert", "key")))
    workloads = {workload.get("service"): workload for workload in lab.east.json("workload", "list")}

    def status(service, request, is_named=True):
        port = PORTS[service]
        name = f"{port}.{workloads[service]['name']}.default.workload.mesh" if is_named else None
        address = (lab.east.addresses[workloads[service]["node"]], 15008)
        with inside(lab.east.host("n1")), context.wrap_socket(socket.create_connection(address, 60), server_hostname=name) as connection:
            connection.sendall(f"{request} HTTP/1.1\r\nhost: {address[0]}:{port}\r\n\r\n".encode())
            return int(connection.recv(4096).split()[1])

    assert status("orders", "GET /") == 200
    assert status("private", "GET /") == 403
    assert status("private", f"CONNECT 10.0.0.2:{PORTS['private']}") == 403
    assert status("private", f"CONNECT 10.0.0.2:{PORTS['private']}", is_named=False) == 403
    assert "not exported" in lab.east.command("explain", "--as", WEST_CLIENT, "GET", "http://private/", node="n3", check=False)


@step
@pytest.mark.parametrize(("source", "own", "other"), [
    ({"principals": [WEST_CLIENT]}, 403, "east"),
    ({"principals": ["cluster.local/ns/default/sa/client"]}, "east", 403),
    ({"trustDomains": ["east.example"]}, "east", 403),
    ({"ipBlocks": ["0.0.0.0/0"]}, "east", 403),
    ({"namespaces": ["default"]}, "east", "east"),
])
def test_policies_tell_sites_apart(lab, source, own, other):
    lab.east.apply(allow("orders", source))
    found = (lab.in_east.place("orders"), lab.in_east.place(shared("orders")), lab.in_west.place(shared("orders")))
    analysis = lab.east.command("analyze", check=False)
    lab.east.command("delete", "--wait", "ap", "orders")
    assert found == (own, own, other)
    assert ("MESH0070" in analysis) == ("namespaces" in source)


@step
def test_commands_and_metrics_cross_sites(lab):
    def shows(site, name):
        lab.in_west.call(shared("orders"))
        return name in site.command("top", "edges")

    eventually(lambda: shows(lab.west, "orders@east") and shows(lab.east, "client@west"), "both sites show the call", 60)
    assert "site east is reached through n1" in lab.west.command("explain", "--from", "client", "GET", f"http://{shared('orders')}/")
    assert 'destination_cluster="east"' in lab.west.metrics("n2") and 'source_cluster="west"' in lab.east.metrics("n3")


@step
def test_each_caller_of_another_site_is_named_with_its_site(lab):
    east, other = lab.east, lab.west.client("n2", "other")
    east.command("policy", "allow", "client@west", "orders", timeout=120)
    assert [client.place(shared("orders")) for client in (lab.in_west, other, lab.in_east)] == ["east", 403, 403]
    assert "spiffe://west.example/ns/default/sa/other" in east.metrics("n3")
    assert "default/other@west" in [request["caller"] for request in east.json("explain", "--latest")["requests"]]
    eventually(lambda: "other@west orders" in east.command("top", check=False), "the advice names the site", 60)
    assert "no site nowhere" in east.refusal("policy", "allow", "other@nowhere", "orders")
    east.command("delete", "--wait", "ap", "allow-orders")


@step
def test_calls_go_to_the_nearest_site_that_is_healthy(lab):
    east, west = lab.east, lab.west
    far = lab.far = lab.site("far", dialling=(1,), delay=0.06)
    far.start()
    far.command("site", "join", east.invite(far), timeout=120)
    for site in (west, far):
        site.serve("reviews")
        site.apply(export("reviews"))
        east.await_import(site, "reviews", 1)
    own = east.serve("reviews", "n2")
    east.apply(mesh_config({"serviceSettings": [{"settings": {"clusterLocal": False}, "hosts": ["reviews.default.svc.cluster.local"]}]}))
    assert {lab.in_east.place(host) for host in ["reviews", shared("reviews")] * 10} == {"east"}
    with SiteLoad(lab.in_east, shared("reviews"), body=b"once"), SiteLoad(lab.in_east, "reviews", rate=10):
        own.terminate()
        own.wait()
    assert {lab.in_east.place(host) for host in ["reviews", shared("reviews")] * 5} == {"west"}
    assert [service["name"] for service in far.view(east)["imports"]] == ["default/orders"]


@step
def test_a_silent_site_is_passed_over_and_named(lab):
    east, west = lab.east, lab.west
    with SiteLoad(lab.in_east, shared("reviews"), rate=20):
        west.network.is_cut = True
        east.await_borders(west, 0)
        assert lab.in_east.place(shared("reviews")) == "far"
        assert "site west is silent, and its last update is" in east.command("status", node="n3")
        assert 'mesh_site_borders{site="west"} 0' in east.metrics("n3")
        west.kill("n1")
        west.restart("n1")
        west.await_import(east, "orders", 0)
        assert west.view(east)["newsAgeSeconds"] > 0
        west.network.is_cut = False
        lab.in_east.reaches(shared("reviews"), "west")
    east.await_borders(west, 2)


@step
@pytest.mark.parametrize("border", ["n1", "n2"])
@pytest.mark.parametrize(("ending", "body"), [(signal.SIGKILL, None), (signal.SIGTERM, b"once")], ids=["killed", "stopped"])
def test_one_of_two_borders_ends(lab, border, ending, body):
    with SiteLoad(lab.in_east, shared("stock"), 20, body), SiteLoad(lab.in_west, shared("orders"), 20, body):
        lab.east.processes[border].send_signal(ending)
        lab.east.processes[border].wait()
        lab.east.restart(border)
        lab.east.await_borders(lab.west, 2)


@step
@pytest.mark.parametrize("border", ["n1", "n2"])
def test_calls_move_off_a_drained_border(lab, border):
    def is_passed_by():
        before, body = lab.east.received_bytes(border), bytes(1 << 18)
        for client, service in ((lab.in_east, "stock"), (lab.in_west, "orders")):
            assert client.call(shared(service), body) == (200, body)
        return lab.east.received_bytes(border) - before < len(body)

    lab.east.command("node", "drain", border, timeout=120)
    eventually(is_passed_by, "calls in both directions take the other border", 60)
    lab.east.command("node", "undrain", border, timeout=120)


@step
@pytest.mark.parametrize("border", [1, 2])
def test_a_connection_begins_as_the_line_of_one_border_goes_silent(lab, border):
    newcomer = lab.east.client(f"n{border}", "newcomer")
    with SiteLoad(lab.east.client(f"n{border}", "steady"), shared("stock")):
        lab.east.network.cut_addresses.add(border)
        assert newcomer.place(shared("stock")) == "west"
        lab.east.network.cut_addresses.clear()
    lab.east.await_borders(lab.west, 2)


@step
def test_the_only_border_is_reloaded(lab):
    west = lab.west
    with SiteLoad(lab.in_east, shared("stock"), 20, b"once"), SiteLoad(lab.in_west, shared("orders"), 20, b"once"):
        west.command("node", "reload", timeout=120)
        west.processes["n1"].wait()


@step
def test_a_guest_calls_where_a_policy_names_it_and_moves(lab):
    east, anna = lab.east, lab.site("anna")
    anna.start_with(east.invite(anna, "--guest", "--may-export", "default/draft", "--may-export", "default/orders"))
    anna.await_import(east, "orders", 1)
    east.await_borders(anna, 2)
    laptop = anna.client()
    assert laptop.place("orders") == 403
    east.apply(allow("orders", {"namespaces": ["default"]}, {"principals": ["*"]}))
    assert laptop.place("orders") == 403
    east.apply(allow("orders", {"namespaces": ["default"]}, {"trustDomains": ["anna.guest.east.example"], "serviceAccounts": ["default/client"]}))
    assert (laptop.place("orders"), anna.client(account="other").place("orders")) == ("east", 403)
    for service in ("draft", "orders", "stock"):
        anna.serve(service)
    anna.apply(export("draft"), export("orders"), export("stock"))
    east.await_import(anna, "orders", 1)
    assert [service["name"] for service in east.view(anna)["imports"]] == ["default/draft", "default/orders"]
    assert "no --may-export default/stock" in anna.command("site", "list")
    assert (lab.in_east.place(shared("draft")), laptop.place("orders")) == ("anna", "anna")
    east.processes["run-orders-n3"].terminate()
    east.processes["run-orders-n3"].wait()
    assert lab.in_east.place(shared("orders")) in (502, 503)
    east.serve("orders", "n3")
    anna.network.move()
    lab.in_east.reaches(shared("draft"), "anna")


@step
def test_a_withdrawn_export_and_a_removed_site_end_open_streams(lab):
    east, west = lab.east, lab.west
    west.await_import(east, "orders", 1)
    stream = lab.in_east.tunnel(shared("stock"))
    west.command("delete", "serviceexport", "stock")
    await_end(stream)
    stream = lab.in_west.tunnel(shared("orders"))
    east.command("site", "remove", "west")
    await_end(stream)
    eventually(lambda: west.view(east)["state"] == "refused", "west knows")
    west.command("site", "join", east.invite(west), timeout=120)
    lab.in_west.reaches(shared("orders"), "east")


@step
def test_a_removal_ends_the_streams_of_replaced_processes(lab):
    east, west = lab.east, lab.west
    east.await_borders(west, 2)
    stream = lab.in_west.tunnel(shared("orders"))
    for site, node in ((east, "n1"), (east, "n2"), (west, "n1"), (east, "n1"), (east, "n2")):
        site.command("node", "reload", node=node, timeout=120)
    stream.sendall(b"still")
    assert stream.recv(5, socket.MSG_WAITALL) == b"still"
    east.command("site", "remove", "west", node="n3", timeout=120)
    await_end(stream)


def test_hosts_with_a_private_and_a_public_address_are_one_cluster(lab):
    first, second, hidden = (lab.site(name, delay=0.001) for name in ("cloud", "other-cloud", "home"))
    for site in (first, second):
        site.network.translate(1)
    with first.editing() as file:
        file["nodes"][0].update(address=first.network.public(1), listen="10.0.0.1")
    first.start()
    token = first.json("token", "create", "--uses", "2")["token"]
    second.start_with(token, "m1")
    second.addresses = {"m1": "10.0.0.1"}
    for site, node in ((first, "n1"), (second, "m1")):
        site.serve(site.name, node)
    first.client().reaches("other-cloud", "other-cloud")
    second.client("m1").reaches("cloud", "cloud")
    hidden.start_with(token, "h1")
    written = [json.loads(pathlib.Path(site.cluster_file).read_text())["nodes"][0] for site in (second, hidden)]
    assert written == [{"name": "m1", "address": second.network.public(1), "listen": "10.0.0.1"}, {"name": "h1", "address": "10.0.0.1"}]
