"""A cluster with every kind of state, and the checks that this state is whole and works."""

import base64
import contextlib
import datetime
import hashlib
import importlib.util
import json
import os
import pathlib
import re
import subprocess
import sys

from kubernetes_tools import API, routes
from mesh import NO_PERMISSIONS, eventually
from objects import document
from paths import ROOT
from replaceable import ReplaceableMesh
from steady_load import APPLICATION, answers

NODES = ("n1", "n2", "n3")
WORKER = "w1"
HOST = "shop.test"
LOGIN = "ann:secret"
NODE_SECONDS = 7200
# `KindTraitsTests` keeps these complete.
SAMPLES = [{"apiVersion": sample["apiVersions"][0], **sample["object"]} for sample in json.loads((ROOT / "Tests/Support/Kinds/samples.json").read_text())]


def objects(mesh, node):
    """All but the route of the load, which the tests change. Each node works out a status for itself."""
    return [item | {"status": None} for item in mesh.json("cluster", "export", node=node)["items"] if item["metadata"]["name"] != "entrance"]


class FullMesh(ReplaceableMesh):
    """Three gateways with front and back, a worker with an exposed service, and a release of `store` that stays at its first weight."""

    def __init__(self, program):
        # A WasmPlugin is refused where no Wasmtime is installed. It comes with `needs.xds_packages`.
        [library] = pathlib.Path(importlib.util.find_spec("wasmtime").origin).parent.glob("linux-*/_libwasmtime.so")
        super().__init__(program, nodes=len(NODES), gateways=NODES, accessLog="off", wasmtimeLibrary=str(library),
                         certificates={"nodeSeconds": NODE_SECONDS}, **NO_PERMISSIONS)
        self.network = self.address.rpartition(".")[0]
        self.guests = 0
        self.token = self.stored = None

    @contextlib.contextmanager
    def commands_of(self, program):
        own, self.program = self.program, program
        try:
            yield
        finally:
            self.program = own

    def folder_of(self, node):
        return self.directory if node in NODES else f"{self.directory}/{node}"

    def command_line(self, node, *arguments):
        return [self.program, *arguments, "--config", f"{self.folder_of(node)}/cluster.json", "--node", node]

    def pid(self, node):
        return int(pathlib.Path(self.folder_of(node), ".mesh", node, "node.lock").read_text())

    def join(self, node, program, address):
        """With the token that `fill` has made."""
        os.mkdir(self.folder_of(node))
        self.install(node, program)
        line = self.command_line(node, "start", "--token", self.token, "--address", address, "--threads", "1")
        self.spawn(node, [f"{self.directory}/mesh-node-{node}", *line[1:]])
        eventually(lambda: self.is_ready(node), f"{node} has joined", 120)

    def serve(self, service, port, node, *options):
        address = self.addresses[node]
        line = self.command_line(node, "run", "--service", service, "--port", str(port), *options)
        self.spawn(f"{service}-{node}", [*line, "--", sys.executable, APPLICATION, address, str(port)])

    def fill(self):
        self.start()
        eventually(lambda: len(self.json("status")["consensus"]["voters"]) == len(NODES), "all nodes vote", 120)
        self.command("cluster", "rotate-join-secret")
        self.command("site", "domain", "east.test")
        self.token = self.json("token", "create", "--worker", "--allow", "default", "--uses", "9", "--ttl", "1d")["token"]
        self.addresses[WORKER] = f"{self.network}.10"
        self.join(WORKER, self.program, self.addresses[WORKER])
        self.command("node", "grant", WORKER, "--allow", "default", "--allow", "granted")
        for node in NODES:
            self.run_front(node)
            self.run_back(node)
        self.serve("shop", 9003, WORKER)
        self.serve("store", 9004, "n2", "--version", "v1")
        self.serve("store", 9004, "n3", "--version", "v2")
        self.settle()
        self.apply(*SAMPLES, options=("--wait", "-n", "kinds"))
        self._expose()
        self._issue_kubeconfigs()
        self.command("rollout", "start", "store", "--from", "v1", "--to", "v2", "--interval", "1h")
        eventually(lambda: self.state("n1")["release"] == ["Progressing", 90], "the release has begun", 120)
        self.stored = self.state("n1")

    def _expose(self):
        certificate, key = self.make_certificate("shop", f"/CN={HOST}", f"subjectAltName=DNS:{HOST}")
        files = {"tls.crt": pathlib.Path(certificate).read_text(), "tls.key": pathlib.Path(key).read_text()}
        self.apply(document("Secret", "shop-test-tls") | {"type": "kubernetes.io/tls", "stringData": files})
        user, password = LOGIN.split(":")
        passwords = self.write("passwords", f"{user}:{{SHA}}{base64.b64encode(hashlib.sha1(password.encode()).digest()).decode()}\n")
        self.command("expose", "shop", HOST, "--issuer", "none", "--http-port", "8081", "--https-port", "8443", "--passwords", passwords, "--no-wait")

    def _issue_kubeconfigs(self):
        for user, options in {"team": ["-n", "team"], "revoked": ["-n", "team"], "admin": ["--embed", "--secrets"], "keyless": []}.items():
            self.command("cluster", "kubeconfig", "--record", "--user", user, "--file", f"{user}.kubeconfig", *options)
        [revoked] = (one["id"] for one in self.json("cluster", "kubeconfig", "list")["kubeconfigs"] if one["user"] == "revoked")
        self.command("cluster", "kubeconfig", "revoke", revoked)

    def settle(self):
        def sees_all(node):
            healthy = [one["service"] for one in self.json("workload", "list", node=node) if one.get("service") and one["health"] == "healthy"]
            return sorted(name for name in healthy if name in expected) == expected

        expected = sorted(["front", "back"] * len(NODES) + ["shop", "store", "store"])
        eventually(lambda: all(self.is_ready(node) and sees_all(node) for node in NODES) and self.is_ready(WORKER), "all workloads are healthy", 120)
        eventually(lambda: all(answers(self.addresses[node]) for node in NODES), "all gateways answer", 60)

    def state(self, node):
        """Lists of what the commands show, without that which a check or the time changes."""
        def fields(items, *names):
            return sorted([item.get(name) for name in names] for item in items)

        kubeconfigs = self.json("cluster", "kubeconfig", "list", node=node)
        [release] = self.json("rollout", "status", node=node)
        return {
            "objects": objects(self, node),
            "tokens": fields(self.json("token", "list", node=node), "id", "state"),
            "kubeconfigs": fields(kubeconfigs["kubeconfigs"], "id", "user", "state", "namespaces"),
            "teams": kubeconfigs["teamNamespaces"],
            "members": fields((one for one in self.json("members", node=node) if one["name"] in self.addresses), "name", "nodeClass", "allow"),
            "domain": [self.json("site", "list", node=node)["trustDomain"]],
            "release": [release["phase"], release["primary"]["weight"]],
        }

    def check(self, node):
        state = self.state(node)
        for name, stored in self.stored.items():
            assert state[name] == stored, f"{name}: lost {[one for one in stored if one not in state[name]]}, new {[one for one in state[name] if one not in stored]}"
        self.check_exposed_host()
        self.check_kubeconfigs()

    def api(self, user):
        return API(f"{self.directory}/{user}.kubeconfig")

    def check_exposed_host(self):
        def status(node, *options):
            call = ["curl", "-so", "/dev/null", "-w", "%{http_code}", "--noproxy", "*", "--cacert", f"{self.directory}/shop.crt", "--data", "a",
                    "--resolve", f"{HOST}:8443:{self.addresses[node]}", *options, f"https://{HOST}:8443/"]
            return subprocess.run(call, capture_output=True, text=True).stdout

        for node in NODES:
            assert (status(node), status(node, "--user", "ann:wrong"), status(node, "--user", LOGIN)) == ("401", "401", "200"), node

    def check_kubeconfigs(self):
        self.api("team")("GET", routes("team"))
        self.api("team")("DELETE", f"{routes('default')}/entrance", status=403)
        self.api("revoked")("GET", routes("team"), status=401)
        secret = self.api("admin")("GET", "/api/v1/namespaces/kinds/secrets/sample")
        assert base64.b64decode(secret["data"][".htpasswd"]).startswith(b"ann:")
        # The file calls the program that wrote it, at whose path an upgrade puts another.
        arguments = json.loads(re.search(r"args: (.*)", pathlib.Path(self.directory, "keyless.kubeconfig").read_text())[1])
        assert "PRIVATE KEY" in json.loads(subprocess.check_output([self.program, *arguments]))["status"]["clientKeyData"]

    def check_token(self, program):
        """The new node's own file has no settings, so the lifetime of its certificate is the one that the cluster has stored."""
        self.guests += 1
        node = f"guest{self.guests}"
        self.join(node, program, f"{self.network}.{20 + self.guests}")
        [certificate] = (one for one in self.json("status", node=node)["certificates"] if one["kind"] == "node")
        begin, end = (datetime.datetime.strptime(certificate[key], "%Y-%m-%dT%H:%M:%SZ") for key in ("notBefore", "notAfter"))
        assert NODE_SECONDS <= (end - begin).total_seconds() < 2 * NODE_SECONDS
        self.stop(node)
        eventually(lambda: self.attempt("node", "forget", node).returncode == 0, f"{node} is forgotten", 60)
