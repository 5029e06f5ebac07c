"""Rolled-back, cloned, wiped and cut-off nodes, faulty disks and recoveries: the cluster stays one, and says what it knows.

Each case has a mesh and a network of its own, and several wait at once.
"""

import concurrent.futures
import contextlib
import json
import pathlib
import re
import resource
import shutil
import subprocess
import time

import namespaces
import needs
import pytest
from fault_lab import FaultLab, route
from faults import AT_GATEWAY, dropping
from machines import Machines
from mesh import eventually
from objects import GATEWAY, GATEWAY_PORT, document

pytestmark = pytest.mark.clock
AT_ONCE = 4
DENY = document("AuthorizationPolicy", "closed", {"selector": AT_GATEWAY, "action": "DENY", "rules": [{}]}, "istio-system", "security.istio.io/v1")
CASES = {}


class Lab(FaultLab):
    """Every node has a gateway, which answers 200 by itself, or 403 under DENY."""

    def __init__(self, program, nodes):
        super().__init__(program, nodes)
        self.machines = Machines(self)
        self.configure(nodes=[{"name": name, "address": address, "gateway": True} for name, address in self.addresses.items()], accessLog="off", voters=3)
        self.prefixes = {node: self.machines.with_faulty_disk(node) for node in self.addresses}

    def open(self):
        self.start()
        self.apply(GATEWAY, route({"directResponse": {"status": 200}}))
        self.await_pages(200)

    def until(self, condition, what):
        def look():
            with contextlib.suppress(RuntimeError, OSError, ValueError, StopIteration):
                if found := condition():
                    return found
            time.sleep(0.5)

        try:
            return eventually(look, what, 120)
        except TimeoutError as error:
            tops = "".join(f"\n{node}: {self.command('top', '--once', node=node, check=False)}" for node in self.addresses)
            raise AssertionError(f"{error}{tops}\n{self.logs()}") from None

    def member(self, name, node="n1"):
        return next(member for member in self.json("members", node=node) if member["name"] == name)

    def places(self):
        """The leader, and then the other voters."""
        leader = self.until(lambda: self.json("status")["consensus"].get("leader"), "there is a leader")
        return [leader, *(node for node in ("n1", "n2", "n3") if node != leader)]

    def put(self, name, node, *objects):
        objects = objects or [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}]
        self.until(lambda: self.apply(*objects, node=node, options=()), f"{node} takes {name}")

    def names(self, node):
        return self.command("get", "namespaces", node=node)

    def readiness(self, node):
        return self.get((self.addresses.get(node, node), 15021), "/healthz/ready")

    def await_pages(self, status, *nodes):
        for node in nodes or self.addresses:
            self.until(lambda node=node: self.get((self.addresses[node], GATEWAY_PORT), "/") == status and self.readiness(node) == 200,
                       f"{node} is ready and answers {status}")

    def await_top(self, pattern, *nodes):
        for node in nodes:
            found = self.until(lambda node=node: re.search(pattern, self.command("top", "--once", node=node)), f"top on {node} says: {pattern}")
        return found

    def await_silence(self, node="n1"):
        self.until(lambda: {problem["code"] for problem in self.json("top", node=node)["problems"]} <= {"calls_refused"}, "top is silent")

    def cut(self, node, *others):
        pairs = ", ".join(f"{self.addresses[a]} . {self.addresses[b]}" for other in others for a, b in ((node, other), (other, node)))
        return dropping(f"ip saddr . ip daddr {{ {pairs} }}")


def case(nodes=3, is_open=True):
    def add(steps):
        CASES[steps.__name__] = (steps, nodes, is_open)

    return add


@case(nodes=4)
def a_voter_with_a_failed_disk_follows_and_loses_its_vote(lab):
    leader, broken, _ = lab.places()
    lab.machines.set_disk("fail", broken)
    lab.await_top(f"error: On node {broken}, the disk of this node has failed", leader)
    lab.put("the policy", leader, DENY)
    lab.await_pages(403)
    lab.until(lambda: lab.member("n4")["consensus"] != "-" == lab.member(broken)["consensus"], "n4 has its vote")


