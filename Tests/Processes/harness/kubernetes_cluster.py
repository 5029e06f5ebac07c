"""Three nodes with Bookinfo, and clients of their Kubernetes API."""

import itertools
import os

from kubernetes_tools import API, Program, fetch
from mesh import Mesh, eventually

WORKLOADS = [("productpage", "v1", "n1"), ("details", "v1", "n1"), ("ratings", "v1", "n2"),
             ("reviews", "v1", "n1"), ("reviews", "v2", "n2"), ("reviews", "v3", "n3")]
PAGES = {"text-black-500": "v2", "flex gap-x-1 text-red-500": "v3", "Ratings service is currently unavailable": "no ratings",
         "Error fetching product reviews": "no reviews", "Book Reviews": "v1"}


class Cluster(Mesh):
    def __init__(self, program):
        super().__init__(program, nodes=3, start_options=["--threads", "1"])
        self.numbers = itertools.count()
        self.gateway = f"{self.addresses['n1']}:8080"

    def kubeconfig(self, *options, node="n1"):
        path = f"{self.directory}/{next(self.numbers)}.kubeconfig"
        self.command("cluster", "kubeconfig", "--file", path, *options, node=node)
        return path

    def api(self, *options, node="n1"):
        return API(self.kubeconfig("--embed", *options, node=node))

    def kubectl(self, *options):
        return Program("kubectl-1.37", self.kubeconfig("--embed", *options))

    def start_bookinfo(self):
        for port, (name, version, node) in enumerate(WORKLOADS, 9081):
            command = [f"{os.path.dirname(self.program)}/BookinfoDemo", name, "--version", version, "--port", str(port), "--address", self.addresses[node]]
            self.run(name, port, command, node=node, options=["--version", version, "--service-port", "9080"])
        api = self.api()
        eventually(lambda: sum(item["status"]["readyReplicas"] for item in api("GET", "/apis/apps/v1/namespaces/default/deployments")["items"]) == len(WORKLOADS), "Bookinfo runs", 90)

    def history(self):
        return self.json("history")

    def page(self, headers=None):
        body = fetch(self.gateway, "/productpage", headers)[1]
        return next((name for mark, name in PAGES.items() if mark in body), None)

    def shows(self, *expected, headers=None):
        eventually(lambda: {self.page(headers) for _ in range(8)} == set(expected), f"the page shows {expected}", 60)
