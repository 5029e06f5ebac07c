"""Small calls beside a download on a slow line, open streams through pauses and promotions, and the names of one site's part of a service.

Only --timed judges the figures. Without it, a case asks only that small calls overtake what the buffers could hold.
"""

import contextlib
import http.client
import json
import select
import signal
import socket
import statistics
import subprocess
import threading
import time
from concurrent import futures

import needs
import pytest
from mesh import eventually
from objects import document
from site_lab import PORTS, SiteLoad, await_end, export, laboratory, shared
from site_network import inside, shell

pytestmark = [pytest.mark.clock, pytest.mark.long]
SLOW = 250_000


@pytest.fixture(scope="module")
def lab(mesh_node, own_host):
    with laboratory(mesh_node) as lab:
        lab.east, lab.west = east, west = lab.site("east", 2, listening=(1,)), lab.site("west", 2, dialling=(1,))
        for site, services in ((east, ("files", "notes", "db")), (west, ("db",))):
            site.start()
            for service in services:
                site.serve(service, "n2")
                site.apply(export(service))
        west.command("site", "join", east.invite(west), timeout=120)
        for service in ("files", "notes", "db"):
            west.await_import(east, service, 1)
        east.network.forward(2, PORTS["files"])
        lab.client = west.client("n2")
        yield lab


class Way:
    """Calls on kept connections: through a client's proxy, or without the mesh."""

    def __init__(self, connect, host):
        self.connect, self.host = connect, host

    def open(self):
        connection = http.client.HTTPConnection(self.host)
        connection.sock = self.connect()
        return contextlib.closing(connection)

    def get(self, connection, path):
        connection.request("GET", path if self.host == "direct" else f"http://{self.host}{path}")
        response = connection.getresponse()
        assert response.status == 200
        return response

    def seconds(self, connection, path="/"):
        began = time.monotonic()
        self.get(connection, path).read()
        return time.monotonic() - began


def direct(namespace, address):
    def connect():
        with inside(namespace):
            return socket.create_connection((address, PORTS["files"]), 120)

    return Way(connect, "direct")


def beside_a_download(bulk, *ways, timed=False):
    """For each way the median time of a small call, and the median bytes of the download that came while one was under way.

    With `timed`, the calls go on for half a minute. In its first ten seconds, BBR keeps a quarter to a half of the queue by chance.
    """
    received, is_over = [0], threading.Event()

    def download():
        with bulk.open() as connection:
            response = bulk.get(connection, "/bytes/100000000")
            while not is_over.is_set():
                received[0] += len(response.read1(65536))

    with contextlib.ExitStack() as stack, futures.ThreadPoolExecutor() as pool:
        connections = [stack.enter_context(way.open()) for way in ways]
        for way, connection in zip(ways, connections):
            way.seconds(connection)
        running = pool.submit(download)
        try:
            eventually(lambda: received[0] > 3 * SLOW or running.done(), "the download is under way", 120)
            results = []
            for way, connection in zip(ways, connections):
                calls, end = [], time.monotonic() + 30 * timed
                while len(calls) < 25 or time.monotonic() < end:
                    calls.append((received[0], way.seconds(connection), received[0]))
                    time.sleep(0.07)
                results.append((statistics.median(call[1] for call in calls), statistics.median(call[2] - call[0] for call in calls)))
        finally:
            is_over.set()
        running.result()
        return results


def judge(timed, what, plain, results):
    print(f"\n| {what} | {' and '.join(f'{seconds:.2f} s' for seconds, _ in results)} | {plain:.2f} s without the mesh |", flush=True)
    assert all(seconds <= 2 * plain or not timed for seconds, _ in results)
    assert all(passed < SLOW for _, passed in results), results


def test_small_calls_overtake_a_download_between_sites(lab, timed):
    plain, files = direct(lab.west.host("n2"), lab.east.network.public(2)), Way(lab.client.connect, shared("files"))
    lab.west.network.rate = SLOW
    try:
        [(seconds, _)] = beside_a_download(plain, plain, timed=timed)
        results = beside_a_download(files, files, Way(lab.client.connect, shared("notes")), timed=timed)
        judge(timed, "the same and another service at 2 Mbit/s", seconds, results)
    finally:
        lab.west.network.rate = None


