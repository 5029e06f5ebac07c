"""The README's four steps on three virtual machines, and then `--cuts` power cuts, whose victims and moments `--seed` draws.

After each, every host has to come back by itself, and to have every change that was acknowledged.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import platform
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor

import debian
import needs
import pytest
from load import Load
from mesh import eventually
from objects import document
from paths import ROOT
from virtual_machines import PACKAGES, PATIENCE, Machine, Machines

pytestmark = [pytest.mark.step, pytest.mark.clock, pytest.mark.long]

README = re.findall(r"^n(\d)\$ (.*)$", (ROOT / "README.md").read_text(), re.M)
FILE = "/etc/mesh/cluster.json"
NODE_CERTIFICATE = "/var/lib/mesh/$(uname -n)/pki/node-cert.pem"
# Each activity meets a power cut of one machine, and later one of all, or the other way round.
CUTS = [("change", "all"), ("upgrade", "one"), ("join", "all"), ("renewal", "one"),
        ("change", "one"), ("upgrade", "all"), ("join", "one"), ("renewal", "all")]
PAUSE_SECONDS = 60
# An upgrade or a join takes from one to many seconds, depending on the machine.
DELAY_SECONDS = (0, 0.5, 1, 2, 4, 8)


class Cluster(Machines):
    def __init__(self, program: str, image: str, seed: int) -> None:
        super().__init__(program, image)
        self.draws = random.Random(seed)
        self.changes: int = 0
        self.acknowledged: set[str] = set()

    def change(self, through: Machine) -> bool:
        self.changes += 1
        name = f"change-{self.changes}"
        is_done = through.run("mesh-node apply -f -", check=False, text=json.dumps(document("Namespace", name, version="v1"))).returncode == 0
        if is_done:
            self.acknowledged.add(name)
        return is_done

    def await_change(self, through: Machine) -> None:
        eventually(lambda: self.change(through), f"a change through {through.name} is acknowledged", PATIENCE)

    def await_whole(self) -> None:
        """Until each node is ready, votes, and has all that was acknowledged."""
        def is_back(machine: Machine) -> bool:
            status = machine.ask("status")
            return bool(status and status["ready"] and status["consensus"].get("leader") and len(status["consensus"]["voters"]) == 3)

        def lost(machine: Machine) -> set[str]:
            eventually(lambda: is_back(machine), f"{machine.name} is back", PATIENCE)
            listed = eventually(lambda: machine.run("mesh-node get namespaces --consistent", check=False).stdout, f"{machine.name} answers", PATIENCE)
            return self.acknowledged - set(listed.split())

        assert self.on_each(lost) == [set()] * 3

    def leader(self) -> Machine:
        name = eventually(lambda: self.all[0].ask("status")["consensus"].get("leader"), "there is a leader", PATIENCE)
        return next(machine for machine in self.all if machine.name == name)

    def others(self, machine: Machine) -> list[Machine]:
        return [other for other in self.all if other is not machine]

    def token(self, member: Machine) -> str:
        return eventually(lambda: member.ask("token create"), "a token is made", PATIENCE)["token"]


def await_pages(machines: list[Machine]) -> None:
    def serves(machine: Machine) -> bool:
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(http.client.HTTPConnection(machine.address, 8080, 60)) as client:
            client.request("GET", "/productpage")
            page = client.getresponse().read().decode()
            return "The Comedy of Errors" in page and "unavailable" not in page
        return False

    for machine in machines:
        eventually(lambda: serves(machine), f"{machine.name} serves the whole page", PATIENCE)


@pytest.fixture(scope="module")
def cluster(mesh_node, own_host, pytestconfig):
    needs.skip_if(None if platform.machine() == "x86_64" else "this machine's packages do not fit the emulated processor")
    needs.programs("qemu-system-x86_64", "mke2fs", "ssh", "dnsmasq")
    print(f"--seed={pytestconfig.option.seed}")
    with Cluster(mesh_node, needs.debian_image(PACKAGES, debian.IMAGE_13), pytestconfig.option.seed) as cluster:
        cluster.build()
        yield cluster


def test_the_readme_makes_a_cluster_that_serves_bookinfo(cluster):
    cluster.start_dhcp()
    cluster.boot(cluster.all)
    cluster.on_each(lambda machine: machine.run("apt-get install -y --no-install-recommends /opt/1.deb; sync"))
    token = ""
    for number, command in README:
        machine = cluster.all[int(number) - 1]
        if "demo" in command:
            command = f"systemd-run --unit terminal --working-directory /srv --property KillMode=mixed --property KillSignal=SIGINT {command}"
        elif re.search("bootstrap|join", command):
            command += f" --timeout {PATIENCE}s"
        said = machine.run(f"echo {token} | {command}" if "join" in command else command).stdout
        if "token create" in command:
            token = said.strip()
    await_pages(cluster.all)
    cluster.await_whole()


def test_the_leader_loses_power_and_its_address_comes_late(cluster):
    leader = cluster.leader()
    cluster.cut_power([leader])
    survivors = cluster.others(leader)
    await_pages(survivors)
    cluster.await_change(survivors[0])
    assert f"warning {survivors[0].name} {leader.name} is dead" in eventually(
        lambda: survivors[0].run("journalctl -u mesh-node -p warning | grep 'is dead'", check=False).stdout, "the journal warns", PATIENCE)
    # Bookinfo's visitors would take the processors from the remaining cases.
    cluster.on_each(lambda machine: machine.run("systemctl stop terminal"), survivors)
    cluster.stop_dhcp()
    leader.switch_on()
    eventually(lambda: f"waiting for the address {leader.address}" in leader.console.read_text(errors="replace"), "the node waits", PATIENCE)
    cluster.start_dhcp()
    leader.await_boot()
    cluster.await_whole()


def test_the_leader_is_paused_for_a_minute(cluster):
    leader = cluster.leader()
    with leader.paused():
        end = time.monotonic() + PAUSE_SECONDS
        while time.monotonic() < end:
            cluster.await_change(cluster.others(leader)[0])
    cluster.await_change(leader)
    cluster.await_whole()


def during_change(cluster, machine, cut):
    cluster.await_change(machine)
    cut()


def during_renewal(cluster, machine, cut):
    machine.run(f'old=$(stat -c %y {NODE_CERTIFICATE}); while [ "$old" = "$(stat -c %y {NODE_CERTIFICATE})" ]; do sleep 0.2; done')
    cut()


def interrupt(cluster, machine, command, has_begun, cut):
    """Cuts the power at a drawn moment after the shell condition `has_begun` holds."""
    with ThreadPoolExecutor() as pool:
        running = pool.submit(machine.run, command, check=False)
        machine.run(f"until {has_begun}; do sleep 0.2; done")
        time.sleep(cluster.draws.choice(DELAY_SECONDS))
        print("  the command had ended" if running.done() else "  the command was running")
        cut()
    return running.result().returncode == 0


def during_upgrade(cluster, machine, cut):
    version = {"1": "2", "2": "1"}[machine.run("dpkg-query -W -f '${Version}' mesh-node").stdout]
    command = f"dpkg -i /opt/{version}.deb"
    interrupt(cluster, machine, f"stat -c %i /usr/bin/mesh-node >/run/program; {command}",
              '[ -s /run/program ] && [ "$(stat -c %i /usr/bin/mesh-node)" != "$(cat /run/program)" ]', cut)
    cluster.await_whole()
    # The package manager wants its operator, as after any power cut.
    machine.run(command)


def during_join(cluster, machine, cut):
    member = cluster.others(machine)[0]
    machine.run(f"systemctl stop mesh-node; rm -r {FILE} /var/lib/mesh/*; sync")
    eventually(lambda: member.run(f"mesh-node node forget {machine.name}", check=False).returncode == 0, f"{machine.name} is forgotten", PATIENCE)
    command = f"mesh-node join --gateway --timeout {PATIENCE}s"
    if not interrupt(cluster, machine, f"{command} {cluster.token(member)}", f"[ -e {FILE} ]", cut):
        machine.run(f"{command} {cluster.token(member)}")


def shorten_certificates(cluster):
    lifetimes = '"certificates": {"nodeSeconds": 60, "workloadSeconds": 60},'
    cluster.on_each(lambda machine: machine.run(f"sed -i '1a {lifetimes}' {FILE}; rm {NODE_CERTIFICATE}; sync; systemctl restart mesh-node"))
    cluster.await_whole()


def test_every_host_comes_back_with_every_acknowledged_change(cluster, pytestconfig):
    shorten_certificates(cluster)
    activities = {"change": during_change, "upgrade": during_upgrade, "join": during_join, "renewal": during_renewal}
    for number in range(pytestconfig.option.cuts):
        activity, extent = CUTS[number % len(CUTS)]
        machine = cluster.draws.choice(cluster.all)
        victims = cluster.all if extent == "all" else [machine]
        print(f"cut {number + 1}: {activity} on {machine.name}, power of {extent}; {len(cluster.acknowledged)} changes so far", flush=True)
        writer = cluster.draws.choice(cluster.others(machine))
        with Load(lambda: cluster.change(writer), pause=0.5) as changes:
            def cut():
                cluster.cut_power(victims)
                changes.stop()
                cluster.boot(victims)

            activities[activity](cluster, machine, cut)
        cluster.await_whole()
    print(f"{len(cluster.acknowledged)} of {cluster.changes} changes were acknowledged, and none of them was lost")
