"""Follows the README, Getting started and the failover page word for word, on one cluster of Debian hosts with systemd and the package.

A client outside asks the gateways of the hosts that have power for the page, all the time.
"""

from __future__ import annotations

import collections
import contextlib
import http.client
import os
import re
import subprocess
import threading

import pytest
from bookinfo_hosts import NETWORK, BookinfoHosts
from mesh import eventually
from page_steps import with_any_holders
from pages import is_shown
from paths import ROOT

pytestmark = pytest.mark.step

README = (ROOT / "README.md").read_text()
GETTING_STARTED = (ROOT / "docs/getting-started.md").read_text()
FAILOVER = with_any_holders((ROOT / "docs/tasks/failover.md").read_text())
NAMES = ["n1", "n2", "n3"]
# The folder of a reader who is not root.
HOME = "/srv"


def commands(page, section=""):
    """Host, command and shown output of each line of a page, or of one of its sections."""
    text = page.partition(f"### {section}\n")[2].partition("\n##")[0] if section else page
    blocks = re.findall(r"^```console\n(.*?)^```$", text, re.M | re.S)
    assert blocks, section
    return re.findall(r"^(n\d)\$ (.*)\n((?:(?!n\d\$).*\n)*)", "".join(blocks), re.M)


def shifted(text, turn):
    """The text for the round in which the host at this position is switched off."""
    return re.sub(r"(\bn|192\.0\.2\.1)([123])\b", lambda match: f"{match[1]}{(int(match[2]) - 1 + turn) % 3 + 1}", text)


class Reader(BookinfoHosts):
    token = ""

    def __init__(self, program):
        super().__init__(program)
        self.answers = collections.Counter()
        self.asked = []
        self.is_asking = threading.Lock()

    def host(self, name):
        return self.hosts[NAMES.index(name)]

    def type(self, name, command, shown=""):
        host = self.host(name)
        if command == "sudo systemctl poweroff --force --force":
            # These hosts lack the capability to halt. No request is on its way to this host's own gateway.
            with self.is_asking:
                self.asked = [other for other in self.hosts if other is not host]
            host.cut_power()
        elif command == "sudo mesh-node demo --bookinfo":
            host.run(f"systemd-run --unit terminal --working-directory {HOME} --property KillMode=mixed --property KillSignal=SIGINT {command}")
        elif command.startswith("mesh-node run"):
            host.run(f"systemd-run --unit hello --uid nobody --working-directory {HOME} --property KillMode=mixed {command}")
        elif shown:
            def by_name(text):
                return "".join(sorted(text.splitlines(keepends=True))) if "members" in command else text

            eventually(lambda: is_shown(by_name(host.run(command, check=False).stdout), by_name(shown)), f"{name}$ {command} prints\n{shown}", 120)
        else:
            output = host.run(f"cd {HOME}; USER=nobody; {command} 2>/tmp/errors || {{ cat /tmp/errors; false; }}", input=self.token).stdout
            if "token create" in command:
                self.token = output.strip()

    def await_bookinfo(self):
        def sees_all(host):
            return sum(workload["health"] == "healthy" and workload["namespace"] == "default" for workload in host.ask("workload list") or []) == 18

        eventually(lambda: all(sees_all(host) and host.page_fault() is None for host in self.hosts), "each host serves Bookinfo", 120)
        eventually(lambda: all("the page is served" in host.run("journalctl -b -u terminal").stdout for host in self.hosts), "each demo says so", 120)
        self.await_voters()
        self.asked = list(self.hosts)

    def ask_for_page(self):
        with self.is_asking:
            host = self.asked[sum(self.answers.values()) % len(self.asked)]
            try:
                with contextlib.closing(http.client.HTTPConnection(host.address, 8080, timeout=60)) as connection:
                    connection.request("GET", "/productpage")
                    response = connection.getresponse()
                    page = response.read().decode()
                is_page = response.status == 200 and "The Comedy of Errors" in page
                self.answers[("incomplete" if "unavailable" in page else "whole") if is_page else f"{response.status} {page[:100]}"] += 1
            except (OSError, http.client.HTTPException) as error:
                self.answers[f"{host.name}: {error!r}"] += 1

    def logs(self):
        demos = [host.run("journalctl -n 12 -u terminal; mesh-node members", check=False).stdout for host in self.hosts if host.is_plugged]
        return "\n".join([super().logs(), *demos])


@pytest.fixture(scope="module")
def reader(mesh_node, debian_image, own_host):
    with Reader(mesh_node) as reader:
        subprocess.check_output([ROOT / "scripts/package/deb", mesh_node, reader.folder], env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
        subprocess.run(f"ip link add hosts address 02:00:00:00:01:00 up type bridge && ip address add {NETWORK}.1/24 dev hosts", shell=True, check=True)
        yield reader


def test_one_command_on_each_host_runs_bookinfo(reader):
    for _ in NAMES:
        reader.hosts.append(host := reader.install())
        host.run("ln -s /usr/bin/env /usr/bin/sudo; rm -f /opt/BookinfoDemo")
    for line in commands(README):
        reader.type(*line)
    reader.await_bookinfo()
    assert set(reader.host("n1").run("ps -o user= -C BookinfoDemo").stdout.split()) == {"nobody"}
    reader.client.start()


def test_getting_started_goes_on_beside_bookinfo(reader):
    reader.host("n1").write(f"{HOME}/hello.yaml", re.search(r"```yaml\n(.*?)```", GETTING_STARTED, re.S)[1])
    for line in commands(GETTING_STARTED):
        reader.type(*line)
    for name in ("n2", "n3"):
        reader.host(name).run("systemctl stop hello")


@pytest.mark.parametrize("turn", range(3), ids=NAMES)
def test_the_page_is_served_while_a_host_is_switched_off(reader, turn):
    *while_off, afterwards = [[shifted(part, turn) for part in line] for line in commands(FAILOVER, "Switch a host off")]
    for line in while_off:
        reader.type(*line)
    survivor = reader.host(while_off[-1][0])
    assert NAMES[turn] not in [role["holder"] for role in survivor.ask("roles")]
    reader.hosts[turn].boot()
    reader.type(*afterwards)
    reader.await_bookinfo()
    # The request that met the power cut may still be on its way, and has to be counted.
    whole = reader.answers["whole"]
    eventually(lambda: reader.answers["whole"] > whole, "a whole page is served", 120)
    print(f"       {dict(reader.answers)}")
    assert set(reader.answers) <= {"whole", "incomplete"}, reader.answers


def test_the_clean_up_leaves_no_object(reader):
    reader.client.stop()
    for host in reader.hosts:
        host.run("systemctl stop terminal; ! pgrep BookinfoDemo")
    reader.host("n1").run(f"mesh-node apply --wait -f {HOME}/bookinfo/examples/reviews-90-10.yaml")
    for line in commands(FAILOVER, "Clean up") * 2:
        reader.type(*line)
    assert reader.host("n1").ask("get all")["items"] == []
