"""Routing across sites, and borders behind names and load balancers. The cases follow public reports about other meshes, which they name."""

import collections
import contextlib
import json
import pathlib
import re
import shutil
import subprocess
import sys

import needs
import pytest
from mesh import eventually
from objects import document, mesh_config
from site_lab import BORDER_PORT, Client, allow, export, laboratory, shared
from site_network import shell

pytestmark = pytest.mark.long
HELLO = shared("hello")
EJECTING = {"consecutive5xxErrors": 2, "interval": "1s", "baseEjectionTime": "10m", "maxEjectionPercent": 100}


@pytest.fixture(scope="module")
def lab(mesh_node, own_host):
    with laboratory(mesh_node, delay=0.001) as lab:
        lab.east, lab.west, lab.far = lab.site("east", listening=(1,)), lab.site("west", 2, dialling=(1,)), lab.site("far", dialling=(1,), delay=0.04)
        for site in (lab.east, lab.west, lab.far):
            with site.editing() as file:
                for node in file["nodes"]:
                    node.update(locality=f"{site.name}/a", gateway=site is lab.east)
            site.start()
            # Before the service and the link are there: linkerd/linkerd2#4550.
            site.apply(export("hello"))
            for node in site.addresses:
                site.serve("hello", node)
        for site in (lab.west, lab.far):
            site.command("site", "join", lab.east.invite(site), timeout=120)
            lab.east.await_import(site, "hello", len(site.addresses))
        lab.client = lab.east.client()
        yield lab


@pytest.fixture
def apply(lab):
    revision = lab.east.json("status")["revision"]
    yield lab.east.apply
    lab.east.command("rollback", "--wait", str(revision), timeout=120)


def places(client, host=HELLO, count=24, fails=""):
    answers = [client.call(host, headers={"x-fail-at": fails}) for _ in range(count)]
    return collections.Counter(json.loads(body)["at"] if status == 200 else status for status, body in answers)


def rule(host=HELLO, subsets=(), **policy):
    return document("DestinationRule", "hello", {"host": host, "subsets": list(subsets), "trafficPolicy": policy})


def route(called, gateways=("mesh",), **destination):
    return document("VirtualService", "hello", {"hosts": [called], "gateways": list(gateways), "http": [{"route": [{"destination": {"port": {"number": 80}, **destination}}]}]})


def captured(site, program):
    return subprocess.run([*site.prefix("n1"), site.program, "exec", "--config", site.cluster_file, "--capture", "private", "--", sys.executable, "-c", program],
                          capture_output=True, text=True)


def test_calls_are_balanced_over_the_workloads_of_all_sites(lab, apply):
    """istio/istio#31549, #28381"""
    apply(rule(loadBalancer={"simple": "ROUND_ROBIN", "localityLbSetting": {"enabled": False}}))
    assert set(places(lab.client)) == {"east/n1", "west/n1", "west/n2", "far/n1"}


def test_distribute_chooses_regions(lab, apply):
    """istio/istio#35126"""
    apply(rule(loadBalancer={"localityLbSetting": {"distribute": [{"from": "east/*", "to": {"far/*": 100}}]}}))
    assert set(places(lab.client, count=8)) == {"far/n1"}


def test_one_workload_is_ejected_and_not_its_site(lab, apply):
    """istio/istio#52435"""
    apply(rule(subsets=[{"name": "west", "labels": {"topology.istio.io/cluster": "west"}}], outlierDetection=EJECTING, loadBalancer={"simple": "ROUND_ROBIN"}),
          route(HELLO, host=HELLO, subset="west"))
    assert places(lab.client, fails="west/n1") == {500: 2, "west/n2": 22}


