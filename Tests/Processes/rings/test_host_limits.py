"""A node under systemd with 64 workers, many workloads and a full disk."""

import json
import time

import debian
import pytest
from mesh import eventually
from package_hosts import show
from paths import APPS, ROOT

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def host(mesh_node, debian_image):
    with debian.DebianHost("n1", debian.swift_libraries(mesh_node)) as host:
        host.copy(mesh_node, "/usr/bin/mesh-node")
        host.copy(APPS / "many_workloads.py", "/opt/many_workloads.py")
        host.write("/etc/systemd/system/mesh-node.service", (ROOT / "packaging/mesh-node.service").read_text())
        host.write("/etc/default/mesh-node", "START_OPTIONS=--workers=64\n")
        host.run("""
            adduser --system --group --no-create-home mesh; mkdir -p /etc/mesh /var/lib/mesh
            mount -t tmpfs -o size=64m,mode=755 tmpfs /var/lib/mesh; chown mesh: /var/lib/mesh
            ip address add 192.0.2.11/32 dev lo; systemctl daemon-reload; mesh-node bootstrap many --address 192.0.2.11""")
        yield host


def outbound_sockets(host):
    """By address and inode."""
    lines = host.run("ss -Hltne 'sport >= 15100' 2>/dev/null").stdout.splitlines()
    return {(line.split()[3], line.split("ino:")[1].split()[0]) for line in lines}


def await_workloads(host, count):
    def is_served():
        # Each answer lists all listeners, and competes with the registrations.
        time.sleep(1)
        status = host.run("mesh-node status -o json", check=False)
        listeners = json.loads(status.stdout)["listeners"] if status.stdout.startswith("{") else []
        return len({one["address"].rsplit(":", 1)[1] for one in listeners}) == count + 1

    eventually(is_served, f"the ports of {count} workload list and the mesh port are open", 300)


def test_a_full_disk_fails_the_reload_and_not_the_node(host):
    before = show(host, "MainPID")
    host.run("cat /dev/zero >/var/lib/mesh/filler || true")
    assert host.run("systemctl reload mesh-node", check=False, timeout=60).returncode != 0
    assert show(host, "MainPID") == before
    assert "the disk of this node is full" in host.run("mesh-node top").stdout
    host.run("systemctl restart mesh-node; mesh-node members; rm /var/lib/mesh/filler; systemctl reload mesh-node")


def test_all_sockets_outlast_a_restart_and_a_reload_and_go_with_their_workloads(host, pytestconfig):
    count = pytestconfig.option.workloads
    stored = show(host, "NFileDescriptorStore")
    host.run(f"systemd-run --unit many python3 /opt/many_workloads.py $(find /var/lib/mesh -name admin.sock) {count}")
    await_workloads(host, count)
    sockets = outbound_sockets(host)
    for action in ("restart", "reload"):
        host.run(f"systemctl {action} mesh-node")
        await_workloads(host, count)
        assert outbound_sockets(host) == sockets, f"{len(sockets - outbound_sockets(host))} sockets were lost by the {action}"
    host.run("systemctl stop many")
    eventually(lambda: show(host, "NFileDescriptorStore") == stored and not outbound_sockets(host), "their sockets are closed", 300)
