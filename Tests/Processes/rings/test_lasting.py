"""Connections that do not end by themselves: through reloads, failovers of a primary, and restarts of the only instance."""

import concurrent.futures
import http.client
import json
import os
import pathlib
import resource
import signal
import socket
import sys
import time

import pytest
from guard_lab import ISTIO_PORT, gateway, login, password, routes, target, to, users
from lasting_lab import CHECK_PORT, DATABASE_PORT, LastingLab, RawServer, Session
from mesh import eventually
from objects import document
from process_costs import private_bytes, status_bytes
from replaceable import has_ended

pytestmark = pytest.mark.long
DENY = document("AuthorizationPolicy", "deny", {"selector": {"matchLabels": {"app": "pg"}}, "action": "DENY", "rules": [{}]})
ECHO = f"""
import asyncio, sys
async def echo(reader, writer):
    writer.write(b"n2")
    while data := await reader.read(100):
        writer.write(data)
async def serve():
    await (await asyncio.start_server(echo, sys.argv[1], {DATABASE_PORT})).serve_forever()
asyncio.run(serve())
"""
CHECKS = ["--service-check", f"db={CHECK_PORT}/primary", "--service-check", f"db-replicas={CHECK_PORT}/replica", "--end-connections"]


@pytest.fixture
def lab(mesh_node):
    with LastingLab(mesh_node) as lab:
        lab.open()
        yield lab


@pytest.fixture
def three(mesh_node):
    with LastingLab(mesh_node, nodes=3) as lab:
        lab.open()
        yield lab


def waiting(name, port, time, protocol):
    return document("Service", name, {"ports": [{"name": protocol, "port": port}]}, annotations={"mesh-node.io/wait-for-endpoint": time})


def test_the_oldest_process_is_listed_counted_and_follows_a_policy(lab):
    lab.run_database("n2")
    session = lab.session()
    oldest = {node: lab.reload(node) for node in ("n1", "n2")}
    for node in ("n1", "n2", "n1", "n2"):
        lab.reload(node)
    for node, pid in oldest.items():
        eventually(lambda: list(lab.old_processes(node)) == [pid] and lab.old_processes(node)[pid], "only the oldest stays", 60)
        assert f"process {pid} (version" in lab.command("check", node=node) and f"\n{pid} " in lab.command("status", node=node)
    assert session.works(bytes(5000))
    eventually(lambda: lab.metric("istio_tcp_received_bytes_total", "n2", reporter="destination") >= 5000, "the bytes are counted", 60)
    lab.apply(document("AuthorizationPolicy", "other", {"selector": {"matchLabels": {"app": "other"}}}))
    assert session.works() and not lab.json("top")["problems"]
    lab.apply(DENY)
    assert not session.works()
    eventually(lambda: all(map(has_ended, oldest.values())), "the old processes end", 60)


def test_idle_connections_outlast_five_reloads(mesh_node, request):
    """--whole opens 10,000, and prints what they and the old processes cost."""
    count = 10_000 if request.config.getoption("--whole") else 100
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with LastingLab(mesh_node) as lab:
        file = pathlib.Path(lab.cluster_file)
        file.write_text(json.dumps(json.loads(file.read_text()) | {"limits": {"connections": count + 500, "connectionsPerSource": count + 500}}))
        lab.open()
        lab.run("pg", DATABASE_PORT, [sys.executable, "-c", ECHO, lab.addresses["n2"]], "n2", ["--protocol", "tcp"])
        lab.session()
        empty = {node: private_bytes(lab.pid(node)) for node in lab.addresses}
        for _ in range(count):
            lab.session()
        print({node: f"{(private_bytes(lab.pid(node)) - before) / count / 1024:.1f} KiB for a connection" for node, before in empty.items()})
        for _ in range(5):
            for node in lab.addresses:
                lab.reload(node)
            lab.session()
        for node in lab.addresses:
            eventually(lambda: sum(map(bool, lab.old_processes(node).values())) == 5, "five old processes report", 60)
            print(node, [f"{private_bytes(pid) >> 20} + {status_bytes(pid, 'RssFile') >> 20} MiB mapped" for pid in lab.old_processes(node)])
        assert all(session.works() for session in lab.sessions)


