"""Pebble behind mocks of the habits of public authorities and DNS providers. Each case names the source of its habit."""

import collections
import json
import os
import subprocess
import time
from pathlib import Path

import needs
import pytest
from acme_lab import BINDING, PUBLIC_ZONE, TSIG, ZONE, Door
from mesh import eventually

pytestmark = pytest.mark.long
PLAIN = """{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: plain, namespace: istio-system},
  spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [plain.door.test]}]}}"""


def certificate(name, *hosts, issuer="pebble", namespace="default"):
    return json.dumps({"apiVersion": "cert-manager.io/v1", "kind": "Certificate", "metadata": {"name": name, "namespace": namespace}, "spec": {
        "secretName": name, "privateKey": {"algorithm": "ECDSA"}, "dnsNames": hosts or [f"{name}.{ZONE}"],
        "issuerRef": {"kind": "ClusterIssuer", "name": issuer}}})


def problem(status, kind, detail="says the mock", **headers):
    fields = [(name.replace("_", "-"), value) for name, value in headers.items()]
    return status, fields, json.dumps({"type": f"urn:ietf:params:acme:error:{kind}", "detail": detail}).encode()


@pytest.fixture(scope="module")
def lab(mesh_node, own_host, tmp_path_factory):
    needs.programs("pebble", "knotd", "knsupdate", "openssl", "lexicon")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("MESH_LEXICON_DIRECTORY", str(tmp_path_factory.mktemp("lexicon")))
        with Door(mesh_node, nodes=1) as door:
            door.start()
            door.store(door.issuer("pebble"), PLAIN)
            yield door


@pytest.fixture
def door(lab):
    yield lab
    lab.witness.instead = lambda _step, _payload: None
    lab.witness.changed = lambda _step, _path, _payload, answer: answer


def signed(door):
    return door.witness.count("finalize-order", 200)


def issues_and_renews(door, name):
    """Each with one signature. A deleted Secret makes the renewal due."""
    before = signed(door)
    door.store(certificate(name))
    for count in (1, 2):
        eventually(lambda count=count: signed(door) >= before + count and door.report(name).get("ready"), "the certificate is issued", 180)
        assert (signed(door), door.report(name)["failures"]) == (before + count, 0)
        if count == 1:
            door.command("delete", f"secret/{name}")


@pytest.mark.parametrize("answer", [problem(404, "malformed"), problem(429, "rateLimited", retry_after="1")], ids=["404", "429"])
def test_lets_encrypt_answers_from_a_replica_that_lags(door, answer):
    """cert-manager/cert-manager#8939 and dehydrated-io/dehydrated#1001; letsencrypt.org/docs/rate-limits for the 429 of its balancer."""
    seen = set()

    def lag(step, path, _payload, real):
        is_new = step in ("my-order", "authZ", "finalize-order", "certZ") and real[0] == 200 and path not in seen
        if is_new:
            seen.add(path)
        return answer if is_new else real

    door.witness.changed = lag
    issues_and_renews(door, f"lag-{answer[0]}")


def test_zerossl_signs_slowly_and_says_when_to_ask(door):
    """acmesh-official/acme.sh#6103 and #5233. ACMETests has hours of this, in virtual time."""
    looks = collections.defaultdict(list)

    def slow(step, path, _payload, real):
        order = json.loads(real[2]) if step in ("my-order", "finalize-order") and real[0] == 200 else {}
        if order.get("status") not in ("processing", "valid"):
            return real
        times = looks[path.rsplit("/", 1)[1]]
        times.append(time.time())
        return real if len(times) > 2 else (200, [*real[1], ("Retry-After", "4")], json.dumps({**order, "status": "processing"}).encode())

    door.witness.changed = slow
    issues_and_renews(door, "slow")
    assert all(later - earlier > 2.9 for times in looks.values() for earlier, later in zip(times[:2], times[1:]))


