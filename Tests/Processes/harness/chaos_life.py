"""An operator's life as seeded faults, for test_chaos_bootstrap.py.

Hosts join through any member, are replaced until no first one is left, reboot in any order and get new addresses. Cuts and lost
quorums outlast the certificates, clocks are set forward and back, disks are full during reloads and upgrades, and the cluster is
restored on new hosts. The promises:
- whenever a majority of the voters runs and can talk, the cluster comes back by itself, and any member admits a new one;
- then every gateway reaches the application of every host;
- a node whose certificates have ended is not ready, and its workloads are not healthy;
- a worker node never votes or holds a role, and comes back by itself after the loss or the replacement of all control nodes;
- an idle TCP connection outlasts a cut, and a full disk fails no request;
- the history of writes and reads is as test_chaos.py demands.
"""

import calendar
import contextlib
import itertools
import json
import random
import socket
import sys
import time

from chaos_clients import Clients, judge_history
from chaos_cluster import LIFETIME, PATIENCE, SECRET, BrokenPromise, Cluster, route, wait_until_none
from chaos_hosts import TCP_PORT, ChaosNetwork
from load import Load

HOUR = 3600
YEAR = 365 * 24 * HOUR
CLOCKS = (0, 0, 600, 26 * HOUR, -26 * HOUR, 11 * YEAR, -20 * YEAR)
HOSTS_MAX = 5
# Between two requests of one client of the configuration.
CLIENT_PAUSE = 0.5


def names(hosts):
    return "+".join(host.name for host in hosts)


def claim_without_certificates(host):
    """What a host still claims although its certificates have ended."""
    if host.get("/v1/status")["ready"]:
        return f"{host.name} says that it is ready"
    own = [endpoint for service in host.get("/v1/services") for endpoint in service["endpoints"] if endpoint["node"] == host.name]
    return any(endpoint["health"] == "healthy" for endpoint in own) and f"{host.name} says that its workload is healthy"


def echo_failure(connection):
    try:
        connection.sendall(b"?")
        return connection.recv(1) != b"?" and "a TCP connection through the mesh was closed"
    except OSError as error:
        return f"a TCP connection through the mesh failed: {error!r}"


