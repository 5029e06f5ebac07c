"""Sites of real nodes on the networks of site_network.py, their applications, and clients that never retry."""

import collections
import contextlib
import http.client
import itertools
import json
import pathlib
import socket
import sys
import time
import types

import needs
from load import Load
from mesh import Mesh, eventually
from objects import document
from paths import APPS
from site_network import PRIVATE, Internet, Network, inside

APPLICATION = str(APPS / "site_app.py")
BORDER_PORT = 15443
# By service. Clients call it as port 80; the next one echoes bytes.
PORTS = collections.defaultdict(itertools.count(9000, 2).__next__)
STRICT = document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}})


def shared(service):
    return f"{service}.default.svc.clusterset.local"


def export(name):
    return document("ServiceExport", name)


def allow(service, *sources):
    return document("AuthorizationPolicy", service, {
        "selector": {"matchLabels": {"app": service}}, "rules": [{"from": [{"source": source} for source in sources]}]})


class SiteMesh(Mesh):
    """Its nodes are n1, n2, … in every site."""

    def __init__(self, program, internet, name, nodes=1, listening=(), dialling=(), delay=0.02, **settings):
        super().__init__(program, nodes=nodes, gateways=(), start_options=("--threads", "1"), network=PRIVATE, reloads=True)
        self.name, self.network = name, Network(internet, name, nodes, delay)
        with self.editing() as file:
            file.update({"cluster": name, "trustDomain": f"{name}.example", "config": [], **settings})
            for number in listening:
                file["nodes"][number - 1]["border"] = f"{self.network.public(number)}:{BORDER_PORT}"
                self.network.forward(number, BORDER_PORT)
            for number in dialling:
                file["nodes"][number - 1]["border"] = True

    def host(self, node):
        return self.network.host(int(node[1:]))

    def prefix(self, node):
        return ["nsenter", f"--net=/run/netns/{self.host(node)}"]

    def logs(self):
        return f"======== {self.name}\n{self.command('site', 'list', check=False)}{super().logs()}"

    def refusal(self, *arguments):
        done = self.attempt(*arguments)
        assert done.returncode != 0, done.stdout
        return done.stderr

    def view(self, other, node="n1"):
        with contextlib.suppress(RuntimeError):
            return next((site for site in self.json("site", "list", node=node)["sites"] if site["name"] == other.name), {})
        return {}

    def await_borders(self, other, count):
        eventually(lambda: all(len(self.view(other, node).get("via", [])) == count for node in self.addresses), f"{count} borders reach {other.name}", 60)

    def await_import(self, other, service, healthy):
        def imported(node):
            return {item["name"]: item["healthy"] for item in self.view(other, node).get("imports", [])}.get(f"default/{service}")

        eventually(lambda: all(imported(node) == healthy for node in self.addresses), f"{self.name} has {healthy} of {service}", 60)

    def invite(self, other, *options):
        return self.json("site", "invite", other.name, *options)["token"]

    def start_with(self, token, node="n1"):
        """As a host without a cluster file does."""
        pathlib.Path(self.cluster_file).unlink()
        self.spawn(node, [*self.prefix("n1"), self.program, "start", "--config", self.cluster_file, "--node", node, "--token", token, *self.start_options])
        eventually(lambda: self.is_ready(node), f"{node} is ready", 120)

    def serve(self, service, node="n1", options=()):
        port = PORTS[service]
        process = self.run(service, f"http={port}", [sys.executable, APPLICATION, f"{self.name}/{node}", str(port)], node,
                           ["--service-port", "80", "--port", f"tcp={port + 1}", "--service-account", service, *options])
        eventually(lambda: all(any((item.get("service"), item["node"], item["health"]) == (service, node, "healthy")
                                   for item in self.json("workload", "list", node=asked)) for asked in self.addresses), f"{service} runs", 60)
        return process

    def client(self, node="n1", account="client"):
        return Client(self.host(node), self.run_caller(account, node, name=f"{account}-{node}"))

    def received_bytes(self, node):
        with inside(self.host(node)):
            return int(pathlib.Path("/proc/thread-self/net/dev").read_text().split("eth0:")[1].split()[0])

    def metrics(self, node="n1"):
        with inside(self.host(node)):
            return super().metrics(node)


@contextlib.contextmanager
def laboratory(program, loss=0, **common):
    """Its `site` makes a site that ends with the block."""
    needs.programs("nft")
    needs.skip_if(None if pathlib.Path("/dev/net/tun").exists() else "this machine has no TUN devices")
    with contextlib.ExitStack() as stack:
        internet, sites = stack.enter_context(Internet(loss)), []

        def site(name, *arguments, **settings):
            sites.append(stack.enter_context(SiteMesh(program, internet, name, *arguments, **{**common, **settings})))
            return sites[-1]

        yield types.SimpleNamespace(site=site, logs=lambda: "".join(site.logs() for site in sites))


class Client:
    def __init__(self, host, proxy):
        self.host, self.proxy = host, proxy

    def connect(self):
        with inside(self.host):
            return socket.create_connection(self.proxy, timeout=120)

    def call(self, host, body=None, headers=()):
        """The status and the body; the status is 0 without a response."""
        try:
            with contextlib.closing(http.client.HTTPConnection(host)) as connection:
                connection.sock = self.connect()
                connection.request("POST" if body else "GET", f"http://{host}/", body, dict(headers))
                response = connection.getresponse()
                return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            return 0, repr(error).encode()

    def place(self, host):
        """The site that answers, or the status."""
        status, body = self.call(host)
        return json.loads(body)["at"].split("/")[0] if status == 200 else status

    def reaches(self, host, place):
        """Returns how long that took."""
        began = time.monotonic()
        eventually(lambda: self.place(host) == place, f"{host} leads to {place}", 60)
        return time.monotonic() - began

    def tunnel(self, host):
        connection, authority = self.connect(), f"{host}:{PORTS[host.split('.')[0]] + 1}"
        connection.sendall(f"CONNECT {authority} HTTP/1.1\r\nhost: {authority}\r\n\r\n".encode())
        assert b" 200 " in connection.recv(4096)
        connection.sendall(b"\0there")
        assert connection.recv(6, socket.MSG_WAITALL) == b"\0there"
        return connection


def await_end(connection):
    with connection, contextlib.suppress(ConnectionResetError):
        assert connection.recv(1) == b""


Call = collections.namedtuple("Call", "began seconds status body")


class SiteLoad(Load):
    """Calls at a fixed rate, however long each takes. Asserts at the end of the block that none has failed."""

    def __init__(self, client, host, rate=50, body=None):
        def call():
            began, answer = time.monotonic(), client.call(host, body)
            return Call(began, time.monotonic() - began, *answer)

        super().__init__(call, pause=1 / rate, at_once=512)
        # The time in which an application died. A call that was under way then may end with a reset.
        self.may_be_reset = None

    def start(self):
        super().start()
        self.advance(5)

    def __exit__(self, kind, *_):
        if kind is None:
            self.advance(20)
        self.stop()
        failed = collections.Counter((call.status, call.body) for call in self.results if call.status != 200 and not self.is_lost(call))
        assert kind or not failed, f"of {len(self.results)} calls: {failed}"

    def is_lost(self, call):
        if not self.may_be_reset or not call.body.endswith((b"remote reset", b"connection termination")):
            return False
        return call.began <= self.may_be_reset[1] and call.began + call.seconds >= self.may_be_reset[0]
