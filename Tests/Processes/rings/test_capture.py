"""Applications that know no proxy, on Debian hosts with systemd.

The unit web runs on n1, the unit api on n2, and the user www-data of n1 is the workload batch.
"""

import json
import shlex
import urllib.parse

import needs
import pytest
from capture_lab import CURL, N1, N1_V6, N2, OUTSIDE, OUTSIDE_V6, PROGRAMS, WWW_DATA, Lab, as_unit, is_refused, obstacle, shell
from capture_scene import ALLOW_ALL, ATTACH_WEB, STRICT, TRACES, attach_running_services, dig, load, outside_calls, outside_tries
from mesh import eventually

DENY_SECRET = ("AuthorizationPolicy", "secret", {"action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/secret"]}}]}]})
UNREACHABLE = "198.51.100.99"
BOTH_TABLES = ["mesh_base", "mesh_capture"]
LISTENING = "ss -Hltn | awk '{ print $4 }'"
XDS = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
IDLE_CLIENTS = "import socket, signal; held = [socket.create_connection(('127.0.0.1', {port})) for _ in range(1100)]; signal.pause()"


@pytest.fixture(scope="module")
def lab(mesh_node, debian_image):
    needs.skip_if(obstacle())
    with Lab(mesh_node) as lab:
        lab.start()
        attach_running_services(lab)
        yield lab


def web_calls(lab, url):
    return lab.n1.json(as_unit("web", f"{CURL} {url}"))


def web_tries(lab, url):
    return lab.n1.run(as_unit("web", f"{CURL} {url}"), check=False)


def greeting(host, port):
    return f"timeout 30 bash -c 'cat </dev/tcp/{host}/{port}'"


def start_node(lab):
    lab.n1.run("systemctl reset-failed; systemctl start mesh-node")
    eventually(lambda: web_tries(lab, "api:9000").returncode == 0, "web is captured again", 90)


def test_calls_by_name_have_identity_policies_and_metrics(lab):
    assert lab.n1.json(f"{CURL} localhost:8000/via/api:9000")["identity"] == "web"
    for name in ("api.default", "api.default.svc", "API.default.svc.cluster.local", lab.api_address):
        assert web_calls(lab, f"{name}:9000")["identity"] == "web"
    assert lab.n1.json(f"runuser -u www-data -- {CURL} api:9000")["identity"] == "batch"
    assert lab.n1.json(as_unit("web", greeting("api", 9001)))["name"] == "api"
    with lab.applied(DENY_SECRET):
        assert "403" in web_tries(lab, "api:9000/secret").stdout
    assert lab.n2.text(f"{CURL} {N2}:15020/metrics | grep ^istio_requests_total | grep 'source_workload=.web-v1' | grep mutual_tls")


def test_a_port_that_is_declared_http_takes_every_client(lab):
    service = ("Service", "api", {"selector": {"app": "api"}, "ports": [{"name": "http", "port": 9000}, {"name": "http-not", "port": 9001}]})

    def says(port, script):
        return lab.n1.text(as_unit("web", f"timeout 30 bash -c {shlex.quote(f'exec 3<>/dev/tcp/api/{port}; {script}; cat <&3')}"))

    rest = r"printf ' / HTTP/1.1\r\nhost: api\r\nconnection: close\r\n\r\n' >&3"
    with lab.applied(service):
        assert web_calls(lab, "api:9000")["identity"] == "web"
        assert '"identity": "web"' in says(9000, f"printf GET >&3; sleep 0.2; {rest}"), "a request line in two parts"
        assert '"identity": "web"' in says(9000, f"sleep 1.5; printf GET >&3; {rest}"), "a client that takes its time"
        assert '"name": "api"' in says(9001, r"printf '*1\r\n' >&3"), "another protocol"


def test_outside_hosts_and_other_programs_are_as_before(lab):
    assert lab.n1.json(f"runuser -u www-data -- {greeting(OUTSIDE, 81)}")["name"] == "outside"
    for url in ("www.outside.test", OUTSIDE, f"[{OUTSIDE_V6}]"):
        assert web_calls(lab, url)["name"] == lab.n1.json(f"{CURL} {url}")["name"] == "outside"
    passed = lab.n1.text(f"{CURL} {N1}:15020/metrics | grep PassthroughCluster")
    assert "web-v1" in passed and "batch-v1" not in passed, "batch has excluded that port"
    assert web_calls(lab, f"{N2}:9000")["name"] == "api"
    assert not lab.n1.succeeds("getent hosts api")
    assert is_refused(lab.n1.run(f"{CURL} {lab.api_address}:9000", check=False))


def test_calls_by_address_go_to_that_workload_by_mutual_tls(lab):
    elsewhere = ("VirtualService", "api", {"hosts": ["api"], "http": [{"directResponse": {"status": 418}}]})
    with lab.applied(STRICT, elsewhere):
        assert web_calls(lab, f"{N2}:9000") == {"name": "api", "client": N1, "identity": "web"}
        assert lab.n1.json(as_unit("web", greeting(N2, 9001))) == {"name": "api", "client": N1}
        with lab.applied(DENY_SECRET):
            assert "403" in web_tries(lab, f"{N2}:9000/secret").stdout
        assert "418" in web_tries(lab, "api:9000").stdout
        assert web_calls(lab, f"{N1}:8000")["identity"] == "web"
        assert is_refused(lab.n1.run(f"{CURL} {N2}:9000", check=False)), "a program that is not captured"
        lab.n2.register("ill", "--port 7200 --health-exec false --user nobody --capture host -- python3 /opt/app.py ill 7200")
        eventually(lambda: '"identity": "web"' in web_tries(lab, f"{N2}:7200").stdout, "a workload that is not healthy is called")
        lab.n2.run("systemctl stop run-ill")


def test_a_connection_by_address_ends_with_its_workload(lab):
    lab.n2.register("kept", "--port 7210 --user nobody --capture host -- python3 /opt/app.py kept 7210")
    lab.n1.await_service("kept")
    lab.n1.write("/opt/kept.py", f"""
import http.client, time
connection = http.client.HTTPConnection("{N2}", 7210)
while True:
    connection.request("GET", "/")
    response = connection.getresponse()
    response.read()
    print(response.status, response.will_close, flush=True)
    if response.will_close or response.status == 404:
        break
    time.sleep(0.1)
print("end")
""")
    lab.n1.run("systemd-run -q --collect --slice system-mesh_web.slice -p StandardOutput=file:/run/kept python3 /opt/kept.py")
    eventually(lambda: "200" in lab.n1.text("cat /run/kept || true"), "the first response comes")
    lab.n2.run("systemctl stop run-kept")
    eventually(lambda: "end" in lab.n1.text("cat /run/kept"), "the client is told to close")
    assert lab.n1.text("cat /run/kept").split()[-3:] == ["503", "True", "end"]