def test_boulder_answers_equal_orders_with_the_open_one(door):
    """Boulder's docs/acme-implementation_details.md, "Order reuse"."""
    open_orders = []

    def reuse(step, _path, _payload, real):
        if step == "finalize-order" and real[0] == 200:
            open_orders.clear()
        if step != "order-plz" or real[0] != 201:
            return real
        open_orders.append(real)
        return open_orders[0]

    door.witness.changed, before = reuse, signed(door)
    door.store(*(certificate("same", namespace=f"team-{number}") for number in range(4)))

    def reports():
        return [each for each in door.json("cert", "list", "--acme") if each["name"] == "same"]

    eventually(lambda: sum(each["ready"] or each["failures"] > 0 for each in reports()) == 4, "all have an outcome", 180)
    assert all(each["ready"] for each in reports()) and signed(door) == before + 4


def test_lets_encrypt_limits_a_set_of_names_and_links_to_the_way_out(door):
    """letsencrypt.org/docs/rate-limits, "New Certificates per Exact Set of Identifiers"; Boulder's wfe2/wfe.go for the link."""
    link = "https://portal.door.test/unpause?jwt=" + "e" * 1500
    refusal = problem(429, "rateLimited", f"paused, visit {link}", retry_after="122400")
    door.witness.instead = lambda step, payload: refusal if step == "order-plz" and len(payload["identifiers"]) == 1 else None
    door.store(certificate("set"))
    assert link in eventually(lambda: door.report("set").get("problem"), "the order is refused", 60)
    eventually(lambda: link in "".join(door.outcome("status")[1].split()), "status has the whole link")
    door.store(certificate("set", f"set.{ZONE}", f"more.{ZONE}"))
    eventually(lambda: door.report("set").get("ready"), "other names are ordered", 120)


def test_an_address_that_is_published_late_costs_no_validation(door):
    host, told = f"late.{PUBLIC_ZONE}", len(door.witness.validations)
    door.store(certificate("late", host))
    eventually(lambda: f"does not have an address of {host} yet" in door.report("late").get("progress", ""), "the node waits", 60)
    update = f"server 127.0.0.1\nkey hmac-sha256:acme {TSIG}\nzone {PUBLIC_ZONE}\nadd {host}. 10 A {door.addresses['n1']}\nsend\n"
    subprocess.run(["knsupdate"], input=update, text=True, check=True)
    eventually(lambda: door.report("late").get("ready"), "the certificate is issued", 120)
    assert len(door.witness.validations) == told + 1


def test_lexicon_proves_a_wildcard(door):
    needs.packages("python3-dnspython")
    solver = "[{dns01: {webhook: {groupName: mesh-node.io, solverName: lexicon, config: {provider: ddns}}}}]"
    door.store(door.issuer("lexicon", solver), certificate("wild", f"*.{PUBLIC_ZONE}", issuer="lexicon"))
    assert "cannot read" in eventually(lambda: door.report("wild").get("problem"), "the lack of credentials is named", 60)
    Path(os.environ["MESH_LEXICON_DIRECTORY"], "lexicon_ddns.yml").write_text(f"auth_token: hmac-sha256:acme:{TSIG}\nddns_server: 127.0.0.1\n")
    door.store(certificate("wild", f"*.{PUBLIC_ZONE}", PUBLIC_ZONE, issuer="lexicon"))
    eventually(lambda: door.report("wild").get("ready"), "the certificate is issued", 240)
    eventually(lambda: not door.texts(f"_acme-challenge.{PUBLIC_ZONE}"), "the values are deleted", 120)


def test_an_account_outlasts_the_secret_of_its_binding(door):
    """ZeroSSL and Google Trust Services need one; cert-manager's pkg/issuer/acme/setup.go keeps a known account without it."""
    door.start_pebble(needs_binding=True)
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "binding", "namespace": "cert-manager"}, "stringData": {"key": f"\ufeff{BINDING}\r\n"}}
    door.store(secret, door.issuer("bound", more="externalAccountBinding: {keyID: door, keySecretRef: {name: binding, key: key}},"))
    eventually(lambda: "True" in door.command("get", "clusterissuer", "bound", "-o", "yaml"), "the account is registered", 60)
    door.command("delete", "-n", "cert-manager", "secret/binding")
    door.store(certificate("bound", issuer="bound"))
    eventually(lambda: door.report("bound").get("ready"), "the certificate is issued", 120)
