"""Faults whose place is not obvious. Each sets its scene, yields for the calm time, breaks something, and waits until that has its effect."""

from __future__ import annotations

import dataclasses
import errno
import http.client
import itertools
import re
import socket
import time
from collections.abc import Callable

from diagnosis_lab import CHECKED, DATABASE_PORT, OUTSIDE, Authority, Scene, Steps, Workload, service
from diagnosis_postgresql import PostgreSQL
from diagnosis_traffic import CLOSED, GAVE_UP, UNTRUSTED, Calls, answers, hangs, outcome, query, share, takes, until
from fault_lab import TO_APP, route
from objects import GATEWAY, GATEWAY_PORT, document
from site_network import inside, shell

BLAMES_APPLICATION: str = "(repair|start) the application|start a workload"
BLAMES_ABSENCE: str = "start the application|start a workload|cannot reach|[Tt]he network"
LINK: str = "n1 cannot reach n3|network from n1 to n3"
NO_ANSWER: str = "g[ai]ven? up|no response|no answer|not answer|answers none|is slow"


@dataclasses.dataclass(frozen=True)
class Fault:
    steps: Callable[[Scene], Steps]
    # The first line of `top` has all of these patterns, and not the wrong one.
    right: tuple[str, ...]
    wrong: str
    # Patterns for the first line together with its consequences.
    below: tuple[str, ...]
    # Patterns for the problems that follow the first one, with no claim that they result from it.
    then: tuple[str, ...]
    # The service that `top` is asked about. A fault without one has a mesh of its own, with so many nodes.
    entry: str | None
    nodes: int

    def objections(self, top: str) -> list[str]:
        line, *rest = top.split("\n")
        problem = "\n".join([line, *itertools.takewhile(lambda one: one.startswith("  "), rest)])
        later = "\n".join(one for one in rest if re.match("error: |warning: ", one))
        return [
            *(f"the first line lacks /{one}/" for one in ("^(error|warning): ", *self.right) if not re.search(one, line)),
            *(f"the first line says '{found[0]}'" for found in re.finditer(self.wrong, line)),
            *(f"the first problem lacks /{one}/" for one in self.below if not re.search(one, problem)),
            *(f"the later problems lack /{one}/" for one in self.then if not re.search(one, later)),
        ]


FAULTS: dict[str, Fault] = {}


def fault(*right: str, wrong: str = BLAMES_ABSENCE, below: tuple[str, ...] = (), then: tuple[str, ...] = (),
          entry: str | None = None, nodes: int = 3) -> Callable:
    def add(steps: Callable[[Scene], Steps]) -> None:
        FAULTS[steps.__name__] = Fault(steps, right, wrong, below, then, entry, nodes)

    return add


def retry(scene: Scene, host: str, count: int) -> None:
    scene.route(host, retries={"attempts": count, "retryOn": "5xx"})
    # The default budget counts retries that are under way at once, and so depends on the machine's speed.
    scene.add("DestinationRule", host, host=host, trafficPolicy={"connectionPool": {"http": {"maxRetries": 1000}}})


def visitors(scene: Scene) -> Calls:
    scene.app("app")
    scene.objects += [GATEWAY, route(TO_APP)]
    return scene.repeat(lambda: scene.lab.through_gateway(timeout=5), host=OUTSIDE)


# One service


@fault("^error: quota fails", "429", entry="quota")
def only_429(scene: Scene) -> Steps:
    app = scene.app("quota")
    calls = scene.calls("quota")
    yield
    app.manner = answers(429)
    calls.expect(20, 429)


@fault("^error: pages fails", "404", entry="pages")
def only_404(scene: Scene) -> Steps:
    app = scene.app("pages", "n3")
    calls = scene.calls("pages")
    yield
    app.manner = answers(404)
    calls.expect(20, 404)


