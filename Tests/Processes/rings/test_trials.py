"""`apply --trial` under traffic."""

import signal

import pytest
from trial_scene import ALLOW_ALL, DENY_ALL, LOST_ROUTE, PORT, SERVICE, Scene, eventually, outcome, policy, side_by_side  # noqa: F401

pytestmark = [pytest.mark.clock, pytest.mark.long]
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: key}\nstringData: {a: b}\n"
TRUST = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: istio, namespace: istio-system}\ndata: {mesh: 'trustDomainAliases: [old]'}\n"
GATEWAY = """
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: entrance}
spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 8090, name: http, protocol: HTTP}, hosts: ["*"]}]}
"""
CANARY = """
apiVersion: flagger.app/v1beta1
kind: Canary
metadata: {name: web}
spec:
  provider: mesh-node
  targetRef: {apiVersion: v1, kind: Service, name: web}
  service: {port: 9001}
  analysis: {interval: 1m, stepWeight: 10, maxWeight: 50}
"""


def a_policy_that_denies_all_is_dropped(program, _):
    with Scene(program) as scene:
        scene.start_with_traffic()
        apply = scene.try_out(DENY_ALL, "--trial", "2m", "--trial-nodes", "n2")
        scene.await_serving("n2")
        question = ("explain", "--from", "web", f"http://web:{PORT}/")
        assert "n2 answers with that change" in scene.command(*question, node="n2")
        assert "n3 answers without that change" in eventually(lambda: (text := scene.command(*question, node="n3")).count("trial") and text, "n3 knows")
        assert "this node serves that change" in scene.command("status", node="n2")
        assert "is still running" in outcome(scene.try_out(ALLOW_ALL, "--trial", "2m", node="n3"), 1)["told"]
        scene.apply(policy("[{}]"), options=["--wait", "-n", "shop"])
        revision = scene.json("status")["revision"]

        trial = outcome(apply, 1)
        assert (trial["phase"], trial["judgedSeconds"]) == ("dropped", 40) and "default/web → default/web" in trial["reason"], trial
        scene.await_serving("n2", False)
        assert [scene.metric("mesh_refusals_total", node, reason="denied") > 0 for node in scene.addresses] == [False, True, False]
        assert "denied" not in scene.command(*question, node="n2").lower()
        assert scene.json("status")["revision"] == revision and "dropped" in scene.command("history")
        assert scene.metric("mesh_trials_total", "n1", outcome="dropped") == 1
        eventually(lambda: scene.audited() == ["begin", "drop"], "the audit logs have the trial")


def a_lost_route_is_dropped_and_bad_requests_are_refused(program, _):
    with Scene(program, nodes=2) as scene:
        scene.start_with_traffic()
        for text, options, words in [
            (SECRET, ["--trial", "2m"], "cannot be tried"), (TRUST, ["--trial", "2m"], "trustDomainAliases"),
            (DENY_ALL, ["--trial", "10s"], "from 40s"), (DENY_ALL, ["--trial", "2m", "--trial-nodes", "n7"], "n7 is no member"),
            (policy("7"), ["--trial", "2m"], "nothing was changed"),
        ]:
            assert words in outcome(scene.try_out(text, *options), 1)["told"]
        assert "would be tried on n" in scene.apply(DENY_ALL, options=["--trial", "2m", "--dry-run"])
        assert scene.json("trial", "list") == []

        trial = outcome(scene.try_out(LOST_ROUTE, "--trial", "2m"), 1)
        assert len(trial["nodes"]) == 1 and "default/web before any destination" in trial["reason"], trial


def a_harmless_change_is_promoted_by_a_successor(program, _):
    with Scene(program) as scene:
        scene.start_with_traffic()
        leader = scene.leader()
        tried, asked = (node for node in scene.addresses if node != leader)
        apply = scene.try_out(ALLOW_ALL, "--trial", "40s", "--trial-nodes", tried, "--wait", node=asked)
        eventually(lambda: [trial for trial in scene.json("trial", "list", node=asked) if trial["judgedSeconds"]], "a step is judged", 60)
        scene.kill(leader)

        trial = outcome(apply, 0)
        assert (trial["phase"], trial["lagging"]) == ("promoted", []), trial
        last = scene.json("history", node=tried)[0]
        assert last["revision"] == trial["revision"] and last["author"].endswith(f"node {asked}, trial 1")
        assert "unchanged" in scene.apply(ALLOW_ALL, options=[], node=tried)
        assert "nothing to try" in scene.apply(ALLOW_ALL, options=["--trial", "2m"], node=tried)


def an_abort_a_change_and_a_restart_end_a_trial(program, _):
    with Scene(program) as scene:
        scene.start_with_traffic()
        options = ("--trial", "10m", "--trial-nodes", "n3")
        apply = scene.try_out(ALLOW_ALL, *options)
        scene.await_serving("n3")
        apply.send_signal(signal.SIGINT)
        apply.wait()
        assert scene.json("trial", "status", node="n3")["phase"] == "running"
        assert scene.json("trial", "abort", node="n2")["phase"] == "aborted"
        scene.await_serving("n3", False)

        apply = scene.try_out(ALLOW_ALL, *options)
        scene.await_serving("n3")
        scene.apply(policy("[{}, {}]"))
        assert scene.metric("mesh_trial_served", "n3") == 0
        assert outcome(apply, 1)["reason"] == "AuthorizationPolicy default/web was changed meanwhile"

        apply = scene.try_out(ALLOW_ALL, *options)
        scene.await_serving("n3")
        scene.kill("n3")
        scene.restart("n3")
        assert scene.metric("mesh_trial_served", "n3") == 0
        assert "the trial node n3" in outcome(apply, 1)["reason"]


def a_closed_port_and_the_selector_of_a_canary_are_refused(program, _):
    with Scene(program, nodes=1) as scene:
        scene.start()
        scene.apply(GATEWAY + "---" + CANARY)
        for text, words in [(GATEWAY.replace("8090", "31380"), "closes port 8090"),
                            (SERVICE.replace("{app: web}", "{app: web, version: v2}"), "mesh-node rollout status web")]:
            assert words in outcome(scene.try_out(text, "--trial", "40s"), 1)["told"]


CASES = [a_policy_that_denies_all_is_dropped, a_lost_route_is_dropped_and_bad_requests_are_refused, a_harmless_change_is_promoted_by_a_successor,
         an_abort_a_change_and_a_restart_end_a_trial, a_closed_port_and_the_selector_of_a_canary_are_refused]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.__name__)
def test_trial(case, side_by_side):  # noqa: F811
    side_by_side[case].result()
