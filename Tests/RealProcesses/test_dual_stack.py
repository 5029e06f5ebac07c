"""Real nodes in network namespaces: on hosts with IPv6 only, then beside a host with IPv4 only (root)."""

import argparse
import http.client
import json
import os
import shutil
import socket
import subprocess
import sys

from changes import GATEWAY, GATEWAY_PORT, istio
from chaos import INSIDE, NAMESPACES, cannot_run, ip
from kubernetes_tools import API, manifest
from mesh import Mesh, eventually

METRICS_PORT, HEALTH_PORT, LINK_PORT, FIRST_OUTBOUND_PORT = 15020, 15021, 15010, 15100
PATIENCE = 90

ECHO = """
import http.server, json, socket, socketserver, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"at": sys.argv[1], **{k.lower(): v for k, v in self.headers.items()}}).encode())
socketserver.TCPServer.address_family = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
socketserver.ThreadingTCPServer((sys.argv[1], 9000), Handler).serve_forever()
"""


def v4(host):
    return f"10.78.0.{host}"


def v6(host):
    return f"fd78::{host}"


# The host of this script, which is no node.
OUTSIDE = 99


def add_address(address, device, *namespace):
    ip(*namespace, "addr", "add", *([f"{address}/64", "nodad"] if ":" in address else [f"{address}/24"]), "dev", device)


