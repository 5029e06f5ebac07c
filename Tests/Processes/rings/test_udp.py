"""UDP through a gateway on n1, to applications on n1 and n2. Knot is the name server, and dig its client."""

import collections
import contextlib
import http.client
import json
import os
import selectors
import signal
import socket
import struct
import subprocess
import sys
import time

import needs
import pytest
from mesh import Mesh, eventually
from udp_routes import ECHO, ask, gateway, route, service

pytestmark = pytest.mark.grpc

# With so many descriptors, the table of flows is full at less than a quarter of them.
DESCRIPTORS = 2048
QUESTIONS_PER_SECOND = 2000
# By so much the last answer may come after its question was due: 2 % of the time of 50,000.
LAG_SECONDS_MAX = 0.5
NEAR, FAR, BOTH, HALF, WEB = 7001, 7002, 7003, 7004, 7080

KNOT = """
server:
  rundir: {folder}
  listen: {address}@5353
  udp-workers: 1
  tcp-workers: 1
  background-workers: 1
database:
  storage: {folder}
zone:
  - domain: shop.test
    file: {folder}/zone
"""
ZONE = "@ 60 SOA ns admin 1 60 60 60 60\n@ 60 NS ns\nns 60 A 192.0.2.1\nwww 60 A 192.0.2.80\n"


def policy(name, spec):
    return f"---\napiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {{name: {name}}}\nspec: {spec}\n"


OBJECTS = (
    gateway("door", [("UDP", 53), ("TCP", 53), ("HTTP", WEB), *(("UDP", port) for port in (NEAR, FAR, BOTH, HALF))])
    + service("near", "{app: near}") + service("far", "{app: far}") + service("both", "{kind: echo}")
    + route("near", NEAR, "near") + route("far", FAR, "far") + route("both", BOTH, "both") + route("half", HALF, "far", "missing")
    + route("dns", 53, "dns", number=53) + route("dns", 53, "dns", kind="TCP", number=53)
    + route("web", WEB, "web", kind="HTTP", number=9080)
    + """---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {ports: [{name: http, port: 9080}]}
---
apiVersion: v1
kind: Service
metadata: {name: dns}
spec: {ports: [{name: udp, port: 53, targetPort: 5353, protocol: UDP}, {name: tcp, port: 53, targetPort: 5353}]}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default}
spec: {mtls: {mode: STRICT}}
"""
)


class UDPMesh(Mesh):
    def prefix(self, node):
        return ["prlimit", f"--nofile={DESCRIPTORS}"]

    def run_echo(self, name, node):
        address = self.addresses[node]
        options = ["--address", address, "--label", f"app={name}", "--label", "kind=echo", "--health-exec", "true"]
        return self.run(name, 9007, [sys.executable, ECHO, name, address, "9007"], node=node, options=options)

    def connections_to_mesh_port(self, node):
        """The callers' ends of those that are established."""
        end = f"{int.from_bytes(socket.inet_aton(self.addresses[node]), sys.byteorder):08X}:{15008:04X}"
        with open("/proc/net/tcp") as table:
            return {row[1] for row in map(str.split, table) if row[2:4] == [end, "01"]}

    def client(self, port):
        client = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        client.connect((self.address, port))
        return client

    def ask(self, port, datagram=b"who", seconds=1):
        with self.client(port) as client:
            return ask(client, datagram, seconds)

    def page(self):
        with contextlib.closing(http.client.HTTPConnection(self.address, WEB, timeout=30)) as connection:
            connection.request("GET", "/zone")
            return connection.getresponse().read().decode()

    def dig(self, *options):
        arguments = ["dig", "+short", "+tries=1", f"@{self.address}", "www.shop.test", *options]
        return subprocess.run(arguments, capture_output=True, text=True).stdout.strip()


def question(number):
    return struct.pack(">6H", number % 65536, 0x100, 1, 0, 0, 0) + b"\3www\4shop\4test\0\0\1\0\1"


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.root("port 53 needs root")
    needs.programs("knotd", "dig")
    with UDPMesh(mesh_node, start_options=["--threads", "2"], reloads=True) as site:
        site.start()
        site.write("knot.conf", KNOT.format(folder=site.directory, address=site.addresses["n2"]))
        site.write("zone", ZONE)
        site.run("dns", 5353, ["knotd", "-c", f"{site.directory}/knot.conf"], options=["--address", site.addresses["n2"]])
        site.run_echo("near", "n1")
        site.run_echo("far", "n2")
        site.run("web", 9080, [sys.executable, "-m", "http.server", "-b", site.address, "-d", site.directory, "9080"],
                 node="n1", options=["--address", site.address])
        site.apply(OBJECTS)
        eventually(lambda: site.ask(NEAR) and site.ask(FAR) and site.dig() == "192.0.2.80" and site.page() == ZONE, "all applications answer", 120)
        yield site


