"""Three hosts get the last release's package, then this one, and then the last release's again. The files that it wrote keep working.

n1 has the gateway and keeps a certificate in files. n2 has the attached units front and back, and podman's hook.
n3 has the attached unit spare, and is in maintenance whenever its package changes.
The cluster was never hardened. Its policies are in force throughout, and it has a loopback endpoint and a kubeconfig without a record.
"""

import base64
import contextlib
import json
import os
import shlex
import subprocess
from collections.abc import Iterator

import debian
import earlier
import needs
import pytest
from load import Load
from mesh import eventually
from objects import document, stream
from package_hosts import NETWORK, Hosts, ask, show
from paths import APPS, ROOT
from steady_load import APPLICATION, ROUTES, answers, connect, no_request_fails

pytestmark = pytest.mark.step

OUTSIDE = f"{NETWORK}.1"
GATEWAY = f"{NETWORK}.11"
# For each unit: the index of its host, its port, and what it calls.
UNITS = {"front": (1, 9001, "http://back:9002/"), "back": (1, 9002, ""), "spare": (2, 9003, "")}
# A program on the loopback of the gateway's host, and the mutual TLS that the policies rely on.
OBJECTS = stream(
    document("ServiceEntry", "local", {"hosts": ["local.test"], "resolution": "STATIC", "endpoints": [{"address": "127.0.0.1"}],
                                       "ports": [{"number": 9004, "name": "http", "protocol": "HTTP"}]}),
    document("VirtualService", "local", {"hosts": ["local.test"], "gateways": ["entrance"], "http": [{"route": [{"destination": {"host": "local.test"}}]}]}),
    document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}),
    document("VirtualService", "refused", {"hosts": ["refused.test"], "gateways": ["entrance"], "http": [{"route": [{"destination": {"host": "back"}}]}]}),
)
HOOK = "/usr/share/containers/oci/hooks.d/mesh-node.json"
KEY = "/etc/mail-tls/privkey.pem"
FILES = f"""
shopt -s nullglob
for file in $(find /etc/mesh /etc/default/mesh-node /etc/systemd/system/{{mesh-certificate-*,*.service.d}} {os.path.dirname(HOOK)}/* -type f | sort); do
  sha256sum $file
done
"""
# dpkg's own answer when a package changes a file that the user has edited is to keep it.
INSTALL = "apt-get install -y --no-install-recommends --allow-downgrades -o Dpkg::Options::=--force-confold"


@pytest.fixture(scope="module")
def hosts(mesh_node, debian_image, own_host, tmp_path_factory):
    released, folder = needs.released(earlier.PACKAGE), tmp_path_factory.mktemp("package")
    subprocess.check_output([ROOT / "scripts/package/deb", mesh_node, folder, "99"], env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
    subprocess.run(f"ip link add hosts up type bridge && ip address add {OUTSIDE}/24 dev hosts", shell=True, check=True)
    with contextlib.ExitStack() as stack:
        hosts = Hosts(stack.enter_context(debian.DebianHost(f"n{number}", debian.swift_libraries(mesh_node))) for number in (1, 2, 3))
        for number, host in enumerate(hosts, 11):
            host.connect("hosts", f"{NETWORK}.{number}/24")
            for source, name in [(released, "released.deb"), (folder / "mesh-node.deb", "present.deb"), (APPLICATION, "app.py"), (APPS / "server.py", "server.py")]:
                host.copy(source, f"/opt/{name}")
        yield hosts


@pytest.fixture(scope="module")
def issuer(hosts, tmp_path_factory):
    """Pebble, which takes every name for proven."""
    needs.programs("pebble", "openssl")
    folder = tmp_path_factory.mktemp("pebble")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=pebble",
                    "-addext", f"subjectAltName=IP:{OUTSIDE}", "-keyout", "api.key", "-out", "api.crt"], cwd=folder, check=True, capture_output=True)
    (folder / "pebble.json").write_text(json.dumps({"pebble": {"listenAddress": f"{OUTSIDE}:14000", "certificate": "api.crt", "privateKey": "api.key"}}))
    settings = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_VA_ALWAYS_VALID": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
    with subprocess.Popen(["pebble", "-config", "pebble.json"], cwd=folder, env=os.environ | settings, stdout=subprocess.DEVNULL) as pebble:
        try:
            eventually(lambda: hosts[0].run(f"curl -sk https://{OUTSIDE}:14000/dir", check=False).returncode == 0, "Pebble listens", 60)
            acme = {"server": f"https://{OUTSIDE}:14000/dir", "caBundle": base64.b64encode((folder / "api.crt").read_bytes()).decode(),
                    "privateKeySecretRef": {"name": "account"}, "solvers": [{"http01": {}, "waitInsteadOfSelfCheck": "0s"}]}
            yield document("ClusterIssuer", "pebble", {"acme": acme}, version="cert-manager.io/v1")
        finally:
            pebble.kill()


@pytest.fixture(scope="module")
def written():
    """For each host, the sums of the files that the last release and its user wrote."""
    return {}


def healthy(host):
    return sorted(one["service"] for one in ask(host, "workload list") if one.get("service") in UNITS and one["health"] == "healthy")


def settle(hosts):
    eventually(lambda: all(healthy(host) == sorted(UNITS) for host in hosts) and answers(GATEWAY), "all nodes see all units", 120)


def check_kept_certificate(host):
    """First the process from before the change of the package writes the key again, and then one that the unit starts now."""
    key = host.run(f"cat {KEY}").stdout
    for command in (f"rm {KEY}", f"systemctl stop $unit; rm {KEY}; systemctl start $unit"):
        host.run(f"unit=$(basename /etc/systemd/system/mesh-certificate-*); rm -f /opt/renewed; {command}")
        eventually(lambda: host.run("test -e /opt/renewed", check=False).returncode == 0, "the key is written again", 120)
        assert host.run(f"cat {KEY}").stdout == key