@case()
def a_copy_never_gets_the_place_of_the_original(lab):
    copy = lab.machines.clone("n3")
    lab.machines.start_clone("n3")
    lab.await_top(f"error: n3 runs twice.*{lab.addresses['n3']}, .*{copy}", "n1", "n3")
    mark = lab.machines.root / "clone/.mesh/n3/copy"
    lab.until(mark.exists, "the copy knows what it is")
    with lab.cut("n3", "n1", "n2"):
        lab.until(lambda: lab.member("n3")["state"] == "dead", "the original seems dead")
        lab.kill("clone")
        lab.machines.start_clone("n3")
        lab.until(lambda: "this host has a copy of n3" in lab.log("n1", 1000) and lab.readiness(copy) == 503, "the copy has dialled again")
        assert lab.member("n3")["address"] == lab.addresses["n3"]
    lab.put("the policy", "n1", DENY)
    lab.await_pages(403)
    lab.kill("n3", "clone")
    recovery = [lab.program, "cluster", "recover-quorum", "--yes", "--config", lab.machines.root / "clone/cluster.json", "--node", "n3"]
    assert "has shut n3 out" in subprocess.run(recovery, capture_output=True, text=True).stderr
    mark.unlink()
    lab.machines.start_clone("n3")
    lab.addresses["n3"] = copy
    lab.await_pages(403)


@case()
def an_original_that_was_cut_off_gets_its_place_back(lab):
    copy = lab.machines.clone("n3")
    with lab.cut("n3", "n1", "n2"):
        lab.until(lambda: lab.member("n3")["state"] == "dead", "the original seems dead")
        lab.machines.start_clone("n3")
        lab.until(lambda: lab.member("n3")["address"] == copy, "the copy is taken for a node that has moved")
        lab.put("the policy", "n1", DENY)
    lab.await_pages(403)
    lab.await_top(f"error: n3 runs twice.*{lab.addresses['n3']}, .*{copy}", "n1")
    lab.until(lambda: lab.readiness(copy) == 503 and lab.member("n3")["address"] == lab.addresses["n3"], "the copy is out")


@case()
def former_voters_stay_out_after_a_recovery(lab):
    lab.stop("n1")
    lab.put("before", "n2")
    lab.until(lambda: "nothing to recover" in lab.command("cluster", "recover-quorum"), "the others have a leader")
    assert "nothing to recover" in lab.attempt("cluster", "recover-quorum", "--yes").stderr
    lab.kill("n2", "n3")
    assert "no answer from n2, n3" in lab.command("cluster", "recover-quorum", "--yes")
    lab.restart("n1")
    lab.put("recovered", "n1")
    with lab.cut("n1", "n2", "n3"):
        lab.start_node("n2")
        lab.restart("n3")
        lab.put("stale", "n2")
    for node in ("n2", "n3"):
        lab.await_top(f"error: {node} runs at .* was a voter before the cluster was recovered", "n1")
        lab.until(lambda node=node: lab.readiness(node) == 503, f"{node} is not ready")
    lab.until((lab.machines.data("n2") / "former-voter").exists, "n2 has marked itself")
    lab.kill("n2")
    with lab.cut("n1", "n2"):
        lab.start_node("n2")
        lab.await_top("^error: .*was a voter before", "n2")
    lab.command("cluster", "backup", "--local", "stale.backup", node="n2")
    assert "was a voter before" in lab.apply(DENY, node="n2", options=("--timeout", "10s"), check=False)
    for node in ("n2", "n3"):
        lab.stop(node)
        shutil.rmtree(lab.machines.data(node))
        lab.start_node(node, "--token", lab.json("token", "create")["token"])
    lab.await_pages(200)
    lab.await_silence()
    assert all("recovered" in lab.names(node) and "stale" not in lab.names(node) for node in lab.addresses)


@case()
def a_change_that_a_rolled_back_voter_loses_is_named_and_kept(lab):
    patched, witness, restored = lab.places()
    lab.machines.snapshot(restored)
    lab.stop(patched)
    lab.put("the policy", witness, DENY)
    lab.await_pages(403, witness, restored)
    lab.kill(restored)
    lab.stop(witness)
    lab.machines.roll_back(restored)
    lab.start_node(restored)
    lab.start_node(patched)
    lab.put("later", restored)
    lab.start_node(witness)
    lost = lab.await_top(r"error: On node (n\d), .* the cluster has lost .* from (\S+)/objects.yaml", patched)
    lab.command("apply", "-f", f"{lost[2]}/objects.yaml", "--wait")
    lab.await_pages(403)
    assert all("later" in lab.names(node) and lab.processes[node].poll() is None for node in lab.addresses)
    for folder in lab.machines.root.glob(".mesh/*/lost-history"):
        shutil.rmtree(folder)
    lab.await_silence()


@case(nodes=5)
def a_recovery_takes_the_newest_state_that_it_can_reach(lab):
    lab.stop("n3")
    lab.put("the policy", "n1", DENY)
    lab.await_pages(403, "n4", "n5")
    with lab.cut("n4", "n1", "n2", "n5"):
        lab.put("unseen", "n1")
        lab.until(lambda: "unseen" in lab.names("n5"), "n5 is ahead of n4")
        lab.kill("n1", "n2")
        lab.stop("n5")
    assert "n4 runs, and has revision" in lab.until(lambda: lab.command("cluster", "recover-quorum", "--yes", node="n3"), "n3 recovers")
    lab.restart("n3")
    lab.put("recovered", "n4")
    lab.start_node("n5")
    lab.await_top("error: On node n5, .* the cluster has lost revision .*unseen", "n3")
    lab.await_pages(403, "n3", "n4", "n5")
    assert not (lab.machines.data("n4") / "lost-history").exists()
    lab.until(lambda: lab.json("status", node="n3")["consensus"]["voters"] == ["n3", "n4", "n5"], "the survivors vote")


