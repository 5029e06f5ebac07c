"""The figures of sites and guests, and their chaos: 80 ms round trip, 1 % loss each way, NAT, the same addresses on both sides.

Only --timed judges the figures, and runs at full length. --minutes sets the length of the chaos.
"""

import collections
import errno
import functools
import itertools
import os
import pathlib
import random
import re
import signal
import socket
import statistics
import subprocess
import time
from concurrent import futures

import pytest
from mesh import eventually, has_ended
from site_lab import BORDER_PORT, PORTS, STRICT, SiteLoad, allow, await_end, export, laboratory, shared
from site_network import inside, shell

pytestmark = [pytest.mark.clock, pytest.mark.long]
LIFE = 20


@pytest.fixture(scope="module")
def lab(mesh_node, own_host):
    with laboratory(mesh_node, loss=0.01, certificates={"workloadSeconds": LIFE, "nodeSeconds": LIFE}) as lab:
        lab.east, lab.west = east, west = lab.site("east", 3, listening=(1, 2)), lab.site("west", 3, dialling=(1, 2))
        for own in (east, west):
            own.start()
            own.apply(STRICT, export(own.name), export("reviews"))
            for service in (own.name, "reviews"):
                own.serve(service, "n3")
        west.command("site", "join", east.invite(west), timeout=120)
        lab.in_east, lab.in_west = east.client("n3"), west.client("n3")
        settle(lab)
        yield lab


def settle(lab):
    for near, far in ((lab.east, lab.west), (lab.west, lab.east)):
        near.await_borders(far, 2)
        near.await_import(far, far.name, 1)


@pytest.fixture
def report(timed):
    def report(what, value, goal, unit="s"):
        print(f"\n| {what} | {value:.2f} {unit} | at most {goal} {unit} |", flush=True)
        assert value <= goal or not timed

    return report


def seconds(action):
    began = time.monotonic()
    action()
    return time.monotonic() - began


def node_lines(*sites):
    return {(site.name, line) for site in sites for node in site.addresses
            for line in pathlib.Path(site.directory, f"{node}.log").read_text().splitlines() if not line.startswith("[")}


def stop(site, name):
    site.processes[name].terminate()
    site.processes[name].wait()


def test_a_request_takes_one_round_trip(lab, report):
    with inside(lab.west.host("n3")):
        line = statistics.median(seconds(lambda: socket.create_connection((lab.east.network.public(1), BORDER_PORT)).close()) for _ in range(30))
    for client, target in ((lab.in_east, "west"), (lab.in_west, "east")):
        with SiteLoad(client, shared(target), rate=10) as load:
            load.advance(150)
        report(f"a request to {target}, p50, beyond the round trip of {line * 1000:.1f} ms", (statistics.median(call.seconds for call in load.results) - line) * 1000, 5, "ms")


@pytest.mark.parametrize("ending", ["stopped", "killed"])
def test_all_local_workloads_stop(lab, ending):
    """A killed application takes the requests that it has accepted with it. As in Istio, only a route's retryOn repeats those."""
    def is_gone():
        with inside(lab.east.host("n3")), socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", PORTS["reviews"])) == errno.ECONNREFUSED

    try:
        with SiteLoad(lab.in_east, shared("reviews")) as load:
            if ending == "stopped":
                stop(lab.east, "run-reviews-n3")
            else:
                began = time.monotonic()
                lab.east.kill("run-reviews-n3")
                eventually(is_gone, "the application has ended", 60)
                load.may_be_reset = (began, time.monotonic())
            load.advance(100)
        assert lab.in_east.place(shared("reviews")) == "west"
    finally:
        lab.east.serve("reviews", "n3")


@pytest.mark.parametrize("fault", ["is killed", "loses its line"])
def test_one_of_two_borders_fails(lab, fault, report):
    with SiteLoad(lab.in_east, shared("west"), 25) as there, SiteLoad(lab.in_west, shared("east"), 25) as back:
        for site, number in [(lab.east, 1), (lab.east, 2)] + [(lab.west, 1), (lab.west, 2)] * (fault == "is killed"):
            site.kill(f"n{number}") if fault == "is killed" else site.network.cut_addresses.add(number)
            time.sleep(6)
            site.restart(f"n{number}") if fault == "is killed" else site.network.cut_addresses.clear()
            settle(lab)
    report(f"one of two borders {fault}: the slowest of {len(there.results + back.results)} GETs", max(there.slowest, back.slowest), 4)