def check_hook(host):
    """The hook hides every error, so its command runs without that."""
    script = json.loads(host.run(f"cat {HOOK}").stdout)["hook"]["args"][-1]
    host.run(script.partition(">/dev/null")[0], input=json.dumps({"id": "0" * 64, "pid": 1, "bundle": "/opt"}))


def check_kubeconfig(host):
    command, arguments = (json.loads(host.run(f"sed -n 's/^ *{key}: //p' /etc/mesh/root.kubeconfig").stdout) for key in ("command", "args"))
    assert "PRIVATE KEY" in host.run(shlex.join([command, *arguments])).stdout


def status_at_gateway(host: str) -> int:
    with contextlib.closing(connect(GATEWAY)) as connection:
        connection.request("POST", "/", b"a", {"host": host})
        return connection.getresponse().status


@contextlib.contextmanager
def policies_and_loopback_hold() -> Iterator[None]:
    """Only front may call back, so the gateway may not."""
    with Load(lambda: (status_at_gateway("local.test"), status_at_gateway("refused.test")), pause=0.05) as load:
        yield
        load.advance(3)
    assert set(load.results) == {(200, 403)}


def check_attachment(hosts):
    """A restart runs the units of the attachment with the program that is installed now."""
    hosts[2].run("systemctl stop spare")
    eventually(lambda: "spare" not in healthy(hosts[0]), "spare is withdrawn", 60)
    hosts[2].run("systemctl start spare")
    settle(hosts)
    assert {one["serviceAccount"] for one in ask(hosts[0], "workload list") if one.get("service") in UNITS} == {"front", "back", "default"}
    assert "usage error" not in hosts[2].run("journalctl").stdout


def check(hosts, written):
    settle(hosts)
    for host in hosts:
        assert host.run(FILES).stdout == written[host.name]
        assert host.run(f"cat /proc/{show(host, 'MainPID')}/task/*/comm | grep -c mesh-worker-").stdout == "3\n"
    check_kubeconfig(hosts[0])
    check_hook(hosts[1])


def test_the_last_release_is_set_up(hosts, issuer, written):
    for host in hosts:
        host.run(f"{INSTALL} /opt/released.deb; sed -i 's/^START_OPTIONS=.*/START_OPTIONS=\"--workers 3\"/' /etc/default/mesh-node")
    hosts[0].run(f"mesh-node bootstrap shop --address {GATEWAY} --gateway")
    for host in hosts[1:]:
        host.run(f"mesh-node join {ask(hosts[0], 'token create')['token']}")
    for unit, (index, port, called) in UNITS.items():
        hosts[index].write(f"/etc/systemd/system/{unit}.service", f"[Service]\nUser=nobody\nExecStart=/usr/bin/python3 /opt/app.py 0.0.0.0 {port} {called}\n")
        account = "" if unit == "spare" else f"--service-account {unit}"
        hosts[index].run(f"systemctl start {unit}; mesh-node attach {unit} {account} --port {port} --now")
    hosts[0].run("mesh-node apply --wait -f -", input=f"{ROUTES}---\n{json.dumps(issuer)}")
    hosts[0].run("systemd-run -q -u local python3 /opt/app.py 127.0.0.1 9004; mesh-node apply --wait -f -", input=OBJECTS)
    hosts[0].run(f"mesh-node cert keep mail.test --directory {os.path.dirname(KEY)} --run 'touch /opt/renewed' --install")
    hosts[0].run("mesh-node cluster kubeconfig --file /etc/mesh/root.kubeconfig")
    hosts[1].run("ln -s /bin/true /usr/local/bin/podman; mesh-node workload container-runtime install")
    hosts[1].run("mesh-node workload grant-user nobody --service granted")
    eventually(lambda: len(ask(hosts[0], "status")["consensus"]["voters"]) == 3, "all three vote", 120)
    settle(hosts)
    hosts[0].run("mesh-node policy allow front back")
    eventually(lambda: (status_at_gateway("local.test"), status_at_gateway("refused.test")) == (200, 403), "the objects are in force", 60)
    written.update({host.name: host.run(FILES).stdout for host in hosts})
    check(hosts, written)


@pytest.mark.parametrize(("package", "name"), [(package, name) for package in ("present", "released") for name in ("n1", "n2", "n3")])
def test_a_host_gets_the_package(hosts, written, package, name):
    host, is_maintained = next(host for host in hosts if host.name == name), name == "n3"
    with no_request_fails(GATEWAY), policies_and_loopback_hold():
        if is_maintained:
            host.run("mesh-node node maintenance begin")
        said = host.run(f"{INSTALL} /opt/{package}.deb").stdout
        if is_maintained:
            assert "This host is in maintenance" in said
            host.run("systemctl start spare mesh-node", check=False)
            assert host.run("systemctl is-active spare mesh-node", check=False).returncode != 0
            host.run("mesh-node node maintenance end")
        host.run(f"test /proc/{show(host, 'MainPID')}/exe -ef /usr/bin/mesh-node")
        assert show(host, "NRestarts") == "0"
        check(hosts, written)
        if name == "n1":
            check_kept_certificate(host)
            said = host.run("mesh-node check", check=False).stdout
            assert [words in said for words in ('"localEndpointNamespaces"', "revoke-permission")] == [package == "present"] * 2, said
        if name == "n3":
            check_attachment(hosts)
