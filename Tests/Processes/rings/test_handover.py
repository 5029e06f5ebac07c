"""docs/tasks/from-nginx.md, word for word, with nginx and certbot, while a client asks for the site."""

import os
import re
import subprocess
import sys
from pathlib import Path

import login_site
import needs
import pytest
from acme_lab import DIRECTORY, ZONE, Door, is_listening
from load import Load
from mesh import eventually
from pages import is_shown
from paths import ROOT

pytestmark = pytest.mark.long
PAGE = (ROOT / "docs/tasks/from-nginx.md").read_text()
HOST = f"shop.{ZONE}"
NGINX = """user root; pid {folder}/nginx.pid; events {{}}
http {{ access_log off; {temporary}
  server {{ listen {address}:80; root {folder}; }}
  {secure} }}"""
SECURE = """server {{ listen {address}:443 ssl; location / {{ proxy_pass http://127.0.0.1:8000; }}
  ssl_certificate {folder}/letsencrypt/live/{host}/fullchain.pem; ssl_certificate_key {folder}/letsencrypt/live/{host}/privkey.pem; }}"""


@pytest.fixture
def door(mesh_node, own_host):
    needs.programs("pebble", "knotd", "openssl", "unpacked-nginx", "certbot", "nft", "ss")
    with Door(mesh_node, nodes=1) as door:
        door.start()
        yield door


def test_the_page_moves_a_site_without_a_failed_request(door):
    folder, address = Path(door.directory), door.addresses["n1"]
    (folder / "bin").mkdir()
    (folder / "bin/mesh-node").symlink_to(door.program)
    server = os.path.realpath(subprocess.check_output(["which", "unpacked-nginx"], text=True).strip())
    os.chmod(door.write("bin/nginx", f'#!/bin/sh\nexec {server} -e {folder}/nginx.log -c {folder}/nginx.conf "$@"\n'), 0o755)
    environment = {**os.environ, "PATH": f"{folder}/bin:{os.environ['PATH']}", "REQUESTS_CA_BUNDLE": f"{folder}/api.crt", "no_proxy": "*"}

    def shell(script):
        done = subprocess.run(["bash", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def configure(secure):
        temporary = "".join(f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        door.write("nginx.conf", NGINX.format(folder=folder, address=address, temporary=temporary, secure=secure))

    door.spawn("application", [sys.executable, login_site.APPLICATION, "127.0.0.1", "8000"])
    configure("")
    nginx = door.spawn("nginx", ["bin/nginx", "-g", "daemon off;"])
    eventually(lambda: is_listening(address, 80) and is_listening("127.0.0.1", 8000), "nginx and the application listen", 60)
    # certbot repeats a request only once for a refused nonce.
    door.start_pebble(refused_nonces=0)
    shell(f"certbot certonly -n --agree-tos --register-unsafely-without-email --server {DIRECTORY} --webroot -w {folder} -d {HOST} "
          "--config-dir letsencrypt --work-dir certbot --logs-dir certbot")
    configure(SECURE.format(folder=folder, address=address, host=HOST))
    shell("nginx -s reload")
    old = door.served(HOST)
    code, said = door.outcome("expose", "127.0.0.1:8000", HOST, "--acme", DIRECTORY, "--acme-ca", "api.crt")
    assert code == 1 and f"another program holds {address}:80" in said and "mesh-node node reload" in said, said
    door.command("expose", "--remove", HOST)

    servers, failures = [], []

    def visit():
        try:
            reply = door.ask(f"https://{HOST}/")
            (servers if reply.status == 200 else failures).append(reply.headers["server"])
        except OSError as error:
            failures.append(error)

    with Load(visit, visit, visit, pause=0.02):
        for script, shown in re.findall(r"^```bash\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", PAGE, re.MULTILINE | re.DOTALL):
            for written, here in [("shop.example", HOST), ("shop-example", "shop-door-test"), ("/etc/", f"{folder}/"),
                                  ("--acme letsencrypt", f"--acme {DIRECTORY} --acme-ca api.crt")]:
                script, shown = script.replace(written, here), shown.replace(written, here)
            said = shell(script)
            assert not shown or is_shown(said, shown), said
        count = len(servers)
        eventually(lambda: len(servers) > count + 20, "the site is served")
    print(f"\n{len(servers)} requests, {len(failures)} failed")
    assert not failures and servers[0].startswith("nginx") and not servers[-1].startswith("nginx")
    assert nginx.wait(30) == 0 and door.shown(HOST, "n1") not in (None, old)
