"""The Ansible role over SSH, from bare hosts to Bookinfo. n3 has rpm and firewalld, and n5 is the control machine.

--whole adds an upgrade, a worker node and the refusals.
"""

import concurrent.futures
import json
import re

import needs
import pytest
from install_hosts import InstallHosts
from mesh import eventually
from package_hosts import show
from paths import ROOT

pytestmark = [pytest.mark.step, pytest.mark.long]
ATTACH = "files --service-account files --port 8000 --label 'note=a' --now"
# sshd writes an audit record for a terminal, which these hosts may not.
SETTINGS = "ANSIBLE_PIPELINING=1 ANSIBLE_TIMEOUT=60 ANSIBLE_SSH_USETTY=0"
# Version 1 of reviews shows no stars.
REVIEWS = "Reviews served by"
INVENTORY = """
mesh:
  hosts:
{hosts}
  vars: {{mesh_node_cluster: shop, mesh_node_gateway: true, ansible_user: deploy}}
"""


@pytest.fixture(scope="module")
def lab(mesh_node, debian_image, own_host, pytestconfig):
    newest = needs.newest_ansible() if pytestconfig.option.newest_ansible else ""
    with InstallHosts(mesh_node) as lab:
        hosts = [lab.add(with_rpm=number == 3) for number in range(1, 5)]
        control = lab.add(tools=newest)
        if newest:
            control.run(f"ln -sf {newest}/bin/ansible-playbook /usr/bin")
        key = control.run("ssh-keygen -q -N '' -t ed25519 -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub").stdout
        control.write("/root/.ssh/config", "StrictHostKeyChecking accept-new\nServerAliveInterval 20\n")
        for host in hosts:
            host.write("/etc/sudoers.d/deploy", "deploy ALL=(ALL) NOPASSWD: ALL\n")
            host.run("useradd -m -p '*' deploy; rm -f /run/nologin; install -D -m 644 /dev/stdin /home/deploy/.ssh/authorized_keys", input=key)
            # As under Vagrant, the default route has the same address on every host.
            host.run("ip link add nat up type bridge; ip address add 10.0.2.15/24 dev nat; ip route replace default via 10.0.2.2")
        hosts[1].write("/etc/systemd/system/files.service", "[Service]\nUser=nobody\nExecStart=python3 -m http.server 8000\n")
        hosts[1].run("systemctl start files")
        hosts[2].run("firewall-cmd --zone=internal --change-interface=eth0; firewall-cmd --zone=internal --add-port=8080/tcp")
        for path in (ROOT / "packaging/ansible").rglob("*"):
            if path.is_file():
                control.copy(path, f"/src/{path.relative_to(ROOT)}")
        for name in ("1/mesh-node.deb", "1/mesh-node.rpm", "2/mesh-node.deb", "2/mesh-node.rpm"):
            control.copy(lab.folder / name, f"/src/.build/{name}")
        control.run("ln -s 1 /src/.build/package")
        yield lab


def play(lab, count, options="", book="bookinfo", succeeds=True):
    """Returns the output, and the hosts that were changed."""
    own = {"n2": f', mesh_node_attach: ["{ATTACH}"]', "n3": ", mesh_node_format: rpm"}
    lines = [f"    {host.name}: {{ansible_host: {host.address}{own.get(host.name, '')}}}" for host in lab.hosts[:count]]
    lab.hosts[4].write("/src/hosts.yml", INVENTORY.format(hosts="\n".join(lines)))
    done = lab.hosts[4].run(f"cd /src; {SETTINGS} ansible-playbook -i hosts.yml packaging/ansible/{book}.yml {options}",
                            check=False, timeout=3000)
    assert (done.returncode == 0) == succeeds, done.stdout[-6000:]
    return done.stdout, re.findall(r"^(n\d) +: ok=\d+ +changed=[1-9]", done.stdout, re.MULTILINE)


def alive(host):
    return [member["name"] for member in host.ask("members") or [] if member["state"] == "alive"]


def test_a_check_of_bare_hosts_changes_nothing(lab):
    assert play(lab, 3, "--check")[1] == ["n1", "n2", "n3"]
    for host in lab.hosts[:3]:
        host.run("test ! -e /var/cache/mesh-node -a ! -e /usr/bin/mesh-node")


def test_one_run_gives_a_cluster_that_serves_bookinfo_and_logs_no_token(lab):
    said, _ = play(lab, 3, "-vvv")
    hosts = lab.hosts[:3]
    for host in hosts:
        assert {line["outcome"] for line in host.ask("check") if line["area"] == "peers"} == {"ok"}
    assert all(alive(host) == ["n1", "n2", "n3"] for host in hosts)
    eventually(lambda: not any(host.page_fault(REVIEWS) for host in hosts), "each gateway serves the whole page", 120)
    assert "files" in [service["name"] for service in hosts[0].ask("services")]
    beginning = hosts[0].ask("token create")["token"][:8]
    assert not any(beginning in text for text in [said, *(host.run("journalctl -a").stdout for host in hosts)])


def test_a_second_run_changes_nothing(lab):
    assert play(lab, 3)[1] == []
    lab.hosts[1].run("mesh-node detach files")
    assert play(lab, 3, "--check", "mesh")[1] == ["n2"]
    unhealthy = json.dumps({"mesh_node_attach": ["files --port 8000 --health-path /absent --now"]})
    assert "is attached, but is not healthy" in play(lab, 3, f"--limit n2,n3 -e '{unhealthy}'", "mesh", succeeds=False)[0]
    assert play(lab, 3, "--limit n2", "mesh")[1] == ["n2"]


