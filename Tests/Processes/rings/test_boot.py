"""The package's service lacks something at its start: it says what, and comes up by itself when that is there.

The host has its node in a VPN, and is in an office network too.
"""

import json
import re
import subprocess

import debian
import pytest
from mesh import eventually
from objects import GATEWAY, GATEWAY_PORT
from package_hosts import ask, copy_packages, refusal, show

pytestmark = [pytest.mark.step, pytest.mark.long]

VPN, OFFICE = "100.64.0.10", "192.168.7.10"
FILE = "/etc/mesh/cluster.json"
CLUSTER = {"cluster": "boot", "dataDirectory": "/var/lib/mesh/{node}", "joinSecretFile": "/var/lib/mesh/join-secret", "adminGroup": "mesh",
           "nodes": [{"name": "n1", "address": VPN, "gateway": True}]}


@pytest.fixture(scope="module")
def host(mesh_node, debian_image, own_host):
    subprocess.run("ip link add office up type bridge", shell=True, check=True)
    with debian.DebianHost("n1", debian.swift_libraries(mesh_node)) as host:
        copy_packages(mesh_node, [host])
        host.connect("office", f"{OFFICE}/24")
        host.run("ip route add default via 192.168.7.1; ip link add vpn up type veth peer tunnel; ip link set tunnel up")
        host.run("apt-get install -y --no-install-recommends /opt/2.deb; ln -s /usr/bin/env /usr/bin/sudo")
        vpn(host, "add")
        configure(host)
        yield host


def vpn(host, verb, address=VPN):
    host.run(f"ip address {verb} {address}/16 dev vpn")


def configure(host, **settings):
    host.write(FILE, json.dumps(CLUSTER | settings))


def await_ready(host, address=VPN):
    def is_ready():
        done = host.run("mesh-node status -o json 2>/dev/null", check=False)
        return done.returncode == 0 and (status := json.loads(done.stdout))["ready"] and status["address"] == address

    eventually(is_ready, f"the node is ready at {address}", 120)


def await_status(host, words):
    eventually(lambda: words in show(host, "StatusText") and words in refusal(host, "mesh-node check"), f"systemd and check say: {words}", 120)


def await_journal(host, words, priority):
    """Returns the line."""
    def find():
        return [line for line in host.run(f"journalctl -u mesh-node -o cat -p {priority}..{priority}").stdout.splitlines() if words in line]

    return eventually(find, f"the journal has the {priority}: {words}", 120)[-1]


def test_a_secret_that_root_has_copied_is_named_with_its_remedy(host):
    host.run("mesh-node cluster init; chown root /var/lib/mesh/join-secret")
    refusal(host, "systemctl start mesh-node")
    remedy = re.search("sudo chown.*", await_journal(host, "chown", "err"))[0]
    for command in ("mesh-node check", "mesh-node check --pre"):
        assert f"fix: {remedy}" in refusal(host, command)
    host.run(f"systemctl stop mesh-node; {remedy}; chmod 600 {FILE}")
    host.run(re.search("fix: (sudo chmod.*)", refusal(host, "mesh-node check --pre"))[1])


def test_a_start_by_root_leaves_nothing_that_the_service_cannot_use(host):
    host.run("systemd-run --unit terminal mesh-node start")
    await_ready(host)
    assert "the node has CAP_NET_ADMIN" in host.run("mesh-node check", check=False).stdout
    host.run("mesh-node apply --wait -f -", input=json.dumps(GATEWAY))
    host.run("mesh-node token create >/root/token; systemctl stop terminal; systemd-run --unit again mesh-node start --rejoin --token @/root/token")
    await_ready(host)
    host.run("systemctl stop again")
    assert host.run("find /var/lib/mesh ! -user mesh").stdout == ""
    host.run("systemctl start mesh-node")
    await_ready(host)


@pytest.mark.parametrize("command", ["setpriv --bounding-set -net_admin mesh-node start", "mesh-node start --log /root/node.log"])
def test_root_starts_the_node_without_a_capability_and_with_a_log_of_its_own(host, command):
    host.run(f"systemctl stop mesh-node; systemd-run --collect --unit by-hand {command}")
    await_ready(host)
    host.run("systemctl stop by-hand; chown -R mesh: /var/lib/mesh; systemctl start mesh-node")
    await_ready(host)