@fault("uploads", NO_ANSWER, entry="uploads")
def upload_is_never_read(scene: Scene) -> Steps:
    def upload() -> int:
        with socket.create_connection(caller.proxy, 4) as connection:
            connection.sendall(b"PUT http://uploads/ HTTP/1.1\r\nhost: uploads\r\ncontent-length: 32000000\r\n\r\n" + bytes(32_000_000))
            return int(connection.recv(12)[9:])

    app = scene.app("uploads")
    caller = scene.caller()
    yield
    app.takes_over = lambda connection: scene.lab.ended.wait()
    calls = scene.repeat(lambda: outcome(upload), rate=0.5)
    scene.begin(calls)
    calls.expect(10, GAVE_UP)
    calls.ended.set()


@fault("^error: db fails .*connections", "without an answer", wrong=f"{BLAMES_ABSENCE}|idleTimeout|requests", entry="db")
def database_closes_without_a_byte(scene: Scene) -> Steps:
    def call() -> int:
        with connect() as connection:
            return query(connection)

    database = scene.database("db")
    connect = scene.connector("db")
    calls = scene.repeat(call)
    yield
    database.takes_over = lambda connection: (connection.recv(1024), connection.shutdown(socket.SHUT_RDWR))
    calls.expect(20, CLOSED)


@fault(r"^\w+: mailer\b", f"{NO_ANSWER}|connect|health", wrong="cannot reach|[Tt]he network|answer(s with|ed) 50", entry="mailer")
def application_stops_accepting(scene: Scene) -> Steps:
    app = scene.app("mailer", "n3")
    calls = scene.calls("mailer", timeout=10)
    yield
    app.shutdown()
    app.hang_up()
    calls.expect(20, GAVE_UP, 503)


@fault(r"^\w+: invoices fails", "500", entry="invoices")
def rarely_called_service_fails(scene: Scene) -> Steps:
    app = scene.app("invoices")
    calls = scene.calls("invoices", rate=1 / 20)
    yield
    app.manner = answers(500)
    calls.expect(3, 500)


@fault("^error: catalog", "health", wrong="cannot reach|[Tt]he network|selector", entry="catalog")
def health_path_answers_404(scene: Scene) -> Steps:
    app = scene.app("catalog", "n3", *CHECKED)
    calls = scene.calls("catalog")
    yield
    app.health = answers(404)
    calls.expect(20, 503)


@fault("^error: wallet fails", "without an answer|reset|TLS|not valid HTTP", wrong=f"{BLAMES_ABSENCE}|answer(s with|ed) 50", entry="wallet")
def tls_on_a_plain_port(scene: Scene) -> Steps:
    app = scene.app("wallet", "n3")
    calls = scene.calls("wallet")
    yield
    app.tls = Authority(scene.lab, "wallet-ca").server("wallet")
    app.hang_up()
    calls.expect(20, 502, 503)


@fault(r"^\w+: sheets fails", "GET /export", entry="sheets")
def one_rare_path_fails(scene: Scene) -> Steps:
    app = scene.app("sheets")
    web = scene.caller()
    is_export = share(1.2)
    calls = scene.repeat(lambda: web.get("sheets", "/export" if is_export() else "/"), rate=8)
    yield
    app.manner = lambda path: 500 if path == "/export" else 200
    calls.expect(5, 500)


@fault("^warning: geo fails .*attempts", "retries", entry="geo")
def retries_hide_failures(scene: Scene) -> Steps:
    app = scene.app("geo", "n3")
    retry(scene, "geo", 10)
    calls = scene.calls("geo", rate=3.9)
    yield
    app.manner = answers(503, 55)
    until(lambda: app.served.count(503) >= 60, "attempts fail")
    calls.assert_only(200)


@fault(r"^\w+: render\b", NO_ANSWER, wrong=f"{BLAMES_ABSENCE}|raise (the|its|that) .*(limit|connectionPool)", entry="render")
def hang_behind_a_circuit_breaker(scene: Scene) -> Steps:
    app = scene.app("render")
    pool = {"tcp": {"maxConnections": 5}, "http": {"http1MaxPendingRequests": 5, "http2MaxRequests": 10}}
    scene.add("DestinationRule", "render", host="render", trafficPolicy={"connectionPool": pool})
    calls = scene.calls("render", timeout=30)
    yield
    app.manner = hangs
    calls.expect(20, 503)


