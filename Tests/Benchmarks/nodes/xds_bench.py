"""How long the change of an endpoint takes to reach many xDS clients of one node, and the node's memory.

usage: scripts/test/with-xds-clients Tests/Benchmarks/nodes/xds_bench.py PATH/mesh-node [CLIENTS [SERVICES]]

Each client has a connection of its own and subscribes like an Envoy sidecar: to all clusters, endpoints, listeners, routes and secrets.
All belong to one workload. The time runs from the start of `mesh-node apply` until the last client has read the new endpoint.
"""

import json
import resource
import selectors
import socket
import statistics
import sys
import time

import h2.connection
import h2.events
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.service.discovery.v3 import discovery_pb2 as discovery
import harness_path  # noqa: F401
from objects import document
from xds_apps import ADS
from xds_mesh import SIDECAR, XDSMesh, becomes

CDS, EDS, LDS, RDS, SDS = (f"type.googleapis.com/envoy.{name}" for name in (
    "config.cluster.v3.Cluster", "config.endpoint.v3.ClusterLoadAssignment", "config.listener.v3.Listener",
    "config.route.v3.RouteConfiguration", "extensions.transport_sockets.tls.v3.Secret"))
CHANGES = 5


class Client:
    def __init__(self, path, is_delta):
        self.is_delta, self.names, self.buffer, self.unsent = is_delta, {}, b"", b""
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(path)
        self.http = h2.connection.H2Connection()
        self.http.initiate_connection()
        method = ADS + ("DeltaAggregatedResources" if is_delta else "StreamAggregatedResources")
        self.http.send_headers(1, [(":method", "POST"), (":scheme", "http"), (":authority", "node"), (":path", method)])
        for stream in (None, 1):
            self.http.increment_flow_control_window(1 << 30, stream)
        for kind, names in ((CDS, []), (LDS, []), (RDS, ["outbound"]), (SDS, ["default", "ROOTCA"])):
            self.ask(kind, names)
        self.flush()

    def ask(self, kind, names=(), nonce=""):
        known = self.names.setdefault(kind, names)
        request = (discovery.DeltaDiscoveryRequest(resource_names_subscribe=names) if self.is_delta
                   else discovery.DiscoveryRequest(resource_names=known))
        request.type_url, request.response_nonce = kind, nonce
        self.unsent += request.ByteSize().to_bytes(5, "big") + request.SerializeToString()

    def flush(self):
        while count := min(len(self.unsent), self.http.local_flow_control_window(1), self.http.max_outbound_frame_size):
            self.http.send_data(1, self.unsent[:count])
            self.unsent = self.unsent[count:]
        self.socket.sendall(self.http.data_to_send())

    def read(self):
        """Yields the responses that have arrived, and acknowledges them."""
        data = self.socket.recv(1 << 17) or sys.exit("the node has closed a connection")
        self.buffer += b"".join(event.data for event in self.http.receive_data(data) if isinstance(event, h2.events.DataReceived))
        while len(self.buffer) >= (end := 5 + int.from_bytes(self.buffer[:5], "big")):
            response = (discovery.DeltaDiscoveryResponse if self.is_delta else discovery.DiscoveryResponse).FromString(self.buffer[5:end])
            self.buffer = self.buffer[end:]
            if response.type_url == CDS and EDS not in self.names:
                clusters = [Cluster.FromString((one.resource if self.is_delta else one).value) for one in response.resources]
                self.ask(EDS, [cluster.name for cluster in clusters if cluster.type == Cluster.EDS])
            self.ask(response.type_url, nonce=response.nonce)
            yield response
        self.flush()


def run_clients(path, count, variant):
    """Writes a line whenever all clients have got endpoints once more."""
    selector = selectors.DefaultSelector()
    for _ in range(int(count)):
        client = Client(path, variant == "delta")
        selector.register(client.socket, selectors.EVENT_READ, client)
    served, size = set(), 0
    while True:
        for key, _ in selector.select():
            for response in key.data.read():
                size += response.ByteSize()
                if response.type_url == EDS:
                    served.add(key.fd)
        if len(served) == int(count):
            with open("rounds", "a") as out:
                out.write(json.dumps([time.monotonic(), size // len(served)]) + "\n")
            served, size = set(), 0


def service(number, port):
    endpoints = [{"address": f"127.1.{number % 250}.{host}", "ports": {"http": port if host == 1 else 80}} for host in range(1, 11)]
    return document("ServiceEntry", f"s{number}", {"hosts": [f"s{number}.example"], "resolution": "STATIC", "endpoints": endpoints,
                                                   "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}]})


def measure(program, clients, services, variant):
    def rounds():
        with open(f"{mesh.directory}/rounds") as lines:
            return [json.loads(line) for line in lines]

    with XDSMesh(program, nodes=1) as mesh:
        mesh.start()
        mesh.apply(*[service(number, 80) for number in range(int(services))])
        before = mesh.resident_bytes("n1")
        mesh.workload("clients", "n1", *SIDECAR, command=lambda *_: [sys.executable, __file__, "clients", mesh.socket, clients, variant])
        becomes(lambda: len(rounds()), 1, "all clients have endpoints", 300)
        times = []
        for change in range(CHANGES):
            becomes(mesh.unsynced, [], seconds=120)
            began = time.monotonic()
            mesh.apply(service(0, 81 + change))
            becomes(lambda: len(rounds()), change + 2, "all clients have the change", 120)
            times.append(rounds()[-1][0] - began)
        with open(f"/proc/{mesh.processes['n1'].pid}/status") as status:
            peak = next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) * 1024
        print(f"{variant}: {clients} clients, {services} services of 10 endpoints: median {statistics.median(times):.2f} s, "
              f"slowest {max(times):.2f} s, {rounds()[-1][1]} bytes a client; node {before / 1e6:.0f} MB without clients, "
              f"{mesh.resident_bytes('n1') / 1e6:.0f} MB with them, peak {peak / 1e6:.0f} MB", flush=True)


def main(program, clients="1000", services="100"):
    for variant in ("delta", "SotW"):
        measure(program, clients, services, variant)


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    if sys.argv[1] == "clients":
        run_clients(*sys.argv[2:])
    else:
        main(*sys.argv[1:])
