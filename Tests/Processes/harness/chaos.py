"""A cluster whose nodes have a network namespace each, the load on it while it is broken, and the verdict (test_chaos.py)."""

import contextlib
import functools
import http.client
import json
import os
import random
import subprocess
import sys
import threading
import time

from chaos_clients import Clients, judge_history
from chaos_faults import GRACE, drawn_faults, short_faults
from load import Load
from mesh import Mesh, UnixConnection, eventually
from paths import APPS

NETWORK = "10.77.0"
GATEWAY_PORT = 8080
GATEWAYS = ("n1", "n2")
# In which a process that was started again has to serve; how long that takes is a matter of the machine.
RETURN = 60.0
DISK_BYTES = 64 << 20


def ip(*arguments, check=True):
    subprocess.run(["ip", *arguments], check=check, capture_output=not check)


class ChaosMesh(Mesh):
    """Each node has its own host: a network namespace on one bridge, and a small disk."""

    def __init__(self, program, nodes):
        super().__init__(program, nodes=nodes, gateways=GATEWAYS, network=NETWORK)
        ip("link", "add", "bridge", "type", "bridge")
        ip("addr", "add", f"{NETWORK}.254/24", "dev", "bridge")
        ip("link", "set", "bridge", "up")
        for name, address in self.addresses.items():
            ip("netns", "add", name)
            ip("link", "add", f"port-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
            ip("link", "set", f"port-{name}", "master", "bridge", "up")
            ip("-n", name, "link", "set", "lo", "up")
            ip("-n", name, "addr", "add", f"{address}/24", "dev", "eth0")
            ip("-n", name, "link", "set", "eth0", "up")
            disk = self.disk(name)
            os.makedirs(disk)
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES},mode=700", "tmpfs", disk], check=True)

    def prefix(self, node):
        return ["ip", "netns", "exec", node]

    def disk(self, node):
        return f"{self.directory}/.mesh/{node}"

    def admin(self, node, method, path, body=None, timeout=3):
        return self.ask(node, method, path, body, timeout)[:2]

    def ask(self, node, method, path, body=None, timeout=3):
        """Status, answer, and what the node warns of besides."""
        connection = UnixConnection(f"{self.disk(node)}/admin.sock", timeout)
        try:
            connection.request(method, path, json.dumps(body) if body is not None else None)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or b"null"), response.getheader("warning")
        finally:
            connection.close()

    def block(self, sender, receiver):
        """Nothing that `sender` sends reaches `receiver`."""
        ip("-n", sender, "route", "replace", "blackhole", f"{self.addresses[receiver]}/32")

    def unblock(self, sender, receiver):
        ip("-n", sender, "route", "del", "blackhole", f"{self.addresses[receiver]}/32", check=False)


# What goes on meanwhile.


class Operator:
    """Moves roles, takes nodes out of service and back, changes the gossip key, on any node that answers."""

    ROLES = ("configuration", "certificate-authority", "discovery")

    def __init__(self, mesh, seed):
        self.mesh, self.done, self.acts = mesh, threading.Event(), {}
        self.thread = threading.Thread(target=self.operate, args=(random.Random(seed + 1000),))
        self.thread.start()

    def operate(self, draws):
        names = list(self.mesh.addresses)
        while not self.done.wait(draws.uniform(1, 8)):
            act, node = draws.choice(["transfer", "transfer", "drain", "rotate"]), draws.choice(names)
            if act == "transfer":
                self.ask(act, names, draws, "/v1/roles/transfer", {"role": draws.choice(self.ROLES), "node": node})
            elif act == "rotate":
                self.ask(act, names, draws, "/v1/gossip/rotate", [])
            else:
                self.ask("drain", names, draws, "/v1/drain", {"name": node})
                self.done.wait(draws.uniform(0.5, 4))
                self.undrain(node)

    def undrain(self, node):
        """Until it is done, whoever does it: a node is not to stay out of service by a fault."""
        end = time.monotonic() + 120
        while time.monotonic() < end:
            for name in self.mesh.addresses:
                try:
                    if self.mesh.admin(name, "POST", "/v1/undrain", {"name": node}, timeout=20)[0] == 200:
                        return
                except (OSError, http.client.HTTPException, ValueError):
                    pass
                time.sleep(0.2)

    def ask(self, act, names, draws, path, body):
        try:
            status = self.mesh.admin(draws.choice(names), "POST", path, body, timeout=20)[0]
        except (OSError, http.client.HTTPException, ValueError):
            status = "no answer"
        word = f"{act}: {'done' if status == 200 else status}"
        self.acts[word] = self.acts.get(word, 0) + 1

    def stop(self):
        self.done.set()
        if self.thread.is_alive():
            self.thread.join()