@fault("^error: bank.test", "certificate has expired", wrong=f"{BLAMES_APPLICATION}|tls.mode", entry="bank.test")
def outside_certificate_has_expired(scene: Scene) -> Steps:
    authority = Authority(scene.lab, "bank-ca")
    expired = authority.server("bank.test", days=0)
    bank = scene.outside("bank.test")
    bank.tls = authority.server("bank.test")
    tls = {"mode": "SIMPLE", "sni": "bank.test", "caCertificates": authority.root}
    scene.add("DestinationRule", "bank", host="bank.test", trafficPolicy={"tls": tls})
    calls = scene.calls("bank.test")
    yield
    bank.tls = expired
    bank.hang_up()
    calls.expect(20, 503)


@fault("^error: rates.test", "has no address", "DNS", wrong=f"{BLAMES_APPLICATION}|o workload|labels", entry="rates.test")
def name_of_an_outside_server_is_deleted(scene: Scene) -> Steps:
    scene.outside("rates.test")
    entry = scene.objects[-1]
    calls = scene.calls("rates.test")
    yield
    scene.lab.apply(entry | {"spec": entry["spec"] | {"resolution": "DNS", "endpoints": [{"address": "deleted.invalid"}]}})
    calls.expect(20, 503)


@fault("^warning: importer on n2 has crashed several times", nodes=2)
def worker_without_a_port_keeps_crashing(scene: Scene) -> Steps:
    scene.services.add("importer")
    worker = Workload(scene.lab, "importer", "n2", ("--service", "importer"))
    yield
    for _ in range(2):
        assert scene.lab.spawn(worker.name, [*worker.line, "--", "sh", "-c", "exit 2"]).wait() != 0


# Replicas and versions


@fault("^error: api-3 on n2 fails", "500", "withdraw", entry="api")
def one_of_five_replicas_answers_500(scene: Scene) -> Steps:
    apps = scene.replicas("api", 5)
    calls = scene.calls("api", rate=4)
    yield
    apps[2].manner = answers(500)
    calls.expect(10, 500)


@fault(r"^\w+: images-3 on n2", NO_ANSWER, entry="images")
def one_of_five_replicas_hangs(scene: Scene) -> Steps:
    apps = scene.replicas("images", 5)
    calls = scene.calls("images", rate=4, timeout=5)
    yield
    apps[2].manner = hangs
    calls.expect(5, GAVE_UP)


@fault("^warning: tiles has lost 4 of 5 replicas", entry="tiles")
def four_of_five_replicas_are_unhealthy(scene: Scene) -> Steps:
    def others_get_nothing() -> bool:
        before = [len(app.served) for app in others]
        calls.expect(10, 200)
        return before == [len(app.served) for app in others]

    others = scene.replicas("tiles", 5, *CHECKED)[1:]
    calls = scene.calls("tiles")
    yield
    for app in others:
        app.health = answers(503)
    until(others_get_nothing, "one replica serves all calls")
    calls.assert_only(200)


@fault("^warning: .*tags-1 on n2", "health check .*times", entry="tags")
def replica_flaps(scene: Scene) -> Steps:
    def flap(_: str) -> int:
        checks.append(503 if len(checks) % 10 < 5 else 200)
        return checks[-1]

    checks: list[int] = []
    apps = scene.replicas("tags", 2, *CHECKED)
    calls = scene.calls("tags")
    yield
    apps[0].health = flap
    until(lambda: len(checks) >= 30, "it has failed three times")
    calls.assert_only(200)