@pytest.mark.parametrize("by_gateway", [False, True])
def test_the_short_name_fails_over_when_the_local_workload_fails(lab, apply, by_gateway):
    """istio/istio#19257, #56757; by a gateway #33024"""
    subset = f"by-gateway-{by_gateway}".lower()
    apply(mesh_config({"serviceSettings": [{"settings": {"clusterLocal": False}, "hosts": ["*"]}]}),
          document("Gateway", "door", {"selector": {"istio": "ingressgateway"}, "servers": [{"port": {"number": 8080, "name": "http", "protocol": "HTTP"}, "hosts": ["*"]}]}),
          rule("hello", [{"name": subset, "labels": {"app": "hello"}}], outlierDetection=EJECTING, tls={"mode": "ISTIO_MUTUAL"},
               connectionPool={"http": {"maxRequestsPerConnection": 10}}),
          route("hello", ["mesh", "door"], host="hello", subset=subset))
    client = Client(lab.east.host("n1"), ("10.0.0.1", 8080)) if by_gateway else lab.client
    found = places(client, "hello.default.svc.cluster.local", fails="east/n1")
    assert (found[500], found["west/n1"] + found["west/n2"]) == (2, 22)


def test_an_http_route_leads_a_local_name_to_an_import(lab, apply):
    """linkerd/linkerd2#7291, #12609"""
    backend = {"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "hello", "port": 80}
    said = apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "empty"}, "spec": {"ports": [{"name": "http", "port": 80}]}},
                 rule(loadBalancer={"localityLbSetting": {"failoverPriority": ["topology.istio.io/cluster=far"]}}, outlierDetection=EJECTING),
                 {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "empty"},
                  "spec": {"parentRefs": [{"group": "", "kind": "Service", "name": "empty"}], "rules": [{"backendRefs": [backend]}]}})
    assert set(places(lab.client, "empty", 5)) == {"far/n1"} and "warning" not in said


def test_analyzers_know_the_labels_and_ports_of_other_sites(lab, apply):
    apply(rule(subsets=[{"name": name, "labels": {"topology.istio.io/cluster": name}} for name in ("east", "west", "wets")], loadBalancer={"simple": "RANDOM"}))
    assert re.findall(r"labels of the subset '(\w+)'", lab.east.command("analyze", check=False)) == ["wets"]
    for port in (80, 81):
        pathlib.Path(lab.east.directory, "route.yaml").write_text(json.dumps(route("hello", host=HELLO, port={"number": port})))
        assert ("IST0101" in lab.east.command("apply", "-f", "route.yaml", "-o", "json")) == (port == 81)