def test_a_withdrawn_password_ends_a_websocket_of_an_old_process(lab):
    def switch(connection):
        connection.recv(1000)
        connection.sendall(b"HTTP/1.1 101 -\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n")
        while data := connection.recv(1000):
            connection.sendall(data)

    def upgrades():
        clients.append(socket.create_connection((lab.addresses["n1"], ISTIO_PORT), 120))
        clients[-1].sendall(f"GET / HTTP/1.1\r\nhost: a.test\r\nconnection: upgrade\r\nupgrade: websocket\r\n"
                            f"authorization: {password('boss')['authorization']}\r\n\r\n".encode())
        return b" 101 " in clients[-1].recv(1000)

    lab.servers.append(RawServer((lab.addresses["n1"], 9001), switch))
    lab.run("site", 9001, [], "n1", ["--service-port", "80", "--health-listening"])
    lab.apply(gateway("default/door", "*"), routes("default/a", ["a.test"], ["default/door"], to("site")),
              *login("default/staff", target("Gateway", "door"), "boss"))
    clients = []
    eventually(upgrades, "the WebSocket opens", 60)
    old = lab.reload("n1")
    lab.command("cluster", "rotate-join-secret")
    lab.apply(DENY)
    clients[-1].sendall(b"x")
    assert clients[-1].recv(1) == b"x"
    lab.apply(users("default/staff", "other"))
    eventually(lambda: has_ended(old), "the old process has lost its last connection", 60)


def test_an_old_process_ends_the_connections_of_a_forgotten_node(three):
    three.run_database("n2")
    three.session()
    old = three.reload("n2")
    # A frozen process closes nothing itself.
    os.kill(three.pid("n1"), signal.SIGSTOP)
    eventually(lambda: three.attempt("node", "forget", "n1", "--force", node="n3").returncode == 0, "n1 is forgotten", 120)
    eventually(lambda: has_ended(old), "the old process has lost its last connection", 60)


def test_a_drain_time_and_a_stop_end_all_earlier_processes(lab):
    lab.run_database("n2")
    sessions, old = [], []
    for _ in range(2):
        sessions.append(lab.session())
        old.append(lab.reload("n2"))
    eventually(lambda: list(lab.old_processes("n2")) == old, "both are listed", 60)
    assert "would cut no connection" in lab.command("node", "reload", "--dry-run", node="n2")
    said = lab.attempt("node", "reload", "--drain", "1s", node="n2")
    assert all(f"warning: process {pid} " in said.stderr for pid in old)
    eventually(lambda: all(map(has_ended, old)) and all(map(Session.has_ended, sessions)), "they end", 60)
    lab.session()
    last = lab.reload("n2")
    eventually(lambda: lab.old_processes("n2").get(last), "it has reported", 60)
    assert "default/pg-v1 keeps running without the node" in lab.attempt("stop", node="n2").stderr
    eventually(lambda: has_ended(last), "it ends with its node", 60)


def test_beyond_the_limit_the_oldest_process_ends_and_reload_says_so(lab):
    lab.run_database("n2")
    sessions, old = [], []
    for _ in range(16):
        sessions.append(lab.session())
        old.append(lab.reload("n2"))
    eventually(lambda: list(lab.old_processes("n2")) == old, "all are listed", 60)
    sessions.append(lab.session())
    said = lab.command("node", "reload", "--dry-run", node="n2")
    assert f"process {old[0]} " in said and f"process {old[1]} " not in said
    lab.reload("n2")
    eventually(lambda: has_ended(old[0]), "the oldest ends", 60)
    assert [session.works() for session in sessions] == [False] + [True] * 16


def test_a_failover_ends_only_the_connections_to_the_former_primary(three):
    lab = three
    for node in ("n2", "n3"):
        lab.run_database(node, *CHECKS)
    to_member, of_old_process, to_replica = lab.session("pg"), lab.session("db"), lab.session("db-replicas", "n3")
    for node in ("n1", "n2", "n3"):
        lab.reload(node)
    of_new_process = lab.session("db")
    assert all(session.works() for session in lab.sessions)
    assert {Session(lab.place("db")).server for _ in range(10)} == {"n2"}
    lab.primary = "n3"
    eventually(lambda: all(map(Session.has_ended, (of_old_process, of_new_process, to_replica))), "the connections end", 60)
    lab.session("db", "n3")
    lab.session("db-replicas", "n2")
    assert to_member.works()
    assert {Session(lab.place("db")).server for _ in range(10)} == {"n3"}


def test_a_primary_stays_while_only_its_agent_is_away(lab):
    lab.run_database("n2", "--health-port", str(CHECK_PORT), "--health-path", "/primary", *CHECKS)
    session = lab.session("db")
    eventually(lambda: "at port 8008) fails: answered with 503" in lab.command("describe", "service", "db-replicas"), "the reason is shown", 60)
    began = time.monotonic()
    lab.servers[-1].stop()
    eventually(session.has_ended, "the connection ends", 60)
    assert time.monotonic() - began >= 9


