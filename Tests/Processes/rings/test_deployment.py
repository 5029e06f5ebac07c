"""The page "Deploy with systemd", word for word, on a host with systemd and under traffic."""

import collections
import re
import tempfile

import namespaces
import needs
import pytest
import shop
from capture_lab import CURL, obstacle, shell
from mesh import eventually
from paths import ROOT

pytestmark = pytest.mark.long
PAGE = (ROOT / "docs/tasks/deploy.md").read_text()
APPLICATION = """#!/usr/bin/python3
import http.server, sys
version = sys.argv[0].split("/")[3]
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(404 if version == "v2" and self.path != "/health" else 200)
        self.send_header("content-length", "3")
        self.end_headers()
        self.wfile.write(version.encode() + b"\\n")
http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Page).serve_forever()
"""


def block(kind):
    return re.search(rf"```{kind}\n(.*?)```", PAGE, re.S)[1]


@pytest.fixture(scope="module")
def host(mesh_node):
    needs.skip_if(obstacle())
    with shop.Shop(mesh_node, needs.debian_image(("jq",)), False) as site:
        site.directory = site.enter_context(tempfile.TemporaryDirectory(prefix="mesh-deploy-"))
        shell(f"DPKG_DEB_COMPRESSOR_TYPE=none {ROOT}/scripts/package/deb {mesh_node} {site.directory}")
        site.enter_context(namespaces.own_host())
        site.become_site()
        host = shop.Host(site, "front")
        site.callback(host.discard)
        host.__enter__()
        host.copy(f"{site.directory}/mesh-node.deb", "/opt/mesh-node.deb")
        host.run(f"dpkg -i /opt/mesh-node.deb; mesh-node bootstrap site --address {host.address}")
        host.write("/etc/systemd/system/shop@.service", block("ini"))
        for path, text in (("/usr/sbin/deploy", block("bash")), *((f"/opt/shop/v{number}/shop", APPLICATION) for number in (1, 2, 3))):
            host.write(path, text)
            host.run(f"chmod +x {path}")
        yield host


def test_from_v1_to_v3_and_back(host):
    def answers():
        return host.text("cat /run/answers").split()

    first, second, third, undo = block("console").replace("sudo ", "").splitlines()
    host.run(first)
    host.await_service("shop", 1)
    host.run(f"""touch /run/answers; systemd-run -q -u visitor mesh-node exec -- sh -c \
        'while sleep 0.05; do {CURL} shop/ >>/run/answers 2>/dev/null || echo failed >>/run/answers; done'""")
    eventually(lambda: "v1" in answers(), "v1 answers", 60)
    said = host.run(second, timeout=900).stdout
    assert "exit code 1" in said and "got 4xx on v2" in said and not host.succeeds("systemctl is-active shop@v2")
    since = len(answers())
    host.run(third, timeout=900)
    eventually(lambda: answers()[-10:] == ["v3"] * 10, "v3 answers", 60)
    host.run(undo)
    eventually(lambda: answers()[-10:] == ["v1"] * 10, "v1 answers again", 60)
    assert set(answers()[since:]) == {"v1", "v3"}, collections.Counter(answers()[since:])
