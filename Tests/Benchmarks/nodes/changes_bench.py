"""Measures what one change of the configuration costs as the mesh grows, and how soon clients see it.

growth  one node with a gateway and a workload; each service has ten endpoints and a VirtualService
guards  one route changes beside exposed hosts with four guards each, or beside regular expressions; `services` lists Services
served  time from `apply` to the first right answer of every node's gateway, under load, and errors on the way
"""

import argparse
import http.client
import itertools
import json
import os
import select
import signal
import subprocess
import sys
import time
import typing

import harness_path  # noqa: F401
from load import Load
from mesh import Mesh, UnixConnection, eventually
from objects import GATEWAY, GATEWAY_PORT, document
from paths import APPS
from process_costs import cpu_seconds

ENDPOINTS = 10
SERVICES_A_NAMESPACE = 100
# Every tenth service has a route at the gateway, too.
EXPOSED = 10
OBJECTS_AT_ONCE = 1000
# Longer than the debounce between two snapshots, so that each change comes alone.
PAUSE = 0.01
# More than the log keeps between two of its snapshots.
LONG_RUN = 2200
KILLED = 5
# Services from this number on are in no mesh at first, so that each is allocated an address.
NEW_HOSTS = 60_000


def namespace_of(number):
    return f"team{number // SERVICES_A_NAMESPACE}"


def service(number, weight=1, port=80):
    endpoints = [{"address": f"127.{i + 1}.{number >> 8}.{number & 255}", "weight": weight} for i in range(ENDPOINTS)]
    return document("ServiceEntry", f"s{number}", {
        "hosts": [f"s{number}.test"], "ports": [{"number": port, "name": "http", "protocol": "HTTP"}],
        "resolution": "STATIC", "endpoints": endpoints,
    }, namespace_of(number))


def route(number, timeout=1):
    return document("VirtualService", f"s{number}", {
        "hosts": [f"s{number}.test"], "gateways": ["mesh"] if number % EXPOSED else ["mesh", "default/edge"],
        "http": [{"timeout": f"{timeout}s", "route": [{"destination": {"host": f"s{number}.test"}}]}],
    }, namespace_of(number))


# For each kind of change: the verb and the object of its nth turn.
CHANGES = {
    "VirtualService changed": lambda n: ("apply", route(1, n + 2)),
    "VirtualService removed, added": lambda n: ("apply" if n % 2 else "delete", route(2)),
    "VirtualService of the gateway changed": lambda n: ("apply", route(0, n + 2)),
    "DestinationRule changed": lambda n: ("apply", document("DestinationRule", "s3", {
        "host": "s3.test", "trafficPolicy": {"connectionPool": {"tcp": {"maxConnections": n + 1}}}}, namespace_of(3))),
    "AuthorizationPolicy changed": lambda n: ("apply", document("AuthorizationPolicy", "paths", {
        "rules": [{"to": [{"operation": {"paths": [f"/{n}"]}}]}]})),
    "endpoints of a ServiceEntry changed": lambda n: ("apply", service(4, n + 2)),
    "ServiceEntry removed, added": lambda n: ("apply" if n % 2 else "delete", service(3)),
    "port of a ServiceEntry changed": lambda n: ("apply", service(4, port=81 - n % 2)),
    "ServiceEntry of a new host added": lambda n: ("apply", service(NEW_HOSTS + n)),
}