def test_a_gateway_stays_out_of_the_office_while_the_vpn_is_down(host):
    process = show(host, "MainPID")
    vpn(host, "delete")
    assert await_journal(host, "waiting for", "warning").startswith(f"warning n1 waiting for the address {VPN},")
    gone_at = ask(host, "status")["uptimeSeconds"]
    # A node moves after three looks, two seconds apart.
    eventually(lambda: ask(host, "status")["uptimeSeconds"] > gone_at + 8, "the node stays", 120)
    assert OFFICE not in host.run("ss -ltun").stdout
    vpn(host, "add")
    assert await_journal(host, "address again", "info").startswith("info n1 ")
    assert show(host, "MainPID") == process


def test_the_service_waits_for_a_late_address_and_a_start_by_hand_does_not(host):
    host.run("systemctl stop mesh-node")
    vpn(host, "delete")
    assert "does not have that address" in refusal(host, "mesh-node start")
    # It fails in the end, so that the boot goes on.
    refusal(host, "systemctl start mesh-node")
    await_status(host, f"waiting for the address {VPN}")
    assert OFFICE not in host.run("ss -ltun").stdout
    host.run("systemctl stop mesh-node; systemctl start --no-block mesh-node")
    await_status(host, f"waiting for the address {VPN}")
    vpn(host, "add")
    await_ready(host)
    assert (show(host, "NRestarts"), show(host, "StatusText")) == ("0", "")


def test_a_node_follows_its_address_through_a_wide_subnet(host):
    for old, new in ((VPN, "100.64.9.9"), ("100.64.9.9", VPN)):
        vpn(host, "delete", old)
        vpn(host, "add", new)
        await_ready(host, new)


def test_a_mistake_in_the_file_closes_the_ports_and_refuses_no_restart(host):
    configure(host, votres=1)
    for _ in range(3):
        assert "repeated too quickly" not in refusal(host, "systemctl restart mesh-node")
    eventually(lambda: "votres" in show(host, "StatusText"), "systemd shows the mistake", 120)
    eventually(lambda: f":{GATEWAY_PORT}" not in host.run("ss -ltn").stdout, "callers are refused", 120)
    configure(host)
    host.run("systemctl restart mesh-node")
    await_ready(host)


def test_the_service_outwaits_a_program_that_has_its_port(host):
    host.run(f"systemctl stop mesh-node; systemd-run --unit other python3 -m http.server --bind {VPN} 15021")
    eventually(lambda: ":15021" in host.run("ss -ltn").stdout, "the other program listens", 120)
    refusal(host, "systemctl start mesh-node")
    eventually(lambda: int(show(host, "NRestarts")) >= 2, "the node tries again", 120)
    await_status(host, "tries again")
    host.run("systemctl stop other")
    await_ready(host)


def test_the_service_starts_without_the_logs_that_it_cannot_open(host):
    configure(host, accessLog="/var/log/mesh/late/access.log", auditLog="/var/log/mesh/late/audit.log")
    host.run("systemctl restart mesh-node")
    await_journal(host, "cannot write the log /var/log/mesh/late/audit.log", "warning")
    await_ready(host)
    host.run(f"install -d -o mesh /var/log/mesh/late; curl -s {VPN}:{GATEWAY_PORT}/late")
    eventually(lambda: "GET /late" in host.run("cat /var/log/mesh/late/access.log", check=False).stdout, "the request is logged", 120)


def test_a_crash_is_an_error_in_the_journal(host):
    host.run(f"kill -ABRT {show(host, 'MainPID')}")
    assert await_journal(host, "crashed", "err").startswith("error n1 crashed")
    await_ready(host)


def test_a_crash_loop_ends_and_closes_the_ports(host):
    drop_in = "/run/systemd/system/mesh-node.service.d"
    host.write(f"{drop_in}/crash.conf", "[Service]\nExecStart=\nExecStart=sh -c 'kill -SEGV $$$$'\n")
    host.run(f"systemctl daemon-reload; kill -KILL {show(host, 'MainPID')}")
    eventually(lambda: show(host, "ActiveState") == "failed" and ":15008" not in host.run("ss -ltn").stdout, "systemd gives up", 120)
    host.run(f"rm -r {drop_in}; systemctl daemon-reload; systemctl reset-failed; systemctl start mesh-node")


def test_lost_data_is_left_to_the_operator(host):
    host.run("systemctl stop mesh-node; rm /var/lib/mesh/n1/raft.db")
    refusal(host, "systemctl start mesh-node")
    await_status(host, "raft.db is gone")
    assert (show(host, "ActiveState"), show(host, "NRestarts")) == ("failed", "0")