def test_a_host_takes_the_package_of_its_processor(lab):
    control, options = lab.hosts[4], "--limit n1 -e mesh_node_packages=/src/mixed"
    control.write("/src/foreign/DEBIAN/control", "Package: mesh-node\nVersion: 9\nArchitecture: s390x\nMaintainer: nobody\nDescription: none\n")
    control.run("mkdir /src/mixed; dpkg-deb --build /src/foreign /src/mixed/mesh-node.deb")
    assert "the package is for another processor" in play(lab, 3, options, "mesh", succeeds=False)[0]
    control.run("ln -s /src/.build/1 /src/mixed/$(dpkg --print-architecture)")
    play(lab, 3, options, "mesh")


def test_an_inventory_that_contradicts_the_node_fails_the_run(lab):
    other = json.dumps({"mesh_node_name": "n1", "mesh_node_address": "192.0.2.99", "mesh_node_gateway": False})
    said, changed = play(lab, 3, f"--limit n2 -e '{other}'", "mesh", succeeds=False)
    assert not changed and all(words in said for words in ("Its name is n2", "the inventory gives 192.0.2.99", "Its gateway is true")), said


def test_what_the_inventory_leaves_unset_is_taken_from_the_node(lab):
    second, control = lab.hosts[1], lab.hosts[4]
    other_address = second.address + "2"
    second.run(f"ip address add {other_address}/24 dev eth0; hostname renamed")
    control.write("/src/plain.yml", json.dumps({"mesh": {"hosts": {"n2": {"ansible_host": other_address, "ansible_user": "deploy"}}}}))
    said = control.run(f"cd /src; {SETTINGS} ansible-playbook -i plain.yml packaging/ansible/mesh.yml", check=False, timeout=3000).stdout
    second.run(f"ip address delete {other_address}/24 dev eth0; hostname n2")
    assert re.search("changed=0 .* failed=0", said), said


def test_a_refused_login_fails_the_run(lab):
    said, _ = play(lab, 2, "-e ansible_user=stranger", "mesh", succeeds=False)
    assert re.search("n1 was left out: .*Permission denied.* n2 was left out", said), said


def test_a_fourth_host_is_added_while_the_first_is_off(lab):
    lab.hosts[0].cut_power()
    eventually(lambda: alive(lab.hosts[1]) == ["n2", "n3"] and lab.hosts[1].ask("status")["consensus"].get("leader") in ("n2", "n3"), "n1 is dead", 120)
    said, changed = play(lab, 4, succeeds=False)
    assert changed == ["n4"] and "n1 was left out" in said
    assert alive(lab.hosts[3]) == ["n2", "n3", "n4"]
    eventually(lambda: not lab.hosts[3].page_fault(REVIEWS), "n4 serves the page", 120)


@pytest.mark.whole
def test_an_upgrade_fails_no_page_and_a_downgrade_is_refused(lab):
    hosts, faults = lab.hosts[1:4], []
    before = [show(host, "MainPID") for host in hosts]
    lab.hosts[4].run("ln -sfn 2 /src/.build/package")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        run = pool.submit(play, lab, 4, "--limit n2,n3,n4", "mesh")
        while not concurrent.futures.wait([run], 0.1).done:
            faults.append(hosts[len(faults) % 3].page_fault(REVIEWS))
    assert run.result()[1] == ["n2", "n3", "n4"] and set(faults) == {None}
    assert all(show(host, "MainPID") != old for host, old in zip(hosts, before))
    lab.hosts[4].run("ln -sfn 1 /src/.build/package")
    hosts[0].run("dpkg --unpack /var/cache/mesh-node/mesh-node.deb")
    for name in ("n2", "n3"):
        assert "has a newer version" in play(lab, 4, f"--limit {name}", "mesh", succeeds=False)[0]


@pytest.mark.whole
def test_a_worker_node_joins_and_a_closed_port_fails_the_run(lab):
    newcomer = lab.hosts[3]
    newcomer.run("systemctl stop mesh-bookinfo; apt-get purge -y mesh-node; systemctl start firewalld")
    for name in ("n1", "n4"):
        eventually(lambda: lab.hosts[1].run(f"mesh-node node forget {name}", check=False).returncode == 0, f"{name} is forgotten", 180)
    worker = json.dumps({"mesh_node_name": "w4", "mesh_node_worker_for": ["shop"], "mesh_node_open_firewalld": False})
    assert "w4 cannot be reached from" in play(lab, 4, f"--limit n4 -e '{worker}'", "mesh", succeeds=False)[0]
    assert newcomer.ask("status")["allow"] == ["shop"]


@pytest.mark.whole
def test_no_second_cluster_is_founded(lab):
    newcomer = lab.hosts[3]
    newcomer.run("apt-get purge -y mesh-node")
    assert "n1 was left out" in play(lab, 4, "--limit n1", "mesh", succeeds=False)[0]
    for host in lab.hosts[1:3]:
        host.run("systemctl stop mesh-bookinfo mesh-node")
    assert "n2, n3 belong to a cluster" in play(lab, 4, "--limit n4", "mesh", succeeds=False)[0]
    for host in lab.hosts[1:3]:
        host.cut_power()
    assert "n1, n2, n3 did not answer" in play(lab, 4, "--limit n4", "mesh", succeeds=False)[0]
    newcomer.run("test ! -e /etc/mesh/cluster.json")