@case(nodes=5)
def of_two_recoveries_one_gives_way(lab):
    lab.kill("n1", "n2", "n3")
    for node in ("n4", "n5"):
        lab.stop(node)
        lab.command("cluster", "recover-quorum", "--yes", node=node)
    with lab.cut("n4", "n5"):
        for node in ("n4", "n5"):
            lab.restart(node)
            lab.put(f"at-{node}", node)
    lab.await_top("error: On node n5, .* the cluster has lost .*at-n5", "n4")
    assert "at-n4" in lab.names("n5")


@case(nodes=1)
def a_first_node_that_is_put_back_to_its_time_alone_returns_with_a_token(lab):
    lab.machines.snapshot("n1")
    files = {node: lab.machines.root / node / "cluster.json" for node in ("n2", "n3")}
    for node, file in files.items():
        file.parent.mkdir()
        lab.spawn(node, [lab.program, "start", "--config", file, "--node", node, "--address", lab.address + node[1],
                         "--token", lab.json("token", "create")["token"], *lab.start_options])
    lab.until(lambda: len(lab.json("status")["consensus"]["voters"]) == 3, "all vote")
    lab.apply(DENY)
    lab.kill("n1")
    lab.machines.roll_back("n1")
    with dropping("tcp dport 15010"):
        lab.restart("n1")
        lab.put("alone", "n1")
    lab.until(lambda: "has a later state than n1" in lab.log("n1", 1000), "n1 says what to do")
    lab.stop("n1")

    def at_n2(*words):
        return subprocess.run([lab.program, *words, "--config", files["n2"], "--node", "n2"], capture_output=True, text=True)

    lab.until(lambda: at_n2("node", "forget", "n1").returncode == 0, "n1 is forgotten")
    (folder := lab.machines.root / "again").mkdir()
    lab.spawn("n1", [lab.program, "start", "--config", folder / "cluster.json", "--node", "n1", "--address", lab.address, "--gateway",
                     "--token", at_n2("token", "create").stdout.strip(), *lab.start_options])
    lab.await_pages(403)


@case(nodes=1)
def a_wiped_first_node_with_a_token_founds_no_cluster(lab):
    token = lab.json("token", "create")["token"]
    lab.kill("n1")
    shutil.rmtree(lab.machines.data("n1"))
    assert "would begin a new cluster" in lab.attempt("start", "--token", token).stderr


@case()
def two_wiped_voters_are_no_quorum(lab):
    lab.kill("n2", "n3")
    for node in ("n2", "n3"):
        shutil.rmtree(lab.machines.data(node))
        lab.start_node(node)
    lab.await_top("^error: n2 and n3 are refused.*recover-quorum", "n1")


@case(nodes=5, is_open=False)
def a_voter_that_has_survived_stays_a_member(lab):
    lab.configure(voters=5)
    lab.open()
    lab.kill("n3", "n4", "n5")
    lab.stop("n1")
    lab.command("cluster", "recover-quorum", "--yes")
    lab.restart("n1")
    lab.put("the policy", "n2", DENY)
    lab.await_pages(403, "n1", "n2")


@case(nodes=2)
def the_second_of_two_nodes_recovers_without_a_vote(lab):
    lab.await_top("warning: n1 is the only voter.*add a third host", "n1", "n2")
    lab.kill("n1")
    lab.await_top("error: .*recover-quorum", "n2")
    assert "forget" not in lab.attempt("check", node="n2").stdout
    lab.stop("n2")
    lab.command("cluster", "recover-quorum", "--yes", node="n2")
    lab.restart("n2")
    lab.put("the policy", "n2", DENY)
    lab.await_pages(403, "n2")
    lab.await_silence("n2")
    lab.command("node", "forget", "n1", node="n2")


@case()
def slow_disks_make_a_slow_cluster(lab):
    leader, follower, _ = lab.places()
    lab.machines.set_disk("500", *lab.addresses)
    lab.kill(leader)
    lab.start_node(leader)
    lab.put("the policy", follower, DENY)
    lab.await_pages(403)
    lab.await_top(r"warning: On node.* takes \d+ ms for a sync", follower)
    lab.machines.set_disk(None, *lab.addresses)
    lab.await_silence()