def test_connect_ends_as_without_capture(lab):
    shell(f"nft 'table inet silent {{ chain in {{ type filter hook input priority 0; tcp dport 82 drop; }}; }}'; ip route add unreachable {UNREACHABLE}")
    shell("sysctl net.ipv4.ip_forward=1 net.ipv4.icmp_ratelimit=0")
    connect = f"python3 /opt/connect.py {OUTSIDE}:80 {OUTSIDE}:81 {OUTSIDE}:83 {OUTSIDE_V6}:80 {OUTSIDE_V6}:83 {N2}:9002 {OUTSIDE}:82"
    before = lab.n1.text(connect)
    assert before.split() == ["ok", "ok", "ECONNREFUSED", "ok", "ECONNREFUSED", "ECONNREFUSED", "silent"]
    assert lab.n1.text(as_unit("web", connect)) == before
    assert lab.n1.text(f"runuser -u nobody -g mesh -- mesh-node run --service own --port 8000 --capture private -- {connect} 2>/dev/null") == before
    assert lab.n1.text(as_unit("web", f"python3 /opt/connect.py {UNREACHABLE}:80")) == "EHOSTUNREACH"
    assert web_calls(lab, f"--resolve two.test:80:{N2},{OUTSIDE} two.test")["name"] == "outside"
    shell(f"nft delete table inet silent; ip route delete {UNREACHABLE}; sysctl net.ipv4.ip_forward=0")


def test_guards_of_egress_refuse_the_connect(lab):
    connect = as_unit("web", f"python3 /opt/connect.py {OUTSIDE}:80 {OUTSIDE}:81 {N2}:9001")
    entry = ("ServiceEntry", "greeter", {"hosts": ["greeter.test"], "addresses": [OUTSIDE], "resolution": "NONE",
                                         "ports": [{"number": 81, "name": "tcp", "protocol": "TCP"}]})
    deny = ("AuthorizationPolicy", "nobody", {"action": "DENY", "rules": [{}],
                                              "targetRefs": [{"group": "networking.istio.io", "kind": "ServiceEntry", "name": "greeter"}]})
    with lab.applied(("Sidecar", "closed", {"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}, "egress": [{"hosts": ["*/*"]}]})):
        assert lab.n1.text(connect).split() == ["ECONNREFUSED", "ECONNREFUSED", "ok"]
        with lab.applied(entry):
            assert lab.n1.text(connect).split() == ["ECONNREFUSED", "ok", "ok"]
            with lab.applied(deny):
                assert lab.n1.text(connect).split() == ["ECONNREFUSED", "ECONNREFUSED", "ok"]


def test_applications_see_the_address_of_their_caller(lab):
    seen = {"host": N1, "private": N1, "host --client-address local": N2, "host --address 127.0.0.1": "127.0.0.1",
            "host --address 127.0.0.1 --client-address caller": N2, "private --address 127.0.0.1 --client-address caller": N2}
    for index, options in enumerate(seen):
        port = 7100 + 2 * index
        lab.n2.register(f"sees{index}", f"--port {port} --port tcp={port + 1} --user nobody --capture {options} -- python3 /opt/app.py sees {port}")
    for index, (options, client) in enumerate(seen.items()):
        lab.n1.await_service(f"sees{index}", 2)
        assert web_calls(lab, f"sees{index}:{7100 + 2 * index}")["client"] == client, options
        assert lab.n1.json(as_unit("web", greeting(f"sees{index}", 7101 + 2 * index)))["client"] == client, options
    lab.n2.run("systemctl stop 'run-sees*'")


def test_check_names_the_rule_that_a_firewall_for_outgoing_traffic_needs(lab):
    def errors():
        lines = json.loads(lab.n1.run("mesh-node check -o json 2>/dev/null", check=False).stdout)
        return [line["remedy"] for line in lines if (line["area"], line["outcome"]) == ("firewall", "error")]

    lab.n1.run("nft -f -", input=f"""table inet site {{ chain out {{
        type filter hook output priority filter; policy drop
        oif lo accept; ct state established,related accept; th dport {{ 15008, 15010 }} accept; ip daddr {OUTSIDE} accept
    }}; }}""")
    assert web_tries(lab, "--connect-timeout 0.5 www.outside.test").returncode != 0
    remedy, = errors()
    assert "to 127.0.0.1" in remedy
    lab.n1.run("nft insert rule inet site out ip daddr 127.0.0.1 accept; nft insert rule inet site out ip6 daddr ::1 accept")
    assert web_calls(lab, "www.outside.test")["name"] == "outside" and errors() == []
    lab.n1.run("nft delete table inet site")


def test_only_the_workload_uses_its_port(lab):
    listeners = lab.n1.json("mesh-node status -o json")["listeners"]
    addresses = [entry["address"] for entry in listeners if entry["kind"] == "captured" and "/web-v1" in entry["detail"]]
    assert len(addresses) == 2, listeners
    for address in addresses:
        command = f"curl -sSf --max-time 30 --proxy http://{address} api:9000"
        assert lab.n1.json(as_unit("web", command))["identity"] == "web"
        for user in ("root", "www-data"):
            assert is_refused(lab.n1.run(f"runuser -u {user} -- {command}", check=False))


def test_only_the_workload_uses_its_egress_listeners(lab):
    egress = {"port": {"number": 7500, "protocol": "HTTP_PROXY", "name": "proxy"}, "bind": "127.0.0.1", "hosts": ["*/*"]}
    command = "curl -sSf --max-time 30 --proxy http://127.0.0.1:7500 api:9000"
    with lab.applied(("Sidecar", "web", {"workloadSelector": {"labels": {"app": "web"}}, "egress": [egress, {"hosts": ["*/*"]}]})):
        assert lab.n1.json(as_unit("web", command))["identity"] == "web"
        assert is_refused(lab.n1.run(f"runuser -u games -- {command}", check=False))


def grpc_call(socket, method, body="--data-binary @/opt/audience"):
    return (f"{CURL} -i --http2-prior-knowledge --unix-socket /var/lib/mesh/{socket} -H 'workload.spiffe.io: true' "
            f"-H 'content-type: application/grpc' {body} localhost{method}")


def test_the_workload_api_knows_an_attached_service(lab):
    lab.n1.write("/opt/audience", "\0\0\0\0\3\n\1a")
    fetch = f"{grpc_call('n1.sock', '/SpiffeWorkloadAPI/FetchJWTSVID')} | grep -aq /sa/web"
    assert lab.n1.succeeds(as_unit("web", fetch)) and not lab.n1.succeeds(fetch)


def test_other_users_and_namesakes_of_a_service_get_no_identity(lab):
    """The unit stands for cron, which runs the jobs of all users."""
    lab.n1.register("job", "--port 7 --user games -- sleep infinity")
    eventually(lambda: lab.n1.succeeds("pgrep -u games sleep"), "the job runs")
    own, namesake = "system.slice/run-job.service", "user.slice/run-job.service"
    # Without a body: xDS may answer before one has ended, and curl takes the reset that follows for an error.
    calls = grpc_call("n1.sock", "/SpiffeWorkloadAPI/FetchJWTSVID"), grpc_call("n1.xds.sock", XDS, "-X POST")
    for group, user, belongs in ((own, "games", True), (own, "root", True), (own, "nobody", False), (namesake, "games", False)):
        for call in calls:
            answer = lab.n1.text(f"cd /sys/fs/cgroup; mkdir -p {group}; echo $$ >{group}/cgroup.procs; runuser -u {user} -- {call} | tr -cd '[:print:]'")
            assert "grpc-status" in answer and ("belongs to no workload" not in urllib.parse.unquote(answer)) == belongs, (group, user, answer)
    lab.n1.run(f"systemctl stop run-job; rmdir /sys/fs/cgroup/{namesake}")


def test_permissive_ports_keep_the_client_address(lab):
    for address, client in ((N1, OUTSIDE), (N1_V6, OUTSIDE_V6)):
        url = f"[{address}]:8000" if ":" in address else f"{address}:8000"
        forged = "-H 'x-forwarded-client-cert: URI=spiffe://cluster.local/ns/default/sa/api'"
        assert outside_calls(f"{forged} {url}") == {"name": "web", "client": client, "identity": ""}
        assert json.loads(shell(greeting(address, 8001)).stdout)["client"] == client
        with lab.applied(DENY_SECRET):
            assert "403" in outside_tries(f"{url}/secret").stderr
    assert lab.n2.json(f"{CURL} {N1}:8000")["client"] == N2


def test_clients_behind_a_bridge_or_dnat_pass_the_policies(lab):
    """As on a host with Docker, with a firewall that knows connections by conntrack."""
    lab.n1.run("systemd-run -q -u guest -p Type=exec -p PrivateNetwork=yes sleep infinity")
    pid = lab.n1.text("systemctl show --value -p MainPID guest")
    guest = f"nsenter -t {pid} --net"
    lab.n1.run(f"""ip link add br0 up type bridge nf_call_iptables 1 nf_call_ip6tables 1; ip link add guest up master br0 type veth peer eth0 netns {pid}
        ip address add 203.0.113.1/24 dev br0; ip address add 2001:db8:1::1/64 dev br0 nodad
        {guest} sh -c 'ip address add 203.0.113.2/24 dev eth0; ip address add 2001:db8:1::2/64 dev eth0 nodad; ip link set eth0 up'""")
    lab.n1.run("nft -f -", input="""table inet site {
        chain translate { type nat hook prerouting priority dstnat; tcp dport 8800 redirect to :8000; }
        chain in { type filter hook input priority filter; iif "br0" ct state invalid drop; iif "br0" tcp dport 8001 reject with tcp reset; }
        chain out { type filter hook output priority filter; oif "br0" meta l4proto tcp ct state != established drop; }
    }""")
    ways = [("203.0.113.1:8000", "203.0.113.2"), ("[2001:db8:1::1]:8000", "2001:db8:1::2"), ("203.0.113.1:8800", "203.0.113.2")]
    for options in ("--fail-closed", ""):
        lab.n1.run(f"{ATTACH_WEB} {options}")
        eventually(lambda: outside_tries(f"{N1}:8000").returncode == 0, "web listens")
        with lab.applied(DENY_SECRET):
            for address, client in ways:
                assert "403" in lab.n1.run(f"{guest} {CURL} {address}/secret", check=False).stdout, address
                assert lab.n1.json(f"{guest} {CURL} {address}")["client"] == client
            assert "403" in outside_tries(f"{N1}:8800/secret").stderr
    assert is_refused(lab.n1.run(f"{guest} {CURL} 203.0.113.1:8001", check=False)), "the host's firewall decides as before"
    with lab.applied(STRICT):
        # After both a bridge and DNAT the kernel loses the reset, and the client waits in vain.
        for address, _ in ways[:2]:
            assert is_refused(lab.n1.run(f"{guest} {CURL} {address}", check=False)), address
        assert is_refused(outside_tries(f"{N1}:8800"))
    lab.n1.run("systemctl stop guest; ip link delete br0; nft delete table inet site")


def test_connections_keep_the_client_address_after_an_authorizer(lab):
    provider = {"name": "absent", "envoyExtAuthzGrpc": {"service": "api.default.svc.cluster.local", "port": 9000, "failOpen": True, "timeout": "1s"}}
    settings = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "istio", "namespace": "istio-system"},
                           "data": {"mesh": json.dumps({"extensionProviders": [provider]})}})
    lab.n2.run("mesh-node apply --wait -f -", input=settings)
    policy = {"selector": {"matchLabels": {"app": "web"}}, "action": "CUSTOM", "provider": {"name": "absent"}, "rules": [{}]}
    with lab.applied(("AuthorizationPolicy", "asked", policy)):
        assert json.loads(shell(greeting(N1, 8001)).stdout)["client"] == OUTSIDE
    lab.n2.run("mesh-node delete --wait -f -", input=settings)