class Traffic(Load):
    """Steady requests through each gateway."""

    def __init__(self, mesh, gateways, per_second):
        super().__init__(*(functools.partial(self.send, name) for name in gateways), pause=1 / per_second)
        self.mesh, self.failures, self.successes = mesh, [], {name: [] for name in gateways}
        self.start()

    def send(self, gateway):
        began = time.monotonic()
        try:
            with contextlib.closing(http.client.HTTPConnection(self.mesh.addresses[gateway], GATEWAY_PORT, timeout=5)) as connection:
                connection.request("GET", "/", headers={"Host": "echo.test"})
                outcome = str(connection.getresponse().status)
        except (OSError, http.client.HTTPException) as error:
            outcome = type(error).__name__
        if outcome == "200":
            self.successes[gateway].append(time.monotonic())
        else:
            self.failures.append((gateway, began, time.monotonic(), outcome))


CONFIGURATION = f"""
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {{name: entrance}}
spec:
  selector: {{istio: ingressgateway}}
  servers: [{{port: {{number: {GATEWAY_PORT}, name: http, protocol: HTTP}}, hosts: ["*"]}}]
---
apiVersion: v1
kind: Service
metadata: {{name: echo}}
spec: {{selector: {{app: echo}}, ports: [{{port: 9002, name: http}}]}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{name: echo}}
spec:
  hosts: [echo.test]
  gateways: [entrance]
  http: [{{route: [{{destination: {{host: echo, port: {{number: 9002}}}}}}]}}]
"""


# Judging.


def judge(mesh, clients, traffic, operator, faults):
    problems, numbers = judge_history(mesh, clients)
    if len(traffic.results) == len(traffic.failures):
        problems.append("no request succeeded in the whole run")
    now = time.monotonic()
    for fault in (fault for fault in faults if fault.ends_processes):
        for gateway in set(fault.nodes) & set(GATEWAYS):
            later = (moment for moment in traffic.successes[gateway] if moment > fault.healed)
            fault.back[gateway] = min(next(later, now), fault.healed + RETURN)
    unexplained = [failure for failure in traffic.failures if not any(fault.explains(*failure[:3]) for fault in faults)]
    start = faults[0].began if faults else now
    problems += [
        f"request through {gateway} failed ({why}) at {began - start:.1f} s for {ended - began:.2f} s; no fault explains it"
        for gateway, began, ended, why in unexplained[:10]
    ]
    return problems, {
        "faults": len(faults), **numbers,
        "requests": len(traffic.results), "requests_failed": len(traffic.failures), "requests_failed_unexplained": len(unexplained),
        "operator": operator.acts if operator else {},
        "failures": {why: sum(f[3] == why for f in traffic.failures) for why in sorted({f[3] for f in traffic.failures})},
    }


def agree(mesh):
    seen = set()
    for name in mesh.addresses:
        try:
            status, body = mesh.admin(name, "GET", "/v1/status")
        except (OSError, http.client.HTTPException, ValueError):
            return False
        if status != 200 or not body["ready"] or body["members"]["alive"] != len(mesh.addresses):
            return False
        seen.add((body["revision"], body["servedRevision"], body["registryDigest"], body["consensus"]["leader"]))
    return len(seen) == 1