class MeasuredMesh(Mesh):
    def __init__(self, program, nodes):
        super().__init__(program, nodes=nodes, gateways=[f"n{i + 1}" for i in range(nodes)])

    def change(self, verb, *objects, wait=True):
        """The request that `mesh-node apply` or `delete` sends, without the start of that program."""
        body = json.dumps({
            "sources": [{"name": "change", "text": "\n---\n".join(one if isinstance(one, str) else json.dumps(one) for one in objects)}], "objects": [], "namespace": "default",
            "dryRun": False, "strict": False, "ignoreNotFound": False, "wait": wait, "timeoutMilliseconds": 300_000,
        })
        answer = json.loads(self.admin("n1", "POST", f"/v1/{verb}", body))
        if answer.get("lagging") != []:
            raise RuntimeError(f"{verb}: {answer}")

    def admin(self, node, method, path, body=None):
        connection = UnixConnection(f"{self.directory}/.mesh/{node}/admin.sock", 300)
        try:
            connection.request(method, path, body)
            return connection.getresponse().read()
        finally:
            connection.close()

    def routes_to(self, node, endpoint):
        rows = json.loads(self.admin(node, "GET", "/v1/config/endpoints"))
        return any(row["endpoint"] == endpoint and row["status"] == "healthy" for row in rows)

    def cpu_milliseconds(self):
        return cpu_seconds(self.processes["n1"].pid) * 1000

    def is_idle(self, milliseconds=20):
        before = self.cpu_milliseconds()
        time.sleep(0.5)
        return self.cpu_milliseconds() - before < milliseconds

    def fill(self, services):
        self.run("client", 9000, ["sleep", "infinity"], node="n1")
        eventually(lambda: "outbound" in self.command("config", "listeners"), "the workload is registered")
        objects = [GATEWAY] + [make(number) for make in (service, route) for number in range(services)]
        for start in range(0, len(objects), OBJECTS_AT_ONCE):
            self.change("apply", *objects[start:start + OBJECTS_AT_ONCE])


def milliseconds(action):
    start = time.perf_counter()
    action()
    return (time.perf_counter() - start) * 1000


