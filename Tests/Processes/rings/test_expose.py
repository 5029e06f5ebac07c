"""The jobs of docs/tasks/expose.md at three gateways, alone and beside Istio's Gateway, and what `expose` says of hosts that do not work."""

import base64
import json
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
from pathlib import Path

import login_site
import needs
import pytest
from acme_lab import DIRECTORY, ZONE, Door, is_listening
from mesh import eventually
from paths import ROOT

pytestmark = pytest.mark.long
JOBS = dict(re.findall(r"^\| (.*?) \| `mesh-node (expose .*)` \|$", (ROOT / "docs/tasks/expose.md").read_text(), re.MULTILINE))
NAS, INSIDE = "127.0.0.60", "127.0.2.5"
OF_ISTIO = """{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: plain, namespace: istio-system},
  spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [plain.door.test]}]}}"""
KIM = {"authorization": "Basic " + base64.b64encode(b"kim:secret").decode()}


@pytest.fixture(scope="module")
def door(mesh_node, own_host):
    needs.programs("pebble", "knotd", "openssl")
    with Door(mesh_node) as door:
        door.start()
        for service, port in [("web", 9001), ("files", 9002)]:
            door.run(service, port, [sys.executable, login_site.APPLICATION, door.addresses["n2"], str(port)])
        for address, port in [("127.0.0.1", 8000), (NAS, 80)]:
            door.spawn(address, [sys.executable, login_site.APPLICATION, address, str(port)])
            eventually(lambda address=address, port=port: is_listening(address, port), "the server listens", 60)
        door.write("users.txt", "kim:" + subprocess.check_output(["openssl", "passwd", "-6", "secret"], text=True))
        door.store(door.issuer("pebble", "[{http01: {}}]"))
        eventually(lambda: sum(end["health"] == "healthy" for each in door.json("services") for end in each["endpoints"]) >= 2, "both run", 60)
        yield door


def objects(door):
    kinds = ["gtw", "gateway", "httproute", "vs", "certificate", "serviceentry", "securitypolicy", "authorizationpolicy", "envoyfilter",
             "backendtrafficpolicy", "secret"]
    names = [line.split()[2] for kind in kinds for line in door.command("get", kind, "-A").splitlines()[1:]]
    return sorted(name for name in names if not name.endswith(("-tls", "-account")))


@pytest.mark.parametrize("others", [[], [OF_ISTIO]], ids=["gateway-api", "istio"])
def test_each_job_is_one_command_and_keeps_the_others(door, others):
    if others:
        door.apply(*others)
    before, zone = objects(door), f"{'istio' if others else 'api'}.{ZONE}"
    shop, office = f"https://shop.{zone}", f"https://office.{zone}"

    def expose(line):
        code, said = door.outcome(*shlex.split(line.replace(".example", f".{zone}").replace("192.0.2.60", NAS).replace("192.0.2.0", "127.0.2.0")))
        assert code == 0 and "$6$" not in said and ".htpasswd" not in said, said
        return said

    for line in JOBS.values():
        said = expose(line)
        assert " leads to " in said and "MESH0001" not in said, said
    assert len(JOBS) == 10 and "MESH0001" not in door.outcome("analyze", "-A")[1]
    assert [door.ask(f"https://{name}.{zone}/").status for name in ("app", "nas")] == [200, 200]
    for url, place in [(f"https://www.shop.{zone}/a?b", f"{shop}/a?b"), (f"http://shop.{zone}/a?b", f"{shop}/a?b"),
                       (f"http://shop.{zone}/files/a", f"{shop}/files/a")]:
        reply = door.ask(url, "POST")
        assert (reply.status, reply.headers["location"]) == (308, place)
    for path, seen in [("/files/a", "/a"), ("/files", "/"), ("/filesystem", "/filesystem")]:
        reply = door.ask(shop + path)
        assert (json.loads(reply.body)["path"], reply.headers["strict-transport-security"]) == (seen, "max-age=31536000")
    assert door.ask(f"{shop}/", headers={"accept-encoding": "gzip"}).headers["content-encoding"] == "gzip"
    assert [door.ask(f"{shop}/", "POST", body=bytes(1_000_000)).status, door.ask(f"{shop}/", "POST", {"content-length": "1000001"}).status] == [200, 413]
    assert door.ask(f"https://app.{zone}/", "POST", body=bytes(1_100_000)).status == 200

    assert [door.ask(f"{office}/", source=source, headers=headers).status for source, headers in [(INSIDE, {}), ("127.0.0.1", KIM)]] == [401, 403]
    forged = dict.fromkeys(["x-user", "x-email", "x-groups"], "root")
    seen = json.loads(door.ask(f"{office}/", source=INSIDE, headers=KIM | forged).body)
    assert [seen.get(name) for name in [*forged, "authorization"]] == ["kim", None, None, None]

    expose("expose web shop.example --rate-limit 2/h")
    assert [door.ask(f"{shop}/", source=source).status for source in [INSIDE] * 3 + [NAS]] == [200, 200, 429, 200]
    assert door.ask(f"https://app.{zone}/", source=INSIDE).status == 200
    listed = {each["host"].removesuffix(f".{zone}"): each for each in door.json("expose", "--list")}
    assert sorted(listed) == ["app", "nas", "office", "shop", "www.shop"]
    assert listed["shop"]["options"] == ["max-body=1000000", "rate-limit=2/3600s", "compress", "hsts"]
    assert re.search(rf"^nas.{zone} +default +{NAS}:80 on n1 +issued", door.command("expose", "--list"), re.MULTILINE)

    expose("expose web shop.example --without rate-limit --without hsts")
    reply = door.ask(f"{shop}/files/a", source=INSIDE)
    assert (reply.status, reply.headers["strict-transport-security"]) == (200, None)
    expose("expose web office.example --without passwords")
    assert [door.ask(f"{office}/", source=source).status for source in (INSIDE, NAS)] == [200, 403]
    expose("expose --remove shop.example --path /files")
    assert json.loads(door.ask(f"{shop}/files/a").body)["path"] == "/files/a"
    expose("expose web nas.example")
    expose("expose --remove shop.example office.example app.example nas.example")
    assert objects(door) == before
    if others:
        door.delete(*others)


