"""Logins through the life of a cluster, and the race of refreshes beside oauth2-proxy."""

import collections
import os
import pathlib
import shutil
import signal
import subprocess
import time

import needs
import pytest
from login_provider import CLIENT_ID, CLIENT_SECRET, Browser
from login_site import LoginMesh, at_once, url
from mesh import eventually

pytestmark = [pytest.mark.step, pytest.mark.long]


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.programs("glewlwyd", "openssl")
    with LoginMesh(mesh_node) as site, site.provider:
        site.open()
        site.staying, leaving = site.logged_in("shop"), site.logged_in("shop")
        site.revoked = leaving.copy()
        leaving.open(url("shop", "/logout"))
        yield site


def holds(site, *gateways):
    for gateway in gateways or site.gateways:
        eventually(lambda gateway=gateway: site.status("shop", gateway, site.staying) == 200, f"the login holds at {gateway}", 60)
        assert site.status("shop", gateway, site.revoked) == 401


def race(browser, address, gateways):
    def page(number):
        time.sleep(number * 0.05)
        return browser.copy().open(address(number), at=gateways[number % len(gateways)]).status

    return collections.Counter(at_once(20, page))


def test_the_race_of_refreshes_beside_oauth2_proxy(site):
    browser, before = site.expired(), site.relay.refreshes
    own = race(browser, lambda _: url("short"), site.gateways)
    print(f"\nmesh-node, three gateways: {dict(own)}, {site.relay.refreshes - before} refreshes")
    assert own == {200: 20} and site.relay.refreshes - before == 1
    if not shutil.which("oauth2-proxy"):
        print("oauth2-proxy is not installed, and was left out")
        return
    host, issuer = site.provider.address, site.provider.issuer
    for port in (4180, 4181):
        site.spawn(f"oauth2-proxy-{port}", [
            "oauth2-proxy", "--provider=oidc", f"--oidc-issuer-url={issuer}", "--skip-oidc-discovery", f"--login-url={issuer}/auth",
            f"--redeem-url={site.relay.url}", f"--oidc-jwks-url={issuer}/jwks", f"--client-id={CLIENT_ID}", f"--client-secret={CLIENT_SECRET}",
            f"--redirect-url=http://{host}:4180/oauth2/callback", f"--http-address={host}:{port}", "--scope=openid", "--email-domain=*",
            "--upstream=static://200", f"--cookie-secret={'k' * 32}", "--cookie-secure=false", "--cookie-refresh=1s",
            "--code-challenge-method=S256", "--skip-provider-button", "--insecure-oidc-skip-nonce=false"])
        eventually(lambda port=port: subprocess.run(["curl", "-sf", f"http://{host}:{port}/ping"], capture_output=True).returncode == 0, "it listens")
    browser = Browser()
    assert browser.open(browser.begin(f"http://{host}:4180/", site.provider, "ann")).status == 302
    end, before = time.time() + site.relay.seconds + 1, site.relay.refreshes
    eventually(lambda: time.time() > end, "the token expires")
    theirs = race(browser, lambda number: f"http://{host}:{4180 + number % 2}/", [host])
    print(f"oauth2-proxy, two instances: {dict(theirs)}, {site.relay.refreshes - before} refreshes")


def test_a_rotation_of_the_gossip_key_and_of_the_join_secret(site):
    site.command("cluster", "rotate-gossip-key", timeout=120)
    site.command("cluster", "rotate-join-secret", timeout=120)
    holds(site)


def test_without_quorum_and_over_a_restart(site):
    site.processes["n1"].terminate()
    site.processes["n1"].wait()
    site.kill("n2", "n3")
    site.start_node("n1")
    holds(site, site.gateways[0])
    browser = site.logged_in("shop")
    site.missed = browser.copy()
    browser.open(url("shop", "/logout"))
    before = site.relay.refreshes
    assert site.expired().open(url("short")).status == 200 and site.relay.refreshes == before + 1


def test_nodes_that_were_away_learn_of_a_logout(site):
    for node in ("n2", "n3"):
        site.start_node(node)
    holds(site)
    eventually(lambda: [site.status("shop", gateway, site.missed) for gateway in site.gateways] == [401] * 3, "the logout is known")


def test_a_worker_node_serves_a_login_only_with_a_grant_for_its_namespace(site):
    token = site.json("token", "create", "--worker", "--allow", "istio-system")["token"]
    address, folder = f"{site.network}.9", pathlib.Path(site.directory, "w1")
    folder.mkdir()
    own = ["--config", f"{folder}/cluster.json", "--node", "w1"]
    site.spawn("w1", [site.program, "start", *own, "--token", token, "--address", address, "--gateway", "--threads", "1"])
    eventually(lambda: site.status("shop", address, site.staying) == 500, "the worker node refuses", 60)
    site.command("node", "grant", "w1", "--allow", "istio-system", "--allow", "default")
    holds(site, address)
    browser = site.logged_in("shop")
    kept = browser.copy()
    browser.open(url("shop", "/logout"), at=address)
    eventually(lambda: [site.status("shop", gateway, kept) for gateway in site.gateways] == [401] * 3, "the worker node's logout is known")
    assert site.expired().open(url("short"), at=address).status == 200
    holds(site)


def test_a_reload(site):
    site.command("node", "reload", node="n2", timeout=120)
    holds(site)


def test_forgetting_a_node_ends_all_logins(site):
    os.kill(site.pid("n2"), signal.SIGKILL)
    eventually(lambda: "is forgotten" in site.command("node", "forget", "n2", check=False, timeout=120), "n2 is forgotten", 120)
    for gateway in (site.gateways[0], site.gateways[2], f"{site.network}.9"):
        eventually(lambda gateway=gateway: site.status("shop", gateway, site.staying) == 401, "the key has changed")
    site.logged_in("shop")
