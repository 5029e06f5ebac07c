"""A limit of 100 requests a second for three gateways together, under load that comes whether answers do or not.

Each load runs once with all nodes, and once for each node while that is killed in the middle; its clients go to the others then.
The limit has to hold over the whole load. With --timed it has to hold in each second of the clock, 95 to 105, and a load is tried again
where this host is too busy to send in time.
"""

import asyncio
import collections
import random
import signal
import threading
import time

import pytest
from mesh import Mesh

pytestmark = [pytest.mark.clock, pytest.mark.long]
LIMIT, TOLERANCE = 100, 5
# Seconds by which requests may leave late, and how often a load is tried.
LATE, TRIES = 0.1, 5
SECONDS = 10
PORT = 8080

CONFIGURATION = f"""
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {{name: entrance}}
spec:
  selector: {{istio: ingressgateway}}
  servers: [{{port: {{number: {PORT}, name: http, protocol: HTTP}}, hosts: ["*"]}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{name: web}}
spec:
  hosts: ["*"]
  gateways: [entrance]
  http: [{{route: [{{destination: {{host: web, port: {{number: 9001}}}}}}]}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: ratelimit-config}}
data:
  config.yaml: |
    domain: ratelimit
    descriptors:
      - key: PATH
        rate_limit: {{unit: second, requests_per_unit: {LIMIT}}}
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {{name: filter-ratelimit, namespace: istio-system}}
spec:
  workloadSelector: {{labels: {{istio: ingressgateway}}}}
  configPatches:
    - applyTo: HTTP_FILTER
      match: {{context: GATEWAY}}
      patch:
        operation: INSERT_BEFORE
        value:
          name: envoy.filters.http.ratelimit
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
            domain: ratelimit
    - applyTo: VIRTUAL_HOST
      match: {{context: GATEWAY}}
      patch:
        operation: MERGE
        value: {{rate_limits: [{{actions: [{{request_headers: {{header_name: ":path", descriptor_key: PATH}}}}]}}]}}
"""

# Requests a second to a node (0, 1 or 2) at a time.
LOADS = {
    "even": lambda node, now: 60,
    "uneven": lambda node, now: (150, 20, 5)[node],
    "moving": lambda node, now: 250 if int(now / 0.4) % 3 == node else 1,
}


class Clients:
    """Sends at the times that a load says, over as many connections as answers are awaited."""

    def __init__(self, addresses):
        self.addresses = addresses
        self.idle = collections.defaultdict(list)
        self.dead = set()
        # The seconds in which requests that passed were sent and answered.
        self.passed = []
        self.statuses = collections.Counter()
        self.asked = collections.Counter()
        self.slowest = 0.0
        self.latest = 0.0

    async def ask(self, node, path):
        """One request; the next node is asked where one is gone."""
        while node in self.dead:
            node = (node + 1) % len(self.addresses)
        connection = None
        began = time.time()
        self.asked[int(began)] += 1
        try:
            connection = self.idle[node].pop() if self.idle[node] else await asyncio.open_connection(self.addresses[node], PORT)
            reader, writer = connection
            writer.write(f"GET {path} HTTP/1.1\r\nhost: web\r\n\r\n".encode())
            head = await reader.readuntil(b"\r\n\r\n")
            ended = time.time()
            length = next((int(line[15:]) for line in head.lower().split(b"\r\n") if line.startswith(b"content-length:")), 0)
            await reader.readexactly(length)
        except (OSError, EOFError):
            self.statuses["lost"] += 1
            if connection:
                connection[1].close()
            return
        status = int(head.split(b" ", 2)[1])
        self.statuses[status] += 1
        self.slowest = max(self.slowest, ended - began)
        if status == 200:
            self.passed.append((int(began), int(ended)))
        self.idle[node].append(connection)

    async def run(self, load, seconds, path, halfway=None):
        """From a full second to a full second; returns what passed in each."""
        start = int(time.time()) + 2
        draws = random.Random(path)
        times = []
        for node in range(len(self.addresses)):
            at, most = 0.0, 300
            while at < seconds:
                at += draws.expovariate(most)
                if draws.random() * most < load(node, at):
                    times.append((at, node))
        tasks, halfway_at = [], seconds / 2 + draws.random()
        for at, node in sorted(times):
            await asyncio.sleep(max(0, start + at - time.time()))
            self.latest = max(self.latest, time.time() - start - at)
            if halfway and at >= halfway_at:
                halfway()
                halfway = None
            tasks.append(asyncio.create_task(self.ask(node, path)))
        await asyncio.gather(*tasks)
        self.close()
        return self.counts(start, seconds)

    def close(self):
        for connections in self.idle.values():
            for _, writer in connections:
                writer.close()

    def counts(self, start, seconds):
        """What passed in each second. Nobody outside knows when a request was decided that was under way as one ended."""
        counts, open_ones = [], sorted(self.passed, key=lambda times: times[1])
        for second in range(start, start + seconds):
            mine = [times for times in open_ones if times[0] <= second and times[1] <= second]
            later = [times for times in open_ones if times[0] <= second < times[1]][: max(0, LIMIT - len(mine))]
            for times in mine + later:
                open_ones.remove(times)
            counts.append(len(mine + later))
        return counts