class Hosts(Mesh):
    """Each node has a network namespace with just the addresses given, and a cluster file of its own."""

    def __init__(self, program, hosts):
        super().__init__(program)
        self.hosts = hosts
        for name, addresses in hosts.items():
            ip("netns", "add", name)
            ip("link", "add", f"port-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
            ip("link", "set", f"port-{name}", "master", "bridge", "up")
            for address in addresses:
                add_address(address, "eth0", "-n", name)
            for device in ("lo", "eth0"):
                ip("-n", name, "link", "set", device, "up")

    def __exit__(self, error, *_):
        for name in self.processes if error else []:
            print(self.log(name))
        super().__exit__()

    def prefix(self, node):
        return ["ip", "netns", "exec", node, "env", f"MESH_CONFIG={node}.json"]

    def on(self, node, *command, text=None):
        done = subprocess.run([*self.prefix(node), *command], cwd=self.directory, input=text, capture_output=True, text=True, timeout=PATIENCE)
        return done.stdout + done.stderr

    def command(self, *arguments, node, text=None):
        """Without --node: the program finds its node by the addresses of the host."""
        return self.on(node, self.program, *arguments, text=text)

    def write_file(self, node, listed):
        nodes = [{"name": name, "gateway": True, **dict(zip(["address", "secondAddress"], own))} for name, own in listed.items()]
        with open(f"{self.directory}/{node}.json", "w") as out:
            json.dump({"cluster": "families", "nodes": nodes}, out)

    def start_node(self, name, *options, program=None):
        self.spawn(name, [*self.prefix(name), program or self.program, "start", "--node", name, "--workers", "1", *options])

    def token(self, node):
        return next(word for word in self.command("token", "create", node=node).split() if word.startswith("mesh1-"))

    def await_ready(self, *nodes):
        eventually(lambda: all(get(self.hosts[node][0], HEALTH_PORT, "/healthz/ready")[0] == 200 for node in nodes), f"{nodes} are ready", PATIENCE)

    def apply(self, node, *objects):
        answer = self.command("apply", "--wait", "-f", "-", node=node, text="\n---\n".join(map(json.dumps, objects)))
        assert "revision" in answer, answer

    def echo(self, node, address, *options):
        """A service that is named after its node, with a route at all gateways."""
        self.spawn(f"run-{node}", [*self.prefix(node), self.program, "run", "--service", node, "--port", "9000", "--health-path", "/",
                                   *options, "--", sys.executable, "-c", ECHO, address])
        self.apply(node, GATEWAY, istio("VirtualService", node, {
            "hosts": [f"{node}.test"], "gateways": ["edge"], "http": [{"route": [{"destination": {"host": node}}]}]}))

    def curl(self, node, url, *options):
        return self.on(node, "curl", "-gsS", "-m", "10", "--noproxy", "", "-x", f"http://127.0.0.1:{FIRST_OUTBOUND_PORT}", *options, url)

    def members(self, node):
        return {member["name"]: member for member in json.loads(self.command("members", "-o", "json", node=node))}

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


RESULTS = []


def check(name, observe, expected="True"):
    """Passes once the text of the observation contains what is expected."""
    try:
        eventually(lambda: expected in str(observe()), name)
        print(f"ok      {name}", flush=True)
        RESULTS.append(True)
    except TimeoutError:
        print(f"FAILED  {name}: no {expected!r} in {observe()}", flush=True)
        RESULTS.append(False)


def outside_the_mesh(mesh):
    mesh.spawn("outside", [sys.executable, "-c", ECHO, v6(OUTSIDE)])
    url, answer = f"http://[{v6(OUTSIDE)}]:9000/", f'"at": "{v6(OUTSIDE)}"'
    check("passthrough to an IPv6 literal", lambda: mesh.curl("a1", url), answer)
    check("CONNECT to an IPv6 literal", lambda: mesh.curl("a1", url, "-p"), answer)
    mesh.apply("a1", istio("ServiceEntry", "outside", {
        "hosts": ["outside.test"], "addresses": ["FD78:0:0:1::0001"], "ports": [{"number": 9000, "name": "http", "protocol": "HTTP"}],
        "resolution": "STATIC", "endpoints": [{"address": v6(OUTSIDE)}]}))
    check("ServiceEntry with an IPv6 endpoint", lambda: mesh.curl("a1", "http://outside.test:9000/"), answer)
    check("its virtual address, spelled otherwise", lambda: mesh.curl("a1", "http://[fd78:0:0:1::1]:9000/"), answer)


def mistakes(mesh):
    for listed, words in [
        ([["fe80::1"]], "link-local"), ([["[fd78::1]"]], "without brackets"), ([["::"]], "write the host's own"),
        ([["::ffff:10.78.0.1"]], "write 10.78.0.1"), ([[v6(1), v6(2)]], "of the same family"),
        ([[v6(1)], [v4(2), "FD78::0:1"]], "already used"), ([[v6(1)], [v4(2)]], "no address family in common"),
    ]:
        mesh.write_file("a1", {f"a{i}": own for i, own in enumerate(listed, 1)})
        check(f"a cluster file with {listed} is refused", lambda: mesh.command("status", node="a1"), words)


def ipv6_only(options):
    with Hosts(options.program, {f"a{i}": [v6(i)] for i in (1, 2, 3)}) as mesh:
        mistakes(mesh)
        for node in ("a1", "a2"):
            mesh.write_file(node, {"a1": [v6(1)], "a2": ["FD78:0:0::0002"]})
        mesh.command("init", node="a1")
        mesh.watch_gossip("a1", [v6(2), v6(3)])
        mesh.start_node("a1")
        mesh.start_node("a2")
        mesh.await_ready("a1", "a2")
        mesh.start_node("a3", "--token", mesh.token("a1"), "--address", v6(3), "--join", f"[{v6(1)}]:{LINK_PORT}")
        mesh.await_ready("a3")
        mesh.echo("a1", v6(1), "--forward", "7000=a2:9000")
        mesh.echo("a2", v6(2))
        mesh.echo("a3", "::1", "--address", "::1")
        check("a command finds the node of its host", lambda: mesh.command("status", node="a2"), f"a2 at {v6(2)},")
        check("gossip over IPv6", lambda: mesh.has_gossip("a1"))
        check("gateway to another node, with the client's address", lambda: through(v6(1), "a2"), f'"x-forwarded-for": "{v6(OUTSIDE)}"')
        check("mutual TLS to an application on ::1 of a node that joined", lambda: mesh.curl("a1", "http://a3:9000/"), "URI=spiffe://")
        check("tunnel between nodes", lambda: mesh.curl("a1", "http://a2:9000/", "-p"), f'"at": "{v6(2)}"')
        check("forwarded port", lambda: mesh.curl("a1", f"http://[{v6(1)}]:7000/", "--noproxy", "*"), f'"at": "{v6(2)}"')
        check("forwarded port through http_proxy", lambda: mesh.curl("a1", f"http://[{v6(1)}]:7000/"), f'"at": "{v6(2)}"')
        outside_the_mesh(mesh)
        check("metrics", lambda: get(v6(2), METRICS_PORT, "/metrics"), "istio_requests_total{")
        check("targets for Prometheus", lambda: get(v6(1), METRICS_PORT, "/targets"), f"[{v6(3)}]:{METRICS_PORT}")
        for command in ("services", "config endpoints", "describe service a2", "explain --from a1 GET http://a2:9000/"):
            check(f"brackets in: {command}", lambda: mesh.command(*command.split(), node="a1"), f"[{v6(2)}]:9000")
        check("brackets in the access log", lambda: mesh.on("a2", "cat", "a2.log"), f'"[{v6(2)}]:9000"')
        mesh.apply("a1", istio("AuthorizationPolicy", "block", {
            "selector": {"matchLabels": {"istio": "ingressgateway"}}, "action": "DENY",
            "rules": [{"from": [{"source": {"ipBlocks": [f"{v6(OUTSIDE)}/127"]}}]}]}, "istio-system", "security"))
        check("a policy denies an IPv6 block", lambda: through(v6(1), "a2")[0], "403")
        mesh.on("a2", "nft", f"table inet wall {{ chain input {{ type filter hook input priority 0; udp dport {LINK_PORT} drop; }}; }}")
        check("check names the node that UDP does not reach", lambda: mesh.command("check", node="a1"), "gossip by UDP gets no answer from a2,")
        mesh.on("a2", "nft", "delete table inet wall")
        check("and no longer once it does", lambda: "gossip by UDP" not in mesh.command("check", node="a1"))
        mesh.processes["a3"].kill()
        check("a killed node is found dead", lambda: mesh.members("a1")["a3"]["state"], "dead")


def mixed(options):
    # An earlier version knows only the first address of a node.
    second = [v4(12), v6(12)] if options.beside else [v6(12), v4(12)]
    hosts = {"b1": [v4(11), v6(11)], "b2": second, "b3": [v4(13)], "b4": [v6(14)]}
    founders = {name: hosts[name] for name in ("b1", "b2", "b3")}
    with Hosts(options.program, hosts) as mesh:
        for node in founders:
            mesh.write_file(node, founders)
        if options.beside:
            mesh.write_file("b3", {name: own[:1] for name, own in founders.items()})
        mesh.command("init", node="b1")
        mesh.watch_gossip("b3", [v4(11), v4(12)])
        mesh.watch_gossip("b4", [v6(11), v6(12)])
        for node in founders:
            mesh.start_node(node, program=options.beside if node == "b3" else None)
        mesh.await_ready(*founders)
        for node, own in founders.items():
            mesh.echo(node, own[0])
        for address in sum(founders.values(), []):
            check(f"the gateway at {address} reaches all nodes", lambda: [through(address, node)[0] for node in founders], "[200, 200, 200]")
        check("the IPv4 node gets gossip from both dual-stack nodes", lambda: mesh.has_gossip("b3"))
        check("members has both addresses", lambda: mesh.command("members", node="b2"), f"{v4(11)},{v6(11)}")
        check("health at the second address", lambda: get(v6(11), HEALTH_PORT, "/healthz/ready")[0], "200")
        for family in (v4, v6):
            check(f"targets in the family of {family(11)}", lambda: get(family(11), METRICS_PORT, "/targets"), family(12))
        mesh.apply("b1", istio("Gateway", "bound", {"selector": {"istio": "ingressgateway"}, "servers": [
            {"port": {"number": port, "name": f"http-{port}", "protocol": "HTTP"}, "hosts": ["*"], "bind": bind}
            for port, bind in [(8081, "0.0.0.0"), (8082, "::")]]}))
        check("bind keeps to one family", lambda: [is_open(a, port) for port in (8081, 8082) for a in hosts["b1"]], "[True, False, False, True]")
        kubernetes_views(mesh)
        move_to_ipv6(mesh)


def kubernetes_views(mesh):
    def status(path):
        return json.loads(mesh.on("b1", "curl", "-sSk", "--noproxy", "*", "--cert", "kubeconfig.pem", f"https://{api.server}{path}"))["status"]

    mesh.command("kubeconfig", "--embed", "--file", "kubeconfig", node="b1")
    api, version = API(f"{mesh.directory}/kubeconfig"), "gateway.networking.k8s.io/v1"
    mesh.apply("b1", manifest(version, "Gateway", "both", {"gatewayClassName": "istio", "listeners": [{"name": "web", "port": 8083, "protocol": "HTTP"}]}))
    check("a Node of the Kubernetes API has the second address", lambda: status("/api/v1/nodes/b1"), v6(11))
    check("and so has the status of a Gateway", lambda: status(f"/apis/{version}/namespaces/default/gateways/both"), v6(11))


def move_to_ipv6(mesh):
    refusal = mesh.command("start", "--node", "b4", "--token", mesh.token("b1"), "--address", v6(14), node="b4")
    check("an IPv6 node cannot join beside an IPv4 node", lambda: refusal, "no address family in common")
    mesh.processes["b3"].terminate()
    mesh.processes["b3"].wait(PATIENCE)
    add_address(v6(13), "eth0", "-n", "b3")
    mesh.write_file("b3", {"b1": mesh.hosts["b1"], "b2": mesh.hosts["b2"], "b3": [v6(13)]})
    mesh.start_node("b3")
    check("a node restarts with IPv6 in place of IPv4", lambda: [mesh.members("b1")["b3"][key] for key in ("address", "state")], str([v6(13), "alive"]))
    mesh.start_node("b4", "--token", mesh.token("b1"), "--address", v6(14), "--gateway")
    mesh.await_ready("b4")
    mesh.echo("b4", v6(14))
    check("then the IPv6 node joins, and serves an IPv4 client", lambda: through(v4(11), "b4"), f'"x-forwarded-for": "{v4(OUTSIDE)}"')
    check("it reaches an IPv4 application", lambda: mesh.curl("b4", "http://b1:9000/"), f'"at": "{v4(11)}"')
    check("it gets gossip from both dual-stack nodes", lambda: mesh.has_gossip("b4"))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", metavar="MESH_NODE")
    parser.add_argument("--beside", metavar="EARLIER", type=os.path.abspath, help="an earlier version, to run on the IPv4 host")
    options = parser.parse_args()
    if INSIDE not in os.environ:
        missing = [f"it needs {program}" for program in ("nft", "curl") if not shutil.which(program)]
        missing += [] if os.path.exists("/proc/net/if_inet6") else ["the kernel has no IPv6"]
        if why := cannot_run() or ", ".join(missing):
            return print(f"skipped: the test of IPv6 needs hosts of its own, and {why}")
        os.execvpe("unshare", [*NAMESPACES, sys.executable, *sys.argv], {**os.environ, INSIDE: "1"})
    os.makedirs("/run/netns", exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run/netns"], check=True)
    # A bridge without an address of its own takes that of a port, and changes it as ports come.
    ip("link", "add", "bridge", "address", "02:00:00:00:00:99", "type", "bridge", "mcast_snooping", "0")
    for address in (v4(OUTSIDE), v6(OUTSIDE)):
        add_address(address, "bridge")
    for device in ("lo", "bridge"):
        ip("link", "set", device, "up")
    ipv6_only(options)
    mixed(options)
    print(f"{RESULTS.count(True)} passed, {RESULTS.count(False)} failed")
    sys.exit(0 if all(RESULTS) else 1)


if __name__ == "__main__":
    main()
