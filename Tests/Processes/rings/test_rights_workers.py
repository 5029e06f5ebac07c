"""Worker nodes join, stay out of consensus, outlive the control nodes, and keep their class."""

import contextlib
import json
import os
import pathlib
import sys

import pytest
from mesh import Mesh, eventually

pytestmark = pytest.mark.step


class WorkerMesh(Mesh):
    """One listed control node; the others join by tokens, each in a folder of its own."""

    def __init__(self, program):
        super().__init__(program, nodes=1, gateways=(), start_options=["--threads", "1"])
        self.network = self.addresses["n1"].rsplit(".", 1)[0]
        self.folders = {"n1": self.directory}

    def command_line(self, node, *words):
        return [self.program, words[0], "--config", f"{self.folders[node]}/cluster.json", "--node", node, *words[1:]]

    def do(self, node, *words):
        done = self.attempt(*words, node=node)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def get(self, node, *words):
        done = self.attempt(*words, "-o", "json", node=node)
        return json.loads(done.stdout) if done.stdout else None

    def token(self, *options, node="n1"):
        return self.get(node, "token", "create", *options)["token"]

    def begin(self, node, token):
        """Starts a host with an empty disk."""
        number = len(os.listdir(self.directory)) + 10
        self.folders[node], self.addresses[node] = f"{self.directory}/host-{number}", f"{self.network}.{number}"
        os.mkdir(self.folders[node])
        self.start_node(node, "--token", token, "--address", self.addresses[node])

    def follows(self, node, leader):
        def is_following():
            status = self.get(node, "status")
            return status and status["ready"] and status["trustBundleVersion"] and status["consensus"].get("leader") == leader

        eventually(is_following, f"{node} follows {leader}", 60)

    def refuses(self, node, token, words):
        self.begin(node, token)
        eventually(lambda: words in self.log(node, 50), f"{node} is told: {words}")
        eventually(lambda: words in " ".join(self.get(node, "status")["notes"]), f"the status of {node} says: {words}")
        self.stop(node)

    def files(self, node):
        for path in pathlib.Path(self.folders[node]).rglob("*"):
            with contextlib.suppress(OSError):
                yield path.name, path.read_bytes()

    def has_audited(self, node, *parts):
        logs = pathlib.Path(self.folders[node]).rglob(f"{node}/mesh-audit.log")
        return any(all(part in line for part in parts) for log in logs for line in log.read_text().splitlines())

    def call(self):
        """From a workload of w2 to one of w1."""
        script = "import urllib.request; print(urllib.request.urlopen('http://files.shop:9000/', timeout=60).status)"
        return "200" in self.attempt("run", "-n", "shop", "--service", "client", "--", sys.executable, "-c", script, node="w2").stdout


@pytest.fixture(scope="module")
def site(mesh_node):
    with WorkerMesh(mesh_node) as site:
        site.write_config("strict.yaml", json.dumps({
            "apiVersion": "security.istio.io/v1", "kind": "PeerAuthentication",
            "metadata": {"name": "default", "namespace": "istio-system"}, "spec": {"mtls": {"mode": "STRICT"}}}))
        site.start()
        yield site


def test_a_worker_token_leaves_the_other_tokens_valid(site):
    earlier = site.get("n1", "token", "create")
    made = site.attempt("token", "create", "--worker", "--allow", "shop", "--uses", "2", "-o", "json")
    assert "revoked" not in made.stderr
    site.do("n1", "token", "revoke", earlier["id"])
    assert [(token["nodeClass"], token["allow"]) for token in site.get("n1", "token", "list")] == [("worker", ["shop"])]
    site.worker_token = json.loads(made.stdout)["token"]


