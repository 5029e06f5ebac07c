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
from capture_lab import obstacle
from mesh import eventually
from objects import document
from paths import ROOT
from shop import ADDRESSES, CORE, WHOLE, Shop

pytestmark = pytest.mark.step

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
    rows = [line.split("|")[1:4] for line in (ROOT / MANUAL).read_text().splitlines() if line.startswith("| ")][1:]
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
        shop.store.run(f"mesh-node allow {callers} {service}")
    objects = [document(*policy) for policy in POLICIES]
    shop.store.run("mesh-node apply --wait -f -", input="\n---\n".join(map(json.dumps, objects)))
    shop.await_reports()
    assert not open_ports()
    stranger = "mesh-node exec --service-account stranger --"
    assert shop.front.text(f"{stranger} curl -s -o /dev/null -w '%{{http_code}}' app:8000").endswith("403")
    assert not shop.back.succeeds(f"{stranger} curl -sf app:8000")
    eventually(lambda: "mesh-node allow stranger app" in shop.back.text("mesh-node top --once"), "top names the command's account")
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