def test_dns_has_one_port_for_udp_and_tcp(site):
    assert site.dig("+notcp", "+ignore") == site.dig("+tcp") == "192.0.2.80"
    assert site.metric("mesh_udp_datagrams_total", "n2", reporter="destination", destination_service="dns.*") >= 2


@pytest.mark.parametrize("port", [NEAR, FAR])
def test_datagrams_keep_their_bounds(site, port):
    with site.client(port) as client:
        for size in (0, 1, 62, 63, 16382, 16383, 65507, 0):
            datagram = os.urandom(size)
            assert ask(client, datagram) == datagram
        burst = [bytes([size]) * size for size in range(40)]
        for datagram in burst:
            client.send(datagram)
        assert [client.recv(65536) for _ in burst] == burst


def test_questions_from_changing_ports_leave_no_flows(site, pytestconfig):
    """2,000 a second, as far as the machine can: at most 100 wait at a time."""
    count, sent, answered = pytestconfig.option.questions, 0, 0
    began = time.monotonic()
    with selectors.DefaultSelector() as waiting:
        while answered < count:
            while sent < min(count, answered + 100, (time.monotonic() - began) * QUESTIONS_PER_SECOND):
                client = site.client(53)
                client.send(question(sent))
                waiting.register(client, selectors.EVENT_READ, (sent, time.monotonic()))
                sent += 1
            for key, _ in waiting.select(0.001):
                assert key.fileobj.recv(512)[:2] == question(key.data[0])[:2]
                waiting.unregister(key.fileobj).fileobj.close()
                answered += 1
            assert all(time.monotonic() - key.data[1] < 30 for key in waiting.get_map().values()), f"no answer after {answered}"
    seconds = time.monotonic() - began
    left = [site.metric("mesh_udp_flows", node, destination_service="dns.*") for node in ("n1", "n2")]
    print(f"\n{count} questions at {count / seconds:.0f} a second; flows left: {left}")
    assert max(left) < 200
    if pytestconfig.option.timed:
        assert seconds < count / QUESTIONS_PER_SECOND + LAG_SECONDS_MAX


def test_the_conformance_cases_of_udproute_pass(mesh_node):
    needs.root("port 53 needs root")
    """Those that send datagrams; GatewayStatusConformanceTests has the checks of their status."""
    import gateway_suite as suite

    if not suite.HAS_UPSTREAM:
        needs.skip_if(needs.NO_CONFORMANCE)
    cases = [case for case in suite.cases_of(suite.UPSTREAM) if case.id.startswith("UDPRoute")]
    assert cases and not any(case.marks for case in cases)
    with contextlib.contextmanager(suite.running)(mesh_node, suite.UPSTREAM, uses_envoy=False) as runner:
        for case in cases:
            suite.check(runner, *case.values)


def test_a_new_snapshot_keeps_the_connections_that_carry_flows(site):
    def connections_after_flows():
        # So many that each worker has had one.
        assert {site.ask(FAR, seconds=30) for _ in range(40)} == {b"far"}
        return site.connections_to_mesh_port("n2")

    before = connections_after_flows()
    with site.applied(service("unrelated", "{app: unrelated}")):
        after = connections_after_flows()
    assert after and after <= before


def test_a_flow_keeps_its_endpoint_and_a_missing_backend_drops_its_share(site):
    seen = set()
    for _ in range(40):
        with site.client(BOTH) as client:
            (name,) = {ask(client) for _ in range(3)}
            seen.add(name)
    assert seen == {b"near", b"far"}
    with contextlib.ExitStack() as clients:
        for _ in range(60):
            clients.enter_context(site.client(HALF)).send(b"who")
        eventually(lambda: site.metric("mesh_udp_dropped_total", reason="no_route") >= 10, "a share is dropped")
    eventually(lambda: site.ask(HALF) == b"far", "the other share is answered")