def spread(times):
    ordered = sorted(times)
    return {"p50 ms": ordered[len(ordered) // 2], "p99 ms": ordered[len(ordered) * 99 // 100], "max ms": ordered[-1]}


def repeat(mesh, turns, action):
    before, times = mesh.cpu_milliseconds(), []
    for turn in range(turns):
        times.append(milliseconds(lambda: action(turn)))
        time.sleep(PAUSE)
    cpu = (mesh.cpu_milliseconds() - before) / turns
    return {**spread(times), "node CPU ms": cpu, "node MB": mesh.resident_bytes("n1") / 1e6}


def growth(options, services):
    with MeasuredMesh(options.program, nodes=1) as mesh:
        mesh.start()
        yield "all objects applied", repeat(mesh, 1, lambda _: mesh.fill(services))
        eventually(mesh.is_idle, "the node is idle", 300)
        for name, change in CHANGES.items():
            yield name, repeat(mesh, options.turns, lambda turn: mesh.change(*change(turn)))
        for command in (["get", "vs", "-A"], ["cluster", "export"]):
            yield " ".join(command), repeat(mesh, 3, lambda _: mesh.command(*command, timeout=300))
        if not options.quick:
            yield f"{LONG_RUN} changes, over a log snapshot", repeat(mesh, LONG_RUN, lambda n: mesh.change("apply", route(1, n + 1)))


def exposed_host(mesh):
    """The objects that `expose` writes for h0.example.com, with their Secrets."""
    passwords = "kim:{SHA}PLzZCtxLGSqHpiWFC38jHK3fDrM=\n"
    with open(f"{mesh.directory}/passwords", "w") as file:
        file.write(passwords)
    pem = subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=bench "
                         "-addext subjectAltName=DNS:*.example.com".split(), check=True, capture_output=True, text=True).stdout
    key, start, certificate = pem.partition("-----BEGIN CERTIFICATE")
    printed = mesh.command("expose", "web:9000", "h0.example.com", "--acme", "https://127.0.0.1/", "--dry-run", "--http-port", "8080",
                           "--https-port", "8443", "--passwords", file.name, "--allow-from", "127.0.0.0/8", "--rate-limit", "20/s",
                           "--max-body", "10MB")
    secrets = {"h0-example-com.passwords": {".htpasswd": passwords}, "h0-example-com-tls": {"tls.crt": start + certificate, "tls.key": key}}
    return [text for text in printed.split("---\n") if "cert-manager.io" not in text] + [
        json.dumps({**document("Secret", name), "stringData": data}) for name, data in secrets.items()]


def path_route(name, paths, kind="RegularExpression"):
    rules = [{"matches": [{"path": {"type": kind, "value": path}}], "backendRefs": [{"name": "web", "port": 9000}]} for path in paths]
    return document("HTTPRoute", name, {"parentRefs": [{"name": "h0-example-com"}], "hostnames": ["h0.example.com"], "rules": rules},
                    version="gateway.networking.k8s.io/v1")


def guards(options, count):
    surroundings = {
        "guarded hosts": lambda host: [text.replace("h0-ex", f"h{n}-ex").replace("h0.ex", f"h{n}.ex") for n in range(1, count) for text in host],
        "regular expressions": lambda _: [path_route(f"api{n}", [f"/api/{n + k}/[0-9]+" for k in range(10)]) for n in range(0, count, 10)],
        "Services": lambda _: [document("Service", f"s{n}", {"selector": {"app": f"s{n}"}, "ports": [{"name": "http", "port": 80}]})
                               for n in range(count)],
    }
    for name, objects in surroundings.items():
        with MeasuredMesh(options.program, nodes=1) as mesh:
            mesh.start()
            mesh.run("web", 9000, ["sleep", "infinity"], node="n1")
            host = exposed_host(mesh)
            mesh.change("apply", *host, *objects(host))
            eventually(mesh.is_idle, "the node is idle", 300)
            yield f"HTTPRoute beside {name}", repeat(mesh, options.turns, lambda n: mesh.change("apply", path_route("one", [f"/{n}"], "PathPrefix")))
            if name == "Services":
                yield "services", repeat(mesh, options.turns, lambda _: mesh.admin("n1", "GET", "/v1/services"))


class Client:
    """One connection to a gateway."""

    def __init__(self, address):
        self.connection = http.client.HTTPConnection(address, GATEWAY_PORT, timeout=10)

    def ask(self, host):
        try:
            self.connection.request("GET", "/", headers={"Host": host})
        except OSError:
            self.connection.close()

    def answer(self):
        """Status, version and body."""
        try:
            response = self.connection.getresponse()
            return response.status, response.getheader("x-version"), response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            return 0, None, repr(error)

    def get(self, host):
        self.ask(host)
        return self.answer()


class Failure(typing.NamedTuple):
    began: float
    ended: float
    answer: str

    def is_cut_off(self, killed, gone):
        """Whether it had been sent to a process when that was killed. Istio's default policy does not send such a request again."""
        return self.began < gone and self.ended > killed and self.answer.endswith(("connection termination", "remote reset"))


def steady_load(mesh):
    """Asks all gateways in turn for the host whose route changes."""
    def ask():
        began = time.monotonic()
        status, _, body = next(clients).get("steady.test")
        return None if status == 200 else Failure(began, time.monotonic(), f"{status} {body}")

    clients = itertools.cycle([Client(address) for address in mesh.addresses.values()])
    return Load(ask, pause=0.001)


def versioned_route(name, version):
    return document("VirtualService", name, {"hosts": [f"{name}.test"], "gateways": ["edge"], "http": [{
        "headers": {"response": {"set": {"x-version": version}}}, "route": [{"destination": {"host": "origin"}}]}]})


ORIGIN = f"""
import os, pathlib, sys
sys.path.append({str(APPS)!r})
from server import Server
pathlib.Path(sys.argv[1] + ".pid").write_text(str(os.getpid()))
Server((sys.argv[1], 9000)).wait()
"""


def served(options, nodes):
    with MeasuredMesh(options.program, nodes) as mesh:
        mesh.start()
        mesh.run("origin", 9000, [sys.executable, "-c", ORIGIN, mesh.addresses["n1"]], node="n1")
        mesh.change("apply", GATEWAY, versioned_route("steady", "first"))
        clients = [Client(address) for address in mesh.addresses.values()]
        eventually(lambda: all(client.get("steady.test")[0] == 200 for client in clients), "all gateways answer", 120)

        def serve(verb, name, version):
            mesh.change(verb, versioned_route(name, version), wait=False)
            expected = (200, version) if verb == "apply" else (404, None)
            waiting = list(clients)

            def is_served():
                # All at once: ten round trips in a row would be a good part of the time that is measured.
                for client in waiting:
                    client.ask(f"{name}.test")
                waiting[:] = [client for client in waiting if client.answer()[:2] != expected]
                return not waiting

            poll(is_served)

        kills = []
        for name, measure in {
            "route added": lambda: repeat(mesh, options.turns, lambda n: serve("apply", f"new{n}", "first")),
            "route changed": lambda: repeat(mesh, options.turns, lambda n: serve("apply", "steady", f"v{n}")),
            "route removed": lambda: repeat(mesh, options.turns, lambda n: serve("delete", f"new{n}", "first")),
            "killed endpoint left out": lambda: kill_endpoints(mesh, kills),
        }.items():
            with steady_load(mesh) as load:
                row = measure()
            failures = list(filter(None, load.results))
            errors = [failure for failure in failures if not any(failure.is_cut_off(*kill) for kill in kills)]
            for error in errors:
                print(f"{name}: {error.answer}", file=sys.stderr)
            yield name, {**row, "requests": len(load.results), "errors": len(errors), "cut off": len(failures) - len(errors)}


def poll(condition):
    """As `eventually`, in steps that are short enough to measure by."""
    deadline = time.monotonic() + 30
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("the change is not served within 30 s")
        time.sleep(0.0005)


def kill_endpoints(mesh, kills):
    """Adds to `kills` when each process was killed, and when it was gone with its sockets."""
    addresses = [f"{mesh.addresses['n1']}0{turn}" for turn in range(KILLED)]
    for turn, address in enumerate(addresses):
        mesh.spawn(address, [mesh.program, "run", "--node", "n1", "--service", "origin", "--version", f"v{turn + 2}", "--port", "9000",
                             "--address", address, "--", sys.executable, "-c", ORIGIN, address])
        eventually(lambda: all(mesh.routes_to(node, f"{address}:9000") for node in mesh.addresses), f"{address} is an endpoint")

    def kill(turn):
        with open(f"{mesh.directory}/{addresses[turn]}.pid") as file:
            process = os.pidfd_open(int(file.read()))
        killed = time.monotonic()
        signal.pidfd_send_signal(process, signal.SIGKILL)
        select.select([process], [], [], 30)
        kills.append((killed, time.monotonic()))
        os.close(process)
        for node in mesh.addresses:
            poll(lambda: not mesh.routes_to(node, f"{addresses[turn]}:9000"))

    return repeat(mesh, KILLED, kill)


def numbers(text):
    return [int(word) for word in text.split(",")]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="MESH_NODE")
    parser.add_argument("--only", choices=["growth", "guards", "served"])
    parser.add_argument("--services", type=numbers, default=[10, 1000, 3000, 10000], help="sizes of growth, each at least 5")
    parser.add_argument("--count", type=numbers, default=[30, 300], help="sizes of guards")
    parser.add_argument("--nodes", type=numbers, default=[1, 10], help="sizes of served")
    parser.add_argument("--quick", action="store_true", help="10 turns of each change instead of 100, and no log snapshot")
    parser.add_argument("-o", "--output", choices=["table", "json"], default="table")
    options = parser.parse_args()
    options.turns = 10 if options.quick else 100
    rows = []
    for measure, unit in [(growth, "services"), (guards, "count"), (served, "nodes")]:
        for size in getattr(options, unit) if options.only in (None, measure.__name__) else []:
            for index, (name, row) in enumerate(measure(options, size)):
                rows.append({unit: size, "change": name, **row})
                if options.output == "table":
                    if index == 0:
                        print(f"\n{f'{unit}: {size}':42}" + "".join(f"{head:>13}" for head in row))
                    print(f"  {name:40}" + "".join(f"{round(value, 1):13}" for value in row.values()), flush=True)
    if options.output == "json":
        print(json.dumps(rows, indent=2))
    sys.exit(1 if any(row.get("errors") for row in rows) else 0)


if __name__ == "__main__":
    main()
