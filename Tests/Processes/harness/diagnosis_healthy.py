"""Healthy situations that resemble faults. Each sets its scene, yields for the calm time, and plays to its end.

They share a mesh, and a problem counts against the scene whose service it names. So no service is named by a word that `top` uses.
"""

from __future__ import annotations

import collections
import contextlib
import http.client
import socket
import struct
import sys
import time
from collections.abc import Callable

from diagnosis_lab import OUTSIDE, Scene, Steps, Workload, service
from diagnosis_traffic import CLOSED, GAVE_UP, answers, outcome, query, share, takes, until
from fault_lab import route
from objects import GATEWAY

SITUATIONS: dict[str, Callable[[Scene], Steps]] = {}
# Opens its port late and closes it early.
JOB: str = """
import socket, time
time.sleep(3)
with socket.create_server(("", 9100)):
    time.sleep(5)
time.sleep(3)
"""


def situation(steps: Callable[[Scene], Steps]) -> None:
    SITUATIONS[steps.__name__] = steps


@situation
def clients_leave_event_streams(scene: Scene) -> Steps:
    def send_events(connection: socket.socket) -> None:
        if connection.recv(65536):
            connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n")
            while True:
                connection.sendall(b"9\r\ndata: 1\n\n\r\n")
                time.sleep(2)

    def read_four_events() -> int:
        with contextlib.closing(http.client.HTTPConnection(*web.proxy, timeout=60)) as connection:
            connection.request("GET", "http://ticker/")
            response = connection.getresponse()
            return response.status if response.read(4 * 9).count(b"data") == 4 else CLOSED

    scene.app("ticker").takes_over = send_events
    web = scene.caller()
    calls = scene.repeat(read_four_events, rate=1)
    yield
    calls.go_on(45)
    calls.assert_only(200)


@situation
def many_callers_get_401(scene: Scene) -> Steps:
    scene.app("signin", "n3").manner = answers(401, 30)
    calls = scene.calls("signin")
    yield
    calls.go_on(45)
    calls.assert_only(200, 401)


@situation
def crawler_visits_a_gateway(scene: Scene) -> Steps:
    scene.app("blog").manner = lambda path: 200 if path == "/posts" else 404
    scene.objects += [GATEWAY, route({"match": [{"uri": {"prefix": "/posts"}}], "route": [{"destination": {"host": "blog"}}]})]
    users = scene.repeat(lambda: scene.lab.through_gateway("/posts"), host=OUTSIDE)
    yield
    for path in "/posts/.env", "/wp-admin":
        scene.begin(scene.repeat(lambda path=path: scene.lab.through_gateway(path), host=OUTSIDE))
    users.go_on(45)
    users.assert_only(200)


@situation
def one_way_connections_begin_to_linger(scene: Scene) -> Steps:
    def ship() -> int:
        with connect() as connection:
            connection.sendall(b"a line\n")
            time.sleep(linger)
        return 200

    linger = 0
    scene.database("syslog").takes_over = lambda connection: (connection.makefile("rb").read(), connection.shutdown(socket.SHUT_RDWR))
    connect = scene.connector("syslog")
    calls = scene.repeat(ship)
    yield
    linger = 1
    calls.go_on(45)
    calls.assert_only(200)


@situation
def scale_to_zero(scene: Scene) -> Steps:
    scene.replicas("thumbs", 2)
    scene.app("gallery")
    calls = scene.calls("thumbs")
    others = scene.calls("gallery", rate=1)
    yield
    calls.ended.set()
    others.go_on(5)
    until(lambda: len(calls.results) == calls.begun, "the last call has ended")
    scene.lab.stop("thumbs-1")
    scene.lab.stop("thumbs-2")
    others.go_on(45)
    calls.assert_only(200)


@situation
def calls_wait_for_a_restart(scene: Scene) -> Steps:
    scene.app("bookings", "n3")
    scene.objects.append(service("bookings", "bookings", annotations={"mesh-node.io/wait-for-endpoint": "60s"}))
    calls = scene.calls("bookings")
    yield
    scene.lab.stop("bookings")
    calls.go_on(14)
    scene.workloads["bookings"].start()
    calls.expect(1, 200, slower_than=10)
    calls.go_on(30)
    calls.assert_only(200)


@situation
def reports_take_15_seconds(scene: Scene) -> Steps:
    scene.app("quarterly").manner = takes(15)
    calls = scene.calls("quarterly", rate=1)
    yield
    calls.expect(40, 200, slower_than=15)
    calls.assert_only(200)


@situation
def tcp_probes_end_with_a_reset(scene: Scene) -> Steps:
    def probe() -> int:
        with connect() as connection:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            return query(connection) if is_asking() else 200

    scene.database("redis", "n3")
    connect = scene.connector("redis")
    is_asking = share(50)
    calls = scene.repeat(probe)
    yield
    calls.go_on(45)
    calls.assert_only(200)


@situation
def long_polls_are_left_early(scene: Scene) -> Steps:
    scene.app("inbox").manner = takes(25)
    web = scene.caller()
    is_left = share(15)
    calls = scene.repeat(lambda: web.get("inbox", timeout=8 if is_left() else 60))
    yield
    calls.go_on(35)
    calls.assert_only(200, GAVE_UP)


@situation
def searches_are_cancelled(scene: Scene) -> Steps:
    scene.app("typeahead", "n3").manner = takes(0.9)
    web = scene.caller()
    is_cancelled = share(30)
    calls = scene.repeat(lambda: web.get("typeahead", timeout=0.6 if is_cancelled() else 60), rate=3)
    yield
    calls.go_on(45)
    calls.assert_only(200, GAVE_UP)


@situation
def short_job_has_a_port(scene: Scene) -> Steps:
    scene.app("warehouse", "n3")
    scene.services.add("nightly")
    calls = scene.calls("warehouse", rate=1)
    job = Workload(scene.lab, "nightly", "n2", ("--service", "nightly", "--port", "9100"))
    yield
    for _ in range(2):
        process = scene.lab.spawn(job.name, [*job.line, "--", sys.executable, "-c", JOB])
        until(lambda: process.poll() is not None, "the job has ended")
        assert process.returncode == 0
        calls.go_on(12)
    calls.assert_only(200)


@situation
def primary_of_a_database_changes(scene: Scene) -> Steps:
    def write() -> int:
        try:
            connection = pool.pop()
        except IndexError:
            connection = scene.lab.at_end.enter_context(connect())
        status = outcome(lambda: query(connection))
        if status == 200:
            pool.append(connection)
        return status

    pool: collections.deque[socket.socket] = collections.deque()
    agents = {node: scene.server("agent", node) for node in ("n2", "n3")}
    agents["n3"].health = answers(503)
    for node, agent in agents.items():
        scene.database(f"pg-{node}", node, "--service-check", f"maindb={agent.port}/health", "--end-connections", of="pg")
    scene.services.add("maindb")
    connect = scene.connector("maindb")
    calls = scene.repeat(write)
    yield
    before = list(scene.problems)
    agents["n2"].health = answers(503)
    calls.expect(5, CLOSED)
    agents["n3"].health = answers(200)
    calls.expect(30 * calls.rate, 200)
    # Writes did fail during the change, so `top` may have had an error until now, and may still warn.
    scene.problems.clear()
    scene.looks.clear()
    scene.may_warn = True
    calls.results.clear()
    calls.go_on(20)
    scene.problems = before + [problem for problem in scene.problems if problem["level"] == "error"]
    calls.assert_only(200)
