"""The whole front door on three Debian hosts with systemd: `expose`, a moving address and a login, while each host loses its power.

The cluster is set up as the README says. Knot, Pebble and Glewlwyd run beside it. Only --timed judges speed.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import pathlib
import ssl
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import needs
import pytest
from acme_lab import is_listening
from bookinfo_hosts import NETWORK, BookinfoHosts, Host
from load import HANGING_CALLS, Load
from login_provider import Browser, Provider
from mesh import eventually
from paths import ROOT

pytestmark = [pytest.mark.step, pytest.mark.clock, pytest.mark.long]

OUTSIDE, ADDRESS = f"{NETWORK}.1", f"{NETWORK}.100"
NAME, OBJECTS = "shop.door.test", "shop-door-test"
PAGE = f"https://{NAME}/details/0"
# A certificate is due at half of it: time for the set-up before the renewal, and for two more hosts after it.
CERTIFICATE_SECONDS = 180
SILENCE_SECONDS_MAX = 2
PATIENCE = 120
POOL = f"{{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {{name: door, namespace: metallb-system}}, spec: {{addresses: [{ADDRESS}/32]}}}}"
ONLY_NODE = """
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {{name: door, namespace: metallb-system}}
spec: {{nodeSelectors: [{{matchLabels: {{kubernetes.io/hostname: {name}}}}}]}}
"""
# A host writes its resolv.conf anew at each boot.
RESOLVER = f"[Service]\nExecStart=sh -c 'echo nameserver {OUTSIDE} >/etc/resolv.conf'\n"


class Door(BookinfoHosts):
    provider: Provider
    browser: Browser

    def serve(self, name: str, *command: str, **environment: str) -> None:
        log = self.enter_context(open(f"{self.folder}/{name}.log", "wb"))
        process = self.enter_context(subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, env=os.environ | environment))
        self.callback(process.kill)

    def start_peers(self) -> None:
        folder = pathlib.Path(self.folder)
        (folder / "zone").write_text(f"$ORIGIN door.test.\n$TTL 10\n@ SOA ns admin 1 60 60 600 10\n@ NS ns\nns A {OUTSIDE}\nshop A {ADDRESS}\n")
        (folder / "knot.conf").write_text(f"server:\n  listen: {OUTSIDE}@53\n  rundir: {folder}\ndatabase:\n  storage: {folder}\n"
                                          f"zone:\n  - domain: door.test\n    file: {folder}/zone\n")
        self.serve("knot", "knotd", "-c", f"{folder}/knot.conf")
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
                        "-subj", "/CN=pebble", "-addext", f"subjectAltName=IP:{OUTSIDE}", "-keyout", "api.key", "-out", "api.crt"],
                       cwd=folder, check=True, capture_output=True)
        (folder / "pebble.json").write_text(json.dumps({"pebble": {
            "listenAddress": f"{OUTSIDE}:14000", "managementListenAddress": f"{OUTSIDE}:14001", "httpPort": 80, "tlsPort": 443,
            "certificate": "api.crt", "privateKey": "api.key", "certificateValidityPeriod": CERTIFICATE_SECONDS,
            "profiles": {"default": {"description": "the only one", "validityPeriod": CERTIFICATE_SECONDS}}}}))
        self.serve("pebble", "pebble", "-config", "pebble.json", "-dnsserver", f"{OUTSIDE}:53", PEBBLE_VA_NOSLEEP="1", PEBBLE_AUTHZREUSE="0")
        eventually(lambda: all(is_listening(OUTSIDE, port) for port in (53, 14000, 14001)), "Knot and Pebble listen", PATIENCE)
        root = Browser(tls=ssl.create_default_context(cafile=folder / "api.crt")).request("GET", f"https://{OUTSIDE}:14001/roots/0").body
        self.browser = Browser(ADDRESS, ssl.create_default_context(cadata=root))
        self.provider = self.enter_context(Provider(OUTSIDE, [f"https://{NAME}/oauth2/callback"]))

    def issued(self) -> int:
        return pathlib.Path(self.folder, "pebble.log").read_text().count("Issued certificate serial")

    def living(self) -> list[Host]:
        return [host for host in self.hosts if host.is_plugged]

    def certificate(self) -> dict[str, Any]:
        return (self.living()[0].ask("cert list --acme") or [{}])[0]

    def await_holder(self, standby: int) -> str:
        def agreed() -> str | None:
            views = [((host.ask("status") or {}).get("movingAddresses") or [{}])[0] for host in self.living()]
            holders = {view.get("holder") if len(view.get("standby", [])) == standby else None for view in views}
            return holders.pop() if len(holders) == 1 else None

        return eventually(agreed, f"the hosts agree on a holder with {standby} standing by", PATIENCE)

    def give_address_to(self, host: Host) -> None:
        advertisement = ONLY_NODE.format(name=host.name)
        host.run("mesh-node apply --wait -f -", input=advertisement)
        eventually(lambda: self.await_holder(standby=0) == host.name, f"{host.name} holds the address", PATIENCE)
        host.run("mesh-node delete -f -", input=advertisement)
        assert self.await_holder(standby=2) == host.name

    def logs(self) -> str:
        peers = "".join(path.read_text()[-1500:] for path in pathlib.Path(self.folder).glob("*.log"))
        return f"{super().logs()}\n{peers}"


class Visitor(Load):
    """Opens the page twenty times a second while the block runs, each time on a new connection."""

    def __init__(self, browser: Browser) -> None:
        self.browser = browser
        self.served: list[float] = []
        # Anything but a page, an answer that the service is away, or a broken connection.
        self.surprises: list[object] = []
        super().__init__(self.visit, pause=0.05, at_once=HANGING_CALLS)

    def __exit__(self, *_: object) -> None:
        # A call that was under way at a dead host ends only with its timeout.
        self.ended.set()

    def visit(self) -> None:
        with contextlib.suppress(OSError, http.client.HTTPException):
            try:
                answer = self.browser.open(PAGE)
            except ssl.SSLCertVerificationError as error:
                return self.surprises.append(error)
            if answer.status == 200:
                self.served.append(time.monotonic())
            elif answer.status not in (503, 504):
                self.surprises.append(answer)

    def await_pages(self) -> None:
        goal = len(self.served) + 20
        eventually(lambda: len(self.served) >= goal, "pages are served", PATIENCE)

    def silence(self) -> float:
        times = sorted(self.served)
        return max(later - earlier for earlier, later in zip(times, times[1:]))


@pytest.fixture(scope="module")
def door(mesh_node: str, debian_image: None, own_host: None) -> Iterator[Door]:
    needs.programs("pebble", "knotd", "glewlwyd", "openssl")
    with Door(mesh_node) as door:
        subprocess.check_output([ROOT / "scripts/package/deb", mesh_node, door.folder], env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
        subprocess.run(f"ip link add hosts address 02:00:00:00:01:00 up type bridge && ip address add {OUTSIDE}/24 dev hosts", shell=True, check=True)
        door.start_peers()
        yield door


def test_three_hosts_run_a_service(door: Door) -> None:
    for _ in range(3):
        host = door.install()
        host.services = ["details"]
        host.write("/etc/systemd/system/network.service.d/resolver.conf", RESOLVER)
        host.run(f"systemctl daemon-reload; echo nameserver {OUTSIDE} >/etc/resolv.conf")
        door.hosts.append(host)
    first, *others = door.hosts
    first.run(f"mesh-node bootstrap hello --address {first.address} --gateway")
    token = first.ask("token create --uses 2")["token"]
    for host in others:
        host.run(f"mesh-node join --gateway {token}")
    for host in door.hosts:
        door.deploy(host)
    door.await_workloads(door.hosts)
    door.await_voters()


def test_expose_serves_it_at_the_moving_address_behind_a_login(door: Door) -> None:
    first = door.hosts[0]
    first.copy(f"{door.folder}/api.crt", "/opt/api.crt")
    first.run("mesh-node apply --wait -f -", input=POOL)
    said = first.run(f"mesh-node expose details {NAME} --acme https://{OUTSIDE}:14000/dir --acme-ca /opt/api.crt").stdout
    assert f"https://{NAME} leads to details" in said
    target = f"{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: {OBJECTS}}}"
    first.run("mesh-node apply --wait -f -", input=door.provider.objects("login", target))
    door.await_holder(standby=2)
    redirect = door.browser.open(PAGE.replace("https", "http"))
    assert (redirect.status, redirect.location) == (308, PAGE)
    eventually(lambda: door.browser.copy().open(PAGE).status == 302, "the page asks for a login", PATIENCE)
    assert door.browser.log_in(PAGE, door.provider, "ann").status == 200
    assert door.issued() == 1


def test_each_host_is_switched_off_in_turn(door: Door, timed: bool, capsys: pytest.CaptureFixture[str]) -> None:
    """First the host that orders certificates, just before the renewal is due. Each has the address when its power goes."""
    orderer = next(role["holder"] for role in door.hosts[0].ask("roles") if role["role"] == "certificate-authority")
    first = door.certificate()
    silences = {}
    for host in sorted(door.hosts, key=lambda host: host.name != orderer):
        door.give_address_to(host)
        if host.name == orderer:
            eventually(lambda: time.time() > first["renewalTime"] - 3, "the renewal is nearly due", CERTIFICATE_SECONDS)
            assert door.issued() == 1
        with Visitor(door.browser) as visitor:
            visitor.await_pages()
            host.cut_power()
            assert door.await_holder(standby=1) != host.name
            eventually(lambda: door.certificate().get("notAfter", 0) > first["notAfter"], "the certificate is renewed", PATIENCE)
            visitor.await_pages()
            host.boot()
            door.await_workloads(door.hosts)
            assert door.await_holder(standby=2) != host.name
            visitor.await_pages()
        assert not visitor.surprises
        silences[host.name] = visitor.silence()
        with capsys.disabled():
            print(f"\n  {host.name} off: {len(visitor.served)} pages, the longest pause {silences[host.name]:.2f} s", end=" ")
        door.await_voters()
    # On a slow machine the renewed certificate falls due, too.
    further = int((time.time() - first["renewalTime"]) // (first["renewalTime"] - first["notBefore"]))
    assert 2 <= door.issued() <= 2 + further
    assert max(silences.values()) < SILENCE_SECONDS_MAX or not timed


def test_a_service_keeps_a_certificate_in_files_through_a_reboot(door: Door) -> None:
    host = door.hosts[1]
    said = host.run(f"mesh-node cert keep {NAME} --directory '/etc/mail tls' --run 'echo \"100%\" $PWD >>/var/lib/reloads' --install").stdout
    assert "keeps the files up to date" in said
    first = host.run("cat '/etc/mail tls/fullchain.pem'; sync").stdout
    host.cut_power()
    host.boot()
    eventually(lambda: host.run("cat /var/lib/reloads").stdout.endswith("\n100% /\n"), "the command runs after the renewal", CERTIFICATE_SECONDS + PATIENCE)
    assert host.run("cat '/etc/mail tls/fullchain.pem'").stdout != first