@pytest.mark.parametrize("border", [1, 2])
def test_a_slow_call_leaves_a_silent_border_after_the_ways_have_changed(lab, border, report):
    """The change retires the call's connection, and the later news of the borders has to reach it all the same."""
    application = int(subprocess.check_output(["pgrep", "-P", str(lab.west.processes["run-west-n3"].pid)]))
    lab.in_east.reaches(shared("west"), "west")
    with futures.ThreadPoolExecutor() as pool:
        os.kill(application, signal.SIGSTOP)
        try:
            call = pool.submit(lab.in_east.place, shared("west"))
            lab.west.kill("n1")
            lab.west.restart("n1")
            settle(lab)
            time.sleep(1.3)
            lab.east.network.cut_addresses.add(border)
        finally:
            os.kill(application, signal.SIGCONT)
        took = seconds(call.result)
    lab.east.network.cut_addresses.clear()
    settle(lab)
    assert call.result() == "west"
    report(f"a slow GET is answered after n{border} has lost its line", took, 4)


@pytest.mark.parametrize("change", ["stopped", "reloaded"])
def test_no_post_fails_while_each_border_is_replaced(lab, change, timed):
    """At this rate a call begins within each step of the change. A border with a workload keeps its mesh port open for longer."""
    turns = 5 if timed else 1
    borders = list(itertools.product((lab.east, lab.west), ("n1", "n2")))
    for site, node in borders:
        site.serve(change, node)
    with SiteLoad(lab.in_east, shared("west"), 200, b"once") as there, SiteLoad(lab.in_west, shared("east"), 200, b"once") as back:
        for site, node in borders * turns:
            pid = site.pid(node)
            os.kill(pid, signal.SIGTERM) if change == "stopped" else site.command("node", "reload", node=node, timeout=120)
            eventually(functools.partial(has_ended, pid), f"{node} ends", 60)
            if change == "stopped":
                site.restart(node)
            settle(lab)
    print(f"\n| each border is {change} {turns} times | none of {len(there.results + back.results)} POSTs fails | none |", flush=True)


def test_a_cut_of_three_certificate_lives(lab, report):
    with SiteLoad(lab.in_east, shared("reviews"), 5), SiteLoad(lab.in_west, shared("reviews"), 5):
        lab.west.network.is_cut, end = True, time.monotonic() + 3 * LIFE
        for site in (lab.east, lab.west):
            for node in ("n1", "n2"):
                site.kill(node)
                site.restart(node)
        time.sleep(max(0, end - time.monotonic()))
        for site, client in ((lab.east, lab.in_east), (lab.west, lab.in_west)):
            site.serve(f"new-{site.name}", "n2")
            site.apply(export(f"new-{site.name}"))
            client.reaches(f"new-{site.name}", site.name)
        lab.west.network.is_cut = False
        report("calls cross both ways after the cut", lab.in_east.reaches(shared("new-west"), "west") + lab.in_west.reaches(shared("new-east"), "east"), 10)
    settle(lab)


def test_a_guest_moves_and_sleeps(lab, report):
    east, anna = lab.east, lab.site("anna")
    anna.start_with(east.invite(anna, "--guest"))
    anna.await_import(east, "east", 1)
    stop(anna, "n1")
    with anna.editing() as file:
        file["certificates"] = {"workloadSeconds": LIFE, "nodeSeconds": LIFE}
    anna.restart("n1")
    east.apply(allow("east", {"trustDomains": ["anna.guest.east.example", "west.example"]}))
    laptop = anna.client()
    laptop.reaches("east", "east")
    before = east.json("status")["consensus"]
    anna.network.move()
    report("a guest's calls work after it has moved", laptop.reaches("east", "east"), 5)
    anna.network.is_cut = True
    anna.processes["n1"].send_signal(signal.SIGSTOP)
    time.sleep(3 * LIFE)
    anna.network.is_cut = False
    anna.processes["n1"].send_signal(signal.SIGCONT)
    report("a guest's calls work after three certificate lives of sleep", laptop.reaches("east", "east"), 5)
    assert east.json("status")["consensus"] == before
    stop(anna, "n1")


