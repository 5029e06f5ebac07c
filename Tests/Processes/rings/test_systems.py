"""The files of one release on Debian 12 and 13, installed as the manual says."""

import re
import subprocess

import debian
import needs
import pytest
from capture_lab import CURL, PROGRAMS, Host, as_unit, shell
from mesh import eventually
from paths import ROOT

pytestmark = pytest.mark.long
ADDRESS = "192.0.2.11"
MONITORING = "/usr/share/mesh-node/monitoring"


@pytest.fixture(scope="module")
def release(mesh_node, tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    subprocess.run(["env", "DPKG_DEB_COMPRESSOR_TYPE=none", ROOT / "scripts/package/release", mesh_node, folder], check=True)
    return folder


@pytest.fixture(params=[debian.IMAGE, debian.IMAGE_13], ids=["debian-12", "debian-13"])
def host(request, mesh_node):
    with Host("n1", debian.swift_libraries(mesh_node), image=needs.debian_image(["prometheus"], request.param)) as host:
        host.run(f"""systemctl disable --now prometheus; rm /etc/apt/sources.list
            ip link add eth0 up type veth peer name wire; ip link set wire up; ip address add {ADDRESS}/24 dev eth0""")
        host.copy(PROGRAMS / "app.py", "/opt/app.py")
        yield host


def serve_a_captured_call(host):
    host.run(f"mesh-node check; mesh-node bootstrap shop --address {ADDRESS}")
    host.add_service("web", 8000)
    host.run("mesh-node attach web --service-account web --port 8000 --now")
    host.await_service("web")
    assert host.json(as_unit("web", f"{CURL} web:8000"))["name"] == "web"
    host.run("mesh-node check; systemctl reload mesh-node")


def test_checksums(release):
    assert shell(f"cd {release}; sha256sum --check SHA256SUMS").stdout.count(": OK") == 4


def test_the_repository_and_prometheus(host, release):
    for path in (release / "apt").iterdir():
        if "dbgsym" not in path.name:
            host.copy(path, f"/srv/apt/{path.name}")
    host.run("""echo 'deb [trusted=yes] copy:/srv/apt ./' >/etc/apt/sources.list.d/mesh-node.list
        apt-get update --error-on=any; apt-get install -y --no-install-recommends mesh-node""")
    serve_a_captured_call(host)

    assert host.text(f"ls {MONITORING}/dashboards").split() == sorted(path.name for path in (ROOT / "monitoring/dashboards").iterdir())
    host.run(f"systemd-run -q prometheus --config.file={MONITORING}/prometheus.yml --storage.tsdb.path=/srv/metrics")

    def ask(path):
        return host.run(f"{CURL} localhost:9090/api/v1/{path}", check=False).stdout

    eventually(lambda: '"node":"n1"' in ask("query?query=mesh_node_ready"), "Prometheus finds the node", 120)
    assert "MeshNodeDown" in ask("rules")


def test_the_tarball(host, release):
    host.copy(release / "mesh-node.tar.gz", "/opt/mesh-node.tar.gz")
    commands = re.search(r"```\n(sudo tar .*?)```", (ROOT / "docs/reference/service.md").read_text(), re.DOTALL)[1]
    host.run(f"cd /opt; {commands.replace('sudo ', '')}")
    serve_a_captured_call(host)