@fault("^error: .*reviews", "v2|subset|that the route selects", wrong="repair the application|cannot reach|[Tt]he network", entry="reviews")
def only_workload_of_a_subset_stops(scene: Scene) -> Steps:
    scene.app("reviews-v1", "n2", of="reviews")
    scene.app("reviews-v2", "n3", "--version", "v2", of="reviews")
    scene.add("DestinationRule", "reviews", host="reviews", subsets=[{"name": "v2", "labels": {"version": "v2"}}])
    scene.route("reviews", route=[{"destination": {"host": "reviews", "subset": "v2"}}])
    calls = scene.calls("reviews")
    yield
    scene.lab.stop("reviews-v2")
    calls.expect(20, 503)


@fault("^error: .*orders", "selector", wrong=f"; ({BLAMES_APPLICATION})", entry="orders")
def typo_in_a_selector(scene: Scene) -> Steps:
    scene.app("orders", "n3")
    scene.objects.append(service("orders", "orders"))
    calls = scene.calls("orders")
    yield
    scene.lab.apply(service("orders", "ordres"))
    calls.expect(20, 503)


@fault("^error: .*basket", "rollout undo", entry="basket")
def version_breaks_after_its_promotion(scene: Scene) -> Steps:
    scene.app("basket-v1", "n2", of="basket")
    calls = scene.calls("basket")
    yield
    scene.lab.command("rollout", "start", "basket", "--from", "v1", "--to", "v2", "--step-weight", "50")
    new = scene.app("basket-v2", "n3", "--version", "v2", of="basket")
    until(lambda: new.served, "v2 gets calls")
    scene.lab.command("rollout", "promote", "basket")
    calls.expect(20, 200)
    new.manner = answers(500)
    calls.expect(20, 500)


# Several services


@fault("^error: vault fails", "503", below=("retries",), entry="portal")
def retry_storm(scene: Scene) -> Steps:
    tiers = ("portal", "accounts", "vault")
    last = scene.chain(*tiers)
    for name in tiers:
        retry(scene, name, 2)
    calls = scene.calls("portal", rate=0.5)
    yield
    last.manner = answers(503)
    calls.expect(8, 503)
    assert last.served.count(503) >= 8 * 27


@fault("^warning: stock is slow", below=("cart", "pricing"), entry="cart")
def slow_end_of_a_chain(scene: Scene) -> Steps:
    stock = scene.chain("cart", "pricing", "stock")
    stock.manner = takes(0.01)
    calls = scene.calls("cart", rate=1.5)
    yield
    stock.manner = takes(6)
    calls.expect(20, 200, slower_than=6)


@fault("^warning: depot is slow", then=("warning: picker", "warning: checkout"), entry="checkout")
def slow_end_of_a_chain_without_request_ids(scene: Scene) -> Steps:
    depot = scene.chain("checkout", "picker", "depot", passes_id=False)
    calls = scene.calls("checkout", rate=1.5)
    yield
    depot.manner = takes(2)
    calls.expect(20, 200, slower_than=2)


def rare_hang(scene: Scene, caller: str, store: str, passes_id: bool) -> Steps:
    """One call in 25 hangs. Its caller gives up after 2 s, and answers 500."""
    front = scene.app(caller)
    front.manner = lambda _: 200 if scene.workloads[caller].get(store, timeout=2) == 200 else 500
    front.passes_id = passes_id
    app = scene.app(store, "n3")
    calls = scene.calls(caller, rate=5)
    is_due = share(4)
    yield
    app.manner = lambda _: None if is_due() else 200
    calls.expect(7, 500)


@fault("^error: store fails", NO_ANSWER, below=("as a result: shop fails",), entry="shop")
def one_call_in_25_hangs(scene: Scene) -> Steps:
    return rare_hang(scene, "shop", "store", passes_id=True)


@fault("^warning: archive fails", NO_ANSWER, then=("error: library fails",), entry="library")
def one_call_in_25_hangs_without_request_ids(scene: Scene) -> Steps:
    return rare_hang(scene, "library", "archive", passes_id=False)