@pytest.mark.parametrize("url", [f"http://{HELLO}/", "http://hello/", "tcp://hello.default:80"])
def test_explain_takes_no_route_of_the_called_site_for_a_caller_of_another(lab, apply, url):
    apply(document("Sidecar", "default", {"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}, "egress": [{"hosts": ["istio-system/*"]}]}),
          allow("hello", {"principals": ["west.example/ns/default/sa/client"]}))
    for account, kind in (("client", "forward"), ("other", "denied")):
        found = json.loads(lab.east.command("explain", "--as", f"{account}@west", "GET", url, "-o", "json", check=False))
        assert found["explanation"]["verdict"]["kind"] == kind, found


def test_a_captured_program_resolves_an_imported_name(lab):
    """submariner-io/lighthouse#636"""
    lab.far.serve("only-far")
    lab.far.apply(export("only-far"))
    eventually(lambda: any(service["name"] == "only-far" and service.get("address") for service in lab.east.json("services")), "it has an address")
    program = f"import urllib.request as u; print(u.build_opener(u.ProxyHandler({{}})).open('http://{shared('only-far')}/').read())"
    done = captured(lab.east, program)
    assert "far/n1" in done.stdout, done.stderr


def test_a_captured_call_to_a_port_that_the_service_lacks_does_not_leave_the_host(lab):
    host = lab.east.host("n1")
    shell(host, "nft 'table ip sent { chain out { type filter hook output priority 0; ip daddr 240.240.0.0/16 counter; }; }'")
    program = f"import socket; print(socket.create_connection(('{HELLO}', 81)).recv(1))"
    done = captured(lab.east, program)
    assert "b''" in done.stdout or "ConnectionResetError" in done.stderr, done
    shell(host, "nft list table ip sent | grep 'packets 0 '")


def test_the_news_of_500_services_stays_current(lab):
    """hashicorp/consul#22868"""
    names = [f"many-{number:03}" for number in range(500)]
    services = [{"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"selector": {"app": "many"}, "ports": [{"name": "http", "port": 80}]}} for name in names]
    lab.west.apply(*services, *map(export, names))
    lab.west.serve("many", "n2")
    lab.east.await_import(lab.west, names[-2], 1)
    assert lab.client.place(shared(names[-2])) == "west"
    eventually(lambda: f"{names[-1]} is not exported: the limit is 500 services" in lab.west.command("site", "list"), "the limit is named")
    lab.west.delete(*services, *map(export, names))
    eventually(lambda: len(lab.east.view(lab.west)["imports"]) == 1, "they are withdrawn", 60)


def test_two_borders_stand_behind_one_name_that_comes_late_and_moves(lab):
    """linkerd/linkerd2#5343, #10635; hashicorp/consul-k8s#2509"""
    main, edge = lab.site("main", 2), lab.site("edge", dialling=(1,))
    hosts = pathlib.Path(main.directory, "hosts")
    hosts.write_text(known := pathlib.Path("/etc/hosts").read_text())
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    shell(main.name, f"nft 'add rule nat in iif wan tcp dport 443 dnat to numgen random mod 2 map {{ 0: 10.0.0.1, 1: 10.0.0.2 }} : {BORDER_PORT}'")
    with main.editing() as file:
        for node in file["nodes"]:
            node.update(border="border.test:443", borderPort=BORDER_PORT)
    for site in (main, edge):
        site.start()
    main.serve("hello")
    main.apply(export("hello"))
    edge.apply(mesh_config({"dnsRefreshRate": "1s"}))
    assert "border.test:443: the name does not resolve" in edge.refusal("site", "join", main.invite(edge))
    client = edge.client()
    for number in (7, 8):
        main.network.cut_addresses.add(number - 1)
        hosts.write_text(f"{known}\n{main.network.public(number)} border.test\n")
        eventually(lambda: client.place(HELLO) == "main", "the border is found", 150)
    for node in main.addresses:
        main.kill(node)
        main.restart(node)
        client.reaches(HELLO, "main")


def test_the_only_border_takes_another_port(lab):
    """linkerd/linkerd2#4548"""
    hub, spoke = lab.site("hub", listening=(1,)), lab.site("spoke", dialling=(1,))
    for site in (hub, spoke):
        site.start()
    spoke.command("site", "join", hub.invite(spoke), timeout=120)
    hub.kill("n1")
    hub.network.forward(1, 16443)
    with hub.editing() as file:
        file["nodes"][0]["border"] = moved = f"{hub.network.public(1)}:16443"
    hub.restart("n1")
    assert "there: mesh-node site dial hub" in hub.refusal("site", "dial", "spoke", moved)
    spoke.command("site", "dial", "hub", moved, timeout=120)
    hub.await_borders(spoke, 1)
    assert "was not tried" in spoke.command("site", "dial", "hub", f"{hub.network.public(1)}:1", timeout=120)


def test_a_join_that_timed_out_is_audited_and_completes_later(lab):
    away, early = lab.site("away", listening=(1,)), lab.site("early", dialling=(1,), auditLog="audit.log")
    for site in (away, early):
        site.start()
    token = away.invite(early)
    away.kill("n1")
    assert "keep trying" in early.refusal("site", "join", token)
    audit = pathlib.Path(early.directory, "audit.log")
    [line] = eventually(lambda: [json.loads(line) for line in audit.read_text().splitlines() if "join-site" in line], "the join is audited")
    assert (line["name"], line["outcome"]) == ("away", "unconfirmed")
    away.restart("n1")
    away.await_borders(early, 1)


def test_a_site_cannot_join_under_the_domain_of_a_third(lab):
    twin = lab.site("twin", dialling=(1,), trustDomain="west.example")
    twin.start()
    assert "trust domain is taken" in twin.refusal("site", "join", lab.east.invite(twin))
    assert lab.east.view(twin)["state"] == "invited"
    lab.east.command("site", "remove", "twin")


def test_a_guest_ends_when_its_token_is_refused(lab):
    late = lab.site("late")
    replaced, _ = (lab.east.invite(late, "--guest") for _ in range(2))
    pathlib.Path(late.cluster_file).unlink()
    done = subprocess.run([*late.prefix("n1"), late.program, "start", "--config", late.cluster_file, "--token", replaced],
                          capture_output=True, text=True, timeout=120)
    assert done.returncode == 1 and "used or replaced" in done.stderr, done
    lab.east.command("site", "remove", "late")


def test_a_withdrawn_workload_stays_so_and_keeps_its_identity(lab):
    solo = lab.site("solo")
    solo.start()
    solo.serve("hello")
    client = solo.client()
    solo.command("workload", "withdraw", "client-v1")
    # All workloads need new certificates for it.
    solo.command("site", "domain", "renamed.example", timeout=120)
    assert b"renamed.example" in client.call("hello")[1]
    solo.kill("n1")
    solo.restart("n1")
    client.reaches("hello", "solo")
    assert {item["name"]: item["health"] for item in solo.json("workload", "list")} == {"client-v1": "leaving", "hello-v1": "healthy"}


def test_a_job_begins_with_a_certificate_of_the_present_ca_and_domain(lab):
    needs.programs("openssl")
    jobs = lab.site("jobs")
    jobs.start()
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/O=operator", "-addext", "keyUsage=critical,keyCertSign",
                    "-keyout", "ca-key.pem", "-out", "ca-cert.pem"], cwd=jobs.directory, check=True, capture_output=True)
    shutil.copy(f"{jobs.directory}/ca-cert.pem", f"{jobs.directory}/root-cert.pem")
    job = [*jobs.prefix("n1"), jobs.program, "exec", "--config", jobs.cluster_file, "--capture", "private", "--",
           "cat", f"{jobs.directory}/.mesh/n1/pki/workload.default.exec-cert.pem"]
    for change, issuer, domain in ((("cert", "ca", "use", jobs.directory), "operator", "jobs"), (("cert", "ca", "built-in"), "jobs.example", "jobs"),
                                   (("site", "domain", "later.example"), "jobs.example", "later")):
        jobs.command(*change, timeout=300)
        shown = subprocess.check_output(["openssl", "x509", "-noout", "-issuer", "-ext", "subjectAltName"], input=subprocess.check_output(job)).decode()
        assert re.search(f"issuer=.*{issuer}", shown) and f"spiffe://{domain}.example/" in shown, change
        eventually(lambda: not jobs.json("workload", "list"), "the job has ended")


def test_sites_and_streams_beyond_the_limits_are_refused(lab):
    host, guest = lab.site("host", listening=(1,)), lab.site("guest")
    host.start()
    for number in range(16):
        host.command("site", "invite", f"s{number}")
    assert "at most 16 other sites" in host.refusal("site", "invite", "s16")
    host.serve("hello")
    host.apply(export("hello"), allow("hello", {"trustDomains": ["*.guest.host.example"]}))
    guest.start_with(host.invite(guest, "--guest"))
    guest.await_import(host, "hello", 1)
    guest.apply(rule(connectionPool={"http": {"maxConcurrentStreams": 1}}))
    client = guest.client()
    with contextlib.ExitStack() as uploads:
        def is_refused():
            for _ in range(16):
                uploads.enter_context(client.connect()).sendall(f"POST http://{HELLO}/ HTTP/1.1\r\nhost: {HELLO}\r\ncontent-length: 2\r\n\r\n.".encode())
            return client.place(HELLO) == 503

        client.reaches(HELLO, "host")
        eventually(is_refused, "unfinished uploads take all streams", 120)
        eventually(lambda: "its connections beyond 256 at one border are refused" in host.command("site", "list"), "the limit is named")
    client.reaches(HELLO, "host")