def test_no_run_changes_the_guard_of_a_route_that_it_does_not_name(door):
    host, other = f"parts.{ZONE}", f"other.{ZONE}"

    def refused(words, line):
        code, said = door.outcome("expose", *line.split())
        assert code == 1 and words in said and "nothing was changed" in said, said

    door.command("expose", "files", host, "--path", "/admin", "--allow-from", INSIDE)
    for options in (f"--allow-from {NAS}", "--without allow-from", "--rate-limit 1/h"):
        refused("--whole-host", f"web {host} --path /partner {options}")
    refused("a site of its own", f"web {other} --redirect-from {host}")
    assert "gets the options of its host name: allow-from" in door.outcome("expose", "web", host, "--path", "/partner")[1]
    assert [door.ask(f"https://{host}/admin", source=source).status for source in (INSIDE, NAS)] == [200, 403]
    said = door.outcome("expose", "web", host, "--path", "/partner", "--allow-from", NAS, "--rate-limit", "9/s", "--whole-host")[1]
    assert "values are kept" not in said
    assert [door.ask(f"https://{host}/admin", source=source).status for source in (INSIDE, NAS)] == [403, 200]
    assert "keeps its options" in door.outcome("expose", "--remove", host, "--path", "/partner")[1]
    door.command("expose", "--remove", host)


def test_a_second_run_keeps_the_ports_and_a_service_entry_is_a_target(door):
    host = f"kept.{ZONE}"
    door.apply(f"""{{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {{name: nas}}, spec: {{hosts: [nas.lan], resolution: STATIC,
      ports: [{{number: 80, name: http, protocol: HTTP}}], endpoints: [{{address: {NAS}}}]}}}}""")
    door.command("expose", "web", host, "--https-port", "8443")
    assert f"https://{host}:8443 leads to nas.lan" in door.command("expose", "nas.lan", host)
    assert door.ask(f"https://{host}:8443/").status == 200
    door.command("expose", "--remove", host)
    door.command("delete", "serviceentry/nas")


