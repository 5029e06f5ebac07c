"""A seeded walk of an operator on three to five hosts with systemd, for test_walk.py.

In each round one host has a mishap, the operator gives commands meanwhile, and then mends the mishap. The promises:
- after every step the cluster takes a change, has lost none, and `members` shows what the model has;
- exit code 0 means that the command has had its effect, and after any other the model stays, unless the error says otherwise;
- a command fails only under a mishap or by a mistake, and the remedy that an error, `check` or `top` prints works.
"""

from __future__ import annotations

import contextlib
import random
import re
import time
from collections.abc import Callable, Iterable, Iterator

from chaos_cluster import PATIENCE, BrokenPromise, wait_until_none
from chaos_hosts import ChaosNetwork, Host
from mesh import eventually
from package_hosts import show
from walk_cluster import Member, WalkCluster, commands_in

HOSTS_MIN: int = 3
HOSTS_MAX: int = 5
# How long after the node's first start the address comes. The starts that systemd allows by default take less.
LATE_SECONDS: int = 6
# It is on the disk that a mishap fills.
FOLDER: str = "/var/lib/mesh"
REMEDIES_MAX: int = 3

Round = tuple[Callable, Iterable[Callable]]


class Walk:
    def __init__(self, site: ChaosNetwork, seed: int | str) -> None:
        self.site: ChaosNetwork = site
        self.draws: random.Random = random.Random(seed)
        self.cluster: WalkCluster = WalkCluster(site)
        self.names: int = 0
        # Ends the present mishap, by its remedy.
        self.mishap: contextlib.ExitStack = contextlib.ExitStack()
        self.has_full_disk: bool = False

    def drawn_rounds(self) -> list[Round]:
        """Every mishap once, and every command at least once."""
        commands = self.draws.sample(self.COMMANDS, len(self.COMMANDS)) + self.draws.choices([Walk.leave, *self.COMMANDS], k=4)
        rounds: list[Round] = [(mishap, commands[index::len(self.MISHAPS)]) for index, mishap in enumerate(self.MISHAPS)]
        rounds.append((Walk.no_mishap, [Walk.restore]))
        return self.draws.sample(rounds, len(rounds))

    def take(self, rounds: Iterable[Round]) -> None:
        cluster, first = self.cluster, self.site.new_host()
        cluster.must(first, f"mesh-node bootstrap walk --address {first.address}")
        cluster.members[first.name] = Member(first)
        for mishap, commands in rounds:
            self.grow()
            cluster.victim = self.draws.choice(cluster.sound)
            cluster.say(f"{mishap.__name__} at {cluster.victim.name}, with the members {' '.join(cluster.members)}")
            self.mishap.enter_context(mishap(self, cluster.victim))
            for command in commands:
                cluster.say(f" {command.__name__}")
                command(self)
                cluster.judge()
                self.grow()
            self.mend()

    def mend(self) -> None:
        self.mishap.close()
        if name := self.cluster.name_of(self.cluster.victim):
            self.cluster.members[name].state = "alive"
        self.cluster.victim = None
        self.cluster.judge()

    def grow(self) -> None:
        while len(self.cluster.members) < HOSTS_MIN:
            self.join()
        if not self.cluster.victim:
            self.cluster.await_voters()

    def any_host(self) -> Host:
        """One whose node runs."""
        return self.draws.choice(self.cluster.sound + [self.cluster.victim] * self.is_victim_at_work())

    def is_victim_at_work(self) -> bool:
        return self.has_full_disk and self.cluster.name_of(self.cluster.victim) is not None

    def other_than(self, host: Host) -> Host:
        return self.draws.choice([other for other in self.cluster.sound if other is not host])

    def follow(self, remedy: str, host: Host) -> None:
        """Runs a command that was printed on this host, where it belongs, and brings the model up to date."""
        cluster, name = self.cluster, remedy.split()[-1]
        if "node forget" in remedy:
            cluster.must(self.other_than(cluster.members[name].host if name in cluster.members else host), remedy)
            cluster.members.pop(name, None)
        elif "node leave" in remedy:
            self.take_out(cluster.members[name].host if "--node" in remedy else host, remedy)
        else:
            cluster.must(host, remedy)

    def despite_mishap(self, host: Host, command: str, after_failure: Callable[[str], None] = lambda said: None) -> str:
        """If the command fails, the mishap is mended, by the error's own remedy if that is to forget a dead host. Then it has to work."""
        cluster = self.cluster
        if (done := cluster.attempt(host, command)).returncode == 0:
            return done.stdout
        if not cluster.victim:
            raise BrokenPromise(f"{command} on {host.name} fails without a mishap: {done.stdout}")
        after_failure(done.stdout)
        cluster.judge()
        if not cluster.victim.is_on and "node forget" in done.stdout:
            self.follow(commands_in(done.stdout)[0], host)
        else:
            self.mend()
        return cluster.must(host, command)

    # Commands

    def join(self) -> None:
        """A host that was a member before comes first, perhaps under a new name."""
        cluster = self.cluster
        outside = [host for host in self.site.hosts if not cluster.name_of(host) and host is not cluster.victim]
        if not outside and len(self.site.hosts) >= HOSTS_MAX:
            return self.leave()
        host = outside[0] if outside else self.site.new_host()
        self.names += 1
        name = f"{host.name}-{self.names}" if outside and self.draws.random() < 0.7 else host.name
        command = f"mesh-node join --node {name}"
        for _ in range(REMEDIES_MAX):
            if (done := cluster.attempt(host, command)).returncode == 0:
                cluster.members[name] = Member(host)
                return None
            self.follow(commands_in(done.stdout)[0], host)
        raise BrokenPromise(f"{command} on {host.name} still fails after its remedies: {done.stdout}")

    def take_out(self, host: Host, command: str = "mesh-node node leave") -> None:
        name = self.cluster.name_of(host)
        self.despite_mishap(host, command)
        state = show(host, "ActiveState")
        self.cluster.members.pop(name, None)
        eventually(lambda: show(host, "ActiveState") == "inactive", f"the node of {host.name} ends", PATIENCE)
        if self.cluster.members:
            self.cluster.judge()
        if state != "inactive":
            raise BrokenPromise(f"leave has ended while the unit of {host.name} was {state}")

    def leave(self) -> None:
        cluster, host = self.cluster, self.any_host()
        name = cluster.name_of(host)
        self.take_out(host)
        way = self.draws.choice(["forget", "check", "rejoin"])
        if way == "forget" or host is cluster.victim:
            return self.follow(f"mesh-node node forget {name}", host)
        if way == "check":
            self.follow(commands_in(cluster.await_advice(host, "check", "is not running"))[0], host)
        else:
            cluster.must(host, "echo START_OPTIONS=--rejoin >>/etc/default/mesh-node; systemctl start mesh-node; sed -i '$d' /etc/default/mesh-node")
        cluster.members[name] = Member(host)
        return None

    def forget(self) -> None:
        """Of a node that runs, which is a mistake."""
        cluster, host = self.cluster, self.draws.choice(self.cluster.sound)
        command = f"mesh-node node forget {cluster.name_of(host)}"
        if (done := cluster.attempt(self.other_than(host), command)).returncode == 0:
            raise BrokenPromise(f"a running node was forgotten: {done.stdout}")
        cluster.judge()
        self.follow(commands_in(done.stdout)[0], host)
        self.follow(command, host)

    def drain(self) -> None:
        cluster, host = self.cluster, self.draws.choice(self.cluster.sound)
        name, asked = cluster.name_of(host), self.any_host()

        def heed(said: str) -> None:
            if "drains all the same" in said:
                cluster.members[name].state = "draining"

        said = self.despite_mishap(asked, f"mesh-node node drain {name}", heed)
        cluster.members[name].state = "draining"
        if "have moved" in said and name in cluster.ask(asked, "status")["consensus"]["voters"]:
            raise BrokenPromise(f"{name} still votes after: {said}")
        cluster.judge()
        if "raise" in (table := host.run("mesh-node members").stdout) and len(cluster.members) < HOSTS_MAX:
            raise BrokenPromise(f"members advises more voters than there can be: {table}")
        self.follow(commands_in(table)[0], host)
        cluster.members[name].state = "alive"

    def replace_process(self, command: str) -> None:
        host = self.any_host()
        before = show(host, "MainPID")
        self.despite_mishap(host, command)
        if show(host, "MainPID") in (before, "0"):
            raise BrokenPromise(f"{command} on {host.name} has started no new process")

    def reload(self) -> None:
        self.replace_process(self.draws.choice(["mesh-node node reload", "systemctl reload mesh-node"]))

    def upgrade(self) -> None:
        # The package is installed even if the running node stays, and then says so.
        self.replace_process("dpkg -i /opt/mesh-node.deb >/tmp/said 2>&1; cat /tmp/said; ! grep -q 'not taken over' /tmp/said")

    def backup(self) -> None:
        host = self.any_host()
        written = re.search(r"(\d+) bytes", self.despite_mishap(host, f"mesh-node cluster backup {FOLDER}/backup"))[1]
        if (size := host.run(f"stat -c %s {FOLDER}/backup; rm {FOLDER}/backup").stdout.strip()) != written:
            raise BrokenPromise(f"the backup has {size} of {written} bytes")

    def export(self) -> None:
        host = self.any_host()
        self.despite_mishap(host, f"mesh-node cluster export >{FOLDER}/export")
        text = host.run(f"cat {FOLDER}/export; rm {FOLDER}/export").stdout
        # A node whose disk is full may lack the last changes.
        whole = host.run("mesh-node cluster export 2>/dev/null").stdout
        if text != whole:
            raise BrokenPromise(f"the export has {len(text)} of {len(whole)} bytes")

    def reboot(self) -> None:
        host = self.draws.choice(self.cluster.sound)
        if self.draws.random() < 0.5:
            host.run("systemctl stop mesh-node")
        host.switch_off()
        host.switch_on()

    def restore(self) -> None:
        """The cluster is taken apart, and restored on the same hosts."""
        cluster = self.cluster
        self.mend()
        host = self.any_host()
        cluster.must(host, f"mesh-node cluster backup /opt/backup; cp {FOLDER}/join-secret /opt/secret")
        objects = set(cluster.objects)
        for leaver in self.draws.sample(cluster.sound, len(cluster.sound)):
            self.take_out(leaver)
        # The changes that were made after the backup are gone.
        cluster.objects = objects
        cluster.must(host, f"mesh-node bootstrap --restore /opt/backup --former-secret /opt/secret --address {host.address} --timeout {PATIENCE}s")
        cluster.members[host.name] = Member(host)

    # Mishaps. Each ends with its remedy, unless the host is no member by then.

    def expect(self, host: Host, state: str | None) -> str:
        name = self.cluster.name_of(host)
        self.cluster.members[name].state = state
        return name

    @contextlib.contextmanager
    def no_mishap(self, host: Host) -> Iterator[None]:
        yield

    @contextlib.contextmanager
    def dead_host(self, host: Host) -> Iterator[None]:
        """The next command does not wait until the others have noticed."""
        cluster, name = self.cluster, self.expect(host, "dead")
        host.switch_off()
        yield
        if name in cluster.members:
            advice = cluster.await_advice(cluster.sound[0], "top", f"{name} is dead")
            if self.draws.random() < 0.5:
                self.follow(commands_in(advice)[0], host)
        host.switch_on()
        if name not in cluster.members:
            cluster.await_advice(host, "check", "no member")

    @contextlib.contextmanager
    def late_address(self, host: Host) -> Iterator[None]:
        """As with DHCP, the boot does not wait for the address. The node has to come back by itself."""
        self.expect(host, "dead")
        host.run("systemctl disable wait-online")
        host.switch_off()
        host.switch_on(with_address=False)
        eventually(lambda: show(host, "ExecMainStartTimestampMonotonic") != "0", f"{host.name} starts its node", PATIENCE)
        late = time.monotonic() + LATE_SECONDS
        yield
        time.sleep(max(0, late - time.monotonic()))
        host.take_address()
        host.run("systemctl enable wait-online")

    @contextlib.contextmanager
    def changed_address(self, host: Host) -> Iterator[None]:
        cluster, former = self.cluster, host.address
        self.expect(host, "alive")
        host.switch_off()
        host.address = self.site.new_address()
        host.switch_on()
        cluster.judge()
        yield
        path = re.search(r"correct (/\S+)", cluster.await_advice(host, "check", f"does not have {former}"))[1]
        cluster.must(host, f"sed -i 's/\"{former}\"/\"{host.address}\"/' {path}; systemctl reload mesh-node")
        if former in (said := host.run("mesh-node status").stdout):
            raise BrokenPromise(f"the file is corrected, and status still says: {said}")

    @contextlib.contextmanager
    def taken_port(self, host: Host) -> Iterator[None]:
        cluster, port = self.cluster, self.draws.choice([15008, 15010, 15020, 15021])
        self.expect(host, None)
        host.run(f"systemctl stop mesh-node; systemd-run -q --collect -u squatter python3 -m http.server -b {host.address} {port}")
        eventually(lambda: host.run(f"ss -Htln sport = :{port}").stdout, f"the port {port} is taken", PATIENCE)
        cluster.attempt(host, "systemctl start mesh-node")
        yield
        cluster.await_advice(host, "check", f"{port}.*(end|stop) the program|{port}.*ss -t")
        cluster.must(host, "systemctl stop squatter")
        self.start_as_advised(host)

    @contextlib.contextmanager
    def full_disk(self, host: Host) -> Iterator[None]:
        """The node has to recover by itself."""
        self.expect(host, None)
        with host.full_disk():
            self.has_full_disk = True
            yield
            self.has_full_disk = False

    @contextlib.contextmanager
    def start_by_root(self, host: Host) -> Iterator[None]:
        self.expect(host, None)
        host.run("systemctl stop mesh-node; systemd-run -q --collect -u by-hand mesh-node start")
        wait_until_none(lambda: host.run("mesh-node status || ! systemctl is-active by-hand", check=False).returncode and "root's node neither runs nor ends")
        yield
        host.run("systemctl stop by-hand", check=False)
        self.start_as_advised(host)

    def start_as_advised(self, host: Host) -> None:
        """Runs all that `check` advises against its errors, the start last."""
        def advice_to_wait() -> str | None:
            findings[:] = self.cluster.ask(host, "check")
            return next((line["finding"] for line in findings if line.get("remedy", "").startswith("check again")), None)

        findings: list[dict[str, str]] = []
        wait_until_none(advice_to_wait)
        advice = " ".join(line.get("remedy", "") for line in findings if line["outcome"] == "error" and line["area"] in ("node", "rights"))
        if any("is not running" in line["finding"] for line in findings):
            for remedy in sorted(commands_in(advice), key=lambda remedy: "start" in remedy):
                self.follow(remedy, host)

    COMMANDS = (join, leave, forget, drain, reload, upgrade, backup, export, reboot)
    MISHAPS = (dead_host, late_address, changed_address, taken_port, full_disk, start_by_root)
    SHORT = ((late_address, [backup]), (dead_host, [leave]), (full_disk, [forget]))
