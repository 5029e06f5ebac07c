"""How long a moving address is silent after each fault, beside keepalived. --timed judges the times, on a quiet machine with a release build."""

import contextlib
import os
import pathlib
import random
import signal
import statistics
import sys
import time

import needs
import pytest
from address_hosts import ADDRESSES, DOOR, PING, LinkHosts, Watch, answers
from family_hosts import PATIENCE, need_ipv6
from mesh import eventually

pytestmark = [pytest.mark.clock, pytest.mark.long]

# Seconds of silence. A reload fails no call at all.
BOUNDS = {"host dies": 2, "killed": 3, "frozen": 3, "drains": 0.2, "stops": 0.2, "reloads": None}
# The nodes, and those with a gateway. A first node without one is the only voter, and is killed.
CLUSTERS = {"three nodes": (3, ["n1", "n2", "n3"]), "no quorum": (4, ["n2", "n3", "n4"]), "two nodes": (2, ["n1", "n2"])}
SERVER = """
import selectors, socket
waiting = selectors.DefaultSelector()
waiting.register(socket.create_server(("::", 80), family=socket.AF_INET6, dualstack_ipv6=True), selectors.EVENT_READ, True)
while True:
    for key, _ in waiting.select():
        try:
            if key.data:
                waiting.register(key.fileobj.accept()[0], selectors.EVENT_READ)
                continue
            with waiting.unregister(key.fileobj).fileobj as client:
                client.recv(999)
                client.send(b"HTTP/1.1 302 Found\\r\\n\\r\\n")
        except OSError:
            pass
"""


@pytest.fixture(scope="module")
def trials(pytestconfig, own_host):
    need_ipv6()
    return pytestconfig.option.trials


def show(capsys, subject, seconds):
    with capsys.disabled():
        print(f"\n  {subject}: median {statistics.median(seconds):.2f} s, at most {max(seconds):.2f} s, {len(seconds)} trials", end=" ")


@contextlib.contextmanager
def cluster(program, name):
    count, gateways = CLUSTERS[name]
    with LinkHosts(program, count) as hosts:
        hosts.found(list(hosts.hosts), gateways, voters=3 if "n1" in gateways else 1)
        hosts.put(f"{DOOR}---{PING}")
        hosts.settle(*gateways)
        if "n1" not in gateways:
            hosts.end("n1")
        yield hosts, gateways


def trial(hosts, gateways, fault, address):
    """Returns the silence of each address that the struck node held, and for a dead host how long two had one after its return."""
    holders = hosts.settle(*gateways)
    node = holders[address]
    held = [one for one in ADDRESSES if holders[one] == node]
    # Faults fall anywhere between two renewals.
    time.sleep(random.uniform(0, 0.5))
    with Watch(hosts) as watch:
        watch.await_answers()
        if fault == "host dies":
            hosts.plug(node, False)
        elif fault == "drains":
            hosts.said("node", "drain", node, node=node)
        elif fault == "reloads":
            hosts.said("node", "reload", node=node)
        else:
            hosts.send(node, {"killed": signal.SIGKILL, "frozen": signal.SIGSTOP, "stops": signal.SIGTERM}[fault])
        for one in held if fault != "reloads" else ():
            hosts.await_move(one, node)
    assert not watch.doubled
    healing = 0
    if fault == "host dies":
        began = time.monotonic()
        hosts.plug(node, True)
        eventually(lambda: all(len(hosts.holders(one)) == 1 for one in ADDRESSES), "one holder", PATIENCE)
        healing = time.monotonic() - began
    elif fault == "frozen":
        hosts.send(node, signal.SIGCONT)
    elif fault == "drains":
        hosts.said("node", "undrain", node, node=node)
    elif fault == "reloads":
        assert watch.failures == 0 and hosts.settle(*gateways) == holders
    else:
        hosts.processes[node].wait(PATIENCE)
        hosts.start_node(node)
    return {one: watch.silence(one) for one in held}, healing


@pytest.fixture(scope="class", params=CLUSTERS)
def site(request, mesh_node, trials):
    with cluster(mesh_node, request.param) as (hosts, gateways):
        yield request.param, hosts, gateways