async def serve(address):
    """The application: it answers and is otherwise idle."""

    async def answer(reader, writer):
        try:
            while await reader.readuntil(b"\r\n\r\n"):
                writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok")
        except (OSError, EOFError, asyncio.CancelledError):
            writer.close()

    return await asyncio.start_server(answer, address, 9001)


async def await_gateways(addresses):
    for address in addresses:
        clients, deadline = Clients([address]), time.monotonic() + 60
        while not clients.statuses[200]:
            assert time.monotonic() < deadline, f"no answer through {address}"
            await asyncio.sleep(0.1)
            await clients.ask(0, "/ready")
        clients.close()


@pytest.fixture(scope="module")
def mesh(mesh_node):
    loop = asyncio.new_event_loop()
    with Mesh(mesh_node, nodes=3, gateways=("n1", "n2", "n3")) as mesh:
        mesh.write_config("limits.yaml", CONFIGURATION)
        mesh.start()
        for node, address in mesh.addresses.items():
            loop.run_until_complete(serve(address))
            mesh.run("web", 9001, None, node=node)
        threading.Thread(target=loop.run_forever, daemon=True).start()
        yield mesh


@pytest.mark.parametrize("killed", [None, "n1", "n2", "n3"])
@pytest.mark.parametrize("load", LOADS)
def test_the_limit_holds(mesh, load, killed, timed):
    def kill():
        mesh.processes[killed].send_signal(signal.SIGKILL)
        clients.dead.add(list(mesh.addresses).index(killed))

    for attempt in range(1, TRIES + 1):
        clients = Clients(list(mesh.addresses.values()))
        asyncio.run(await_gateways(clients.addresses))
        # Another path is another budget, with another owner perhaps.
        passed = asyncio.run(clients.run(LOADS[load], SECONDS, f"/{load}/{killed}/{attempt}", kill if killed else None))
        print(f"{min(passed)} to {max(passed)} a second: {passed}, answers {dict(clients.statuses)}, "
              f"slowest {clients.slowest * 1000:.0f} ms, sent up to {clients.latest * 1000:.0f} ms late", flush=True)
        if killed:
            mesh.processes[killed].wait()
            mesh.restart(killed)
        if clients.latest <= LATE or not timed:
            break
    seconds = max(ended for _, ended in clients.passed) - min(began for began, _ in clients.passed) + 1
    assert clients.statuses[429] and LIMIT < clients.statuses[200] <= (LIMIT + TOLERANCE) * seconds
    assert [count for count in passed if abs(count - LIMIT) > TOLERANCE] == [] or not timed