def await_agreement(mesh, when):
    try:
        eventually(lambda: agree(mesh), f"all nodes agree {when}", 120)
    except TimeoutError:
        for name in mesh.addresses:
            print(mesh.log(name, 40), file=sys.stderr)
            try:
                body = mesh.admin(name, "GET", "/v1/status")[1]
                print({key: body[key] for key in ("ready", "notes", "consensus", "revision", "servedRevision", "registryDigest", "members", "links")}, file=sys.stderr)
            except (OSError, http.client.HTTPException, ValueError) as error:
                print(f"{name} does not answer: {error}", file=sys.stderr)
        raise


def run(options):
    """Returns problems and figures."""
    draws = random.Random(options.seed)
    faults = []
    with ChaosMesh(options.program, options.nodes) as mesh:
        mesh.write_config("chaos.yaml", CONFIGURATION)
        mesh.start()
        for name, address in mesh.addresses.items():
            mesh.run("echo", 9002, [sys.executable, f"{APPS}/origins.py", "echo", address, "9002"], node=name,
                     options=["--name", f"echo-{name}"])
        await_agreement(mesh, "at the start")
        eventually(lambda: all_serve(mesh), "all applications answer through both gateways", 120)
        clients, traffic = Clients(mesh, options.seed), Traffic(mesh, GATEWAYS, 20)
        operator = None if options.short else Operator(mesh, options.seed)
        parts = [part for part in (operator, clients, traffic) if part]
        try:
            started = time.monotonic()
            plan = short_faults(mesh) if options.short else drawn_faults(mesh, draws)
            for together, length, peace in plan:
                if not options.short and time.monotonic() > started + options.minutes * 60:
                    break
                inflict(mesh, together, length, faults, started)
                time.sleep(peace)
            # What changes all the time cannot be equal everywhere at one moment.
            if operator:
                operator.stop()
            clients.stop()
            await_agreement(mesh, "after the last fault")
            # Until then a fault of consensus or membership may have its consequences.
            time.sleep(2 * GRACE)
        finally:
            for part in parts:
                part.stop()
        problems, numbers = judge(mesh, clients, traffic, operator, faults)
        problems += [f"{name} ended by itself" for name in mesh.addresses if mesh.processes[name].poll() is not None]
        if problems:
            for name in mesh.addresses:
                print(mesh.log(name, 100), file=sys.stderr)
        return problems, numbers


def inflict(mesh, together, length, faults, started):
    words = "; ".join(fault.words for fault in together)
    print(f"{time.monotonic() - started:7.1f} s  {words}, {length:.1f} s", flush=True)
    for fault in together:
        fault.began, fault.healed = time.monotonic(), float("inf")
        faults.append(fault)
        fault.begin(mesh)
    time.sleep(length)
    for fault in together:
        fault.heal(mesh)
        fault.healed = time.monotonic()


def all_serve(mesh):
    """All nodes know all applications as healthy, and the gateways answer."""
    try:
        for node in mesh.addresses:
            status, services = mesh.admin(node, "GET", "/v1/services")
            echo = next(service for service in services if service["name"] == "echo")
            if sum(endpoint["health"] == "healthy" for endpoint in echo["endpoints"]) != len(mesh.addresses):
                return False
        return all(ask_gateway(mesh, gateway) == 200 for gateway in GATEWAYS)
    except (OSError, http.client.HTTPException, ValueError, StopIteration, KeyError):
        return False


def ask_gateway(mesh, gateway):
    connection = http.client.HTTPConnection(mesh.addresses[gateway], GATEWAY_PORT, timeout=5)
    try:
        connection.request("GET", "/", headers={"Host": "echo.test"})
        return connection.getresponse().status
    finally:
        connection.close()
