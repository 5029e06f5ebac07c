"""Three gateway hosts share an IPv4 and an IPv6 address. This ring judges who holds them; test_moving_address_figures.py judges how soon."""

import json
import pathlib
import re
import signal
import sys
import time

import needs
import pytest
from address_hosts import ADDRESSES, ADVERTISEMENT, DOOR, PAGE, PING, LinkHosts, Watch, answers
from chaos import ip
from family_hosts import PATIENCE, add_address, get, need_ipv6, shows, v4, v6
from mesh import eventually
from pages import is_shown

pytestmark = pytest.mark.long
NODES = ("n1", "n2", "n3")
FIRST, SECOND = ADDRESSES
step = pytest.mark.step


def others(node):
    return [other for other in NODES if other != node]


def give_addresses_to(node, hosts):
    # After a drain, one node alone votes for a moment.
    eventually(lambda: all(sorted(json.loads(hosts.said("status", "-o", "json", node=one))["consensus"]["voters"]) == list(NODES) for one in NODES),
               "the three nodes vote", PATIENCE)
    hosts.put(ADVERTISEMENT.replace("[n1, n2]", f"[{node}]"))
    hosts.settle(node)
    hosts.said("delete", "l2advertisement", "door", "-n", "metallb-system", node="n1")
    assert set(hosts.settle(*NODES).values()) == {node}


@pytest.fixture(scope="module")
def hosts(mesh_node, own_host):
    need_ipv6()
    with LinkHosts(mesh_node, 4) as hosts:
        hosts.found(NODES, NODES)
        yield hosts


@step
def test_the_task_page(hosts):
    folder = pathlib.Path(hosts.directory)
    (folder / "door.yaml").write_text(DOOR)
    (folder / "index.html").write_text("hello from v1\n")
    # http.server looks up its host's name when it starts, which takes long without a name server.
    serve = "import http.server as h, socketserver as s; s.TCPServer(('127.0.0.1', 9000), h.SimpleHTTPRequestHandler).serve_forever()"
    hosts.spawn("hello", [*hosts.prefix("n1"), hosts.program, "run", "--service", "hello", "--port", "9000", "--address", "127.0.0.1",
                          "--", sys.executable, "-c", serve])
    console = re.search(r"^```console\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)[1]
    for command, shown in re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", console, re.MULTILINE):
        line = command.replace("mesh-node", hosts.program)
        shows(lambda line=line, shown=shown: is_shown(said := hosts.on("n1", "env", "no_proxy=*", "sh", "-c", line), shown) or said)
    hosts.put(PING)


@step
def test_status_metrics_and_check_name_the_holder(hosts):
    holders = hosts.settle(*NODES)
    condition = hosts.programmed("n2")
    assert condition["status"] == "True"
    assert condition["message"] == "; ".join(f"{address} is held by {node}" for address, node in holders.items())
    for node in NODES:
        metrics = hosts.scrape(node, hosts.addresses[node])
        assert f'mesh_moving_address_held{{address="{FIRST}"}} {int(node == holders[FIRST])}' in metrics
        assert f'mesh_moving_address_standby{{address="{SECOND}"}} 2' in metrics
    assert f"{FIRST} is held by {holders[FIRST]}; standby" in hosts.said("check", node="n3")


@step
def test_the_holder_makes_no_calls_from_the_address(hosts):
    for (address, node), peer in zip(hosts.settle(*NODES).items(), (v4(99), v6(99))):
        assert address not in hosts.on(node, "ip", "route", "get", peer)


@step
def test_a_pool_with_the_address_of_a_node_is_refused(hosts):
    said = hosts.said("apply", "-f", "-", node="n1", text=DOOR.replace("10.78.0.100-10.78.0.109", "10.78.0.0/24"))
    assert "10.78.0.1 is the address of node n1" in said and "error" in said


@step
@pytest.mark.parametrize("address", ADDRESSES)
def test_a_dead_host_loses_the_address_and_takes_nothing_back(hosts, address):
    holder = hosts.settle(*NODES)[address]
    with Watch(hosts) as watch:
        hosts.plug(holder, False)
        heir = hosts.settle(*others(holder))[address]
    assert not watch.doubled
    hosts.plug(holder, True)
    assert hosts.settle(*NODES)[address] == heir


@step
@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM], ids=lambda fault: fault.name)
def test_a_node_that_ends_or_freezes_loses_the_address(hosts, fault):
    holder = hosts.settle(*NODES)[FIRST]
    with Watch(hosts) as watch:
        hosts.send(holder, fault)
        holders = hosts.settle(*others(holder))
        if fault == signal.SIGSTOP:
            hosts.send(holder, signal.SIGCONT)
        else:
            hosts.processes[holder].wait(PATIENCE)
            hosts.start_node(holder)
        assert hosts.settle(*NODES) == holders
    assert not watch.doubled


