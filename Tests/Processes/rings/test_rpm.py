"""The life of the RPM on two hosts with systemd and firewalld: n1 has the gateway and the captured unit front, n2 has back."""

import filecmp
import json
import re
import shutil
import subprocess

import pytest
from install_hosts import InstallHosts
from mesh import eventually
from package_hosts import ask, show
from paths import APPS, ROOT
from steady_load import APPLICATION, GATEWAY_PORT, ROUTES, answers, no_request_fails, unfinished_request

pytestmark = [pytest.mark.step, pytest.mark.long]
UNIT = "[Service]\nUser=nobody\nExecStart=/usr/bin/python3 /opt/app.py 0.0.0.0 {}\n"
TRACES = "nft list tables; ip rule; pgrep -l mesh-node || true"


@pytest.fixture(scope="module")
def lab(mesh_node, debian_image, own_host):
    with InstallHosts(mesh_node) as lab:
        for host in (lab.add(with_rpm=True), lab.add(with_rpm=True)):
            host.copy(APPLICATION, "/opt/app.py")
            host.copy(APPS / "server.py", "/opt/server.py")
            for version in "12":
                host.copy(lab.folder / version / "mesh-node.rpm", f"/opt/{version}.rpm")
        yield lab


def follow_advice(host, finding):
    [warning] = [line for line in findings(host) if line["area"] == "firewall" and line["outcome"] != "ok"]
    assert finding in warning["finding"]
    host.run(warning["remedy"])
    assert {line["outcome"] for line in findings(host) if line["area"] == "firewall"} == {"ok"}


def findings(host, before=""):
    return json.loads(host.run(f"{before} mesh-node check -o json", check=False).stdout)


def test_it_has_the_files_of_the_debian_package_and_is_reproducible(lab, tmp_path):
    rpm = subprocess.check_output(["rpm", "--query", "--list", "--package", lab.folder / "1/mesh-node.rpm"], text=True).split()
    deb = re.findall(r"^-.* \.(/.*)$", subprocess.check_output(["dpkg-deb", "--contents", lab.folder / "1/mesh-node.deb"], text=True), re.MULTILINE)
    assert set(deb) - set(rpm) == {"/usr/share/doc/mesh-node/changelog.gz", "/usr/share/zsh/vendor-completions/_mesh-node"}
    shutil.copy(lab.folder / "1/mesh-node.deb", tmp_path)
    subprocess.check_output([ROOT / "scripts/package/rpm", tmp_path])
    assert filecmp.cmp(tmp_path / "mesh-node.rpm", lab.folder / "1/mesh-node.rpm", shallow=False)


def test_install_and_join_by_the_advice_of_check(lab):
    n1, n2 = lab.hosts
    for host in lab.hosts:
        host.run(f"({TRACES}) >/opt/traces")
        assert "mesh-node join\n" in host.run("rpm --install /opt/1.rpm").stdout
        assert (show(host, "UnitFileState"), show(host, "ActiveState")) == ("enabled", "inactive")
        follow_advice(host, "firewalld closes 15008/tcp, 15010/tcp, 15010/udp in the zone public")
    n1.run(f"mesh-node bootstrap shop --address {n1.address} --gateway")
    n2.run("mesh-node join -", input=ask(n1, "token create")["token"])
    for host, name, arguments in ((n1, "front", "9001 http://back:9002/"), (n2, "back", "9002")):
        host.write(f"/etc/systemd/system/{name}.service", UNIT.format(arguments))
        host.run(f"systemctl start {name}; mesh-node attach {name} --port {arguments[:4]} --now")
    n1.run("mesh-node apply --wait -f -", input=ROUTES)
    # firewalld closes the port of back.
    n2.run("mesh-node policy allow front back")
    follow_advice(n1, f"firewalld closes {GATEWAY_PORT}/tcp")
    n2.run("firewall-cmd --permanent --remove-port=15010/udp")
    follow_advice(n2, "firewalld closes 15010/udp in the zone public at its next reload")
    eventually(lambda: answers(n1.address), "the gateway answers", 120)


def test_check_says_what_to_do_about_selinux(lab):
    """No kernel here has SELinux, so this plays its file and a label."""
    host = lab.hosts[1]
    enforcing = """unshare --mount sh -ec 'mount -t tmpfs none /sys/fs; mkdir /sys/fs/selinux; echo 1 >/sys/fs/selinux/enforce; exec "$@"' sh"""

    def remedies(kind):
        host.run(f"""python3 -c 'import os; os.setxattr("/usr/bin/mesh-node", "security.selinux", b"system_u:object_r:{kind}:s0")'""")
        return [(line["outcome"], line["remedy"]) for line in findings(host, enforcing) if "SELinux" in line["finding"]]

    assert not [line for line in findings(host) if "SELinux" in line["finding"]]
    [(outcome, remedy)] = remedies("user_home_t")
    assert outcome == "warning" and remedy.startswith("restorecon")
    [(outcome, remedy)] = remedies("bin_t")
    assert outcome == "skipped" and "httpd_can_network_connect" in remedy


def test_upgrade_under_load(lab):
    gateway = lab.hosts[0].address
    with no_request_fails(gateway) as load, unfinished_request(gateway):
        for host in lab.hosts:
            load.advance(40)
            before = show(host, "MainPID")
            host.run("echo '# mine' >>/etc/default/mesh-node; rpm --upgrade /opt/2.rpm; grep mine /etc/default/mesh-node")
            assert show(host, "MainPID") != before and (show(host, "NRestarts"), show(host, "UnitFileState")) == ("0", "enabled")
            host.run(f"test /proc/{show(host, 'MainPID')}/exe -ef /usr/bin/mesh-node; rpm --verify --noconfig mesh-node")


def test_erase_and_install_again(lab):
    n1, n2 = lab.hosts
    n2.run("systemctl disable --now mesh-node; rpm --upgrade --oldpackage /opt/1.rpm")
    assert show(n2, "ActiveState") == "inactive"
    n2.run("systemctl enable --now mesh-node")
    n2.run(f"rpm --erase mesh-node; ({TRACES}) | diff /opt/traces -; systemctl is-active back; firewall-cmd --reload")
    left = n2.run("find /usr /etc/systemd -ipath '*mesh*'").stdout
    assert not left, left
    n2.run("rpm --install /opt/2.rpm")
    eventually(lambda: n2.run("mesh-node status", check=False).returncode == 0, "the node answers", 120)
    n2.run("mesh-node attach back --service back --port 9002 --now")
    assert show(n2, "UnitFileState") == "enabled"
    eventually(lambda: answers(n1.address), "it is the same node again", 120)
