"""Canaries on three nodes. The releases begin together, and each case looks at one of them."""

import base64
import json
import os
import pathlib
import re

import needs
import pytest

needs.xds_packages()

from browser import Browser, find
from kubernetes_tools import Program
from mesh import eventually
from objects import document
from release_mesh import ReleaseMesh, canary, service
from xds_mesh import SIDECAR

pytestmark = pytest.mark.long
QUICK = ["--to", "v2", "--interval", "10s", "--step-weight", "30", "--max-weight", "50", "--success-rate", "90"]
CALLED = ["failing", "good", "slow", "rpc", "stream", "envoy", "denied", "hanging", "manual"]
UNCALLED = ["routed", "narrowed", "undone", "wide", "lonely", "few"]


@pytest.fixture(scope="module")
def mesh(mesh_node):
    with ReleaseMesh(mesh_node, nodes=3) as mesh:
        mesh.start()
        kinds = {"rpc": "grpc", "stream": "tcp"}
        manners = {"failing": "failing", "rpc": "failing", "envoy": "failing", "slow": "slow", "hanging": "hanging"}
        for name in CALLED + UNCALLED:
            mesh.versions(name, manners.get(name, "good"), kinds.get(name, "http"))
        mesh.await_workloads()
        # The Service of `stream` is implied by its workloads.
        mesh.apply(*[service(name, "v1", kinds.get(name, "http")) for name in CALLED if name != "stream"])
        mesh.apply(document("AuthorizationPolicy", "denied", {"selector": {"matchLabels": {"app": "denied", "version": "v2"}}}))
        mesh.call("denied", node="n3")
        for name in ("failing", "rpc", "stream", "hanging", "manual"):
            mesh.call(name, kind=kinds.get(name, "http"))
        mesh.call("envoy", *SIDECAR)
        mesh.call("slow", *(["--capture", "private"] if os.geteuid() == 0 else []))
        mesh.call_by_gateway("good")
        for name in CALLED:
            eventually(lambda name=name: "v1" in mesh.answers(name), f"{name} answers", 120)
        mesh.before = {name: mesh.answers(name) for name in CALLED}
        mesh.apply(canary("failing", stepWeight=30), service("failing", "v2"))
        for name in ("good", "rpc", "stream", "envoy", "denied", "hanging"):
            mesh.command("rollout", "start", name, *QUICK)
        mesh.command("rollout", "start", "slow", "--to", "v2", "--step-weight", "30", "--max-duration", "1s")
        yield mesh


@pytest.fixture
def ended_releases(mesh):
    """`rollback` also undoes a release that happens to end after the revision it returns to. So those that run by themselves end first."""
    for name in CALLED:
        if name != "manual":
            mesh.attempt("rollout", "status", name, "--wait")
            assert not mesh.release(name)["isUnderWay"]


def selected(mesh, name):
    return mesh.json("get", "service", name)["spec"]["selector"]["version"]


def refusal(mesh, *arguments):
    done = mesh.attempt(*arguments)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stderr


@pytest.mark.parametrize(("change", "words"), [
    ({"webhooks": [{"name": "gate", "url": "http://gate.test/"}]}, "no webhook is called"),
    ({"match": [{"headers": {"x-tester": {"exact": "yes"}}}]}, "share of all requests"),
    ({"metrics": [{"name": "errors", "query": "sum(errors)"}]}, "no query is run"),
])
def test_gates_are_refused(mesh, change, words):
    done = mesh.attempt("apply", "-f", "-", stdin=json.dumps(canary("manual", **change)))
    assert done.returncode == 1 and words in done.stderr, done.stderr


def test_a_service_has_one_canary_and_another_provider_is_skipped(mesh):
    second = canary("failing") | {"metadata": {"name": "second"}}
    done = mesh.attempt("apply", "-f", "-", stdin=json.dumps(second))
    assert done.returncode == 1 and "has the Canary failing already" in done.stderr, done.stderr
    second["spec"]["provider"] = "istio"
    done = mesh.attempt("apply", "-f", "-", stdin=json.dumps(second))
    assert "skipped" in done.stdout + done.stderr and "second" not in mesh.command("get", "canaries")


@pytest.mark.parametrize(("arguments", "status", "words"), [
    ("start manual", 2, "--to"), ("start manual --to v1", 1, "serves v1 already"), ("start absent --to v2", 1, "no Service default/absent"),
    ("start manual --to v/2", 1, "not a version"), ("start manual --to v2 --interval 1s", 2, "at least 10s"),
    ("abort manual", 1, "has no Canary"), ("status deployment/manual", 2, "name alone"), ("promote manual --from v2", 2, "has no option --from"),
])
def test_wrong_commands_say_what_to_do(mesh, arguments, status, words):
    done = mesh.attempt("rollout", *arguments.split())
    assert done.returncode == status and words in done.stderr, done.stderr