def test_rest(lab, report, timed):
    """Meanwhile both routers forget a connection after 30 idle seconds."""
    for site in (lab.east, lab.west):
        shell(site.name, "echo 30 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established")
    streams = [lab.in_east.tunnel(shared("west")), lab.in_west.tunnel(shared("east"))]
    lines, count = node_lines(lab.east, lab.west), lab.west.network.byte_count
    time.sleep(rest := 600 if timed else 45)
    assert not [line for _, line in node_lines(lab.east, lab.west) - lines if re.search("suspect|Raft leader|site .* connected", line)]
    report("IP packets at rest between two borders and two, both ways together", (lab.west.network.byte_count - count) / rest, 1000, "B/s")
    for stream in streams:
        with stream:
            stream.sendall(b"!")
            assert stream.recv(1) == b"!"


def test_chaos(lab, request):
    """Calls within a site never fail. Those between sites fail only around a cut of the whole line, and a forbidden one never passes."""
    seed, end = request.config.getoption("--seed"), time.monotonic() + 60 * (request.config.getoption("--minutes") or 1)
    chance, cuts, done, stranger = random.Random(seed), [], collections.Counter(), lab.west.client("n3", "stranger")
    lab.east.apply(allow("east", {"principals": ["west.example/ns/default/sa/client"]}))
    print(f"seed {seed}", flush=True)

    def ending(number):
        def fault(site, node):
            os.kill(pid := site.pid(node), number)
            time.sleep(chance.uniform(1, 8))
            if number == signal.SIGSTOP:
                return os.kill(pid, signal.SIGCONT)
            eventually(lambda: has_ended(pid), f"{node} ends", 60)
            return site.restart(node)

        return fault

    def cut_border(_site, node):
        lab.east.network.cut_addresses.add(int(node[1:]))
        time.sleep(chance.uniform(1, 10))
        lab.east.network.cut_addresses.clear()

    def cut(*_):
        began, lab.west.network.is_cut = time.monotonic(), True
        time.sleep(chance.choice([1, 2, 5, 10, 2 * LIFE]))
        lab.west.network.is_cut = False
        cuts.append((began, time.monotonic() + 10))

    def replace_workload(site, _node):
        stop(site, "run-reviews-n3")
        time.sleep(2)
        site.serve("reviews", "n3")

    faults = {"kill": ending(signal.SIGKILL), "stop": ending(signal.SIGTERM), "freeze": ending(signal.SIGSTOP), "cut a border": cut_border, "cut": cut,
              "reload": lambda site, node: site.command("node", "reload", node=node, timeout=120), "replace a workload": replace_workload,
              "rotate": lambda site, node: site.command("cluster", "rotate-join-secret", node=node, timeout=120)}
    crossing = [SiteLoad(lab.in_east, shared("west"), 10).__enter__(), SiteLoad(lab.in_west, shared("east"), 10).__enter__()]
    forbidden = SiteLoad(stranger, shared("east"), 2).__enter__()
    try:
        with SiteLoad(lab.in_east, shared("reviews"), 5) as first, SiteLoad(lab.in_west, shared("reviews"), 5) as second:
            while time.monotonic() < end:
                name, site, node = chance.choice(sorted(faults)), chance.choice([lab.east, lab.west]), chance.choice(["n1", "n2"])
                failed = sum(call.status != 200 for load in (*crossing, first, second) for call in load.results)
                print(f"{time.monotonic():.1f} {failed} calls have failed; {name}: {site.name} {node}", flush=True)
                faults[name](site, node)
                done[name] += 1
                time.sleep(4)
                settle(lab)
    finally:
        for load in (*crossing, forbidden):
            load.stop()
    calls = [call for load in crossing for call in load.results if not any(call.began < over and call.began + call.seconds > began for began, over in cuts)]
    print(f"{dict(done)}; {len(first.results + second.results)} calls with failover; {len(calls)} between the sites outside cuts, "
          f"the slowest {max(call.seconds for call in calls):.1f} s; {len(forbidden.results)} forbidden ones")
    assert not [call for call in calls if call.status != 200]
    assert not [call for call in forbidden.results if call.status == 200]


def test_removal(lab, report):
    streams = [lab.in_east.tunnel(shared("west")), lab.in_west.tunnel(shared("east"))]
    report("open streams end after `site remove`", seconds(lambda: (lab.east.command("site", "remove", "west"), *map(await_end, streams))), 2)