class Life:
    """Each event leaves a majority of the voters running and able to talk."""

    def __init__(self, site, options):
        self.options, self.draws, self.began = options, random.Random(options.seed), time.monotonic()
        self.site = site
        self.cluster = Cluster(site, self.draws, authority_seconds=self.draws.choice([3 * LIFETIME, 10 * YEAR]))
        self.clients, self.problems, self.recoveries, self.writes = None, [], {}, 0

    def say(self, words):
        print(f"{time.monotonic() - self.began:7.1f} s  {words}", flush=True)

    def some(self, hosts, most):
        return self.draws.sample(hosts, self.draws.randint(1, most))

    def begin(self):
        cluster = self.cluster
        cluster.clock = 26 * HOUR if self.options.short else self.draws.choice(CLOCKS)
        self.say(f"bootstrap with clocks {cluster.clock} s ahead and lifetimes {cluster.lifetimes}")
        cluster.bootstrap(cluster.new_host())
        cluster.apply(SECRET)
        self.grow()

    def grow(self):
        while len(self.cluster.members) < self.options.nodes:
            self.cluster.join()
        # The short run keeps the kind of cluster that has no worker nodes.
        if not self.options.short:
            self.cluster.join(as_worker=True)
        self.cluster.settle()
        self.clients = Clients(self.cluster, self.options.seed, CLIENT_PAUSE)

    def judge(self):
        def lack():
            done = {record["kind"] for record in list(self.clients.history) if "refusal" not in record}
            return not done >= {"write", "read"} and "no write or no consistent read has succeeded"

        wait_until_none(lack)
        self.clients.stop()
        problems, numbers = judge_history(self.cluster, self.clients)
        self.problems += problems
        self.writes += numbers["writes_acknowledged"]

    def undergo(self, event):
        event(self)
        seconds = self.cluster.settle()
        self.say(f"  works again after {seconds:.1f} s")
        self.recoveries[event.__name__] = round(max(seconds, self.recoveries.get(event.__name__, 0)), 1)

    # Events

    def join(self):
        if len(self.cluster.members) >= HOSTS_MAX:
            host = self.cluster.any_member()
            self.say(f"{host.name} is lost and forgotten")
            self.cluster.lose(host)
            self.cluster.forget(host)
        else:
            self.say("a host joins")
            self.cluster.join()

    def replace_oldest(self):
        cluster, oldest = self.cluster, self.cluster.members[0]
        self.say(f"{oldest.name} is lost, and another host takes its place")
        cluster.lose(oldest)
        if self.options.short or self.draws.random() < 0.5:
            self.reboot(cluster.members)
        wait_until_none(lambda: cluster.problem(cluster.members))
        for step in self.draws.sample([cluster.join, lambda: cluster.forget(oldest)], 2):
            step()

    def replace_all(self):
        sleepers, self.cluster.workers = self.cluster.workers, []
        for host in sleepers:
            self.say(f"the worker node {host.name} sleeps")
            host.switch_off()
        for _ in list(self.cluster.members):
            self.undergo(Life.replace_oldest)
        self.cluster.workers = sleepers
        for host in sleepers:
            host.switch_on()

    def replace_worker(self):
        oldest = self.cluster.workers[0]
        self.say(f"the worker node {oldest.name} is shut out, and another host takes its place")
        self.cluster.insist(self.cluster.any_member(), f"mesh-node node forget --force {oldest.name}")
        self.cluster.lose(oldest)
        self.cluster.join(as_worker=True)

    def lost_control_nodes(self):
        cluster = self.cluster
        self.say("all control nodes switched off until the certificates of the worker nodes have ended")
        for host in cluster.members:
            host.switch_off()
        self.outlast_certificates(cluster.workers)
        if self.draws.random() < 0.5:
            self.reboot(cluster.workers)
        for host in cluster.members:
            host.switch_on()

    def reboot(self, hosts=None):
        hosts = hosts or self.some(self.cluster.hosts, len(self.cluster.hosts))
        is_orderly = self.draws.random() < 0.5 and not self.options.short
        self.say(f"{'reboot' if is_orderly else 'power cut'} of {names(hosts)}")
        for host in hosts:
            if is_orderly:
                host.run("systemctl stop app mesh-node")
            host.switch_off()
        for host in self.draws.sample(hosts, len(hosts)):
            time.sleep(self.draws.uniform(0, 0.5 if self.options.short else 4))
            host.switch_on()

    def new_address(self):
        host = self.draws.choice(self.cluster.hosts)
        host.switch_off()
        host.address = self.site.new_address()
        self.say(f"{host.name} comes back at {host.address}")
        host.switch_on()

    def long_cut(self):
        """One voter, and perhaps other hosts, apart from the majority."""
        cluster, voters = self.cluster, self.cluster.voters()
        apart = [self.draws.choice(voters)] + [host for host in cluster.hosts if host not in voters and self.draws.random() < 0.5]
        rest = [host for host in cluster.hosts if host not in apart]
        seconds = 0 if self.options.short else self.draws.choice([0, 65])
        with self.idle_connection(rest[0], apart[0]):
            self.say(f"{names(apart)} cut off until certificates have ended, and for {seconds} s at least")
            end = time.monotonic() + seconds
            for host in apart:
                host.plug_into("apart")
            self.outlast_certificates(apart)
            wait_until_none(lambda: cluster.problem(rest))
            time.sleep(max(0, end - time.monotonic()))
            for host in apart:
                host.plug_into("hosts")

    @contextlib.contextmanager
    def idle_connection(self, gateway, host):
        self.cluster.insist(gateway, "mesh-node apply --wait -f -", input=json.dumps(route("tcp", "echo", host, 9001)))
        with socket.create_connection((gateway.address, TCP_PORT), timeout=PATIENCE) as connection:
            if failure := echo_failure(connection):
                raise BrokenPromise(failure)
            yield
            # Neighbours have to find each other's hardware addresses again before the first byte may pass.
            wait_until_none(lambda: gateway.run(f"curl -s -m 1 {host.address}:15021/healthz/live", check=False).returncode and "the cut lasts")
            if failure := echo_failure(connection):
                raise BrokenPromise(f"after the cut {failure}")

    def has_lasting_authority(self, host):
        """A CA outlasts its lifetime when the clocks have been set back."""
        ends = [calendar.timegm(time.strptime(held["notAfter"], "%Y-%m-%dT%H:%M:%SZ")) for held in host.get("/v1/certificates")
                if held["kind"] == "ca" and f"CN={host.name} " in held["name"]]
        return max(ends) > time.time() + self.cluster.clock + 4 * LIFETIME

    def outlast_certificates(self, hosts):
        """A control node signs for itself, for as long as the CA lasts that the others know."""
        signing = [host for host in hosts if host in self.cluster.members and self.has_lasting_authority(host)]
        end = time.monotonic() + LIFETIME
        for host in hosts:
            if host not in signing:
                wait_until_none(lambda: claim_without_certificates(host))
        # They were issued at different times.
        time.sleep(max(LIFETIME / 2, end - time.monotonic()))
        for host in filter(self.has_lasting_authority, signing):
            wait_until_none(lambda: not host.get("/v1/status")["ready"] and f"{host.name} is not ready")

    def lost_quorum(self):
        away = self.draws.sample(self.cluster.voters(), 2)
        self.say(f"{names(away)} switched off until the certificates of the others have ended")
        for host in away:
            host.switch_off()
        rest = [host for host in self.cluster.hosts if host.is_on]
        self.outlast_certificates(rest)
        away[0].switch_on()
        wait_until_none(lambda: self.cluster.problem([*rest, away[0]]))
        away[1].switch_on()

    def set_clocks(self):
        ahead = 0 if self.options.short else self.draws.choice([clock for clock in CLOCKS if clock != self.cluster.clock])
        self.say(f"all clocks are set from {self.cluster.clock} to {ahead} s ahead")
        self.cluster.set_clocks(ahead)
        if not self.options.short and self.draws.random() < 0.5:
            self.reboot()

    def one_wrong_clock(self):
        host, error = self.cluster.any_member(), self.draws.choice([26 * HOUR, -26 * HOUR, -20 * YEAR])
        self.say(f"the clock of {host.name} is {error} s ahead of the others")
        host.set_clock(self.cluster.clock + error)
        wait_until_none(lambda: host.get("/v1/status")["ready"] and f"{host.name} says that it is ready")
        # The others have to get their next certificates, whichever node had issued them.
        time.sleep(LIFETIME)
        wait_until_none(lambda: self.cluster.problem([member for member in self.cluster.members if member is not host]))
        host.set_clock(self.cluster.clock)

    def full_disk(self):
        host = self.cluster.any_member()
        command = self.draws.choice(["systemctl reload mesh-node", "dpkg -i /opt/mesh-node.deb"])
        self.say(f"full disk on {host.name}: {command}")
        with self.no_failed_call(host), host.full_disk():
            # It may be refused, as long as some process serves on.
            host.run(command, check=False)
            if not self.options.short:
                time.sleep(LIFETIME)

    @contextlib.contextmanager
    def no_failed_call(self, host):
        def call():
            other = next(others)
            failures.extend(filter(None, (host.failure_of_call(other), other.failure_of_call(host))))

        failures, others = [], itertools.cycle(self.cluster.members)
        with Load(call, pause=0.05):
            yield
        if failures:
            raise BrokenPromise(f"{len(failures)} calls failed, the first: {failures[0]}")

    def restore(self):
        cluster, source = self.cluster, self.cluster.any_member()
        self.say(f"all hosts are lost, and a backup of {source.name} is restored on new ones")
        self.judge()
        kept = self.clients.objects(source.name, "&consistent=true")[0]
        source.run("mesh-node cluster backup /opt/backup")
        host = cluster.new_host()
        host.copy(f"{source.disk}/upper/opt/backup", "/opt/backup")
        host.copy(f"{source.state}/join-secret", "/opt/join-secret")
        host.run("chmod 600 /opt/join-secret")
        for member in cluster.hosts:
            cluster.lose(member)
        output = cluster.bootstrap(host, "--restore /opt/backup --former-secret /opt/join-secret")
        if "not readable" in output or self.clients.objects(host.name, "&consistent=true")[0] != kept:
            raise BrokenPromise(f"the restored configuration is another: {output}")
        # The next history begins with no values.
        for key in kept:
            cluster.insist(host, f"mesh-node delete virtualservice {key}")
        self.grow()

    SHORT = (set_clocks, replace_oldest, long_cut, new_address, full_disk)
    ALL = (*SHORT, reboot, reboot, join, join, lost_quorum, one_wrong_clock, replace_all, restore, replace_worker, lost_control_nodes)

    def events(self):
        if self.options.short or self.options.events:
            known = {event.__name__: event for event in self.ALL}
            yield from [known[name] for name in self.options.events.split(",")] if self.options.events else self.SHORT
            return
        # Round after round, so that no kind is left out by chance.
        while True:
            for event in self.draws.sample(self.ALL, len(self.ALL)):
                if time.monotonic() > self.began + self.options.minutes * 60:
                    return
                yield event


def run(options):
    """Returns problems and figures."""
    with ChaosNetwork(options.program) as site:
        life = Life(site, options)
        try:
            life.begin()
            for event in life.events():
                life.undergo(event)
            life.judge()
        except (BrokenPromise, RuntimeError) as error:
            life.problems.append(str(error))
        finally:
            if life.clients:
                life.clients.stop()
        if life.problems:
            print("\n".join(host.report() for host in site.hosts), file=sys.stderr)
        return life.problems, {"hosts": site.names, "writes_acknowledged": life.writes, "longest_recovery_s": life.recoveries}