def test_a_version_without_workloads_gets_nothing_and_cannot_be_promoted(mesh):
    since = mesh.settles_on("manual", "v1", calls=5)
    mesh.command("rollout", "start", "manual", "--to", "v9", node="n3")
    assert "v9 has no healthy endpoint" in eventually(lambda: (text := mesh.release("manual")["message"]) != "about to begin" and text, "a reason")
    assert "no healthy endpoint" in mesh.attempt("rollout", "promote", "manual").stderr
    assert mesh.attempt("rollout", "status", "manual", "--wait", "--timeout", "1s").returncode == 4
    mesh.command("rollout", "abort", "manual", node="n2")
    assert mesh.outcome("manual", 1)["message"].startswith("aborted by")
    assert set(mesh.counted("manual", since)) == {"v1"}


def ended_from_files(mesh, name):
    """Aborts a release that a new selector has begun."""
    mesh.apply(service(name, "v1"), canary(name, stepWeight=20))
    mesh.apply(service(name, "v2"))
    eventually(lambda: "no healthy endpoint" in mesh.release(name)["message"], "the release is in the log")
    mesh.command("rollout", "abort", name)


def test_status_tells_that_the_service_still_selects_the_failed_version(mesh):
    ended_from_files(mesh, "left")
    words = "still selects v2, which gets all requests if the Canary is deleted; apply the Service with the selector {app: left, version: v1}"
    assert words in mesh.command("rollout", "status", "left")
    assert words in " ".join(mesh.command("status").split())


def test_going_back_leaves_a_release_failed_and_fails_one_under_way(mesh):
    ended_from_files(mesh, "back")
    mesh.outcome("back", 1)
    mesh.apply(service("back", "v1"))
    mesh.outcome("back", 1, node="n2")
    text = mesh.command("rollout", "status", "back", node="n2")
    assert "selects v1 again, after the release of v2 had failed" in text and "still selects" not in text
    mesh.apply(service("back", "v3"))
    eventually(lambda: "v3 has no healthy endpoint" in mesh.release("back")["message"], "the next release")
    mesh.apply(service("back", "v1"))
    assert mesh.outcome("back", 1)["message"] == "the Service selects v1 again"


def test_routes_to_a_subset_are_named_and_keep_their_endpoints(mesh):
    def route(**subset):
        return document("VirtualService", "routed", {"hosts": ["routed"], "http": [{"route": [{"destination": {"host": "routed", **subset}}]}]})

    rule = document("DestinationRule", "routed", {"host": "routed", "subsets": [{"name": "v1", "labels": {"version": "v1"}}]})
    mesh.apply(service("routed", "v1"), rule, route(subset="v1"))
    named = "VirtualService default/routed to subset v1"
    assert named in mesh.command("rollout", "start", "routed", "--to", "v2")
    assert named in mesh.command("rollout", "status", "routed")
    eventually(lambda: mesh.release("routed")["canary"]["healthyWorkloads"], "v2 is healthy")
    refused = mesh.attempt("rollout", "promote", "routed")
    assert refused.returncode == 1 and f"without endpoints: {named}" in refused.stderr, refused.stderr
    mesh.apply(route())
    assert "warning" not in mesh.command("rollout", "promote", "routed")
    assert selected(mesh, "routed") == "v2"


def test_a_wide_selector_gives_a_failed_version_no_requests(mesh):
    wide = service("wide", "v1")
    del wide["spec"]["selector"]["version"]
    mesh.apply(wide)
    mesh.command("rollout", "start", "wide", "--to", "v2")
    wait = ("rollout", "status", "wide", "--wait", "--timeout", "1s")
    assert mesh.attempt(*wait).returncode == 4
    mesh.command("rollout", "abort", "wide")
    assert [mesh.attempt(*wait, "--to", version).returncode for version in ("v2", "v3")] == [1, 4]
    assert "it begins no release" in mesh.command("apply", "--wait", "-f", "-", stdin=json.dumps(wide))
    assert mesh.release("wide")["phase"] == "Failed"
    assert "begins a release from v1 to v3" in mesh.command("apply", "-f", "-", stdin=json.dumps(service("wide", "v3")))


