"""Real nodes in network namespaces that have IPv4, IPv6 or both."""

import http.client
import json
import os
import socket
import subprocess
import sys

import needs
from chaos import ip
from mesh import Mesh, eventually
from objects import GATEWAY, GATEWAY_PORT, document
from paths import APPS

METRICS_PORT, HEALTH_PORT, LINK_PORT, FIRST_OUTBOUND_PORT = 15020, 15021, 15010, 15100
PATIENCE = 90

ECHO = f"{APPS}/address_app.py"


def v4(host):
    return f"10.78.0.{host}"


def v6(host):
    return f"fd78::{host}"


# The host of the test, which is no node.
OUTSIDE = 99


def add_address(address, device, *namespace):
    ip(*namespace, "addr", "add", *([f"{address}/64", "nodad"] if ":" in address else [f"{address}/24"]), "dev", device)


class Hosts(Mesh):
    """Each node has a network namespace with just the addresses given, and a cluster file of its own. The caller has `own_host`."""

    def __init__(self, program, hosts):
        super().__init__(program)
        self.hosts = hosts
        # A bridge without an address of its own takes that of a port, and changes it as ports come.
        ip("link", "add", "bridge", "address", "02:00:00:00:00:99", "up", "type", "bridge", "mcast_snooping", "0")
        for address in (v4(OUTSIDE), v6(OUTSIDE)):
            add_address(address, "bridge")
        for name, addresses in hosts.items():
            ip("netns", "add", name)
            ip("link", "add", f"port-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
            ip("link", "set", f"port-{name}", "master", "bridge", "up")
            for address in addresses:
                add_address(address, "eth0", "-n", name)
            for device in ("lo", "eth0"):
                ip("-n", name, "link", "set", device, "up")

    def prefix(self, node):
        return ["ip", "netns", "exec", node, "env", f"MESH_CONFIG={node}.json"]

    def on(self, node, *command, text=None):
        done = subprocess.run([*self.prefix(node), *command], cwd=self.directory, input=text, capture_output=True, text=True, timeout=PATIENCE)
        return done.stdout + done.stderr

    def command_line(self, node, *arguments):
        """Without --node: the program finds its node by the addresses of the host."""
        return [*self.prefix(node), self.program, *arguments]

    def said(self, *arguments, node, text=""):
        """All output of a command, whatever its exit code."""
        done = self.attempt(*arguments, node=node, stdin=text)
        return done.stdout + done.stderr

    def write_file(self, node, listed, **settings):
        nodes = [{"name": name, "gateway": True, **dict(zip(["address", "secondAddress"], own))} for name, own in listed.items()]
        with open(f"{self.directory}/{node}.json", "w") as out:
            json.dump({"cluster": "families", "accessLog": "stdout", "nodes": nodes, **settings}, out)

    def start_node(self, name, *options, program=None):
        self.spawn(name, [*self.prefix(name), program or self.program, "start", "--node", name, "--threads", "1", *options])

    def token(self, node):
        """It waits for a leader."""
        def created():
            return [word for word in self.said("token", "create", node=node).split() if word.startswith("mesh1-")]

        return eventually(created, f"{node} creates a token", PATIENCE)[0]

    def await_ready(self, *nodes):
        eventually(lambda: all(get(self.hosts[node][0], HEALTH_PORT, "/healthz/ready")[0] == 200 for node in nodes), f"{nodes} are ready", PATIENCE)

    def echo(self, node, address, *options):
        """A service that is named after its node, with a route at all gateways."""
        self.spawn(f"run-{node}", [*self.prefix(node), self.program, "run", "--service", node, "--port", "9000", "--health-path", "/",
                                   *options, "--", sys.executable, ECHO, address])
        self.apply(GATEWAY, document("VirtualService", node, {
            "hosts": [f"{node}.test"], "gateways": ["edge"], "http": [{"route": [{"destination": {"host": node}}]}]}), node=node)

    def curl(self, node, url, *options):
        return self.on(node, "curl", "-gsS", "-m", "10", "--noproxy", "", "-x", f"http://127.0.0.1:{FIRST_OUTBOUND_PORT}", *options, url)

    def scrape(self, node, address, path="/metrics"):
        """What the host of `node` reads at the metrics port of an address; only the error, unless the status is 200."""
        return self.on(node, "curl", "-fgsS", "--noproxy", "*", f"http://{f'[{address}]' if ':' in address else address}:{METRICS_PORT}{path}")

    def members(self, node):
        return {member["name"]: member for member in json.loads(self.said("members", "-o", "json", node=node))}

    def watch_gossip(self, node, sources):
        """Counts datagrams from each source. Members would stay alive without any, over their links."""
        rules = "".join(f"{'ip6' if ':' in source else 'ip'} saddr {source} udp dport {LINK_PORT} counter;" for source in sources)
        self.on(node, "nft", f"table inet watch {{ chain input {{ type filter hook input priority 0; {rules} }}; }}")

    def has_gossip(self, node):
        counters = self.on(node, "nft", "list", "table", "inet", "watch")
        return "packets" in counters and "packets 0 " not in counters


def get(address, port, path="/", host=None):
    connection = http.client.HTTPConnection(address, port, timeout=10)
    try:
        connection.request("GET", path, headers={"Host": host} if host else {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    except OSError as error:
        return 0, str(error)
    finally:
        connection.close()


def through(gateway, service):
    return get(gateway, GATEWAY_PORT, host=f"{service}.test")


def is_open(address, port):
    try:
        socket.create_connection((address, port), 10).close()
    except ConnectionRefusedError:
        return False
    return True


def shows(observe, expected="True"):
    """Waits until the text of an observation contains what is expected."""
    def holds():
        nonlocal seen
        try:
            seen = str(observe())
        except (KeyError, ValueError) as error:
            seen = f"no answer yet: {error!r}"
            return False
        return expected in seen

    seen = ""
    try:
        eventually(holds, expected, PATIENCE)
    except TimeoutError:
        raise AssertionError(f"no {expected!r} in {seen}") from None


def need_ipv6():
    needs.programs("nft", "curl")
    needs.skip_if(None if os.path.exists("/proc/net/if_inet6") else "this machine has no IPv6")