def test_connections_to_a_host_that_is_gone_end_when_its_node_stays_dead(three):
    three.run_database("n2", "--health-port", str(CHECK_PORT), "--health-path", "/primary", "--end-connections")
    session = three.session()
    began = time.monotonic()
    os.kill(three.pid("n2"), signal.SIGSTOP)
    session.socket.sendall(b"x")
    eventually(session.has_ended, "the connection ends", 90)
    assert time.monotonic() - began >= 10


def test_without_the_option_an_unhealthy_workload_keeps_its_connections(lab):
    lab.run_database("n2", "--health-port", str(CHECK_PORT), "--health-path", "/primary")
    session = lab.session()
    lab.primary = "n3"
    eventually(lambda: Session(lab.place("pg")).server == "", "it gets no new connection", 60)
    assert session.works()


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_requests_and_connections_wait_for_the_only_instance(lab, node):
    def answer(connection):
        while head := connection.recv(1000):
            done.append(head.split()[1])
            connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")

    def post(number):
        connection = http.client.HTTPConnection(*lab.place("web"), timeout=120)
        connection.request("POST", f"/{number}")
        return connection.getresponse().status

    done = []
    lab.apply(waiting("web", 80, "5m", "http"), waiting("pg", DATABASE_PORT, "5m", "tcp"))
    eventually(lambda: "client" in lab.command("workload", "list") and "healthy" in lab.log("client"), "the client has its ports", 60)
    with concurrent.futures.ThreadPoolExecutor(21) as pool:
        posts, session = [pool.submit(post, number) for number in range(20)], pool.submit(Session, lab.place("pg"))
        eventually(lambda: lab.json("status")["requests"]["active"] == 20, "the requests wait", 60)
        # It counts as healthy before it listens, so the first tries fail to connect.
        lab.run("web", 9001, [], node, ["--service-port", "80", "--health-exec", "true"])
        eventually(lambda: lab.metric("mesh_proxy_retries_total") >= 20, "the requests are tried", 60)
        lab.servers.append(RawServer((lab.addresses[node], 9001), answer))
        lab.run_database(node)
        assert [one.result() for one in posts] == [200] * 20 and session.result().server == node
    assert sorted(done) == sorted(b"/%d" % number for number in range(20))


@pytest.mark.parametrize("protocol", ["tcp", "http"])
def test_a_waiting_call_finds_the_endpoint_of_a_service_that_was_made_anew(lab, protocol):
    name, port = ("pg", DATABASE_PORT) if protocol == "tcp" else ("web", 80)
    service = waiting(name, port, "5m", protocol)
    lab.apply(service)
    eventually(lambda: "healthy" in lab.log("client"), "the ports are open", 120)
    with socket.create_connection(lab.place(name), 120) as call:
        call.sendall(b"GET / HTTP/1.1\r\nhost: web\r\n\r\n")
        eventually(lambda: lab.metric("mesh_proxy_connections"), "the call waits", 60)
        lab.delete(service)
        lab.apply(service)
        lab.run_database("n2")
        lab.run("web", CHECK_PORT, [], "n2", ["--service-port", "80"])
        assert call.recv(2) == (b"n2" if protocol == "tcp" else b"HT")


def test_the_wait_is_bounded_in_time_and_number_and_no_denial_waits(lab):
    def get():
        connection = http.client.HTTPConnection(*lab.place("web"), timeout=120)
        connection.request("GET", "/")
        return connection

    def one_waits():
        return lab.json("status")["requests"]["active"] == 1

    limit = document("DestinationRule", "web", {"host": "web", "trafficPolicy": {"connectionPool": {"http": {"http1MaxPendingRequests": 1}}}})
    assert "no time of at most 5m" in lab.apply(waiting("web", 80, "1h", "http"), check=False)
    lab.apply(waiting("web", 80, "1s", "http"), waiting("pg", DATABASE_PORT, "5m", "tcp"), limit)
    lab.run_database("n2")
    lab.session()
    began = time.monotonic()
    assert get().getresponse().status == 503 and time.monotonic() - began >= 0.9
    lab.apply(waiting("web", 80, "5m", "http"), DENY)
    for _ in range(2):
        first = get()
        eventually(one_waits, "the first waits", 60)
        assert get().getresponse().status == 503
        first.close()
        eventually(lambda: not one_waits(), "its place is free", 60)
    assert Session(lab.place("pg")).server == ""