def test_of_two_routes_the_older_carries_traffic(site):
    with site.applied(route("a-later", NEAR, "far")):
        status = site.json("get", "udproute", "a-later")["status"]
        assert {condition["status"] for condition in status["parents"][0]["conditions"]} == {"True"}
        assert {site.ask(NEAR, seconds=30) for _ in range(10)} == {b"near"}


@pytest.mark.parametrize(("name", "port", "node"), [("near", NEAR, "n1"), ("far", FAR, "n2")])
def test_policies_of_the_application_know_the_gateway_and_end_open_flows(site, name, port, node):
    def allowing(namespace):
        return policy("callers", f"{{selector: {{matchLabels: {{app: {name}}}}}, rules: [{{from: [{{source: {{namespaces: [{namespace}]}}}}]}}]}}")

    with site.applied(allowing("istio-system")), site.client(port) as client:
        assert ask(client) == name.encode()
        site.apply(allowing("other"))
        assert ask(client, seconds=1) is None and site.ask(port) is None
        eventually(lambda: site.metric("mesh_udp_dropped_total", node, reason="denied", destination_service=f"{name}.*"), "it is counted")
        assert "denied" in site.command("explain", "--gateway", str(port), "udp://door", check=False).lower()


def test_a_policy_of_the_gateway_sees_the_clients_address(site):
    target = "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: door}]"
    with site.applied(policy("clients", f"{{{target}, rules: [{{from: [{{source: {{ipBlocks: [127.1.1.1]}}}}]}}]}}")):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.bind(("127.1.1.1", 0))
            client.connect((site.address, FAR))
            assert ask(client) == b"far"
        assert site.ask(FAR) is None


def test_http_is_served_while_the_table_is_full(site):
    with contextlib.ExitStack() as clients:
        busy = clients.enter_context(site.client(BOTH))
        name = ask(busy)
        for number in range(DESCRIPTORS // 3):
            assert ask(clients.enter_context(site.client(NEAR if number % 4 else FAR)))
            assert number % 20 or ask(busy) == name
        assert DESCRIPTORS / 8 < site.metric("mesh_udp_flows") <= DESCRIPTORS / 4
        assert site.metric("mesh_udp_flows_evicted_total") > 0
        assert site.page() == ZONE


def test_a_port_of_another_program_is_reported_and_the_node_stays_ready(site):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        other.bind((site.address, 7010))
        with site.applied(gateway("taken", [("UDP", 7010)]), check=False):
            assert site.is_ready("n1") and f"cannot open {site.address}:7010/udp" in site.command("status", check=False)
            assert f"{site.address}:7010/udp is not open on n1" in site.command("explain", "--gateway", "7010", "udp://any", check=False)
            assert site.metric("mesh_udp_port_open", address=f"{site.address}:7010") == 0
            assert site.metric("mesh_udp_port_open", address=f"{site.address}:53") == 1


def test_the_port_of_gossip_is_refused(site):
    with pytest.raises(RuntimeError, match="15010"):
        site.apply(gateway("gossip", [("UDP", 15010)]))


def test_a_flow_moves_on_when_its_application_leaves(site):
    extra = site.run(
        "extra", 9008, [sys.executable, ECHO, "extra", site.addresses["n2"], "9008"],
        options=["--address", site.addresses["n2"], "--label", "kind=echo", "--service-port", "7", "--health-exec", "true"])
    with contextlib.ExitStack() as clients:
        client = eventually(lambda: ask(new := clients.enter_context(site.client(BOTH)), seconds=1) == b"extra" and new, "it answers", 90)
        extra.send_signal(signal.SIGTERM)
        answers = collections.Counter()
        while extra.poll() is None:
            answers[ask(client)] += 1
        assert None not in answers and ask(client) in (b"near", b"far")


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_reload_loses_no_question(site, node):
    reloading = subprocess.Popen([site.program, "node", "reload", "-o", "json", "--config", site.cluster_file, "--node", node], stdout=subprocess.PIPE)
    with reloading, site.client(FAR) as steady:
        assert ask(steady) == b"far"
        while reloading.poll() is None:
            assert site.ask(53, question(1), seconds=30)
        assert json.load(reloading.stdout)["process"]
        eventually(lambda: site.processes[node].poll() is not None, "open flows do not keep the replaced process", 60)
        assert ask(steady) == b"far" and site.dig() == "192.0.2.80"