class TestNodes:
    @pytest.mark.parametrize("fault", BOUNDS)
    def test_silence(self, site, fault, trials, timed, capsys):
        name, hosts, gateways = site
        silences, healings = {address: [] for address in ADDRESSES}, []
        while wanting := [address for address in ADDRESSES if len(silences[address]) < trials]:
            found, healing = trial(hosts, gateways, fault, wanting[0])
            healings.append(healing)
            for address, silence in found.items():
                silences[address].append(silence)
        for address, seconds in silences.items():
            show(capsys, f"{name}, {fault}, {address}", seconds)
        if fault == "host dies":
            show(capsys, f"{name}, two holders after the link has healed", healings)
        if timed:
            assert max(healings) < 1
            assert BOUNDS[fault] is None or max(map(max, silences.values())) < BOUNDS[fault]


def test_one_holder_while_gossip_is_blocked_for_a_minute(mesh_node, trials):
    with cluster(mesh_node, "three nodes") as (hosts, gateways):
        address = ADDRESSES[0]
        holder = hosts.settle(*gateways)[address]
        with Watch(hosts) as watch, hosts.without_peers(holder):
            time.sleep(min(60, 3 * trials))
        assert (watch.doubled, watch.failures) == ([], 0)
        assert hosts.settle(*gateways)[address] == holder


@pytest.mark.parametrize("interval", [1, 0.1])
def test_keepalived_beside_it(mesh_node, trials, interval, timed, capsys):
    needs.skip_if(not timed and "needs --timed: it only measures keepalived")
    needs.programs("keepalived")

    def start(node):
        own, folder = hosts.hosts[node], pathlib.Path(hosts.directory)
        instances = [
            f"vrrp_instance door{family} {{\n version 3\n interface eth0\n virtual_router_id 7\n nopreempt\n advert_int {interval}\n"
            f" priority {100 + int(node[1:])}\n unicast_src_ip {own[family]}\n unicast_peer {{\n"
            + "".join(f"{peer[family]}\n" for peer in hosts.hosts.values() if peer != own)
            + f"}}\n virtual_ipaddress {{\n {address}\n }}\n}}\n" for family, address in enumerate(ADDRESSES)]
        (folder / f"{node}.conf").write_text("".join(instances))
        for stale in (f"{node}.pid", f"{node}.vrrp"):
            (folder / stale).unlink(missing_ok=True)
        files = ["-f", f"{folder}/{node}.conf", "-p", f"{folder}/{node}.pid", "-r", f"{folder}/{node}.vrrp"]
        hosts.spawn(node, [*hosts.prefix(node), "keepalived", "-nlPG", *files], start_new_session=True)
        hosts.spawn(f"server-{node}", [*hosts.prefix(node), sys.executable, "-c", SERVER], start_new_session=True)

    def strike(node, number):
        for name in (node, f"server-{node}"):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(hosts.processes[name].pid, number)

    with LinkHosts(mesh_node, 3) as hosts:
        for node in hosts.hosts:
            start(node)
        for fault, number in {"host dies": None, "killed": signal.SIGKILL, "frozen": signal.SIGSTOP, "stops": signal.SIGTERM}.items():
            silences, doubled = [], 0
            for index in range(min(trials, 4)):
                address = ADDRESSES[index % 2]
                node = eventually(lambda: all(len(hosts.holders(one)) == 1 and answers(one) for one in ADDRESSES) and hosts.holders(address),  # noqa: B023
                                  "one holder", PATIENCE)[0]
                time.sleep(interval * random.uniform(1, 2))
                with Watch(hosts) as watch:
                    watch.await_answers()
                    hosts.plug(node, False) if number is None else strike(node, number)
                    hosts.await_move(address, node)
                silences.append(watch.silence(address))
                doubled += bool(watch.doubled)
                strike(node, signal.SIGKILL)
                hosts.processes[node].wait()
                hosts.processes[f"server-{node}"].wait()
                for one in ADDRESSES:
                    hosts.on(node, "ip", "address", "delete", f"{one}/{128 if ':' in one else 32}", "dev", "eth0")
                hosts.plug(node, True)
                start(node)
            show(capsys, f"keepalived with adverts every {interval} s, {fault}, two holders in {doubled}", silences)
