"""A cluster of an earlier version has grown by tokens and lost its first host. The upgrade has to heal it.

That version is older than 0.3.0, so an upgraded node refuses the others until they follow.
"""

import functools
import json
import os
import pathlib
import subprocess

import needs
import pytest
from mesh import Mesh, eventually

pytestmark = pytest.mark.step

# The last release in which the first host was a single point of failure.
LAST_AFFECTED = "e7aae30a"
SECRET = json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "kept"}, "stringData": {"key": "value"}})


class Hosts(Mesh):
    """Each node has a folder and a cluster file of its own."""

    def __init__(self, old, new):
        super().__init__(old, nodes=5)
        self.old, self.new = self.program, new
        for node in self.addresses:
            os.mkdir(f"{self.directory}/{node}")

    def begin(self, node, cluster):
        pathlib.Path(self.directory, node, "cluster.json").write_text(
            json.dumps({"cluster": cluster, "nodes": [{"name": node, "address": self.addresses[node]}]}))
        self.on(node, "init")

    def words(self, node, arguments):
        return [*arguments, "--config", f"{self.directory}/{node}/cluster.json", "--node", node]

    def on(self, node, *arguments, text=None):
        """The output, or "" after a failure."""
        done = subprocess.run([self.program, *self.words(node, arguments)], input=text, capture_output=True, text=True, timeout=120)
        return done.stdout if done.returncode == 0 else ""

    def boot(self, node, program, *options):
        self.spawn(node, [program, *self.words(node, ["start", "--workers", "1", *options])])

    def join(self, node, program, token):
        self.boot(node, program, "--address", self.addresses[node], "--token", token)

    def status(self, node):
        return json.loads(self.on(node, "status", "-o", "json") or "{}")

    def await_writable(self, *nodes):
        for node in nodes:
            eventually(functools.partial(self.on, node, "apply", "-f", "-", text=SECRET), f"{node} writes", 60)


@pytest.fixture(scope="module")
def hosts(mesh_node, pytestconfig):
    with Hosts(needs.earlier_program(pytestconfig.option.affected or LAST_AFFECTED, mesh_node), mesh_node) as hosts:
        yield hosts


def test_the_old_version_loses_its_first_host(hosts):
    hosts.begin("n1", "shop")
    hosts.boot("n1", hosts.old)
    hosts.await_writable("n1")
    token = hosts.on("n1", "token", "create", "--uses", "2").split()[0]
    for node in ("n2", "n3"):
        hosts.join(node, hosts.old, token)
    for node in ("n2", "n3"):
        eventually(lambda: len(hosts.status(node).get("consensus", {}).get("voters", [])) == 3, "all three vote", 60)
    hosts.await_writable("n2", "n3")
    hosts.kill("n1")
    hosts.await_writable("n2", "n3")


def test_its_survivors_have_no_quorum_after_a_restart(hosts):
    for node in ("n2", "n3"):
        hosts.kill(node)
    for node in ("n2", "n3"):
        hosts.boot(node, hosts.old)
    eventually(lambda: hosts.status("n2") and hosts.status("n3"), "both run", 60)
    assert not hosts.on("n2", "apply", "-f", "-", text=SECRET)


def test_an_upgraded_node_refuses_the_old_one_with_the_way_to_upgrade(hosts):
    hosts.kill("n2")
    hosts.boot("n2", hosts.new)
    hosts.program = hosts.new
    advice = "n3 runs a version before 0.3.0; upgrade it to 0.3.0 first"
    for node in ("n2", "n3"):
        eventually(lambda: advice in pathlib.Path(hosts.directory, f"{node}.log").read_text(), f"the log of {node} says it", 60)
    eventually(lambda: advice in hosts.on("n2", "members", "-o", "json"), "members says it", 60)
    assert not hosts.on("n2", "apply", "-f", "-", text=SECRET)


def test_the_last_release_is_accepted_and_brings_the_quorum_back(hosts, last_release):
    hosts.kill("n3")
    hosts.boot("n3", last_release)
    hosts.await_writable("n2", "n3")


def test_a_member_of_the_last_release_admits_a_new_node(hosts):
    hosts.join("n4", hosts.new, hosts.on("n3", "token", "create").split()[0])
    hosts.await_writable("n4")


def test_the_lost_join_secret_is_named_and_replaced(hosts):
    hosts.kill("n3")
    hosts.boot("n3", hosts.new)
    hosts.await_writable("n2", "n3", "n4")
    assert any("rotate-join-secret" in note for note in hosts.status("n3")["notes"])
    eventually(lambda: hosts.on("n3", "rotate-join-secret"), "the secret is replaced", 60)
    secret, backup = f"{hosts.directory}/n4/.mesh/join-secret", f"{hosts.directory}/backup"
    eventually(lambda: os.path.exists(secret), "n4 has it")
    assert hosts.on("n3", "backup", backup)
    hosts.begin("n5", "shop-2")
    assert json.loads(hosts.on("n5", "restore", backup, "--former-secret", secret, "-o", "json"))["unopenedSecrets"] == []
