"""A cluster as users have it: made by `bootstrap` and tokens, with a gateway and an application on every host."""

import json
import time

from chaos_hosts import HTTP_PORT, NO_ANSWER, TCP_PORT
from objects import document, stream

# Of certificates of nodes and workloads.
LIFETIME = 16
# Only ends a run that would never recover; the times that were needed are reported.
PATIENCE = 90


class BrokenPromise(Exception):
    pass


def wait_until_none(problem, seconds=PATIENCE):
    """Polls `problem` until it finds none, and returns the seconds that this took."""
    began = time.monotonic()
    while True:
        try:
            found = problem()
        except NO_ANSWER as error:
            found = f"a node does not answer: {error!r}"
        if not found:
            return time.monotonic() - began
        if time.monotonic() > began + seconds:
            raise BrokenPromise(f"after {seconds} s {found}")
        time.sleep(0.25)


def route(protocol, name, host, port):
    rule = {"route": [{"destination": {"host": host.name, "port": {"number": port}}}]}
    return document("VirtualService", name, {"hosts": [f"{name}.test"], "gateways": ["entrance"], protocol: [rule]})


GATEWAY = document("Gateway", "entrance", {"selector": {"istio": "ingressgateway"}, "servers": [
    {"port": {"number": HTTP_PORT, "name": "http", "protocol": "HTTP"}, "hosts": ["*"]},
    {"port": {"number": TCP_PORT, "name": "tcp", "protocol": "TCP"}, "hosts": ["*"]}]})
SECRET = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "kept"}, "stringData": {"word": "kept"}}


class Cluster:
    def __init__(self, site, draws, authority_seconds):
        self.site, self.draws = site, draws
        self.lifetimes = {"nodeSeconds": LIFETIME, "workloadSeconds": LIFETIME, "authoritySeconds": authority_seconds}
        # Its control nodes and worker nodes, the oldest first, and what their clocks are ahead.
        self.members, self.workers, self.clock, self.generation = [], [], 0, 0

    @property
    def hosts(self):
        return self.members + self.workers

    # For chaos_clients.

    @property
    def addresses(self):
        return {host.name: host.address for host in self.members}

    def ask(self, node, method, path, body=None):
        for host in self.members:
            if host.name == node:
                return host.ask(method, path, body)
        raise ConnectionRefusedError(f"{node} is gone")

    def admin(self, node, method, path, body=None):
        return self.ask(node, method, path, body)[:2]

    # What an operator does.

    def any_member(self):
        return self.draws.choice([host for host in self.members if host.is_on])

    def new_host(self):
        host = self.site.new_host()
        host.set_clock(self.clock)
        return host

    def bootstrap(self, host, options=""):
        self.generation += 1
        output = host.run(f"mesh-node bootstrap life-{self.generation} --address {host.address} --gateway --timeout {PATIENCE}s {options}").stdout
        self.members = [host]
        self.shorten_lifetimes(host)
        self.apply(GATEWAY)
        self.start_application(host)
        return output

    def join(self, as_worker=False):
        host = self.new_host()
        options = "--worker --allow default --allow istio-system" if as_worker else ""
        token = json.loads(self.any_member().run(f"mesh-node token create -o json {options}").stdout)["token"]
        host.run(f"mesh-node join --gateway --timeout {PATIENCE}s {token}")
        (self.workers if as_worker else self.members).append(host)
        self.start_application(host)

    def shorten_lifetimes(self, host):
        """For the whole cluster. Certificates of a day that were issued before would not end in any test, so they are deleted."""
        file = json.loads(host.run("cat /etc/mesh/cluster.json").stdout)
        host.write("/etc/mesh/cluster.json", json.dumps({**file, "certificates": self.lifetimes}))
        host.run(f"systemctl stop mesh-node; cd /var/lib/mesh/{host.name}/pki; rm -f node-cert.pem workload.*-cert.pem; systemctl start mesh-node")

    def start_application(self, host):
        self.apply(route("http", host.name, host, 9000))
        host.run("systemctl enable --now app")

    def apply(self, *objects):
        self.insist(self.any_member(), "mesh-node apply -f -", input=stream(*objects))

    def forget(self, host):
        self.insist(self.any_member(), f"mesh-node node forget {host.name}")

    @staticmethod
    def insist(host, command, **options):
        """Repeats a command while the cluster elects a leader or finds out who is dead."""
        def refusal():
            done = host.run(command, check=False, **options)
            return done.returncode and f"{command} on {host.name} fails: {done.stdout}"

        wait_until_none(refusal)

    def lose(self, host):
        self.members = [member for member in self.members if member is not host]
        self.workers = [worker for worker in self.workers if worker is not host]
        self.site.discard(host)

    def set_clocks(self, seconds_ahead):
        self.clock = seconds_ahead
        for host in self.draws.sample(self.hosts, len(self.hosts)):
            host.set_clock(seconds_ahead)

    # What is promised.

    def check_workers(self, host, consensus):
        chosen = {*consensus["voters"], *consensus["learners"], *(role.get("holder") for role in host.get("/v1/roles"))}
        if names := chosen & {worker.name for worker in self.workers}:
            raise BrokenPromise(f"{host.name} says that the worker nodes {sorted(names)} vote or hold a role")

    def problem_of_calls(self, hosts):
        return next(filter(None, (gateway.failure_of_call(other) for gateway in hosts for other in hosts)), None)

    def problem(self, hosts):
        """The first thing that keeps these hosts, a majority of the voters among them, from being a working cluster."""
        names, leaders = {host.name for host in hosts}, set()
        for host in hosts:
            status = host.get("/v1/status")
            self.check_workers(host, status["consensus"])
            if not status["ready"]:
                return f"{host.name} is not ready: {status['notes']}"
            leaders.add(status["consensus"].get("leader"))
            if missing := names - {member["name"] for member in host.get("/v1/members") if member["state"] == "alive"}:
                return f"{host.name} does not see {sorted(missing)} alive"
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + self.clock))
            for certificate in host.get("/v1/certificates"):
                if certificate["kind"] != "ca" and not certificate["notBefore"] <= now <= certificate["notAfter"]:
                    return f"{host.name} has a certificate that is not valid at {now}: {certificate}"
        if len(leaders) != 1 or not leaders <= names:
            return f"the leaders are {leaders}"
        return self.problem_of_calls(hosts)

    def problem_of_voters(self):
        """The next fault may take any one host, so the votes have to be with hosts that exist."""
        for host in self.members:
            voters = host.get("/v1/status")["consensus"]["voters"]
            if len(voters) != 3 or not set(voters) <= set(self.addresses):
                return f"the voters are {voters} for {host.name}"
        return None

    def voters(self):
        names = self.members[0].get("/v1/status")["consensus"]["voters"]
        return [host for host in self.members if host.name in names]

    def settle(self):
        """Returns the seconds until the cluster worked again."""
        seconds = wait_until_none(lambda: self.problem(self.hosts))
        wait_until_none(self.problem_of_voters)
        return seconds