@fault("^error: forum fails", "500", wrong=f"{BLAMES_ABSENCE}|badges", then=("badges fails",), entry="forum")
def own_fault_after_a_harmless_outage(scene: Scene) -> Steps:
    def serve(_: str) -> int:
        scene.workloads["forum"].get("badges")
        return status

    status = 200
    scene.app("forum").manner = serve
    badges = scene.app("badges", "n3")
    calls = scene.calls("forum")
    yield
    badges.manner = answers(503)
    calls.go_on(40)
    status = 500
    calls.expect(30, 500)


@fault("^warning: mixer is slow", wrong=f"{BLAMES_ABSENCE}|jobs is slow", entry="mixer")
def own_slowness_beside_an_empty_queue(scene: Scene) -> Steps:
    def read_queue() -> int:
        with socket.create_connection((scene.lab.address, port), 300) as connection:
            while query(connection) == 200:
                time.sleep(0.5)
        return CLOSED

    def hand_out(connection: socket.socket) -> None:
        while connection.recv(1):
            if has_jobs:
                connection.sendall(b"!")

    has_jobs = True
    scene.database("jobs").takes_over = hand_out
    port = next(scene.lab.forward_ports)
    app = scene.app("mixer", "n1", "--forward", f"{port}=jobs:{DATABASE_PORT}")
    calls = scene.calls("mixer")
    yield
    for _ in range(4):
        scene.begin(scene.repeat(read_queue, rate=1 / 1000))
    calls.go_on(12)
    has_jobs = False
    calls.go_on(35)
    app.manner = takes(2)
    calls.expect(30, 200, slower_than=2)


@fault(r"^\w+: seats is slow", below=("trips",), entry="trips")
def slow_end_behind_a_timeout(scene: Scene) -> Steps:
    last = scene.chain("trips", "fares", "seats")
    scene.route("trips", timeout="2s")
    calls = scene.calls("trips", rate=1.5)
    yield
    last.manner = takes(4)
    calls.expect(20, 504)


@fault("^error: profile fails", "500", wrong=f"{BLAMES_ABSENCE}|avatar", entry="profile")
def own_fault_beside_a_flaky_dependency(scene: Scene) -> Steps:
    def serve(_: str) -> int:
        scene.workloads["profile"].get("avatar")
        return status

    status = 200
    scene.app("profile").manner = serve
    avatar = scene.app("avatar", "n3")
    calls = scene.calls("profile")
    yield
    status = 500
    avatar.manner = answers(500, 30)
    calls.expect(40, 500)
    assert 500 in avatar.served


@fault(r"^warning: postgres is slow: \d+ connections have had no response", then=("error: booking",), nodes=2)
def postgresql_holds_a_lock(scene: Scene) -> Steps:
    database = PostgreSQL(scene, "n2")
    scene.app("booking", "n1", *database.forward).manner = lambda _: 200 if database.answers("select count(*) from seats", 2) else 500
    calls = scene.calls("booking", rate=0.5)
    yield
    database.begin("begin; lock table seats; select pg_sleep(3600)")
    calls.expect(8, 500)


@fault("^error: scores fails", "cannot see errors inside its TCP calls to cache", entry="scores")
def tcp_dependency_answers_with_errors(scene: Scene) -> Steps:
    def serve(_: str) -> int:
        with inside("n1"), socket.create_connection((scene.lab.address, port), 60) as connection:
            connection.sendall(b"?")
            return 200 if connection.recv(1) == b"?" else 500

    cache = scene.database("cache")
    port = next(scene.lab.forward_ports)
    scene.app("scores", "n1", "--forward", f"{port}=cache:{DATABASE_PORT}").manner = serve
    calls = scene.calls("scores")
    yield
    cache.takes_over = lambda connection: (connection.recv(1), connection.sendall(b"-"))
    calls.expect(20, 500)


@fault("^error: shelf has no workload", entry="kiosk")
def health_check_calls_a_stopped_dependency(scene: Scene) -> Steps:
    scene.app("shelf", "n3")
    kiosk = scene.app("kiosk", "n2", *CHECKED)
    kiosk.manner = lambda _: scene.workloads["kiosk"].get("shelf")
    calls = scene.calls("kiosk", rate=4)
    yield
    kiosk.health = kiosk.manner
    scene.lab.stop("shelf")
    calls.expect(60, 503)