def test_no_step_leads_to_a_side_without_capacity(mesh):
    mesh.command("rollout", "start", "lonely", "--to", "v2")
    eventually(lambda: mesh.release("lonely")["canary"]["weight"], "v2 gets requests")
    mesh.processes["lonely-v1"].terminate()
    eventually(lambda: not mesh.release("lonely")["primary"]["healthyWorkloads"], "v1 has stopped", 60)
    assert "v1 has no healthy endpoint" in refusal(mesh, "rollout", "abort", "lonely")
    assert "v1 has no healthy endpoint" in refusal(mesh, "rollout", "start", "lonely", "--to", "v3")
    assert mesh.attempt("apply", "--strict", "-f", "-", stdin=json.dumps(service("lonely", "v3"))).returncode == 1
    mesh.command("rollout", "promote", "lonely")
    assert "v1 has no healthy endpoint" in refusal(mesh, "rollout", "undo", "lonely")
    mesh.command("rollout", "start", "few", "--to", "v2", "--min-workloads", "2")
    assert "v2 has 1 of 2 healthy workloads" in refusal(mesh, "rollout", "promote", "few")
    mesh.command("rollout", "promote", "few", "--force")


def test_kubectl_writes_a_canary_and_reads_its_status(mesh):
    needs.kubernetes_clients()
    mesh.command("cluster", "kubeconfig", "--embed", "--file", path := f"{mesh.directory}/kubeconfig")
    kubectl = Program("kubectl-1.37", path)
    kubectl("apply -f -", stdin=service("idle", "v1"))
    kubectl("apply -f -", stdin=canary("idle", stepWeight=20))
    kubectl("wait --for=condition=Promoted canary/idle")
    kubectl("apply -f -", stdin=canary("idle", stepWeight=25))
    kubectl("apply -f -", stdin=canary("idle", iterations=3), status=1, says="only releases by weight")
    kubectl("patch canary idle --type merge -p", '{"spec":{"provider":"istio"}}', status=1, says="delete the Canary first")
    kubectl("apply -f -", stdin=service("idle", "v2"))
    kubectl("wait --for=condition=Promoted=Unknown canary/idle")
    kubectl("get canaries", says="idle +Waiting")
    assert mesh.release("idle")["weights"] == [25, 50]
    kubectl("delete canary idle", says="which was not promoted")
    assert "has no Canary" in mesh.attempt("rollout", "status", "idle").stderr


def test_the_dashboard_shows_both_versions_and_ends_a_release(mesh, own_network, pytestconfig):
    # Chromium looks for a route to the outside by itself, so it runs only where there is none.
    needs.skip_if(own_network)
    if not find():
        needs.programs("chromium")

    def start():
        mesh.command("rollout", "start", "manual", "--to", "v2", "--interval", "1h", "--step-weight", "20", "--max-duration", "10s")
        page.wait("document.querySelector('.release .abort')", "a release under way")

    def shoot(name):
        if folder := pytestconfig.option.shots:
            pathlib.Path(folder, f"release-{name}.png").write_bytes(base64.b64decode(page.send("Page.captureScreenshot")["data"]))

    with Browser(find()) as page:
        page.size(1440, 900)
        page.go(mesh.json("dashboard")["url"])
        page.wait("document.querySelector('main h1')", "the session")
        page.run("location.hash = '#service?name=default/manual'")
        start()
        page.wait("[...document.querySelectorAll('.side h3')].map(e => e.textContent).join().match(/v1 Primary80.*v2 Canary20/)", "both versions")
        assert "20 % go to v2" in mesh.command("explain", "--from", "calls-manual", "http://manual:9080/")
        assert "v2 gets 20 %" in mesh.command("status")
        page.wait("document.querySelectorAll('.side')[1].querySelector('dd').textContent > 0", "the canary's requests")
        shoot("under-way")
        page.click(".release .abort")
        page.wait("document.querySelector('.release .badge').textContent == 'Failed'", "the end")
        mesh.settles_on("manual", "v1")
        start()
        page.click(".release .promote")
        page.wait("document.querySelector('.release .cancel')", "the question")
        page.click(".release .promote")
        page.wait("document.querySelector('.release .badge').textContent == 'Succeeded'", "the promotion")
        mesh.settles_on("manual", "v2", calls=10)
        mesh.outcome("failing", 1)
        page.run("location.hash = '#service?name=default/failing'")
        page.wait("document.querySelector('.release .sentence a')", "the link to a failed request")
        shoot("taken-back")
        assert page.problems == []
    assert selected(mesh, "manual") == "v2"


