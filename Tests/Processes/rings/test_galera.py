"""Debian's Galera is adopted on its defaults. The ports of a state transfer open only while it lasts, and are guarded all the same."""

import needs
import pytest
from capture_lab import obstacle
from galera_hosts import PACKAGES, TRANSFER_PORT, Galera, Wire, answers_to_a_stranger
from mesh import eventually
from objects import document, stream

pytestmark = [pytest.mark.step, pytest.mark.long]
SECRET, ROWS, ROW_BYTES = "card-of-a-customer;", 20_000, 190
PORTS = (3306, TRANSFER_PORT, 4567, 4568)
COUNT = f"select count(*) from shop.cards where card like '{SECRET}%'"


@pytest.fixture(scope="module")
def galera(mesh_node):
    needs.skip_if(obstacle())
    with Galera(mesh_node, needs.debian_image(PACKAGES), False) as galera:
        try:
            galera.open()
        except Exception as error:
            raise AssertionError(galera.logs()) from error
        yield galera


def test_without_the_mesh_a_transfer_is_readable_and_answers_a_stranger(galera):
    joiner = galera.front
    galera.store.sql(f"""create database shop; use shop; create table cards(id int primary key, card text);
        insert into cards select seq, repeat('{SECRET}', {ROW_BYTES // len(SECRET)}) from seq_1_to_{ROWS};
        create user app identified by 'pw'; grant select on shop.* to app""")
    eventually(lambda: joiner.succeeds(f'mariadb -e "{COUNT}" | grep -w {ROWS}'), "the rows have arrived", 120)
    with Wire(SECRET) as wire:
        with galera.full_transfer(joiner):
            eventually(lambda: answers_to_a_stranger([(joiner.address, TRANSFER_PORT)]), "rsync greets a stranger", 60)
        galera.await_members()
    assert wire.readable and joiner.sql(COUNT) == str(ROWS)


def test_the_members_are_adopted_one_by_one(galera):
    galera.form_cluster()
    for host in galera.hosts:
        host.run("mesh-node adopt --name mariadb=mariadb --yes")
        galera.await_members()
    galera.await_workloads()


def test_suggested_policies_make_a_default_deny(galera):
    store = galera.store

    def count_as(account):
        return store.run(f'mesh-node exec --service-account {account} -- mariadb -h back -u app -ppw -NBe "{COUNT}"', check=False).stdout.strip()

    strict, deny = document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}), document("AuthorizationPolicy", "deny-all", {})
    store.run("mesh-node apply --wait --timeout 1m -f -", input=stream(strict))
    # Links that began before both of their ends were adopted end now.
    galera.await_members()
    assert count_as("app") == str(ROWS)
    eventually(lambda: all(f"/sa/{caller}" in store.text("mesh-node policy suggest") for caller in ("app", "mariadb")), "the calls are recorded", 120)
    store.write("/tmp/deny.yaml", stream(deny))
    store.run("cd /tmp; mesh-node policy suggest >policies.yaml; mesh-node apply --wait --timeout 1m -f policies.yaml -f deny.yaml")
    assert count_as("app") == str(ROWS) and "ERROR" in count_as("other")


def test_a_full_transfer_passes_encrypted_and_a_stranger_gets_no_byte(galera):
    joiner, answers = galera.back, {}

    def has_joined():
        places = {place for host in galera.hosts for place in (*host.places(), *((host.address, port) for port in PORTS))}
        answers.update(answers_to_a_stranger(places))
        assert not answers
        return joiner.status("wsrep_local_state_comment") == "Synced"

    with Wire(SECRET) as wire:
        with galera.full_transfer(joiner):
            assert not has_joined()
        eventually(has_joined, "the member has joined", 180)
        galera.await_members()
    assert joiner.sql(COUNT) == str(ROWS)
    assert wire.bytes > ROWS * ROW_BYTES and wire.readable == 0


def test_health_checks_leave_no_aborted_connection(galera):
    """MariaDB blocks a host after a hundred of them. The member that has joined again has met no command of the mesh since its start."""
    before = [host.status("Aborted_connects") for host in galera.hosts]
    galera.await_workloads()
    began = int(galera.back.status("Uptime"))
    eventually(lambda: int(galera.back.status("Uptime")) > began + 10, "ten checks were due", 120)
    assert [host.status("Aborted_connects") for host in galera.hosts] == before and galera.back.status("Aborted_connects") == "0"
    assert "unauthenticated" not in galera.back.text("journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID mariadb)")