def test_small_calls_overtake_a_download_between_two_nodes(lab, timed):
    needs.programs("tc")
    plain, files = direct(lab.east.host("n1"), lab.east.addresses["n2"]), Way(lab.east.client("n1").connect, "files")
    shell("east", f"tc qdisc add dev h1 root tbf rate {SLOW}bps burst 4000 latency 100ms")
    try:
        [(seconds, _)] = beside_a_download(plain, plain, timed=timed)
        judge(timed, "within a site at 2 Mbit/s", seconds, beside_a_download(files, files, timed=timed))
    finally:
        shell("east", "tc qdisc del dev h1 root")


def test_an_open_connection_carries_on_where_further_ones_are_refused(lab):
    needs.programs("tc", "nft")
    east, near = lab.east, lab.east.host("n1")
    notes, far = Way(east.client("n1", "reader").connect, "notes"), f"ip daddr {east.addresses['n2']} tcp dport 15008"

    def run(command):
        with inside(near):
            return subprocess.run(command, shell=True, check=True, capture_output=True, text=True).stdout

    with notes.open() as connection:
        notes.seconds(connection)
    run(f"nft 'add table inet wall; add chain inet wall out {{ type filter hook output priority 0; }}; "
        f"add rule inet wall out {far} tcp flags syn counter reject with tcp reset'")
    shell("east", f"tc qdisc add dev h1 root tbf rate {SLOW}bps burst 4000 latency 100ms")
    try:
        beside_a_download(notes, notes, notes)
        assert "packets 0 " not in run("nft list table inet wall")
        # Another identity needs a connection of its own, so the node must not count as reached.
        with Way(east.client("n1", "newcomer").connect, "notes").open() as connection:
            connection.request("GET", "http://notes/")
            assert connection.getresponse().status == 503
        assert "unreachable" in east.command("services")
        with notes.open() as connection:
            notes.seconds(connection)
    finally:
        shell("east", "tc qdisc del dev h1 root")
        run("nft delete table inet wall")
    eventually(lambda: "unreachable" not in east.command("services"), "a probe brings the node back")


def test_a_download_on_a_fast_line(lab, timed):
    files, count = Way(lab.client.connect, shared("files")), 40_000_000 if timed else 4_000_000
    with files.open() as connection:
        times = [files.seconds(connection, f"/bytes/{count}") for _ in range(4)]
    print(f"\n| {count // 1_000_000} MB at 80 ms | {', '.join(f'{seconds:.2f} s' for seconds in times)} |", flush=True)
    body = bytes(range(256)) * 8000
    assert lab.client.call(shared("files"), body) == (200, body)


def test_a_sites_part_of_a_service_has_a_name(lab):
    assert [lab.client.place(f"{prefix}{shared('db')}") for prefix in ("", "west.", "east.", "north.")] == ["west", "west", "east", 503]
    route = document("VirtualService", "files", {"hosts": ["files"], "http": [{"route": [{"destination": {"host": "files", "subset": "v1"}}]}]})
    rule = document("DestinationRule", "files", {"host": "files", "subsets": [{"name": "v1", "labels": {"version": "v1"}}]})
    assert "MESH0072" in lab.east.command("apply", "--dry-run", "-f", "-", stdin=f"{json.dumps(rule)}\n---\n{json.dumps(route)}")
    part = document("VirtualService", "part", {"hosts": [f"east.{shared('db')}"], "http": [{"route": [{"destination": {"host": f"east.{shared('db')}"}}]}]})
    assert "would be tried on n2" in lab.west.apply(part, options=("--trial", "1m", "--dry-run"))
    assert "callers of other sites get only the old version" in lab.east.command("rollout", "start", "notes", "--to", "v2")