def test_a_failing_version_is_taken_back_and_everything_says_so(mesh):
    assert "v2" not in mesh.before["failing"]
    release = mesh.outcome("failing", 1, node="n2")
    assert re.fullmatch(r"(\d+) of \1 requests failed on v2, 0 of \d+ on v1", release["message"])
    assert "500" in mesh.command("explain", release["failedRequest"])
    mesh.settles_on("failing", "v1")
    assert "the release of default/failing: v2 rolled back" in mesh.authors()
    assert [(line["phase"], line["weight"]) for line in mesh.audited("failing")] == [("Waiting", 0), ("Progressing", 30), ("Failed", 0)]
    assert "default/failing to v2 is Failed" in mesh.command("status")
    metrics = mesh.metrics("n2")
    assert 'mesh_release_phase{namespace="default",service="failing",phase="Failed"} 1' in metrics


@pytest.mark.parametrize("name", ["good", "stream"])
def test_a_good_version_is_promoted(mesh, name):
    release = mesh.outcome(name, 0)
    assert release["phase"] == "Succeeded" and release["canary"]["requests"] >= 30
    mesh.settles_on(name, "v2", calls=10)
    assert selected(mesh, name) == "v2" and release["canary"]["failures"] == 0
    assert "failed" not in mesh.counted(name, len(mesh.before[name]))
    assert [line["weight"] for line in mesh.audited(name) if "uid" not in line] == [30, 50, 0]


@pytest.mark.parametrize(("name", "words"), [("slow", "took more than 1000 ms"), ("rpc", "failed"), ("envoy", "failed"),
                                            ("denied", "failed"), ("hanging", "failed")])
def test_other_callers_and_failures_take_a_version_back(mesh, name, words):
    assert f"requests {words} on v2" in mesh.outcome(name, 1)["message"]
    mesh.settles_on(name, "v1", calls=20)
    assert selected(mesh, name) == "v1"


def test_a_selector_that_would_empty_a_routed_subset_is_refused_or_named(mesh, ended_releases):
    rule = document("DestinationRule", "narrowed", {"host": "narrowed", "subsets": [{"name": "v2", "labels": {"version": "v2"}}]})
    route = document("VirtualService", "narrowed", {"hosts": ["narrowed"], "http": [{"route": [{"destination": {"host": "narrowed", "subset": "v2"}}]}]})
    mesh.apply(rule, route)
    named, start = "VirtualService default/narrowed to subset v2", ("rollout", "start", "narrowed", "--from", "v1", "--to", "v3")
    assert named in refusal(mesh, *start) and "narrowed" not in mesh.command("get", "canaries")
    assert named in mesh.command("apply", "--dry-run", "-f", "-", stdin=json.dumps(service("narrowed", "v1")))
    assert mesh.attempt("apply", "--strict", "-f", "-", stdin=json.dumps(service("narrowed", "v1"))).returncode == 1
    revision = re.search(r"mesh-node rollback (\d+)", mesh.attempt(*start, "--force").stderr)[1]
    mesh.command("rollback", revision)
    assert "narrowed" not in mesh.command("get", "services")


def test_a_promotion_is_undone_at_once(mesh, ended_releases):
    def promote():
        mesh.command("rollout", "start", "undone", "--to", "v2")
        revision = mesh.json("status")["revision"]
        assert "no release of v3" in refusal(mesh, "rollout", "promote", "undone", "--to", "v3")
        mesh.command("rollout", "promote", "undone", "--to", "v2")
        return str(revision)

    promote()
    assert mesh.json("get", "service", "undone")["spec"]["ports"] == [{"name": "port-9080", "port": 9080}], "nobody has declared HTTP"
    rule = document("DestinationRule", "undone", {"host": "undone", "subsets": [{"name": "v1", "labels": {"version": "v1"}}]})
    route = document("VirtualService", "undone", {"hosts": ["undone"], "http": [{"route": [{"destination": {"host": "undone", "subset": "v1"}}]}]})
    assert "the subset v1 has no endpoints" in mesh.apply(rule, route, options=("--dry-run",))
    assert "it begins no release" in mesh.apply(document("Service", "undone", {"selector": {"app": "undone"}, "ports": [{"port": 9080}]}), options=("--dry-run",))
    assert "rollout undo undone" in refusal(mesh, "rollout", "abort", "undone")
    assert mesh.json("rollout", "undo", "undone", "--to", "v2")["primary"]["weight"] == 100 and selected(mesh, "undone") == "v1"
    mesh.command("rollback", "--wait", promote())
    assert mesh.release("undone")["message"].startswith("undone by a rollback") and selected(mesh, "undone") == "v1"
