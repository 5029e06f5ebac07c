"""A cluster with workloads of xds_apps.py, and the means to call them."""

import contextlib
import glob
import http.client
import json
import os
import sys
import time
import urllib.parse

import wasmtime
from mesh import Mesh
from paths import APPS

ONE_THREAD = ["--envoy=envoy", "--envoy=--concurrency", "--envoy=1", "--envoy=--file-flush-interval-msec", "--envoy=200"]
SIDECAR = ["--xds", "envoy", *ONE_THREAD]


def request(place, target, headers=None, method="GET", body=None):
    with contextlib.closing(http.client.HTTPConnection(*place, timeout=60)) as connection:
        connection.request(method, target, body, headers or {})
        response = connection.getresponse()
        return response.status, {name.lower(): response.getheader(name) for name in response.headers}, response.read().decode()


def becomes(read, wanted, what="", seconds=30):
    """Polls until a value is the wanted one; the bound only ends a test that would never pass."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            found = read()
        except (OSError, http.client.HTTPException) as error:
            found = error
        if found == wanted:
            return
        assert time.monotonic() < deadline, f"{what}: {found}, not {wanted}"
        time.sleep(0.1)


class XDSMesh(Mesh):
    def __init__(self, program, nodes):
        super().__init__(program, nodes=nodes, start_options=["--threads", "1"], reloads=True)
        self.places = {}
        [library] = glob.glob(f"{os.path.dirname(wasmtime.__file__)}/linux-*/_libwasmtime.so")
        self.configure(wasmtimeLibrary=library)
        self.socket = f"{self.directory}/.mesh/n1.xds.sock"

    def workload(self, service, node, *options, version="v1", kind="http", command=None, address=None):
        """Starts a workload on port 9080 of its service, with a service account of the same name."""
        name, address, port = f"{service}-{version}", address or self.addresses[node], str(9100 + len(self.places))
        self.places[name] = (address, int(port))
        program = command(address, port) if command else [sys.executable, f"{APPS}/xds_apps.py", kind, address, port]
        self.spawn(name, [self.program, "run", "--config", self.cluster_file, "--node", node, "--service", service, "--version", version,
                          "--service-account", service, "--port", port, "--service-port", "9080", "--protocol", kind.split("-")[0],
                          *options, *(["--", *program] if program else [])])

    def await_workloads(self, but=()):
        def missing(node):
            services = self.json("services", node=node)
            return set(self.places) - set(but) - {e["workload"] for s in services for e in s["endpoints"] if e["health"] == "healthy"}

        for node in self.addresses:
            becomes(lambda: missing(node), set(), f"workloads that {node} lacks", 120)

    def do(self, service, action, **arguments):
        body = json.dumps({"action": action, **arguments})
        return json.loads(request(self.places[f"{service}-v1"], "/do", method="POST", body=body)[2])

    def proxy(self, service):
        url = urllib.parse.urlparse(self.do(service, "variable", name="http_proxy"))
        return url.hostname, url.port

    def clients(self, node="n1"):
        return self.json("status", node=node)["xdsClients"]

    def unsynced(self, node="n1"):
        return [(client["workload"], own) for client in self.clients(node) for own in client["resources"] if own["state"] != "synced"]
