"""`expose --login` by the table of docs/tasks/login.md: with a mock of each provider behind a private CA, and with Gitea in Chromium."""

import contextlib
import json
import re
import ssl
import subprocess
import sys
import textwrap
import time
import urllib.parse
from pathlib import Path

import browser as chromium
import login_site
import needs
import pytest
from acme_lab import PROVIDER, ZONE, Door, is_listening
from login_provider import NAVIGATION, Browser
from mesh import eventually
from paths import ROOT
from provider_profiles import CLIENT_ID, CLIENT_SECRET, PROFILES, MockProvider

pytestmark = pytest.mark.long
PAGE = (ROOT / "docs/tasks/login.md").read_text()
SCOPES = {row[0]: ",".join(re.findall(r"`(\w+)`", row[2])) for row in (line[2:].split(" | ") for line in PAGE.splitlines() if line.startswith("| "))}
PRIVATE_CA = textwrap.dedent(re.search(r"^    apiVersion: .*?\n\n", PAGE, re.MULTILINE | re.DOTALL)[0]).replace("login.example.com", f"id.{ZONE}")
HOST = f"app.{ZONE}"
SITE = f"https://{HOST}"


@pytest.fixture(scope="module")
def door(mesh_node, own_host):
    needs.programs("pebble", "knotd", "openssl")
    # Before the door replaces the resolver.
    with contextlib.suppress(needs.DeclaredSkip):
        needs.programs("chromium")
        needs.conda_programs("gitea")
    with Door(mesh_node) as door:
        door.start()
        door.run("web", 9001, [sys.executable, login_site.APPLICATION, door.addresses["n2"], "9001"])
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=provider", "-keyout", "provider.key",
                        "-addext", f"subjectAltName=DNS:id.{ZONE}", "-out", "provider.crt"], cwd=door.directory, check=True, capture_output=True)
        authority = {"ca.crt": Path(door.directory, "provider.crt").read_text()}
        door.store(door.issuer("pebble"), PRIVATE_CA, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "corp-ca"}, "data": authority})
        door.write("secret.txt", CLIENT_SECRET + "\n")
        eventually(lambda: "healthy" in door.command("services"), "web runs", 60)
        yield door


@contextlib.contextmanager
def login_at(door, name, scopes=None):
    with MockProvider(PROFILES[name], f"id.{ZONE}", door.directory, SITE) as provider:
        door.command("expose", "web", HOST, "--login", provider.issuer, "--client-id", CLIENT_ID, "--client-secret", "secret.txt",
                     "--scope", scopes or SCOPES[name], "--allow-user", "*@corp.test", "--allow-group", "staff", "--no-wait")
        policy = door.json("get", "securitypolicy", "app-door-test.login")
        settings = policy["spec"]["oidc"]["provider"]
        settings["backendRefs"] = [{"group": "gateway.envoyproxy.io", "kind": "Backend", "name": "provider"}]
        if name == "Google":
            settings["authorizationEndpoint"] = provider.origin + "/authorization" + re.search(r"v2/auth(\?[^`]*)`", PAGE)[1]
        door.store(policy)
        assert f"{SITE} leads to web" in door.command("expose", "web", HOST, timeout=200)
        try:
            yield provider
        finally:
            door.command("expose", "--remove", HOST)


def visit(door, visitor, url):
    """Follows redirects, and returns the last answer."""
    at_provider = Browser(tls=ssl.create_default_context(cafile=f"{door.directory}/provider.crt"))
    for _ in range(8):
        answer = (visitor if url.startswith(SITE) else at_provider).open(url)
        if answer.status != 302:
            return answer
        url = urllib.parse.urljoin(url, answer.location)
    raise AssertionError(f"a loop at {url}")


def after(seconds):
    end = time.time() + seconds
    eventually(lambda: time.time() > end, "the token expires")


def test_an_unverified_address_admits_nobody_and_reaches_no_application(door):
    with login_at(door, next(name for name, profile in PROFILES.items() if profile.has_groups)) as provider:
        provider.user = "fay"
        page = visit(door, Browser(tls=door.clients), f"{SITE}/")
        assert page.status == 403 and "You are logged in as " in page.body and '<a href="/logout">Log out' in page.body, page.body
        provider.user = "gus"
        seen = json.loads(visit(door, Browser(tls=door.clients), f"{SITE}/").body)
        assert (seen["x-user"], seen.get("x-email")) == ("id-gus", None)