@fault("^error: ranker", "crashed", entry="feed")
def dependency_keeps_crashing(scene: Scene) -> Steps:
    scene.chain("feed", "ranker")
    calls = scene.calls("feed")
    yield
    for _ in range(3):
        calls.expect(10, 200)
        scene.lab.kill("ranker")
        calls.expect(20, 503)
        scene.workloads["ranker"].start()


@fault("^error: .*all 2 replicas of parser", wrong=f"{BLAMES_ABSENCE}|o workload stands", entry="parser")
def all_replicas_are_ejected(scene: Scene) -> Steps:
    apps = scene.replicas("parser", 2)
    ejection = {"consecutive5xxErrors": 1, "maxEjectionPercent": 100, "baseEjectionTime": "10m"}
    scene.add("DestinationRule", "parser", host="parser", trafficPolicy={"outlierDetection": ejection})
    calls = scene.calls("parser")
    yield
    for app in apps:
        app.manner = answers(500)
    calls.expect(20, 503)


@fault("^error: payments fails", "500", nodes=2)
def two_independent_faults(scene: Scene) -> Steps:
    ads = scene.app("ads")
    payments = scene.app("payments")
    to_ads = scene.calls("ads", rate=3)
    to_payments = scene.calls("payments", rate=3)
    yield
    ads.manner = answers(500, 15)
    payments.manner = answers(500)
    to_ads.expect(8, 500)
    to_payments.expect(10, 500)


# Networks and hosts


@fault(LINK, wrong=BLAMES_APPLICATION, below=("ledger", "stock"))
def one_way_partition(scene: Scene) -> Steps:
    scene.app("ledger", "n3")
    scene.app("stock", "n3")
    cut = [scene.calls(name, timeout=10) for name in ("ledger", "stock")]
    from_n2 = scene.calls("ledger", node="n2")
    yield
    scene.lab.drop("n3", f"ip saddr {scene.lab.address}")
    for calls in cut:
        calls.expect(10, 503, GAVE_UP)
    from_n2.expect(10, 200)


@fault(LINK, wrong=BLAMES_APPLICATION)
def large_packets_are_lost(scene: Scene) -> Steps:
    scene.app("ledger", "n3").body = bytes(20_000)
    calls = scene.calls("ledger", timeout=10)
    yield
    scene.lab.drop("n1", f"ip saddr {scene.lab.addresses['n3']} meta length > 1400")
    calls.expect(20, 503, GAVE_UP, CLOSED)


@fault("to n3|reach n3", wrong=f"{BLAMES_APPLICATION}|withdraw")
def host_has_a_wrong_mtu(scene: Scene) -> Steps:
    for app in scene.replicas("ledger", 2):
        app.body = bytes(6_000)
    scene.route("ledger", timeout="2s")
    calls = scene.calls("ledger", rate=4)
    yield
    scene.lab.drop("n3", "iif eth0 meta length > 1200")
    for node in ("n1", "n2"):
        scene.lab.drop(node, f"ip saddr {scene.lab.addresses['n3']} meta length > 1200")
    calls.expect(10, 503, 504)


@fault("n3", wrong=f"{BLAMES_APPLICATION}|^\\w+: front ")
def host_loses_a_quarter_of_its_packets(scene: Scene) -> Steps:
    # About 2 % of the calls to ledger time out. With one such call for each request, front would hover around the threshold of 2 %.
    scene.app("front").manner = lambda _: 200 if all(scene.workloads["front"].get("ledger", timeout=0.6) == 200 for _ in range(3)) else 500
    scene.replicas("ledger", 2)
    calls = scene.calls("front", rate=2)
    yield
    shell("n3", "nft 'table inet fault { chain out { type filter hook postrouting priority 0; oif eth0 numgen random mod 4 0 drop; }; }'")
    scene.lab.drop("n3", "iif eth0 numgen random mod 4 0")
    calls.expect(9, 500)