@step
def test_an_address_that_a_network_manager_removes_comes_back(hosts):
    holders = hosts.settle(*NODES)
    for address, node in holders.items():
        assert hosts.on(node, "ip", "address", "delete", f"{address}/{128 if ':' in address else 32}", "dev", "eth0") == ""
    assert hosts.settle(*NODES) == holders


@step
def test_a_host_whose_interface_was_down_stands_by_again(hosts):
    holder = hosts.settle(*NODES)[SECOND]
    ip("-n", holder, "link", "set", "eth0", "down")
    holders = hosts.settle(*others(holder))
    ip("-n", holder, "link", "set", "eth0", "up")
    add_address(hosts.hosts[holder][1], "eth0", "-n", holder)
    assert hosts.settle(*NODES) == holders


@step
def test_a_drain_hands_the_address_over(hosts):
    holder = hosts.settle(*NODES)[SECOND]
    with Watch(hosts) as watch:
        hosts.said("node", "drain", holder, node=holder)
        hosts.await_move(SECOND, holder)
        hosts.said("node", "undrain", holder, node=holder)
        heir = hosts.settle(*NODES)[SECOND]
    assert not watch.doubled
    assert f"{holder} has handed it over" in hosts.log(heir, 100)


@step
def test_a_holder_without_peers_keeps_the_address_while_it_has_an_endpoint(hosts):
    give_addresses_to("n1", hosts)
    with Watch(hosts) as watch, hosts.without_peers("n1"):
        shows(lambda: hosts.holdings("n2")[FIRST], "n1 answers for it")
        assert hosts.holders(FIRST) == ["n1"]
    assert not watch.doubled
    assert hosts.settle(*NODES)[FIRST] == "n1"


@step
def test_a_holder_that_is_cut_off_from_its_endpoints_gives_way(hosts, timed):
    give_addresses_to("n2", hosts)
    with Watch(hosts) as watch, hosts.without_inner_network("n2"):
        began = time.monotonic()
        for address in ADDRESSES:
            hosts.await_move(address, "n2")
        seconds = time.monotonic() - began
        print(f"\n| a cut of the holder's inner network | moved after {seconds:.1f} s |")
        assert "hello from v1" in get(FIRST, 80, "/")[1]
        heirs = hosts.settle("n1", "n3")
    assert not watch.doubled and (seconds < 5 or not timed)
    assert hosts.settle(*NODES) == heirs


@step
@pytest.mark.parametrize("address", [v4(101), v6(101)])
def test_the_address_of_a_stranger_is_not_taken(hosts, address):
    add_address(address, "bridge")
    hosts.put(DOOR.split("---")[1].replace("name: door", "name: other").replace(f'{{value: {FIRST}}}, {{value: "{SECOND}"}}', f'{{value: "{address}"}}'))
    shows(lambda: hosts.programmed("n1", "other"), "a stranger answers for it (02:00:00:00:00:99)")
    assert hosts.programmed("n1", "other")["reason"] == "AddressNotUsable" and hosts.holders(address) == []
    ip("address", "delete", f"{address}/{64 if ':' in address else 24}", "dev", "bridge")
    eventually(lambda: hosts.holders(address), "the address is taken once it is free", PATIENCE)
    hosts.said("delete", "gtw", "other", node="n1")
    eventually(lambda: not hosts.holders(address), "the address goes with its Gateway", PATIENCE)


@step
def test_a_worker_node_needs_a_grant_and_every_node_its_capabilities(hosts):
    needs.programs("setpriv")
    token = re.search(r"mesh1-\S+", hosts.said("token", "create", "--worker", "--allow", "shop", node="n1"))[0]
    hosts.spawn("n4", [*hosts.prefix("n4"), "setpriv", "--bounding-set=-net_raw", hosts.program, "start", "--node", "n4", "--threads", "1",
                       "--token", token, "--address", v4(4)])
    shows(lambda: hosts.said("gateway", "add", "own", "-n", "shop", node="n4"), "runs on n4")
    assert "n4" not in str(hosts.holdings("n1"))
    hosts.said("gateway", "remove", "own", "-n", "shop", node="n4")
    hosts.said("node", "grant", "n4", "--allow", "shop", "--allow", "istio-system", node="n1")
    shows(lambda: hosts.said("gateway", "add", "istio-ingressgateway", node="n4"), "runs on n4")
    shows(lambda: hosts.holdings("n1")[FIRST]["obstacles"], "n4: the node lacks CAP_NET_RAW")
    assert "AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW" in hosts.said("check", node="n4")
    hosts.end("n4", signal.SIGTERM)
    hosts.start_node("n4")
    hosts.settle(*NODES, "n4")
    hosts.end("n4", signal.SIGTERM)