def test_it_says_leads_to_only_of_a_host_that_works(door):
    host = f"broken.{ZONE}"

    def fails(words, *arguments):
        code, said = door.outcome("expose", *arguments)
        assert code == 1 and words in said and "leads to" not in said and "-tls is not found" not in said, said
        return said

    fails("the gateway of n1 cannot call 127.0.0.1:8009", "127.0.0.1:8009", host, "--passwords", "users.txt")
    closed = "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: closed}, spec: {selector: {matchLabels: {app: web}}}}"
    door.apply(closed)
    said = fails("the gateway of n3 cannot call web", "web", host)
    assert "the gateway of n2 cannot call web" in said, said
    door.command(*re.search(r"mesh-node (policy allow .*)", said)[1].split())
    assert f"https://{host} leads to web\n" in door.command("expose", "web", host)
    door.command("delete", "authorizationpolicy/allow-web")
    door.delete(closed)
    door.apply(closed.replace("{app: web}", "{istio: ingressgateway}").replace("name: closed", "name: closed, namespace: istio-system"))
    fails("the gateway refuses every client", "web", host)
    door.command("delete", "-n", "istio-system", "authorizationpolicy/closed", "--wait")
    door.write("secret.txt", "secret")
    fails("the gateway answers 503", "web", host, "--without", "passwords", "--login", "https://127.0.0.90:9", "--client-id", "a", "--client-secret", "secret.txt",
          "--allow-user", "*")
    code, said = door.outcome("expose", "later", host, "--port", "80", "--without", "login")
    assert code == 0 and "no service later" in said and "leads to" not in said, said
    with socket.create_server((door.addresses["n3"], 8088)):
        fails(f"on n3, another program holds {door.addresses['n3']}:8088", "web", host, "--http-port", "8088")
    door.command("expose", "--remove", host)


def test_its_last_line_has_the_status_of_an_application_that_refuses(door):
    door.spawn("empty", [sys.executable, "-m", "http.server", "-b", NAS, "8001"])
    eventually(lambda: is_listening(NAS, 8001), "the server listens", 60)
    for options in ([], ["--passwords", "users.txt"]):
        said = door.command("expose", f"{NAS}:8001", f"empty.{ZONE}", "--path", "/none", *options)
        assert said.splitlines()[-1].endswith(f"leads to {NAS}:8001, which answers 404"), said
    door.command("expose", "--remove", f"empty.{ZONE}")


def test_only_gateways_can_call_a_target_by_address(door):
    host, name = f"inner.{ZONE}", "to-127-0-0-1-8000"

    def workload_reaches_it():
        return "forward" == json.loads(door.attempt("explain", "--from", "web", f"http://{name}.default.expose.internal:8000/", "-o", "json").stdout)[
            "explanation"]["verdict"]["kind"]

    # As version 0.3.0 wrote it, with an edit.
    door.apply(f"""{{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {{name: {name}, labels: {{app.kubernetes.io/created-by: mesh-node-expose}}}},
      spec: {{hosts: [{name}.default.expose.internal], exportTo: [default, istio-system], resolution: STATIC, location: MESH_EXTERNAL,
      ports: [{{number: 8000, name: http, protocol: HTTP}}], endpoints: [{{address: 127.0.0.1}}]}}}}""")
    assert not workload_reaches_it()
    code, said = door.outcome("expose", "127.0.0.1:8000", host, "--passwords", "users.txt")
    assert code == 0 and "IST0101" not in said and not workload_reaches_it(), said
    assert door.ask(f"https://{host}/", headers=KIM).status == 200 and "IST0101" not in door.outcome("analyze", "-A")[1]
    assert door.json("get", "serviceentry", name)["spec"]["location"] == "MESH_EXTERNAL"
    door.command("expose", "--remove", host)
    assert name not in door.command("get", "serviceentry", "-A")


def test_a_second_run_tries_an_authority_that_was_out_of_reach(door):
    run = ("expose", "web", f"late.{ZONE}", "--acme", DIRECTORY, "--acme-ca", "api.crt")
    door.witness.instead = lambda _step, _payload: (503, [], b"")
    # Each failure lengthens the account's pause, and the last one is longer than the command waits.
    for _ in range(5):
        code, said = door.outcome(*run)
        assert code == 1 and "status 503" in said, said
    door.witness.instead = lambda _step, _payload: None
    assert "leads to web" in door.command(*run, "--timeout", "5m", timeout=300)
    door.command("expose", "--remove", f"late.{ZONE}")
    door.command("delete", "clusterissuer/acme-127-0-0-1")