@case()
def stalled_disks_are_named_in_every_view(lab):
    leader, follower, _ = lab.places()
    lab.machines.set_disk("stall", follower)
    lab.until(lambda: re.search("✗.*has not finished a write", lab.attempt("check", node=follower).stdout), "check fails there")
    lab.machines.set_disk("stall", leader)
    lab.await_top(f"^error: No quorum.*the disk of {follower} has not finished a write", *lab.addresses)
    lab.await_pages(200)
    lab.machines.set_disk(None, *lab.addresses)
    lab.put("later", follower)
    lab.await_silence()


@case()
def a_voter_whose_disk_hangs_enforces_a_policy_that_follows_large_changes(lab):
    leader, follower, _ = lab.places()
    lab.machines.set_disk("stall", follower)
    for number in range(10):
        large = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"large-{number}"}, "data": {"text": "x" * 200_000}}
        lab.put("a large change", leader, large)
    lab.put("the policy", leader, DENY)
    lab.await_pages(403, follower)
    lab.machines.set_disk(None, follower)
    lab.await_silence()


@case()
def full_disks_leave_the_nodes_ready(lab):
    def limit(size):
        for process in lab.processes.values():
            resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

    limit(1)
    lab.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "full"}}, options=("--timeout", "3s"), check=False)
    lab.await_top("error: .*is full", "n1")
    lab.await_pages(200)
    limit(resource.RLIM_INFINITY)
    lab.put("later", "n1")


@case()
def lost_large_packets_are_named(lab):
    leader, _, far = lab.places()
    with dropping(f"ip daddr {lab.addresses[far]} meta length > 1400"):
        lab.put("much", leader, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "much"}, "data": {"a": "a" * 4000}}, DENY)
        lab.await_top(f"error: {far} (runs, but cannot reach the leader|serves revision)", leader)
        assert "large packets to it are lost" in lab.attempt("check", node=leader).stdout
    lab.await_pages(403)
    assert "large packets" not in lab.attempt("check", node=leader).stdout


@case()
def the_leadership_moves_to_the_node_that_reaches_all(lab):
    leader, middle, far = lab.places()
    with lab.cut(leader, far):
        lab.until(lambda: lab.json("status", node=far)["consensus"].get("leader") == middle, "the third node leads")
        lab.put("the policy", far, DENY)
        lab.await_pages(403)


@case(nodes=4)
def a_clock_that_was_ahead_shuts_nobody_out(lab):
    lab.machines.snapshot("n4")
    lab.stop("n4")
    lab.prefixes["n4"] = lab.shifted("n4", 7200)
    lab.start_node("n4")
    lab.until(lambda: lab.member("n4")["incarnation"] > (time.time() + 3600) * 1000, "n4 is back")
    lab.kill("n4")
    lab.machines.roll_back("n4")
    lab.shift("n4", 0)
    lab.start_node("n4")
    lab.put("the policy", "n1", DENY)
    lab.await_pages(403)
    lab.await_silence()


@case()
def a_clock_that_is_years_off_is_named_on_both_sides(lab):
    lab.stop("n3")
    lab.prefixes["n3"] = lab.shifted("n3", 2 * 365 * 86400)
    lab.start_node("n3")
    lab.await_top("^error: .*the clocks of the two nodes differ", "n1", "n3")
    lab.shift("n3", 0)
    lab.await_silence()


@case(is_open=False)
def a_founder_with_another_secret_is_named(lab):
    lab.command("cluster", "init")
    other = pathlib.Path(lab.directory, "other.json")
    other.write_text(json.dumps({**json.loads(pathlib.Path(lab.cluster_file).read_text()), "joinSecretFile": "other-secret"}))
    subprocess.run([lab.program, "cluster", "init", "--config", other], check=True, capture_output=True)
    lab.spawn("n2", [lab.program, "start", "--config", other, "--node", "n2"])
    lab.start_node("n1")
    lab.start_node("n3")
    lab.await_top("^error: The cluster has not begun: n2 runs at .* join secret", "n1")
    assert re.search("^n2 .* refused", lab.command("members"), re.MULTILINE)


def run(program, steps, nodes, is_open):
    with namespaces.own_host(), Lab(program, nodes) as lab:
        if is_open:
            lab.open()
        steps(lab)


@pytest.fixture(scope="module")
def runs(request, mesh_node):
    needs.skip_if(namespaces.bridge_obstacle())
    needs.programs("nft")
    chosen = [item.callspec.params["name"] for item in request.session.items if item.module is request.module]
    pool = concurrent.futures.ThreadPoolExecutor(AT_ONCE)
    yield {name: pool.submit(run, mesh_node, *CASES[name]) for name in chosen}
    pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize("name", CASES)
def test_case(runs, name):
    runs[name].result()