@fault("^error: Node n3 is dead; subset v2 of reviews had no other endpoint", wrong="taken over")
def only_host_of_a_subset_loses_power(scene: Scene) -> Steps:
    scene.app("reviews-v1", "n2", of="reviews")
    scene.app("reviews-v2", "n3", "--version", "v2", of="reviews")
    scene.add("DestinationRule", "reviews", host="reviews", subsets=[{"name": "v2", "labels": {"version": "v2"}}])
    scene.route("reviews", route=[{"destination": {"host": "reviews", "subset": "v2"}}])
    scene.calls("reviews")
    yield
    shell(OUTSIDE, "ip link set n3 down")
    until(lambda: any(member["state"] == "dead" for member in scene.lab.json("members")), "n3 is dead")


@fault(LINK, wrong=BLAMES_APPLICATION)
def link_is_saturated(scene: Scene) -> Steps:
    scene.app("ledger", "n3").body = bytes(100_000)
    calls = scene.calls("ledger", timeout=10)
    yield
    # The responses need 1.6 Mbit/s.
    shell("n3", "tc qdisc add dev eth0 root tbf rate 1mbit burst 16k latency 200ms")
    calls.expect(20, 200, 503, GAVE_UP, slower_than=2)


@fault("cannot reach n3|n3 cannot be reached|network from n1 to n3", wrong=BLAMES_APPLICATION)
def host_drops_new_connections(scene: Scene) -> Steps:
    scene.app("ledger", "n3")
    scene.calls("ledger")
    # A caller with another identity cannot use the connections that are open.
    late = scene.caller("n1", "--service-account", "late")
    yield
    scene.lab.drop("n3", "iif eth0 tcp flags & (syn | ack) == syn")
    calls = scene.repeat(lambda: late.get("ledger", timeout=15))
    scene.begin(calls)
    calls.expect(20, 503, GAVE_UP)


@fault("n1", "out of open files", wrong=BLAMES_APPLICATION, nodes=2)
def node_is_out_of_descriptors(scene: Scene) -> Steps:
    lab = scene.lab
    calls = visitors(scene)
    app = lab.servers[-1]
    yield
    # Idle clients would be evicted, and one free descriptor is enough for all visitors. These keep theirs.
    app.manner = lambda path: hangs(path) if path == "/held" else 200
    lab.limit_files(lab.open_files() + 4)
    scene.begin(scene.repeat(lambda: lab.through_gateway("/held", timeout=300), host=OUTSIDE))
    calls.expect(10, 503, CLOSED, GAVE_UP)


@fault("no free local port", wrong=f"{BLAMES_APPLICATION}|No route", nodes=1)
def no_free_local_port(scene: Scene) -> Steps:
    def takes_last_port() -> bool:
        return scene.lab.at_end.enter_context(socket.socket()).connect_ex(partner.server_address) == errno.EADDRNOTAVAIL

    partner = scene.outside("partner.test")
    calls = scene.calls("partner.test")
    yield
    shell("n1", "echo 61000 61063 >/proc/sys/net/ipv4/ip_local_port_range")
    with inside("n1"):
        assert any(takes_last_port() for _ in range(65))
    partner.keeps_alive = False
    calls.expect(20, 503)


# Gateways


@fault("^error: app fails", "404", "since revision", nodes=2)
def route_hides_that_of_the_api(scene: Scene) -> Steps:
    to_api = {"match": [{"uri": {"prefix": "/api"}}], "route": [{"destination": {"host": "api"}}]}
    scene.app("app").manner = lambda path: 404 if path == "/api" else 200
    scene.app("api")
    scene.objects += [GATEWAY, route(to_api, TO_APP)]
    scene.repeat(scene.lab.through_gateway, host=OUTSIDE)
    calls = scene.repeat(lambda: scene.lab.through_gateway("/api"), rate=4, host=OUTSIDE)
    yield
    scene.lab.apply(route(TO_APP, to_api))
    calls.expect(60, 404)