def test_a_certificate_is_kept_in_files(door):
    folder, host = Path(door.directory, "mail"), f"mail.{ZONE}"
    door.apply(OF_ISTIO)
    run = ("cert", "keep", host, "--directory", str(folder), "--issuer", "pebble", "--run", "test -e works && echo >>reloads")
    assert door.outcome(*run, "--once")[0] == 1
    door.write("works", "")
    assert "ran test" in door.command(*run, "--once") and "up to date" in door.command(*run, "--once")
    first = (folder / "fullchain.pem").read_text()
    assert host in subprocess.check_output(["openssl", "x509", "-noout", "-text"], input=first, text=True)
    assert (folder / "privkey.pem").stat().st_mode & 0o777 == 0o600
    keeper = door.spawn("keeper", door.command_line("n1", *run))
    eventually(lambda: "up to date" in door.log("keeper"), "it runs", 60)
    door.command("delete", "secret/mail-door-test.files-tls")
    eventually(lambda: Path(door.directory, "reloads").read_text() == "\n\n", "the command runs after the new order", 150)
    assert (folder / "fullchain.pem").read_text() != first
    keeper.terminate()
    door.command("delete", "certificate/mail-door-test.files")
    door.delete(OF_ISTIO)


def test_kept_files_keep_their_rights_and_nothing_holds_up_a_renewal(door):
    folder, victim = Path(door.directory, "shared"), Path(door.write("victim", "untouched"))
    key, run = folder / "privkey.pem", ("cert", "keep", f"files.{ZONE}", "--directory", str(folder), "--issuer", "pebble", "--once")
    door.apply(OF_ISTIO)
    folder.mkdir()
    for name in ("fullchain.pem", ".changed"):
        (folder / name).symlink_to(victim)
    key.write_text("old")
    key.chmod(0o640)
    os.chown(key, -1, group := 1)
    door.command(*run)
    assert victim.read_text() == "untouched" and not (folder / "fullchain.pem").is_symlink()
    assert "PRIVATE KEY" in key.read_text() and (key.stat().st_mode & 0o777, key.stat().st_gid) == (0o640, group)

    key.unlink()
    os.mkfifo(key)
    code, said = door.outcome(*run, "--run", "sleep 600", "--timeout", "3s")
    assert code == 1 and "did not end" in said and key.is_file(), said
    keeper = door.spawn("background", door.command_line("n1", *run, "--run", "sleep 600 & echo $! >server.pid"))
    try:
        assert keeper.wait(60) == 0
    finally:
        os.kill(int(Path(door.directory, "server.pid").read_text()), signal.SIGKILL)
    door.command("delete", "certificate/files-door-test.files")
    door.delete(OF_ISTIO)


@pytest.mark.parametrize(("arguments", "code", "words"), [
    ("127.0.0.1 a.test", 2, "give its port"), ("https://nas.lan a.test", 2, "DestinationRule"), ("web a.test --allow-from office", 2, "192.0.2.0/24"),
    ("web a.test --allow-user kim", 2, "e-mail address"), ("web a.test --allow-group staff", 1, "need a --login"),
    ("web a.test --login https://id.test", 1, "--client-secret together"), ("web a.test --max-body 5GB", 2, "below 4GiB"),
    ("web a.test --rate-limit 5", 2, "20/s"), ("web a.test --path files", 2, "such as /files"), ("web a.test --without tls", 2, "allow-from"),
    ("web a.test --passwords cluster.json", 1, "htpasswd -B"), ("--remove a.test", 1, "is not exposed"), ("--remove a.test --hsts", 2, "does not go with")])
def test_mistakes_are_named_and_change_nothing(door, arguments, code, words):
    found, said = door.outcome("expose", *arguments.split(), *([] if "--remove" in arguments else ["--issuer", "pebble"]))
    assert (found, words in said) == (code, True), said
    assert not door.report("a-test")


def test_a_program_on_loopback_needs_no_permission(door):
    assert "leads to 127.0.0.1:8000" in door.command("expose", "127.0.0.1:8000", f"hard.{ZONE}", "--issuer", "pebble")
    assert "127.0.0.1" in door.command("get", "serviceentry", "-n", "istio-system", "-o", "json")
    # The nodes share this host's loopback, so the program stands for an unrelated one on n2's.
    assert [door.ask(f"https://hard.{ZONE}/", node=node).status for node in ("n1", "n2")] == [200, 503]
    door.command("expose", "--remove", f"hard.{ZONE}")
