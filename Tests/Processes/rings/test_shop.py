"""The shop without the mesh, and then under STRICT and default deny. What its clients and servers see may differ only as the manual says."""

import concurrent.futures
import contextlib
import fnmatch
import itertools
import json
import re
import socket
import threading

import needs
import pytest
from capture_lab import CURL, obstacle
from mesh import eventually
from objects import document
from paths import ROOT
from shop import ADDRESSES, CORE, OUTSIDE, WHOLE, Shop

pytestmark = [pytest.mark.step, pytest.mark.long]

MANUAL = "docs/reference/differences.md"
# Each service with its callers.
CORE_CALLS = {"app": "nginx worker report", "invoice": "nginx worker", "stock": "worker", "cache": "app worker"}
WHOLE_CALLS = CORE_CALLS | {"app": "nginx worker report php cron", "postgresql": "app worker php", "mosquitto": "app", "pictures": "worker"}
CONTAINER_PORT = 8088
PRIVATE_PORTS = [*(("back", port) for port in (8000, 7000, 7001, 1883)), *(("store", port) for port in (6379, 5432, CONTAINER_PORT))]
WEB = {"selector": {"matchLabels": {"app": "nginx"}}}
# Customers are outside the mesh.
POLICIES = [("PeerAuthentication", "customers", WEB | {"mtls": {"mode": "PERMISSIVE"}}), ("AuthorizationPolicy", "customers", WEB | {"rules": [{}]}),
            ("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}), ("AuthorizationPolicy", "deny", {})]
# Like Docker, it reads its default runtime when it starts.
ENGINE = """
import json, os, socketserver
settings = json.load(open("/etc/docker/daemon.json")) if os.path.exists("/etc/docker/daemon.json") else {}
info = {"ServerVersion": "28.5.2", "DefaultRuntime": settings.get("default-runtime", "runc")}
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        body = json.dumps(info if b"/info" in self.rfile.readline() else [])
        self.wfile.write(f"HTTP/1.1 200 OK\\r\\ncontent-length: {len(body)}\\r\\n\\r\\n{body}".encode())
socketserver.UnixStreamServer("/run/docker.sock", Handler).serve_forever()
"""


@pytest.fixture(scope="module")
def shop(request, mesh_node):
    needs.skip_if(obstacle())
    is_whole = request.config.getoption("--whole")
    with Shop(mesh_node, needs.debian_image(WHOLE if is_whole else CORE), is_whole) as shop:
        shop.open()
        yield shop


def calls(shop):
    return WHOLE_CALLS if shop.is_whole else CORE_CALLS


def admitted():
    """The manual's table, as (subject, "without" or "with", pattern)."""
    introduction = (ROOT / MANUAL).read_text().partition("\n## ")[0]
    rows = [line.split("|")[1:4] for line in introduction.splitlines() if line.startswith("| ")][1:]
    return {(subject.strip(), side, pattern.replace("…", "*"))
            for subject, *cells in rows for side, cell in zip(("without", "with"), cells) for pattern in re.findall("`(.+?)`", cell)}


def compare(before, after):
    """Fails for a difference that the manual lacks. Returns the manual's entries that were seen."""
    entries, seen, unlisted = admitted(), set(), {}
    for case, facts in after.items():
        old, new = set(map(tuple, before[case])), set(map(tuple, facts))
        for side, (subject, fact) in sorted([*(("without", fact) for fact in old - new), *(("with", fact) for fact in new - old)]):
            matching = {entry for entry in entries if entry[:2] == (subject, side) and fnmatch.fnmatchcase(fact, entry[2])}
            seen |= matching
            if not matching:
                unlisted.setdefault(f"{subject}, only {side} the mesh: {fact}", []).append(case)
    if unlisted:
        lines = [f"{difference} ({'; '.join(cases)})" for difference, cases in sorted(unlisted.items())]
        pytest.fail("\n".join([f"{MANUAL} does not have these differences:", *lines]), pytrace=False)
    return seen


def is_open(host, port, seconds=0.2):
    """The kernel refuses for a host's programs. In a container the node accepts first, so there a response counts."""
    with contextlib.suppress(OSError), socket.create_connection((ADDRESSES[host], port), seconds) as probe:
        if port != CONTAINER_PORT:
            return True
        probe.settimeout(60)
        probe.sendall(b"GET / HTTP/1.0\r\n\r\n")
        with probe.makefile("rb") as response:
            return b"teapot" in response.read()
    return False


def open_ports():
    return [port for port in PRIVATE_PORTS if is_open(*port, seconds=10)]


@contextlib.contextmanager
def no_port_opens():
    def watch(port):
        while not is_over.wait(0.1):
            if is_open(*port):
                found.add(port)

    found, is_over = set(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(PRIVATE_PORTS)) as pool:
        watchers = pool.map(watch, PRIVATE_PORTS)
        try:
            yield
        finally:
            is_over.set()
        list(watchers)
    assert not found and not open_ports()


def test_without_the_mesh(shop):
    shop.await_reports()
    shop.before = shop.survey() | shop.survey_outage()
    facts = {tuple(fact) for facts in shop.before.values() for fact in facts}
    assert {fact for subject, fact in facts if subject in ("status", "exit code", "error")} == {"200", "404", "503", "0"}
    assert len(open_ports()) == (7 if shop.is_whole else 4)


def test_adopt_one_host_after_the_other(shop):
    """The site's names app and cache become those of services; db, mq and the hosts' names keep their addresses."""
    shop.form_cluster()
    for host, options in ((shop.store, "--name redis-server=cache"), (shop.back, ""), (shop.front, "--name php8.2-fpm=php" * shop.is_whole)):
        print(host.text(f"mesh-node adopt {options} --fail-closed --yes"))
        shop.await_orders()


def test_strict_and_default_deny(shop):
    for service, callers in calls(shop).items():
        shop.store.run(f"mesh-node policy allow {callers} {service}")
    objects = [document(*policy) for policy in POLICIES]
    shop.store.run("mesh-node apply --wait -f -", input="\n---\n".join(map(json.dumps, objects)))
    shop.await_reports()
    assert not open_ports()
    stranger = "mesh-node exec --service-account stranger --"
    assert shop.front.text(f"{stranger} curl -s -o /dev/null -w '%{{http_code}}' app:8000").endswith("403")
    assert not shop.back.succeeds(f"{stranger} curl -sf app:8000")
    eventually(lambda: "mesh-node policy allow stranger app" in shop.back.text("mesh-node top --once"), "top names the command's account")
    assert not shop.front.succeeds(f"{stranger} redis-cli -h cache -a tea ping")


def test_the_manual_has_every_difference_and_no_other(shop):
    assert compare(shop.before, shop.survey() | shop.survey_outage()) == admitted()


def test_a_reboot_opens_no_port(shop):
    # Callers first.
    orders = list(itertools.permutations([shop.front, shop.back, shop.store]))
    for order in orders if shop.is_whole else orders[:1]:
        with no_port_opens():
            for host in order:
                host.switch_off()
            for host in order:
                host.__enter__()
            shop.await_orders()
            for service in calls(shop):
                shop.front.await_service(service)
        compare(shop.before, shop.survey())
    shop.await_reports()


def server(port, address="0.0.0.0"):
    return f"python3 -m http.server {port} --bind {address}"


def start_unit(host, name, script, settings="", ports=()):
    """The script finds /run/attached after the unit's restart by `attach`."""
    host.write(f"/opt/{name.partition('@')[0]}.sh", script)
    host.write(f"/etc/systemd/system/{re.sub('@.*', '@', name)}.service", f"[Service]\nExecStart=sh /opt/{name.partition('@')[0]}.sh\n{settings}\n")
    host.run(f"rm -f /run/attached; systemctl daemon-reload; systemctl restart {name}")
    for port in ports:
        eventually(lambda: host.text(f"ss -Hltn sport = {port}"), f"{name} listens on {port}", 60)
    host.run("touch /run/attached")


def test_attach_compares_the_ports_before_and_after(shop):
    host = shop.front
    start_unit(host, "fragile", f"[ -e /run/attached ] && sleep 1 && exit 1; exec {server(9101)}", ports=[9101])
    host.refuses("mesh-node attach fragile --port 9101 --now", "has failed\nsee its log; this undoes the attachment: mesh-node detach fragile")
    start_unit(host, "slow", f"if [ -e /run/attached ]; then sleep 4; else {server(9103)} & fi; exec {server(9102)}", ports=[9102, 9103])
    said = host.text("mesh-node attach slow --service mq --port 9102 --port 9104 --now")
    assert "no longer listens on port 9102, 9103 after" in said and "warning: slow.service no longer listens on port 9103" in said, said
    assert "idleTimeout" in said and "in the site's DNS, mq is 192.0.2." in said and host.text("ss -Hltn sport = 9102"), said
    assert "MESH_GUARDED_PORTS=all" in host.text("cat /etc/mesh/workloads/slow.env")
    start_unit(host, "local", f"exec {server(9105, '127.0.0.1')}", ports=[9105])
    assert "attach it with --address 127.0.0.1" in host.text("timeout 60 mesh-node attach local --port 9105 --now")
    # Attached again, a unit keeps its account, also if its file names none, as those of 0.6.0 may.
    options = "/etc/mesh/workloads/local.env"
    assert "--service-account=local" in host.text(f"cat {options}")
    host.run(f"sed -i \"s/ '--service-account=local'//\" {options}; mesh-node attach local --port 9105")
    assert "--service-account" not in host.text(f"cat {options}")
    host.run("systemctl stop slow; mesh-node policy allow mq mq; mesh-node delete authorizationpolicy allow-mq")
    assert "local.service" in host.text("mesh-node detach fragile slow local").partition("until it is restarted")[2]
    assert host.json("mesh-node status -o json")["unitsToRestart"] == ["local.service"]
    host.run("systemctl stop local")
    assert host.json("mesh-node status -o json")["unitsToRestart"] == []


def test_attach_takes_a_template_and_no_idle_namesake(shop):
    host = shop.front
    start_unit(host, "sync@a", "exec sleep infinity")
    host.write("/etc/systemd/system/sync.service", "[Service]\nExecStart=sleep infinity\n")
    host.refuses("mesh-node attach sync --now", "attach sync@a.service")
    host.run("mesh-node attach sync@.service --service-account sync --now; systemctl start sync@b")
    for instance in "ab":
        assert "mesh_sync.slice" in host.text(f"systemctl show -P ControlGroup sync@{instance}")
    host.refuses("mesh-node attach sync@a", "attached as sync@.service")
    assert {"program": "sync@b.service", "reason": "is attached already"} in host.json("mesh-node adopt -o json")["skipped"]
    host.run("mesh-node workload list | grep sync-v1; mesh-node detach sync@; systemctl is-active sync@a; systemctl stop 'sync@*'")


def test_attach_refuses_a_filter_that_forbids_loopback(shop):
    host = shop.front
    calls = f"while :; do {CURL} -o /dev/null {OUTSIDE}/ && {CURL} -o /dev/null billing:9106 && touch /run/billed; sleep 1; done"
    script, allowed = f"{server(9106)} & {calls}", f"IPAddressAllow=192.0.2.0/24 {OUTSIDE}"
    host.write("/etc/systemd/system/closed.slice", "[Slice]\nIPAddressDeny=any\n")
    start_unit(host, "billing", script, f"Slice=closed.slice\n{allowed}", ports=[9106])
    said = host.run("mesh-node attach billing --port 9106 --now", check=False).stdout
    advice = re.search("IPAddressDeny= of closed.slice .* add (IPAddressAllow=.*) to billing.service", said)
    assert advice and advice[0] in host.text("mesh-node adopt") and not host.succeeds("test -e /etc/mesh/workloads/billing.env"), said
    start_unit(host, "billing", script, f"Slice=closed.slice\n{allowed}\n{advice[1]}", ports=[9106])
    assert "no longer limits" in host.text("mesh-node attach billing --service-account billing --port 9106 --now")
    host.run("mesh-node policy allow billing billing")
    eventually(lambda: host.succeeds("test -e /run/billed"), "its calls pass", 60)
    host.run("systemctl stop billing; mesh-node detach billing; mesh-node delete authorizationpolicy allow-billing")


def test_check_names_the_attachments_that_an_upgrade_has_not_renewed(shop):
    host = shop.front
    assert "before the last upgrade" not in host.run("mesh-node check", check=False).stdout
    host.copy(f"{shop.directory}/mesh-node.deb", "/opt/mesh-node.deb")
    host.run("dpkg -i /opt/mesh-node.deb; rm /opt/mesh-node.deb")
    assert re.search("before the last upgrade(.|\n)*systemctl restart .*mesh-workload@nginx.service", host.run("mesh-node check", check=False).stdout)


def test_a_docker_that_a_reload_spoils_is_not_reloaded(shop):
    host = shop.front
    host.write("/opt/engine.py", ENGINE)
    host.write("/etc/systemd/system/docker.service", "[Service]\nExecStart=python3 /opt/engine.py\nExecReload=touch /run/reloaded\n")

    def restart():
        host.run("rm -f /run/docker.sock; systemctl daemon-reload; systemctl restart docker")
        eventually(lambda: host.succeeds("test -S /run/docker.sock"), "the engine listens", 60)

    restart()
    assert re.search("host-gateway.*systemctl restart docker", host.text("mesh-node workload container-runtime install"))
    restart()
    assert "systemctl restart docker" in host.text("mesh-node workload container-runtime remove; test -x /usr/local/sbin/mesh-runc")
    restart()
    assert "mesh-runc is removed" in host.text("mesh-node workload container-runtime remove; test ! -e /run/reloaded")


def test_the_engines_wait_for_the_node_and_it_waits_for_no_quorum(shop):
    assert "mesh-node.service" in shop.front.text("systemctl show -P After docker").split()
    for host in shop.hosts:
        host.run("systemctl stop mesh-node")
    shop.front.run("timeout 30 systemctl start mesh-node")