def two_sites(scene: Scene, *rules: dict) -> Callable[..., dict]:
    """A large site beside a small one with these rules. Returns the function that makes the small site's VirtualService."""
    def site(name: str, *http: dict) -> dict:
        return document("VirtualService", name, {"hosts": [f"{name}.test"], "gateways": ["edge"], "http": list(http)})

    scene.app("large")
    scene.objects += [GATEWAY, site("large", {"route": [{"destination": {"host": "large"}}]}), site("small", *rules)]
    scene.repeat(lambda: scene.lab.through_gateway("/", {"host": "large.test"}), rate=15, host=OUTSIDE)
    return lambda *http: site("small", *http)


def visit_small_site(scene: Scene, path: str, rate: float) -> Calls:
    return scene.repeat(lambda: scene.lab.through_gateway(path, {"host": "small.test"}), rate, OUTSIDE)


@fault("^error: app fails", "404", "since revision", nodes=2)
def small_site_loses_the_route_of_its_api(scene: Scene) -> Steps:
    to_api = {"match": [{"uri": {"prefix": "/api"}}], "route": [{"destination": {"host": "api"}}]}
    scene.app("app").manner = lambda path: 404 if path == "/api" else 200
    scene.app("api")
    small = two_sites(scene, to_api, TO_APP)
    visit_small_site(scene, "/", 1)
    calls = visit_small_site(scene, "/api", 1)
    yield
    scene.lab.apply(small(TO_APP, to_api))
    calls.expect(25, 404)


@fault("app fails", "GET /checkout", "404", nodes=2)
def one_page_of_a_site_begins_to_get_404(scene: Scene) -> Steps:
    app = scene.app("app")
    two_sites(scene, TO_APP)
    visit_small_site(scene, "/", 6)
    calls = visit_small_site(scene, "/checkout", 1)
    yield
    app.manner = lambda path: 404 if path == "/checkout" else 200
    calls.expect(25, 404)


@fault("^error: No route matches calls from clients", nodes=2)
def users_lose_their_route(scene: Scene) -> Steps:
    calls = visitors(scene)
    yield
    scene.lab.apply(route({"match": [{"uri": {"prefix": "/new"}}], **TO_APP}))
    calls.expect(40, 404)


@fault("handshake|certificate", "8443", wrong=f"{BLAMES_APPLICATION}|expired", nodes=2)
def gateway_certificate_is_for_another_name(scene: Scene) -> Steps:
    def secret(host: str) -> dict:
        data = {name: path.read_text() for name, path in zip(("tls.crt", "tls.key"), authority.issue(host))}
        return {**document("Secret", "shop", namespace="istio-system"), "type": "kubernetes.io/tls", "stringData": data}

    def visit() -> int:
        with client.wrap_socket(socket.create_connection((scene.lab.address, 8443), 60), server_hostname="shop.test") as connection:
            connection.sendall(b"GET / HTTP/1.1\r\nhost: shop.test\r\n\r\n")
            with http.client.HTTPResponse(connection) as response:
                response.begin()
                response.read()
                return response.status

    authority = Authority(scene.lab, "shop-ca")
    client = authority.client()
    scene.app("app")
    server = {"port": {"number": 8443, "name": "https", "protocol": "HTTPS"}, "hosts": ["shop.test"], "tls": {"mode": "SIMPLE", "credentialName": "shop"}}
    scene.add("Gateway", "edge", selector={"istio": "ingressgateway"}, servers=[server])
    scene.objects += [secret("shop.test"), route(TO_APP)]
    calls = scene.repeat(visit, host=OUTSIDE)
    yield
    scene.lab.apply(secret("other.test"))
    calls.expect(30, UNTRUSTED)


@fault(str(GATEWAY_PORT), wrong=f"{BLAMES_APPLICATION}|certificate", nodes=2)
def firewall_closes_the_port_of_a_gateway(scene: Scene) -> Steps:
    calls = visitors(scene)
    yield
    scene.lab.drop("n1", f"iif eth0 tcp dport {GATEWAY_PORT}")
    calls.expect(20, GAVE_UP)