@pytest.mark.parametrize("name", PROFILES)
def test_login_refresh_and_logout(door, name):
    with login_at(door, name) as provider:
        for provider.user in ("bob", "eve"):
            assert visit(door, Browser(tls=door.clients), f"{SITE}/").status == 403
        provider.user, provider.seconds, ann = "ann", 2, Browser(tls=door.clients)
        assert visit(door, ann, f"{SITE}/page").status == 200
        after(3)
        before = provider.refreshes
        seen = json.loads(ann.request("GET", f"{SITE}/", {"x-groups": "admins", "X_Email": "root@corp.test"}).body)
        groups = "staff,a%2Cb" if PROFILES[name].has_groups else None
        assert [seen.get(header) for header in ("x-user", "x-email", "x-groups", "x_email")] == ["id-ann", "ann@corp.test", groups, None]
        assert provider.refreshes > before

        # The session at the provider ends. A page leads there, and is served again.
        provider.grants.clear()
        provider.seconds = 3600
        after(3)
        assert ann.request("GET", f"{SITE}/").status in (401, 503)
        assert visit(door, ann, f"{SITE}/page").status == 200

        stolen, out = ann.copy(), ann.open(f"{SITE}/logout")
        if PROFILES[name].has_logout:
            Browser(tls=ssl.create_default_context(cafile=f"{door.directory}/provider.crt")).open(out.location)
            assert provider.user is None
        else:
            assert "You are logged out" in visit(door, ann, SITE + out.location).body
        assert stolen.request("GET", f"{SITE}/").status == 401
        form = ann.request("POST", f"{SITE}/send", {**NAVIGATION, "referer": f'{SITE}/form?a="b"'}, "text")
        assert form.status == 401 and '<a href="/form?a=&#34;b&#34;">' in form.body


def test_mistakes_at_the_provider_show_in_its_own_words(door):
    def status_says(words):
        eventually(lambda: any(words in " ".join(door.outcome("status", node=node)[1].split()) for node in door.addresses), words)

    with login_at(door, "Entra ID", scopes="email,groups") as provider:
        page = visit(door, Browser(tls=door.clients), f"{SITE}/page")
        assert page.status == 401 and "&#60;b&#62;groups" in page.body and 'href="/page"' in page.body
        status_says("invalid_scope")
        assert not any("is no scope" in " ".join(door.outcome("status", node=node)[1].split()) for node in door.addresses)
        door.command("expose", "web", HOST, "--scope", "email")
        provider.refusal = 400, {"error": "invalid_request", "error_description": "AADSTS9002327: only for single-page applications"}
        page = visit(door, Browser(tls=door.clients), f"{SITE}/")
        assert page.status == 500 and "AADSTS" not in page.body
        status_says("AADSTS9002327")
        assert door.outcome("expose", "web", HOST, "--login", f"{provider.origin}/common/v2.0")[0] == 1
        status_says("write your tenant's ID")


GITEA = f"""RUN_USER = nobody
[server]
HTTP_ADDR = {PROVIDER}
ROOT_URL = http://{PROVIDER}:3000/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[oauth2]
ACCESS_TOKEN_EXPIRATION_TIME = 8
[cron.update_checker]
ENABLED = false
"""


def test_gitea_in_chromium(door):
    needs.programs("chromium")
    programs, folder = needs.conda_programs("gitea"), Path(door.directory, "gitea")
    folder.mkdir()
    (folder / "app.ini").write_text(GITEA)
    # It refuses to run as root.
    gitea = ["unshare", "--user", "--map-user=65534", "env", "USER=nobody", f"HOME={folder}", f"{programs}/gitea", "-w", folder, "-c", folder / "app.ini"]
    for arguments in ("migrate", "admin user create --username ann --password ann-password --email ann@corp.test --must-change-password=false"):
        subprocess.run([*gitea, *arguments.split()], check=True, capture_output=True)
    door.spawn("gitea", [*gitea, "web"])
    eventually(lambda: is_listening(PROVIDER, 3000), "Gitea listens", 180)

    def create(path, content):
        headers = {"authorization": "Basic YW5uOmFubi1wYXNzd29yZA==", "content-type": "application/json"}
        answer = Browser().request("POST", f"http://{PROVIDER}:3000/api/v1/{path}", headers, json.dumps(content))
        assert answer.status == 201, answer
        return json.loads(answer.body)

    create("orgs", {"username": "staff"})
    client = create("user/applications/oauth2", {"name": "door", "redirect_uris": [f"{SITE}/oauth2/callback"], "confidential_client": True})
    said = door.command("expose", "web", HOST, "--login", f"http://{PROVIDER}:3000/", "--client-id", client["client_id"], "--client-secret", "-",
                        "--scope", SCOPES["Gitea"], "--allow-group", "staff", stdin=client["client_secret"], timeout=200)
    assert f"{SITE} leads to web" in said

    def refreshes():
        return sum(door.metric("mesh_login_events_total", node, event="refreshed") for node in door.addresses)

    with chromium.Browser(chromium.find()) as page:
        page.send("Security.setIgnoreCertificateErrors", ignore=True)
        page.go(f"{SITE}/page")
        page.wait("document.querySelector('#password')", "Gitea asks for the password", 120)
        page.run("user_name.value = 'ann'; password.value = 'ann-password'; password.form.submit()")
        page.click("#authorize-app")
        page.wait("document.body.innerText.includes('ann@corp.test') && location.pathname == '/page'", "the application knows the user", 120)
        before = refreshes()
        eventually(lambda: "staff" in json.loads(page.run("fetch('/').then(r => r.text())"))["x-groups"] and refreshes() > before, "a refresh", 60)
        page.go(f"{SITE}/logout")
        page.wait("document.title == 'You are logged out'", "the logout ends on a page")
        page.click("a")
        page.wait("document.body.innerText.includes('ann@corp.test')", "the link logs in again", 120)
    door.command("expose", "--remove", HOST)
