"""`explain` gives the verdict and the destination that the proxy gives. --seed draws the same rounds again, and --minutes draws for so long."""

import contextlib
import http.client
import json
import select
import socket

import explain_scenes
import needs
import pytest
import udp_routes
from explain_lab import WEB_PORT, Call, ExplainLab, ask
from explain_scenes import AUTHORIZER, HTTP_PORT, UDP_PORT, policy, service_of_api, to
from guard_lab import oidc, target
from mesh import eventually
from objects import WAIVED, document, mesh_config, stream
from site_lab import PORTS, STRICT, allow, export, laboratory, shared
from site_network import inside
from two_hosts import CLOSED, HOSTS_FILE, N1, N2, ZONE, open_tunnel
from violations import Violations


@pytest.fixture(scope="module")
def lab(mesh_node, own_host):
    needs.programs("nft")
    with ExplainLab(mesh_node) as lab:
        lab.open()
        lab.apply(*explain_scenes.GATEWAYS)
        with lab.applied(udp_routes.route("datagrams", UDP_PORT, "mail-udp")):
            eventually(lambda: lab.make(Call(UDP_PORT, "udp", "door", UDP_PORT)) != CLOSED, "the gateway for UDP runs", 20)
        yield lab


def foretold(lab, call, explanation):
    """All outcomes that the explanation allows, in the form of `ExplainLab.make`."""
    def refusal(status):
        return status or CLOSED

    verdict, is_read = explanation["verdict"], explanation["method"] not in ("TCP", "UDP")
    unreached = 503 if is_read else CLOSED
    address = {**HOSTS_FILE, **ZONE}.get(call.host, call.host)
    named = lab.listening.get((address, call.port), unreached)
    # A call that leaves the mesh has no identity at the other host, whose policies hold at the port.
    if address == lab.addresses["n2"] and named != unreached:
        named = {CLOSED: unreached}.get(outcome := lab.make_without_mesh(call, address), outcome)
    if verdict["kind"] == "passthrough":
        return {named}
    missing = {unreached for share in explanation["split"] if not share["exists"]}
    if verdict["kind"] != "forward" or "status" in verdict:
        return {refusal(verdict.get("status"))} | (missing if verdict["kind"] in ("denied", "directResponse") else set())
    denied = {access["place"]: refusal(access.get("status")) for access in explanation.get("access", []) if not access["isAllowed"]}
    for cluster in explanation["clusters"]:
        places = [endpoint.get("workload", "outside") for endpoint in cluster["endpoints"] if endpoint["isEligible"]]
        missing |= {denied.get(place, place) for place in places} or {named if cluster.get("isOriginalDestination") else unreached}
    return missing


def observed(make, expected):
    """Calls until each expected application was reached, or something else has happened. An endpoint that has refused a connection rests a while."""
    def is_decided():
        seen.add(make())
        return not seen <= expected or applications <= seen

    seen, applications = set(), {outcome for outcome in expected if isinstance(outcome, str) and outcome != CLOSED}
    with contextlib.suppress(TimeoutError):
        eventually(is_decided, "all applications are reached", 30)
    return seen, bool(seen) and seen <= expected and applications <= seen


def form(call):
    if isinstance(call.caller, int):
        return f"{call.scheme} at a gateway"
    host = "an address" if call.host[0].isdigit() else "a host name" if call.host in {**HOSTS_FILE, **ZONE} else "a name"
    return f"{call.scheme} from {call.caller} to {host}"


def test_explain_is_the_proxy(lab, pytestconfig):
    found = Violations(pytestconfig, rounds=20)
    for _, draw in found.draws():
        objects = explain_scenes.configuration(draw)
        with lab.applied(*objects):
            for call in [explain_scenes.call(draw, lab) for _ in range(25)]:
                found.requests += 1
                earlier, explanation = None, lab.explain(call)
                # Virtual addresses are allocated a moment after their objects are served, so an explanation may have been overtaken.
                while explanation != earlier:
                    expected = foretold(lab, call, explanation)
                    seen, agrees = observed(lambda call=call: lab.make(call), expected)
                    earlier, explanation = explanation, explanation if agrees else lab.explain(call)
                if not agrees:
                    found.add(f"{form(call)} is explained as {explanation['verdict']['kind']}",
                              f"{' '.join(call.question)}: {seen}, not {expected}: {explanation['verdict']}\n{stream(*objects)}")
    found.check()


@pytest.fixture(scope="module")
def sites(mesh_node, own_host):
    with laboratory(mesh_node, delay=0.001) as lab:
        lab.east, lab.west = lab.site("east", listening=(1,)), lab.site("west", dialling=(1,))
        for site in (lab.east, lab.west):
            site.start()
            site.serve("hello")
        lab.west.command("site", "join", lab.east.invite(lab.west), timeout=120)
        lab.west.await_borders(lab.east, 1)
        lab.client = lab.west.client()
        yield lab