def test_workers_are_ready_without_a_vote_a_role_or_a_secret(site):
    for node in ("w1", "w2"):
        site.begin(node, site.worker_token)
    for node in ("w1", "w2"):
        site.follows(node, "n1")
    eventually(lambda: [member["state"] for member in site.get("w2", "members")] == ["alive"] * 3, "w2 knows all members")
    eventually(lambda: site.get("w1", "status")["notes"] == [], "w1 has no complaint")
    shown = [(member["name"], member["nodeClass"], member.get("allow"), member["consensus"]) for member in site.get("n1", "members")]
    assert shown == [("n1", "control", None, "leader"), ("w1", "worker", ["shop"], "-"), ("w2", "worker", ["shop"], "-")]
    assert site.get("w1", "status")["consensus"]["state"] == "observer"
    assert "w1 is a worker node" in site.attempt("trial", "abort", node="w1").stderr
    assert "holds no role" in site.attempt("roles", "transfer", "discovery", "w1").stderr
    secret = pathlib.Path(site.get("n1", "status")["joinSecretFile"]).read_bytes().strip()
    assert not [name for name, content in site.files("w1") if secret in content or name == "secrets-key"]


def test_a_grant_is_replaced_on_a_control_node(site):
    site.do("n1", "node", "grant", "w1", "--allow", "shop", "--allow", "bank/ledger")
    eventually(lambda: site.get("w1", "status")["allow"] == ["shop", "bank/ledger"], "w1 has the new grant")
    assert "is not NAMESPACE" in site.attempt("node", "grant", "w1", "--allow", "a/b/c").stderr


def test_workers_keep_their_traffic_without_control_nodes_and_over_a_restart(site):
    server = [sys.executable, "-m", "http.server", "--bind", site.addresses["w1"], "9000", "--directory", f"{site.directory}/seed"]
    site.spawn("files", site.command_line("w1", "run", "-n", "shop", "--service", "files", "--port", "9000", "--", *server))
    eventually(site.call, "w2 calls w1")
    site.stop("n1")
    for words in (["token", "create"], ["node", "grant", "w1", "--allow", "bank"], ["node", "forget", "w2"], ["node", "drain", "w2"], ["cluster", "rotate-join-secret"]):
        assert "run the command on a control node" in site.attempt(*words, node="w1").stderr
    eventually(lambda: site.has_audited("w1", '"action":"make join tokens"', f'"uid":{os.getuid()}'), "w1 audits the user")
    for node in ("w1", "w2"):
        site.stop(node)
        site.start_node(node)
    eventually(site.call, "w2 calls w1 after both have restarted")
    site.start_node("n1")
    for node in ("w1", "w2"):
        site.follows(node, "n1")


def test_a_name_keeps_its_class(site):
    secret = pathlib.Path(site.get("n1", "status")["joinSecretFile"])
    before, control_token = secret.read_bytes(), site.token()
    assert "shut out" in site.do("n1", "node", "forget", "--force", "w2")
    assert secret.read_bytes() == before
    eventually(lambda: not site.get("w2", "status")["ready"], "w2 is not ready", 60)
    notes = " ".join(site.get("w2", "status")["notes"])
    assert "is no member" in notes and "token create --worker" in notes and "copy the join secret" not in notes
    assert "forget n1" not in site.attempt("check", node="w2").stdout
    site.stop("w2")
    site.refuses("w2", control_token, "never becomes a control node")
    bound = site.token("--worker", "--allow", "shop", "--node", "w2")
    site.refuses("w3", bound, "for a node of another name")
    eventually(lambda: site.has_audited("n1", '"action":"join the cluster"', '"from_node":"w3"'), "n1 audits the refused token")
    site.begin("w2", bound)
    site.follows("w2", "n1")


def test_a_worker_returns_when_no_control_node_that_it_knew_is_left(site):
    site.stop("w1")
    site.begin("n2", site.token())
    site.follows("n2", "n1")
    eventually(lambda: site.get("n2", "status").get("joinSecretFile"), "n2 has the join secret")
    site.do("n1", "node", "leave")
    site.processes["n1"].wait()
    site.follows("n2", "n2")
    site.do("n2", "node", "forget", "--force", "n1")
    site.start_node("w1")
    site.follows("w1", "n2")
    eventually(site.call, "w2 calls w1 again", 60)
    assert site.get("w1", "status")["consensus"]["voters"] == ["n2"]