def test_strict_ports_refuse_plain_text_also_without_a_node(lab):
    with lab.applied(STRICT):
        assert is_refused(outside_tries(f"{N1}:8000")) and is_refused(outside_tries(f"[{N1_V6}]:8000"))
        assert web_calls(lab, "api:9000")["identity"] == "web"
        assert "around the node" not in lab.n1.text("mesh-node status")
        refusals = lab.n2.json("mesh-node explain --latest -o json")["refusals"]
        assert {OUTSIDE, OUTSIDE_V6} <= {r["source"] for r in refusals if (r["destination"], r["reason"]) == ("default/web", "mtls_required")}
        eventually(lambda: "STRICT mutual TLS refuses plaintext calls" in lab.n2.text("mesh-node top"), "top names the resets")
        lab.n1.run("systemctl stop mesh-node")
        assert lab.n1.tables() == ["mesh_base"]
        assert is_refused(outside_tries(f"{N1}:8000"))
        assert web_calls(lab, "www.outside.test")["name"] == "outside"
        assert is_refused(web_tries(lab, f"{lab.api_address}:9000"))
        start_node(lab)
    eventually(lambda: outside_tries(f"{N1}:8000").returncode == 0, "the port is permissive again", 60)


def test_without_a_node_only_what_policies_restrict_is_closed(lab):
    public = ("AuthorizationPolicy", "public", {"rules": [{"to": [{"operation": {"ports": ["8001"]}}]}]})
    confined = ("Sidecar", "closed", {"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}, "egress": [{"hosts": ["*/*"]}]})
    with lab.applied(public, confined):
        lab.n1.run("nft flush ruleset; systemctl stop mesh-node")
        for _ in ("stopped", "as after a boot"):
            assert is_refused(outside_tries(f"{N1}:8000")) and "web" in shell(greeting(N1, 8001)).stdout
            assert is_refused(web_tries(lab, OUTSIDE)) and web_calls(lab, "localhost:8000")["name"] == "web"
            assert lab.n1.succeeds(f"{CURL} localhost:8000") and is_refused(lab.n1.run(f"runuser -u daemon -- {CURL} localhost:8000", check=False))
            lab.n1.run("nft flush ruleset; systemctl restart mesh-ports")
        lab.n1.run("systemctl start mesh-node")
    start_node(lab)


def test_a_command_that_changes_its_user_reaches_its_own_restricted_port(lab):
    def status(user):
        return lab.n1.text(f"setpriv --reuid {user} curl -sm 30 -o /dev/null -w '%{{http_code}}' 127.0.0.1:7500")

    lab.n1.register("master", "--port 7500 -- sh -c 'setpriv --reuid daemon sleep infinity & exec python3 /opt/app.py master 7500'")
    lab.n1.await_service("master")
    with lab.applied(("AuthorizationPolicy", "nobody", {"selector": {"matchLabels": {"app": "master"}}})):
        eventually(lambda: status("daemon") == "200", "the worker's user counts as the application")
        assert status("bin") == "403"
    lab.n1.run("systemctl stop run-master")


def test_names(lab):
    def entry(name, host, **spec):
        return ("ServiceEntry", name, {"hosts": [host], "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}], **spec})

    static = {"resolution": "STATIC", "endpoints": [{"address": OUTSIDE}]}
    teapot = ("VirtualService", "teapot", {"hosts": ["*.outside.test"], "http": [{"directResponse": {"status": 418}}]})
    with lab.applied(entry("shop", "shop.test", **static), entry("wild", "*.wild.test", addresses=["198.51.100.200"], **static),
                     entry("many", "many.test", addresses=[f"198.51.100.{i}" for i in range(1, 61)], **static),
                     entry("outside", "*.outside.test", resolution="NONE"), teapot):
        eventually(lambda: dig(lab, "+short shop.test AAAA").startswith("2001:2::"), "shop.test has an address")
        for url in ("-4 shop.test", "-6 shop.test", "a.b.wild.test", "many.test"):
            assert web_calls(lab, url)["name"] == "outside"
        assert "418" in web_tries(lab, "www.outside.test").stdout
        assert " tc " in dig(lab, "+noedns +ignore many.test")
        assert len(dig(lab, "+noedns +short many.test").split()) == 60
    assert " api.default.svc.cluster.local." in dig(lab, "+short api SRV")
    for kind in ("AAAA", "HTTPS", "TXT"):
        reply = dig(lab, f"api {kind}")
        assert all(part in reply for part in ("NOERROR", "ANSWER: 0", "SOA", "EDNS")), reply
    assert "NXDOMAIN" in dig(lab, "nobody.default.svc.cluster.local")
    for way in ("+tcp +keepopen", f"@{OUTSIDE_V6}", f"+tcp @{OUTSIDE_V6}", "@127.0.0.53"):
        assert dig(lab, f"{way} +short api www.outside.test").split() == [lab.api_address, OUTSIDE], way


@pytest.mark.parametrize("client, server", [(N1, OUTSIDE), (N1_V6, OUTSIDE_V6)])
def test_a_query_from_a_port_that_another_program_has_used_goes_its_own_way(lab, client, server):
    answers = {WWW_DATA: [lab.api_address, OUTSIDE], 0: [OUTSIDE]}
    for port, users in ((20053, (0, WWW_DATA, 0)), (20054, (WWW_DATA, 0, WWW_DATA))):
        for user in users:
            query = f"dig +time=20 +short -b {client}#{port} @{server}"
            found = [shell(lab.n1.in_network(f"{query} {name}", user)).stdout for name in ("api", "www.outside.test")]
            assert "".join(found).split() == answers[user], (port, user)


def test_other_dns_requests_are_as_without_capture(lab):
    lab.n2.copy(PROGRAMS / "name_server.py", "/opt/name_server.py")
    lab.n2.run(f"systemd-run -q -u names python3 /opt/name_server.py {N2}")
    eventually(lambda: "SERVFAIL" in dig(lab, f"@{N2} www.outside.test"), "the server that was asked responds")
    assert dig(lab, f"@{N2} +tries=1 +short slow.test").split() == ["198.51.100.7"]
    assert "UPDATE, status: NOERROR" in dig(lab, f"@{N2} +opcode=update outside.test SOA")
    assert "NXDOMAIN" in dig(lab, "'api\\.default'") and "dnsmasq" in dig(lab, "+short version.bind CH TXT")
    lab.n1.run(f"printf 'nameserver %s\\n' {N2} {OUTSIDE} >/etc/resolv.conf")
    assert web_calls(lab, "www.outside.test")["name"] == "outside"
    with lab.applied(("Sidecar", "closed", {"outboundTrafficPolicy": {"mode": "REGISTRY_ONLY"}})):
        lab.n1.run(f"echo nameserver {OUTSIDE} >/etc/resolv.conf")
        eventually(lambda: OUTSIDE in dig(lab, f"@{N2} +short www.outside.test"), "only the host's servers are asked")
    lab.n2.run("systemctl stop names")
    with lab.applied(("Service", "alias", {"type": "ExternalName", "externalName": "www.outside.test"})):
        assert dig(lab, "+short alias").split() == ["www.outside.test.", OUTSIDE]
        assert web_calls(lab, "alias")["name"] == "outside"


def test_names_hold_in_search_domains_and_outlive_their_workloads(lab):
    def address():
        return lab.n1.run(as_unit("web", "getent ahostsv4 www"), check=False).stdout.split()[:1]

    lab.n1.run("echo search outside.test >>/etc/resolv.conf")
    assert address() == [OUTSIDE]
    lab.n2.register("www", "--port 9900")
    virtual = eventually(lambda: address() != [OUTSIDE] and address(), "the service hides the site's name")
    lab.n1.refuses("mesh-node services forget www", "has workloads")
    lab.n2.run("systemctl stop run-www")
    absent = {"name": "www", "namespace": "default", "address": virtual[0]}
    eventually(lambda: absent in lab.n1.json("mesh-node services absent -o json"), "www has no workloads")
    assert address() == virtual and web_tries(lab, "www:9900").returncode != 0
    eventually(lambda: any((edge["destinationNamespace"], edge["destination"]) == ("default", "www")
                           for edge in lab.n1.json("mesh-node top -o json")["edges"]), "the call is counted under the service's name")
    lab.n1.run("mesh-node services forget www")
    eventually(lambda: address() == [OUTSIDE], "the site's name counts again")
    lab.n1.run(f"echo nameserver {OUTSIDE} >/etc/resolv.conf")


def test_headless_services_of_started_commands(lab):
    for host in (lab.n1, lab.n2):
        host.register("db", f"--name db-{host.name} --port 7000 --port tcp=7001 --capture host --user nobody -- python3 /opt/app.py {host.name} 7000")
    ports = [{"name": "http", "port": 7000}, {"name": "tcp", "port": 7001}]
    with lab.applied(("Service", "db", {"clusterIP": "None", "selector": {"app": "db"}, "ports": ports}), STRICT):
        eventually(lambda: sorted(dig(lab, "+short db").split()) == [N1, N2], "db has both addresses", 90)
        for name in ["n1"] * 3 + ["n2"] * 3:
            answer = web_calls(lab, f"db-{name}.db:7000")
            assert (answer["name"], answer["identity"]) == (name, "web")
            assert lab.n1.json(as_unit("web", greeting(f"db-{name}.db", 7001)))["name"] == name
        assert lab.n1.json(f"{CURL} localhost:7000/via/api:9000")["identity"] == "db"
        lab.n2.run("systemctl stop run-db")
        eventually(lambda: dig(lab, "+short db").split() == [N1], "db has one address")
    lab.n1.run("systemctl stop run-db")


def test_instances_in_private_networks_of_one_host_have_their_own_addresses(lab):
    names = ("store-1", "store-2")
    for name in names:
        lab.n2.run(f"systemd-run -q --collect -u {name} -p KillMode=mixed mesh-node run --service store --name {name} --port 6379 "
                   f"--capture private --user nobody -- python3 /opt/app.py {name} 6379")
    with lab.applied(("Service", "store", {"clusterIP": "None", "selector": {"app": "store"}, "ports": [{"name": "tcp-store", "port": 6379}]})):
        eventually(lambda: dig(lab, "+short store").count("240.240.") == 2, "each has an address", 90)
        assert [web_calls(lab, f"{name}.store:6379")["name"] for name in names] == list(names)
        assert "6379 store-2.store.default.svc.cluster.local." in dig(lab, "+short _tcp-store._tcp.store SRV")
    lab.n2.run("systemctl stop store-1 store-2")


def test_a_service_is_drained_before_it_restarts(lab):
    lab.n2.add_service("api-2", 9100)
    odd = "it's \"$HOME\" %n \\ `a` ;"
    lab.n2.run("mesh-node attach api-2 --service api --version v2 --port 9100 --service-port 9000 --now "
               f"--health-exec true --health-exec {shlex.quote(odd)}")
    arguments = lab.n2.text("cat /proc/$(systemctl show --value -p MainPID mesh-workload@api-2)/cmdline").split("\0")
    assert f"--health-exec={odd}" in arguments, arguments
    eventually(lambda: web_calls(lab, "api:9000")["name"] == "api-2", "api-2 answers")
    with load(lab, "restart of a service", 0):
        lab.n2.run("systemctl restart api")
    journal = lab.n2.text("journalctl -o cat")
    assert journal.rindex("Stopped mesh-withdraw@api.") < journal.rindex("Stopping api.") < journal.rindex("Stopping mesh-workload@api.")
    lab.n2.run("mesh-node detach api-2; systemctl is-active api-2; systemctl stop api-2")
    lab.n1.await_service("api", 2)
    lab.n1.run("systemctl kill -s KILL web")
    eventually(lambda: lab.n2.succeeds(as_unit("api", f"{CURL} web:8000/via/api:9000")), "web is back after its crash", 90)


def test_calls_wait_for_the_next_process(lab):
    # One client has at most one call under way.
    for command, failures_max in (("kill -s KILL", 1), ("restart", 0), ("reload", 0)):
        with load(lab, f"systemctl {command}", failures_max):
            lab.n1.run(f"systemctl {command} mesh-node")
            assert outside_calls(f"{N1}:8000")["client"] == OUTSIDE
            eventually(lambda: lab.n1.tables() == BOTH_TABLES, "the previous table is gone", 60)
            eventually(lambda: is_refused(web_tries(lab, f"{OUTSIDE}:83")), "the next process has the queue of SYNs", 60)


def test_a_flush_is_repaired(lab):
    with lab.applied(STRICT), load(lab, "nft flush ruleset", 0):
        lab.n1.run("nft flush ruleset")
        assert is_refused(outside_tries(f"{N1}:8000"))
        eventually(lambda: lab.n1.tables() == BOTH_TABLES, "the base table is back")
    lab.n1.run("ip rule delete priority 115")
    eventually(lambda: outside_calls(f"{N1}:8000")["client"] == OUTSIDE, "no call fails, and the application sees its caller again", 60)


def test_a_crash_loop_fails_open(lab):
    eventually(lambda: lab.n1.succeeds("systemctl kill -s KILL mesh-node || true; systemctl is-failed mesh-node"), "systemd gives up", 60)
    eventually(lambda: lab.n1.tables() == ["mesh_base"], "the owned table is gone")
    assert web_calls(lab, "www.outside.test")["name"] == "outside"
    assert outside_calls(f"{N1}:8000")["client"] == OUTSIDE
    start_node(lab)


def test_fail_closed_is_a_choice(lab):
    lab.n1.run(f"{ATTACH_WEB} --fail-closed --exclude 81,198.51.100.0/24 --exclude-inbound {N2}")
    eventually(lambda: outside_tries(f"{N1}:8000").returncode == 0, "web listens")
    assert web_calls(lab, OUTSIDE)["name"] == "outside"
    lab.n1.run("systemctl stop mesh-node")
    assert is_refused(web_tries(lab, OUTSIDE)) and is_refused(outside_tries(f"{N1}:8000"))
    assert lab.n1.json(as_unit("web", greeting(OUTSIDE, 81)))["name"] == "outside"
    assert lab.n2.json(f"{CURL} {N1}:8000")["name"] == "web"
    assert lab.n1.json(f"{CURL} {OUTSIDE}")["name"] == "outside"
    start_node(lab)


def test_at_boot_the_first_process_is_captured(lab):
    lab.n1.run("systemctl stop web mesh-node system-mesh_web.slice; systemctl reset-failed; nft flush ruleset; ip route delete 240.240.0.0/16")
    lab.n1.write("/etc/systemd/system/web.service.d/first.conf", f"[Service]\nRestart=no\nExecStartPre={CURL} api:9000\n")
    lab.n1.run("systemctl daemon-reload; systemctl start web; rm /etc/systemd/system/web.service.d/first.conf; systemctl daemon-reload")


def test_exec_stands_in_for_its_command(lab):
    for start in ("", "runuser -u nobody -g mesh --"):
        assert lab.n1.json(f"{start} mesh-node exec --service-account admin -- {CURL} api:9000")["identity"] == "admin"
    assert lab.n1.text("mesh-node exec --user nobody -- sh -c 'id -un; cat - /dev/fd/5; exit 7' < <(echo a) 5</etc/hostname || echo $?").split() \
        == ["nobody", "a", "n1", "7"]
    assert lab.n1.run("mesh-node exec -- absent", check=False).returncode == 127
    killed = ("import subprocess; p = subprocess.Popen(['mesh-node', 'exec', '--', 'sh', '-c', 'echo; exec sleep 600'], stdout=-1); "
              "p.stdout.readline(); p.terminate(); print(p.wait())")
    assert lab.n1.text(f"python3 -c {shlex.quote(killed)}") == "-15"
    assert lab.n1.run("timeout 60 python3", input=(PROGRAMS / "terminal.py").read_text()).stdout.strip() == "5"
    assert lab.n1.text("find /sys/fs/cgroup -name 'mesh-default-exec*'") == ""


def test_calls_wake_socket_activated_services(lab):
    units = {
        "invoice.socket": "[Socket]\nListenStream=7100",
        "invoice.service": "[Service]\nExecStart=python3 -c \"import socket; socket.socket(fileno=3).accept()[0].send(b'paid')\"",
        "stock.socket": "[Socket]\nListenStream=7101\nAccept=yes",
        "stock@.service": f"[Service]\nStandardInput=socket\nExecStart={CURL} web:8000",
    }
    for name, text in units.items():
        lab.n2.write(f"/etc/systemd/system/{name}", f"{text}\n")
    lab.n2.run("""systemctl start invoice.socket stock.socket
        mesh-node attach invoice.socket --protocol tcp --fail-closed --now
        mesh-node attach stock.socket --service-account stock --protocol tcp --now""")
    lab.n2.refuses("mesh-node attach invoice", "attached as invoice.socket")
    # As at boot, only the sockets start.
    lab.n2.run("systemctl stop invoice.socket stock.socket invoice mesh-workload@{invoice,stock}.socket.service")
    # attach has had n1 try the port. The count starts anew if systemd unloads the socket.
    tried = lab.n2.text("systemctl show -P NAccepted stock.socket; systemctl reset-failed; systemctl start invoice.socket stock.socket")
    for service in ("invoice", "stock"):
        lab.n1.await_service(service)
    assert lab.n2.text("systemctl is-active invoice || true; systemctl show -P NAccepted stock.socket").split() in (["inactive", "0"], ["inactive", tried])
    for _ in range(2):
        assert lab.n1.text(as_unit("web", greeting("invoice", 7100))) == "paid"
        assert lab.n1.json(as_unit("web", greeting("stock", 7101)))["identity"] == "stock"
    eventually(lambda: "default/stock" in lab.n2.text("mesh-node top edges web") and "default/web" in lab.n2.text("mesh-node top edges invoice"), "the calls are counted")
    warnings = lab.n2.text("mesh-node detach invoice.socket stock.socket; systemctl stop invoice.socket stock.socket")
    assert "its callers are default/web" in warnings and "it has called default/web" in warnings, warnings


def test_timers_need_no_port_and_keep_their_shares(lab):
    lab.n2.write("/etc/systemd/system/report1.0.timer", "[Timer]\nOnActiveSec=1d\n")
    lab.n2.write("/etc/systemd/system/report1.0.service", "[Service]\nType=oneshot\nCPUWeight=20\nIOWeight=30\nMemoryLow=1M\n"
                 f"StandardOutput=file:/run/report\nExecStart={CURL} web:8000\n")
    lab.n2.run("systemctl start report1.0.timer; mesh-node attach report1.0.timer --service-account report --now")
    assert lab.n2.json("systemctl start report1.0.service; cat /run/report")["identity"] == "report"
    eventually(lambda: lab.n1.succeeds("mesh-node workload list | grep 'report1-0-v1 .* healthy'"), "the workload is healthy between two runs")
    assert lab.n2.text("systemctl show -P CPUWeight,IOWeight,MemoryLow system-mesh_report1.0.slice").split() == ["20", "30", "1048576"]
    lab.n2.run("mesh-node detach report1.0.timer; systemctl stop report1.0.timer")


def test_containers_are_joined_by_process_id(lab):
    lab.n1.run("systemd-run -q -u box -p Type=exec -p PrivateNetwork=yes python3 /opt/app.py box 8000")
    pid = lab.n1.text("systemctl show --value -p MainPID box")
    inside = f"nsenter -t {pid} --net"
    lab.n1.run(f"""ip link add box up type veth peer eth0 netns {pid}; ip address add 203.0.113.1/24 dev box
        {inside} sh -c 'ip address add 203.0.113.2/24 dev eth0; ip link set eth0 up; ip route add default via 203.0.113.1'""")
    # Its calls out of the mesh leave from its own network, so the host has to pass them on, as an engine would.
    lab.n1.run("""echo 1 >/proc/sys/net/ipv4/ip_forward
        nft 'table ip engine { chain leaving { type nat hook postrouting priority 100; ip saddr 203.0.113.2 oif eth0 masquerade; }; }'""")
    # Docker's rule for its own name server turns on connection tracking like this one.
    lab.n1.run(f"{inside} nft 'table ip engine {{ chain out {{ type nat hook output priority -100; udp dport 1 redirect; }}; }}'")
    lab.n1.copy(PROGRAMS / "query.py", "/opt/query.py")
    query = f"{inside} python3 /opt/query.py 20053 203.0.113.1 api"
    assert "ConnectionRefusedError" in lab.n1.run(query, check=False).stdout
    attach = f"mesh-node attach --pid {pid} --service box --service-account box --port 8000"
    lab.n1.run(f"systemd-run -q -u attach-box {attach}")
    lab.n2.await_service("box")
    lab.n1.refuses(attach, "attached already")
    assert lab.n1.text(f"{query}; {inside} nft delete table ip engine") == lab.api_address
    assert "403" in lab.n2.run(as_unit("api", f"{CURL} box:8000"), check=False).stdout, "its port is private"
    with lab.applied(DENY_SECRET, ALLOW_ALL):
        assert lab.n1.json(f"{CURL} 203.0.113.2:8000") == {"name": "box", "client": "203.0.113.1", "identity": ""}
        assert lab.n2.json(as_unit("api", f"{CURL} box:8000"))["client"] == N2
        assert lab.n1.text(f"{inside} python3 /opt/connect.py {OUTSIDE}:80 {OUTSIDE}:83").split() == ["ok", "ECONNREFUSED"]
        assert "403" in lab.n1.run(f"{CURL} 203.0.113.2:8000/secret", check=False).stdout
    with lab.applied(STRICT, ALLOW_ALL):
        assert not lab.n1.succeeds(f"{CURL} 203.0.113.2:8000")
        assert lab.n2.json(as_unit("api", f"{CURL} box:8000/via/api:9000"))["identity"] == "box"
    lab.n1.run("systemctl stop attach-box")
    assert lab.n1.text(f"{inside} nft list ruleset; {inside} ip route show dev lo; {inside} ip rule show priority 115") == ""
    lab.n1.run(f"systemd-run -q -u attach-again {attach}")
    lab.n1.await_service("box")
    lab.n1.run("systemctl stop box")
    eventually(lambda: not lab.n1.succeeds("systemctl is-active attach-again"), "attach ends with its container")
    lab.n1.run("nft delete table ip engine; echo 0 >/proc/sys/net/ipv4/ip_forward")


def test_a_private_network_needs_no_privilege(lab):
    command = f"mesh-node run --service own --service-account own --port 8000 --capture private -- {CURL} api:9000"
    assert '"identity": "own"' in lab.n1.text(f"runuser -u nobody -g mesh -- {command}")


def test_a_private_network_opens_no_port_on_the_host(lab):
    egress = {"port": {"number": 7500, "protocol": "HTTP_PROXY", "name": "proxy"}, "bind": "127.0.0.1", "hosts": ["*/*"]}
    with lab.applied(("Sidecar", "own", {"workloadSelector": {"labels": {"app": "own"}}, "egress": [egress, {"hosts": ["*/*"]}]})):
        before = set(lab.n1.text(LISTENING).split())
        lab.n1.register("own", "--port 8000 --capture private --user nobody -- python3 /opt/app.py own 8000")
        lab.n1.await_service("own")
        assert set(lab.n1.text(LISTENING).split()) <= before
        lab.n1.run("systemctl stop run-own")


def assert_only_the_outsider_stays_anonymous(lab):
    suggestion = lab.n1.json("mesh-node policy suggest -o json")
    anonymous = json.dumps([rule for policy in suggestion["policies"] for rule in policy["rules"] if not rule["principals"]])
    assert "/outsider" in anonymous and "/early" not in anonymous and f"none came from {N1} since default/old" in suggestion["text"], suggestion
    strict = json.dumps({"apiVersion": "security.istio.io/v1", "kind": STRICT[0], "metadata": {"name": STRICT[1]}, "spec": STRICT[2]})
    forecast = lab.n1.json(f"echo '{strict}' | mesh-node apply --dry-run -f - -o json 2>/dev/null")["recordedCalls"]
    paths = {part: {line["path"] for line in forecast[part]} & {"/early", "/outsider"} for part in ("earlier", "refused")}
    assert paths == {"earlier": {"/early"}, "refused": {"/outsider"}}, forecast
    eventually(lambda: "outside/unknown" in lab.n1.text("mesh-node top edges api"), "edges shows the callers without an identity")


def test_adopt_attaches_what_it_has_planned(lab):
    lab.n1.add_service("legacy", 8400)
    plan = lab.n1.json("mesh-node adopt --name legacy=old -o json")
    step = next(step for step in plan["steps"] if step["program"] == "legacy.service")
    assert (step["service"], [port["number"] for port in step["ports"]], step["done"]) == ("old", [8400, 8401], False)
    assert {"program": "web.service", "reason": "is attached already"} in plan["skipped"]
    assert not lab.n1.succeeds("test -e /etc/mesh/workloads/legacy.env")
    lab.n1.refuses("mesh-node adopt legacyy", "did you mean 'legacy'")
    assert lab.n1.json(f"{CURL} localhost:8400/via/{N2}:9000/early")["identity"] == ""
    outside_calls(f"{N2}:9000/outsider")
    lab.n1.run("touch /run/legacy.loading; systemd-run -q -u adopt -p StandardOutput=file:/run/adopt mesh-node adopt legacy --name legacy=old --yes")
    eventually(lambda: f"without a response to HTTP at {N1}:8400" in lab.n1.text("cat /run/adopt"), "adopt waits for a response", 90)
    lab.n1.run("rm /run/legacy.loading")
    eventually(lambda: "adopted: old" in lab.n1.text("cat /run/adopt"), "adopt ends", 90)
    assert f"mesh-node {' '.join(step['arguments'])}" in lab.n1.text("cat /run/adopt").splitlines()
    assert lab.n1.json(f"{CURL} localhost:8400/via/api:9000")["identity"] == "old"
    assert_only_the_outsider_stays_anonymous(lab)
    lab.n2.await_service("old", 2)
    lab.n1.run("mesh-node detach legacy; systemctl stop legacy")
    eventually(lambda: not dig(lab, "+short old"), "detach has ended the name")


def test_attach_keeps_closed_ports_private(lab):
    def status(port):
        return lab.n1.text(as_unit("web", f"curl -sm 60 -o /dev/null -w '%{{http_code}}' walled:{port}"))

    lab.n2.add_service("walled", 7300)
    lab.n2.run("nft 'table inet wall { chain in { type filter hook input priority 0; iifname eth0 tcp dport 7300 reject with tcp reset; }; }'")
    for state in ("start", "stop"):
        lab.n2.run(f"systemctl {state} walled")
        said = lab.n2.text("mesh-node attach walled --port 7300 --port tcp=7301")
        assert "port 7300 is closed to the other nodes" in said and "mesh-node policy allow CALLER... walled" in said, said
        lab.n2.run("mesh-node attach walled --port 7300 --port tcp=7301; systemctl restart walled")
        lab.n1.await_service("walled", 2)
        assert status(7300) == "403" and "walled" in lab.n1.text(as_unit("web", greeting("walled", 7301)))
        with lab.applied(ALLOW_ALL):
            assert status(7300) == "200"
        lab.n2.run("mesh-node detach walled")
    # An earlier release has stored no label.
    lab.n2.run("""mesh-node attach walled --port 7300; sed -i "s/ '--label=[^']*'//g" /etc/mesh/workloads/walled.env
        mesh-node attach walled --port 7300 --now""")
    eventually(lambda: status(7300) == "200", "a stored attachment stays open")
    assert "default/walled at port 7300, 7301" in lab.n2.run("mesh-node check", check=False).stdout
    lab.n2.run("mesh-node detach walled; systemctl stop walled; nft delete table inet wall")


def test_two_units_of_one_name_become_one_service_only_on_request(lab):
    attach = "mesh-node attach twice --port 7400"
    for host in (lab.n1, lab.n2):
        host.add_service("twice", 7400)
    lab.n2.run(f"{attach} --now")
    lab.n1.await_service("twice")
    lab.n1.refuses(attach, "has twice on n2 already")
    assert "--name twice=twice" in lab.n1.text("mesh-node adopt twice --yes")
    lab.n2.run("systemctl stop twice")
    eventually(lambda: "twice" in lab.n1.text("mesh-node services absent"), "the name is remembered")
    lab.n1.refuses(attach, "add --service twice")
    assert not lab.n1.succeeds("test -e /etc/mesh/workloads/twice.env")
    lab.n1.run(f"{attach} --service twice")
    lab.n2.run(attach)
    for host in (lab.n1, lab.n2):
        host.run("mesh-node detach twice; systemctl stop twice")


def test_mistakes_are_refused_and_change_nothing(lab):
    lab.n1.add_service("other", 8500)
    lab.n1.run("runuser -u games -g mesh -- mesh-node run --service free --capture host --port 8600 -- true")
    eventually(lambda: "8600" not in lab.n1.text("nft list ruleset"), "the rules of an unprivileged user's own port are gone")
    rules = lab.n1.text("nft list ruleset")
    run = "mesh-node run --service wrong --capture host"
    for command, words in (
        (f"{run} --port 1", "needs one of"), (f"{run} --port 1 --user mesh", "a user of its own"),
        (f"{run} --port 1 --cgroup system.slice", "contains the node"), (f"{run} --port 1 --cgroup nothing", "there is no control group"),
        (f"{run} --port 1 --user www-data", "captured for default/batch-v1"), (f"{run} --port 8000 --user games", "port 8000 is captured"),
        (f"{run} --port 15008 --user games", "the node's own"), (f"{run} --port 1 --user games --exclude db", "an exclusion is"),
        (f"runuser -u nobody -g mesh -- {run} --port 1 --user games", "only its own processes"),
        (f"runuser -u games -g mesh -- {run} --port 22 --user games", "may not capture port 22"),
        (f"runuser -u games -g mesh -- {run} --port 8500 --user games", "may not capture port 8500"),
        ("mesh-node attach nothing --port 1", "no unit nothing.service"), ("mesh-node attach web --port 1 --protocol smtp", "not one of"),
        ("mesh-node attach --pid 1 --service wrong --port 1", "shares the host's network"), ("mesh-node detach dbus", "not attached"),
    ):
        lab.n1.refuses(command, words)
    assert lab.n1.text("nft list ruleset") == rules


def test_units_that_cannot_be_captured_are_refused(lab):
    def add(name, text):
        lab.n1.write(f"/etc/systemd/system/{name}", text)

    sleeper = "[Service]\nExecStart=sleep infinity\n"
    add("joined.service", f"{sleeper}NetworkNamespacePath=/run/netns/blue\n")
    add("apart.service", "[Service]\nExecStart=unshare --net sleep infinity\n")
    add("wrapper.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n")
    add("wrapper@.service", f"[Unit]\nPartOf=wrapper.service\n{sleeper}")
    add("sliced.service", sleeper)
    add("sliced.service.d/override.conf", "[Service]\nSlice=batch.slice\n")
    lab.n1.run("systemctl daemon-reload; systemctl start apart wrapper wrapper@main sliced")
    eventually(lambda: lab.n1.succeeds("test $(cat /proc/$(systemctl show --value -p MainPID apart)/comm) = sleep"), "apart has its network")
    for unit, words in (("joined", "attach --pid"), ("apart", "attach --pid"), ("wrapper", "attach wrapper@main.service"), ("sliced", "override.conf")):
        lab.n1.refuses(f"mesh-node attach {unit} --port 8700 --fail-closed --now", words)
    assert lab.n1.text("ls /etc/mesh/workloads") == "web.env"
    lab.n1.run("systemctl stop apart wrapper sliced")


@pytest.mark.step
def test_nothing_remains(lab):
    """From here on nothing is attached."""
    lab.n1.run("mesh-node detach web; systemctl stop run-batch")
    lab.n2.run("systemctl stop mesh-node; mesh-node detach --all")
    for host, port in ((lab.n1, 8000), (lab.n2, 9000)):
        eventually(lambda: host.text(TRACES) == lab.traces, f"rules and routes of {host.name} are as before", 60)
        assert host.text("find /etc/systemd /etc/mesh -name 'mesh.*' -o -name 'mesh-w*' -o -name workloads") == ""
        assert host.json(f"{CURL} localhost:{port}/via/{OUTSIDE}")["name"] == "outside"


@pytest.mark.step
def test_the_first_capture_may_come_with_many_descriptors_open(lab):
    def node():
        return lab.n1.text("systemctl show --value -p MainPID mesh-node")

    def outbound_ports():
        listeners = lab.n1.json("mesh-node status -o json")["listeners"]
        return [entry["address"].rpartition(":")[2] for entry in listeners if entry["kind"] == "outbound"]

    before = node()
    lab.n1.register("plain", "--port 7")
    eventually(outbound_ports, "plain has its outbound port")
    lab.n1.run(f"systemd-run -q -u idle -p LimitNOFILE=2000 python3 -c {shlex.quote(IDLE_CLIENTS.format(port=outbound_ports()[0]))}")
    eventually(lambda: int(lab.n1.text(f"ls /proc/{before}/fd | wc -l")) > 1100, "the node has accepted the idle clients")
    assert '"name": "outside"' in lab.n1.text(f"mesh-node run --service once --port 1 --capture host --user nobody -- {CURL} www.outside.test")
    assert node() == before
    lab.n1.run("systemctl stop idle run-plain")


@pytest.mark.step
def test_hosts_without_ipv6_or_the_capability(lab):
    run = f"mesh-node run --service once --port 1 --capture host --user nobody -- {CURL} www.outside.test"
    shell(lab.n2.in_network("sysctl net.ipv6.conf.all.disable_ipv6=1", user=0))
    assert '"name": "outside"' in lab.n2.text(f"systemctl start mesh-node; {run}")
    assert lab.n2.text("find /sys/fs/cgroup -name 'mesh-default-*'") == ""
    lab.n2.write("/etc/systemd/system/mesh-node.service.d/weak.conf", "[Service]\nAmbientCapabilities=\n")
    lab.n2.run("systemctl daemon-reload; systemctl stop mesh-node; systemctl start mesh-node")
    lab.n2.refuses(run, "needs CAP_NET_ADMIN")
    listener = "--service open --port 7400 --user nobody -- python3 /opt/app.py open 7400"
    lab.n2.run(f"systemd-run -q -u run-open mesh-node run {listener}")
    lab.n2.await_service("open")
    with lab.applied(STRICT):
        checked = lab.n2.run("mesh-node check", check=False)
        assert checked.returncode and "default/open-v1 do not hold" in checked.stdout, checked
        lab.n2.run("systemctl stop run-open")
        lab.n2.refuses(f"mesh-node run {listener}", "--address 127.0.0.1")