def test_open_streams_outlast_a_silent_minute(lab):
    idle, busy = lab.client.tunnel(shared("files")), lab.client.tunnel(shared("notes"))
    assert lab.client.place(shared("files")) == "east"
    with idle, busy, futures.ThreadPoolExecutor() as pool:
        lab.west.network.is_cut, end = True, time.monotonic() + 60
        try:
            busy.sendall(b"?")
            posted = pool.submit(lab.client.call, shared("files"), b"once")
            assert lab.client.place(shared("files")) == 503, "a call that can be sent again does not wait"
            time.sleep(max(0, end - time.monotonic()))
        finally:
            lab.west.network.is_cut = False
        idle.sendall(b"!")
        assert (busy.recv(1), idle.recv(1)) == (b"?", b"!")
        # On a slow machine it may have begun after the site was known to be silent.
        assert posted.result() == (200, b"once") or posted.result() == (503, b"no healthy upstream")
    lab.client.reaches(shared("files"), "east")


def test_open_streams_outlast_a_silent_mesh_port_of_a_node_that_gossips(lab):
    needs.programs("nft")

    def nft(words):
        with inside(lab.east.host("n2")):
            subprocess.run(["nft", words], check=True)

    with lab.client.tunnel(shared("files")) as stream:
        nft("add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in tcp dport 15008 drop")
        try:
            stream.sendall(b"?")
            # Twice the time after which a border gives up a connection that is not open yet.
            assert select.select([stream], [], [], 6)[0] == [], "the stream has ended"
        finally:
            nft("delete table inet wall")
        assert stream.recv(1) == b"?"
    lab.client.reaches(shared("files"), "east")


@pytest.mark.parametrize("node", ["n1", "n2"])
@pytest.mark.parametrize("name", ["east", "west"])
def test_open_streams_outlast_a_node_that_is_taken_for_dead(lab, name, node):
    site, other = getattr(lab, name), "n2" if node == "n1" else "n1"

    def is_missed():
        return {member["name"]: member["state"] for member in site.json("members", node=other)}[node] == "dead"

    with lab.client.tunnel(shared("files")) as stream:
        site.processes[node].send_signal(signal.SIGSTOP)
        try:
            eventually(is_missed, f"{other} misses {node}", 60)
            stream.sendall(b"?")
        finally:
            site.processes[node].send_signal(signal.SIGCONT)
        assert stream.recv(1) == b"?"
    lab.west.await_import(lab.east, "files", 1)
    lab.client.reaches(shared("files"), "east")


def test_a_promotion_cuts_no_call_of_another_site(lab):
    east = lab.east
    east.serve("shop", "n2", ("--version", "v1"))
    east.apply(export("shop"))
    lab.client.reaches(shared("shop"), "east")
    east.command("rollout", "start", "shop", "--to", "v2")
    stream = lab.client.tunnel(shared("shop"))
    with SiteLoad(lab.client, shared("shop"), 50, b"once"):
        east.serve("shop", "n1", ("--version", "v2"))
        east.command("rollout", "promote", "shop")
        eventually(lambda: b'"east/n1"' in lab.client.call(shared("shop"))[1], "west calls the new version", 60)
    stream.sendall(b"?")
    assert stream.recv(1) == b"?"
    east.command("delete", "serviceexport", "shop")
    await_end(stream)


def test_a_restored_site_keeps_its_name(lab):
    east, west = lab.east, lab.west
    east.command("cluster", "backup", backup := f"{east.directory}/backup")
    for name in list(east.processes):
        east.kill(name)
    with east.editing() as file:
        file.update(cluster="east-2", dataDirectory="restored/{node}", nodes=file["nodes"][:1])
    del east.addresses["n2"]
    east.command("cluster", "restore", backup)
    east.restart("n1")
    east.serve("db", "n1")
    east.command("site", "remove", "west")
    west.command("site", "remove", "east")
    west.command("site", "join", east.invite(west), timeout=120)
    lab.client.reaches(f"east.{shared('db')}", "east")