@step
def test_an_advertisement_chooses_the_nodes(hosts):
    hosts.put(ADVERTISEMENT)
    hosts.settle("n1", "n2")
    shows(lambda: hosts.holdings("n1")[FIRST]["obstacles"], "n3: no L2Advertisement")
    hosts.said("delete", "l2advertisement", "door", "-n", "metallb-system", node="n1")


@step
def test_a_reload_keeps_the_address_and_fails_no_call(hosts):
    holders = hosts.settle(*NODES)
    with Watch(hosts, lambda address: answers(address, PATIENCE)) as watch:
        assert "error" not in hosts.said("node", "reload", node=holders[FIRST])
        assert hosts.settle(*NODES) == holders
    assert (watch.failures, watch.doubled) == (0, [])


@step
def test_a_drain_without_a_quorum_hands_the_address_over(hosts):
    for node in others("n1"):
        hosts.send(node, signal.SIGKILL)
    hosts.settle("n1")
    hosts.start_node("n4")
    assert hosts.settle("n1", "n4")[FIRST] == "n1"
    # There and back, so that a control node and a worker node drain, and one that was undrained takes the address.
    for node, undrained in [("n1", "n1 can take gateway VIPs again"), ("n4", "may not end a drain")]:
        with Watch(hosts) as watch:
            said = hosts.said("node", "drain", node=node)
            assert "no quorum" in said and f"{node} hands its gateway VIPs" in said
            hosts.await_move(FIRST, node)
            assert undrained in hosts.said("node", "undrain", node=node)
            heir = hosts.settle("n1", "n4")[FIRST]
        assert not watch.doubled and heir != node and f"{node} has handed it over" in hosts.log(heir, 100)
    for node in others("n1"):
        hosts.start_node(node)
    hosts.await_ready(*NODES)
    hosts.end("n4", signal.SIGTERM)


@step
@pytest.mark.parametrize(("last", "has_endpoint"), [("n1", True), ("n2", False)])
def test_the_last_node_takes_the_address_without_a_quorum(hosts, last, has_endpoint):
    for node in NODES:
        if not hosts.holdings(node):
            hosts.start_node(node)
    hosts.await_ready(*NODES)
    give_addresses_to("n3", hosts)
    for node in others(last):
        hosts.send(node, signal.SIGKILL)
    if has_endpoint:
        assert set(hosts.settle(last).values()) == {last}
    else:
        eventually(lambda: all(hosts.holders(address) == [last] and answers(address) for address in ADDRESSES), f"{last} has both", PATIENCE)
        shows(lambda: hosts.holdings(last)[FIRST], "reaches no endpoint")
    assert "no quorum" in hosts.said("status", node=last)


@step
def test_a_hook_moves_the_address_in_a_cloud(hosts):
    folder = pathlib.Path(hosts.directory)
    hook, calls, obstacle = folder / "hook", folder / "calls", folder / "obstacle"
    hook.write_text(f'#!/bin/sh\n[ ! -e {obstacle} ] || {{ echo quota exceeded; exit 3; }}\necho "$MESH_CONFIG $*" >> {calls}\n')
    hook.chmod(0o755)
    calls.touch()
    obstacle.touch()
    for node in NODES:
        if hosts.holdings(node):
            hosts.send(node, signal.SIGKILL)
        file = folder / f"{node}.json"
        file.write_text(file.read_text().replace('"cluster"', '"addressHook": "hook", "cluster"'))
    eventually(lambda: not any(map(hosts.holders, ADDRESSES)), "the addresses expire", PATIENCE)
    for node in NODES:
        hosts.start_node(node)
    hosts.await_ready(*NODES)
    shows(lambda: hosts.programmed("n1"), "the hook's acquire failed: exit code 3: quota exceeded")
    obstacle.unlink()

    def calls_of(node):
        return [line.split()[1::2] for line in calls.read_text().splitlines() if line.split()[::2] == [f"{node}.json", FIRST]]

    shows(lambda: [view.get("holder") and not view.get("problem") and len(view["standby"]) for view in hosts.holdings("n1").values()], "[2, 2]")
    before = hosts.holdings("n1")[FIRST]
    holder, claim = before["holder"], str(before["claim"])
    # As a cloud's agent does.
    for node, bits in zip([holder, *others(holder)], (24, 24, 32)):
        assert hosts.on(node, "ip", "address", "add", f"{FIRST}/{bits}", "dev", "eth0") == ""
    eventually(lambda: f"{FIRST}/32" not in hosts.on(holder, "ip", "address"), "the node leaves the address to the agent", PATIENCE)
    assert hosts.holdings("n1")[FIRST] == before
    assert calls_of(holder).count(["acquire", claim]) == 1
    hosts.end(holder, signal.SIGTERM)
    assert calls_of(holder)[-1] == ["release", claim]
    shows(lambda: [calls_of(node)[-1:] for node in others(holder)], str(["acquire", str(int(claim) + 1)]))
