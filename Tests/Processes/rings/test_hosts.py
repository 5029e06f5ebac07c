"""Hosts with the package move, hide behind NAT and are lost; the cluster goes on or is restored."""

import json
import subprocess

import needs
import pytest
from mesh import eventually
from package_hosts import NETWORK, ask, refusal, with_packages

pytestmark = [pytest.mark.step, pytest.mark.long]

INNER = "10.99.0"
SECRET = json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "kept"}, "stringData": {"key": "value"}})


@pytest.fixture(scope="module")
def hosts(mesh_node, debian_image, own_host):
    needs.programs("nft")
    with with_packages(mesh_node) as hosts:
        # The test's own network namespace is the router with NAT.
        subprocess.run(["sh", "-ec", f"""
            ip link add hosts up type bridge; ip address add {NETWORK}.1/24 dev hosts
            ip link add inner up type bridge; ip address add {INNER}.1/24 dev inner
            echo 1 >/proc/sys/net/ipv4/ip_forward
            nft 'table ip nat {{ chain out {{ type nat hook postrouting priority 100; ip saddr {INNER}.0/24 masquerade; }}; }}'
            """], check=True)
        hosts[0].connect("hosts", f"{NETWORK}.11/24")
        hosts[1].connect("hosts", f"{NETWORK}.12/24")
        hosts[2].connect("inner", f"{INNER}.13/24")
        hosts[2].run(f"ip route add default via {INNER}.1")
        yield hosts


def sees(host, members):
    done = host.run("mesh-node members -o json", check=False)
    return done.returncode == 0 and {m["name"]: m["address"] for m in json.loads(done.stdout) if m["state"] == "alive"} == members


def join(host, member):
    return host.run("mesh-node join -", input=ask(member, "token create")["token"]).stdout


def move(host, old, new):
    host.run(f"ip address del {NETWORK}.{old}/24 dev eth0; ip address add {NETWORK}.{new}/24 dev eth0")


def test_bootstrap_says_what_to_keep(hosts):
    for host in hosts:
        host.run("apt-get install -y --no-install-recommends /opt/1.deb")
    said = hosts[0].run(f"mesh-node bootstrap shop --address {NETWORK}.11").stdout
    assert "keep a copy of /var/lib/mesh/join-secret" in said
    hosts[0].run("mesh-node apply -f -", input=SECRET)
    assert "cannot be reached" not in join(hosts[1], hosts[0])
    assert not [host.name for host in hosts[:2] if "revoke-permission" in host.run("mesh-node check", check=False).stdout]


def test_a_node_starts_on_another_address(hosts):
    hosts[1].run("systemctl stop mesh-node")
    move(hosts[1], 12, 22)
    said = refusal(hosts[1], "mesh-node check")
    assert f"so the node runs at {NETWORK}.22" in said and "cannot start" not in said, said
    hosts[1].run("systemctl start mesh-node")
    eventually(lambda: sees(hosts[0], {"n1": f"{NETWORK}.11", "n2": f"{NETWORK}.22"}), "n2 is followed", 60)
    assert f"does not have {NETWORK}.12" in hosts[1].run("mesh-node status; mesh-node node reload").stdout


def test_a_running_node_follows_its_host(hosts):
    move(hosts[0], 11, 21)
    for host in hosts[:2]:
        eventually(lambda: sees(host, {"n1": f"{NETWORK}.21", "n2": f"{NETWORK}.22"}), "n1 is followed", 60)
    eventually(lambda: hosts[0].run("mesh-node check", check=False).returncode == 0, "n1 passes its check", 60)
    assert "this node is reached from n2" in hosts[0].run("mesh-node check").stdout


def test_a_host_behind_nat_is_named(hosts):
    words = "n3 cannot be reached from"
    assert words in join(hosts[2], hosts[1])
    assert words in refusal(hosts[2], "mesh-node check")
    for host in hosts:
        eventually(lambda: words in host.run("mesh-node status").stdout, f"the status of {host.name} names n3", 60)
    hosts[2].run("systemd-run --unit=hidden mesh-node run --service hidden --port 8000 -- python3 -m http.server 8000")

    def health(host):
        return [endpoint["health"] for service in ask(host, "services") for endpoint in service["endpoints"]]

    eventually(lambda: health(hosts[2]) == ["healthy"], "n3 calls its own workload", 60)
    eventually(lambda: health(hosts[0]) == ["unreachable"], "n1 does not call it healthy", 60)
    assert [workload["health"] for workload in ask(hosts[0], "workload list")] == ["unreachable"]
    hosts[2].run("systemctl stop hidden")


def test_a_backup_of_a_joined_host_is_restored(hosts):
    first, second = hosts[:2]
    second.run("mesh-node cluster backup /root/backup; cp /var/lib/mesh/join-secret /root/secret")
    for host in hosts:
        host.run("systemctl stop mesh-node; rm -rf /etc/mesh/cluster.json /var/lib/mesh/n?")
    # The first host keeps the secret of the lost cluster, which must not keep it out of the next.
    second.run("rm /var/lib/mesh/join-secret")
    restore = f"mesh-node bootstrap --restore /root/backup --address {NETWORK}.22"
    assert "default/kept open only with the join secret" in refusal(second, restore)
    said = second.run(f"{restore} --former-secret /root/secret").stdout
    assert "cluster shop-2 is ready" in said and "not readable" not in said, said
    join(first, second)
    assert "kept" in first.run("mesh-node get secrets --consistent").stdout
    secret = second.run("cat /var/lib/mesh/join-secret").stdout
    eventually(lambda: first.run("cat /var/lib/mesh/join-secret").stdout == secret, "n1 has the secret of the restored cluster")


def test_restore_as_root_writes_files_that_the_node_reads(hosts):
    hosts[0].run("systemctl stop mesh-node")
    hosts[1].run("systemctl stop mesh-node; rm -r /var/lib/mesh/n2; mesh-node cluster restore /root/backup; systemctl start mesh-node")
    eventually(lambda: ask(hosts[1], "status")["ready"], "n2 is ready", 60)


def test_a_host_behind_nat_becomes_a_guest_by_one_command(hosts):
    main, laptop = hosts[1], hosts[2]
    address = ask(main, "status")["address"]
    main.run(f"""sed -i 's/"address": "{address}"/&, "border": "{address}:15443"/' /etc/mesh/cluster.json
        mesh-node node reload; mesh-node site domain east.example""")
    assert "is a guest of" in laptop.run(f"mesh-node join {ask(main, 'site invite anna --guest')['token']}").stdout
    laptop.run("systemctl restart mesh-node")
    eventually(lambda: [site["state"] for site in ask(laptop, "site list")["sites"]] == ["connected"], "the guest is back", 60)