def site_configuration(draw):
    """The objects of the calling site, and those of the called one."""
    def access(site):
        return draw.choice([[], [], [allow("hello", {"principals": [f"{site}.example/ns/default/sa/client"]})], [policy("hello", {"app": "hello"}, "DENY", {})]])

    host = shared("hello")
    subsets = [{"name": site, "labels": {"topology.istio.io/cluster": site}} for site in ("east", "west")]
    names = draw.choice([["east"], ["west"], ["east", "west"]])
    routes = [document("DestinationRule", "hello", {"host": host, "subsets": subsets}),
              document("VirtualService", "hello", {"hosts": [host], "http": [{"route": [to(host, 80, name, weight=100 // len(names)) for name in names]}]})]
    return ([STRICT, *access("west"), *[export("hello")] * (draw.random() < 0.5), *routes * (draw.random() < 0.5)],
            [STRICT, *access(draw.choice(["west", "east"])), *[export("hello")] * (draw.random() < 0.75)])


def test_explain_is_the_proxy_across_sites(sites, pytestconfig):
    def foretold_across(url, refused):
        explanation = sites.west.json("explain", "--from", "client", url)["explanation"]
        if explanation["verdict"]["kind"] != "forward" or "status" in explanation["verdict"]:
            is_partly_empty = any(not cluster["endpoints"] for cluster in explanation["clusters"])
            return {explanation["verdict"].get("status", CLOSED)} | ({refused(503)} if is_partly_empty else set())
        outcomes = set()
        for cluster in explanation["clusters"]:
            eligible = [endpoint for endpoint in cluster["endpoints"] if endpoint["isEligible"]]
            site = min(eligible, key=lambda endpoint: endpoint["priority"]).get("site", "west") if eligible else None
            there = sites.east.json("explain", "--as", "default/client@west", url)["explanation"] if site == "east" else explanation
            is_denied = any(not access["isAllowed"] for access in there.get("access", []))
            outcomes.add(refused(503) if not site else refused(403) if is_denied else site if url.startswith("http") else "echoed")
        return outcomes

    def connect(host):
        with contextlib.suppress(AssertionError, ConnectionError), sites.client.tunnel(host):
            return "echoed"
        return CLOSED

    found = Violations(pytestconfig, rounds=8)
    for _, draw in found.draws():
        calling, called = site_configuration(draw)
        with sites.west.applied(*calling), sites.east.applied(*called):
            sites.west.await_import(sites.east, "hello", 1 if export("hello") in called else None)
            if export("hello") in called:
                eventually(lambda: "site east is reached" in sites.west.command("explain", "--from", "client", f"tcp://{shared('hello')}:{PORTS['hello'] + 1}"),
                           "west routes to east", 60)
            for host in (shared("hello"), "hello"):
                for url, refused, make in [(f"http://{host}/", int, sites.client.place), (f"tcp://{host}:{PORTS['hello'] + 1}", lambda _: CLOSED, connect)]:
                    found.requests += 1
                    earlier, expected = None, foretold_across(url, refused)
                    # An import that has ended leaves the snapshot a moment after the list of sites.
                    while expected != earlier:
                        seen, agrees = observed(lambda make=make, host=host: make(host), expected)
                        earlier, expected = expected, expected if agrees else foretold_across(url, refused)
                    if not agrees:
                        found.add(f"{url} is explained as {expected}", f"{seen} with {calling} and {called}")
        sites.west.await_import(sites.east, "hello", None)
    found.check()


@pytest.mark.parametrize("call", [Call("web", "tcp", N2, 9001), Call("web", "http", "h2", 9000), Call("web", "http", "h2.test", 9000, method="POST")],
                         ids=["address", "hosts file", "name server"])
def test_a_captured_call_is_explained_by_the_workload_at_its_address(lab, call):
    explanation = lab.explain(call)
    assert [endpoint["workload"] for cluster in explanation["clusters"] for endpoint in cluster["endpoints"]] == [lab.make(call)] == ["default/api-v2"]
    with lab.applied(policy("closed", {"app": "api", "version": "v2"}, "DENY", {})):
        explanation = lab.explain(call)
        assert explanation["verdict"]["kind"] == "denied" and explanation["access"][0]["policy"] == "default/closed"
        assert lab.make(call) == explanation["verdict"].get("status", CLOSED)


@pytest.mark.parametrize(("mode", "name"), [("ALLOW_ANY", "orders"), ("REGISTRY_ONLY", "stock")])
def test_a_name_that_no_site_exports_is_refused_as_that(lab, mode, name):
    host, words = shared(name), f"no site exports default/{name}"
    with lab.applied(mesh_config({"outboundTrafficPolicy": {"mode": mode}})):
        with contextlib.closing(http.client.HTTPConnection(host)) as client:
            client.sock = lab.connect_to_proxy()
            client.request("GET", f"http://{host}/")
            response = client.getresponse()
            assert response.status == 503 and words in response.read().decode()
        with lab.connect_to_proxy() as connection:
            status, text = open_tunnel(connection, f"{host}:5432")
            assert status == 503 and words in text
        for call in (Call("cli", "http", host, 80), Call("cli", "tcp", host, 5432)):
            assert words in lab.explain(call)["verdict"]["sentence"]
        assert host not in lab.asked_names
        assert lab.metric("istio_requests_total", destination_service=f"{host}*") == 0
        eventually(lambda: words in lab.command("explain", response.getheader("x-request-id"), check=False).lower(), "the request's story has the cause")
        assert words in lab.explain(Call("web", "http", host, 80))["verdict"]["sentence"]


def test_a_denial_on_an_undeclared_port_is_403_whoever_is_quicker(lab):
    def refusals():
        return sum(one["count"] for one in lab.json("explain", "--latest")["refusals"] if one["destination"] == "default/web")

    def status():
        with socket.create_connection((N1, WEB_PORT), timeout=60) as connection:
            # Leaves the node time to judge the connection before its first bytes.
            if select.select([connection], [], [], 0.02)[0]:
                return CLOSED
            return ask(connection, Call("", "http", N1, WEB_PORT), "/")

    with lab.applied(policy("closed", {"app": "web"}, "DENY", {})):
        assert [status() for _ in range(20)] == [403] * 20
        with socket.create_connection((N1, WEB_PORT), timeout=60) as silent, contextlib.suppress(ConnectionResetError):
            assert silent.recv(1) == b""
        assert eventually(lambda: (count := refusals()) > 20 and count, "each refusal is counted") == 21


def test_calls_that_are_not_counted_take_one_line_of_a_dry_run(lab):
    for number in range(5):
        with inside("n2"), socket.create_connection((N1, WEB_PORT), timeout=60) as connection:
            assert ask(connection, Call("", "http", N1, WEB_PORT), f"/early-{'abcde'[number]}") == "default/web-v1"
    lab.spawn("late", [*lab.prefix("n2"), *lab.command_line("n2", "run", "--service", "late"), "--", "sleep", "infinity"])
    strict = stream(STRICT)
    earlier = eventually(lambda: lab.json("apply", "--dry-run", "-f", "-", stdin=strict)["recordedCalls"].get("earlier"), "the calls are earlier ones", 60)
    assert "/early-a" in json.dumps(earlier)
    said = lab.apply(STRICT, options=["--dry-run"])
    assert f"not counted: {sum(line['count'] for line in earlier)} calls" in said and "mesh-node policy check" in said and "/early" not in said, said
    assert "/early-a" in lab.command("policy", "check", "-f", "-", stdin=strict, check=False)


@pytest.mark.parametrize("path", ["/oauth2/callback", "/logout"])
def test_the_paths_of_a_login_are_explained_as_the_gateway_answers_them(lab, path):
    routes = document("VirtualService", "edge", {"hosts": ["shop.test"], "gateways": ["edge"], "http": [{"route": [to("api", 80)]}]})
    staff = policy("staff", {"istio": "ingressgateway"}, "ALLOW", {"from": [{"source": {"requestPrincipals": ["*"]}}]}, namespace="istio-system")
    with lab.applied(routes, staff, *oidc("default/staff", target("VirtualService", "edge"))):
        call = Call(HTTP_PORT, "http", "shop.test", HTTP_PORT, path)
        verdict = lab.explain(call)["verdict"]
        assert verdict["status"] == lab.make(call) and "SecurityPolicy default/staff" in verdict["sentence"]


@pytest.mark.parametrize("guard", [
    policy("guard", {"app": "api"}, "CUSTOM", {"to": [{"operation": {"paths": ["/secret"]}}]}, provider={"name": "guard"}),
    document("RequestAuthentication", "guard", {"selector": {"matchLabels": {"app": "api"}}, "jwtRules": [
        {"issuer": "me", "presence": "REQUIRED", "jwks": json.dumps({"keys": [{"kty": "oct", "k": "a" * 43}]})}]}, annotations=WAIVED),
], ids=["authorizer", "token"])
def test_a_guard_for_http_is_explained_as_closing_other_connections(lab, guard):
    with lab.applied(mesh_config({"extensionProviders": [AUTHORIZER]}), service_of_api(), guard):
        closed, passing = Call("cli", "tcp", "api", 80), Call("cli", "tcp", "api", 9001)
        assert (lab.explain(closed)["verdict"]["kind"], lab.make(closed)) == ("denied", CLOSED)
        assert lab.explain(passing)["verdict"]["kind"] == "forward" and lab.make(passing) != CLOSED
