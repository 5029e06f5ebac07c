"""Canaries in their own time, with nodes that die. The cases run side by side, each on a cluster of its own; -s prints the figures."""

import time
from concurrent import futures

import needs
import pytest

needs.xds_packages()

from mesh import eventually
from release_mesh import ReleaseMesh, service

pytestmark = [pytest.mark.clock, pytest.mark.long]


def prepare(mesh, manner, rate=10, nodes=("n2", "n3"), caller="n1"):
    mesh.start()
    mesh.versions("reviews", manner, nodes=nodes)
    mesh.await_workloads()
    mesh.apply(service("reviews", "v1"), node=caller)
    if rate:
        mesh.call("reviews", rate=rate, node=caller)
        return mesh.settles_on("reviews", "v1")


def failing_version(program, options):
    with ReleaseMesh(program, nodes=3) as mesh:
        since = prepare(mesh, "failing", rate=50)
        began = time.monotonic()
        done = mesh.attempt("rollout", "start", "reviews", "--to", "v2", "--wait")
        seconds = time.monotonic() - began
        mesh.settles_on("reviews", "v1", calls=200)
        failed = mesh.counted("reviews", since)["failed"]
        assert done.returncode == 1, done.stdout + done.stderr
        assert (seconds <= 60 and failed <= 300) or not options.timed, (seconds, failed)
        return f"taken back after {seconds:.0f} s; {failed} requests failed"


def leader_killed_at_each_weight(program, _options):
    # Caller and versions are on n4, so that a failed request is one of the release.
    with ReleaseMesh(program, nodes=4) as mesh:
        since = prepare(mesh, "good", nodes=("n4", "n4"), caller="n4")
        mesh.command("rollout", "start", "reviews", "--to", "v2", "--interval", "30s", "--success-rate", "95", node="n4")
        seen, killed = [], []

        def reaches(weight):
            seen.append(mesh.release("reviews", node="n4")["canary"]["weight"])
            time.sleep(0.5)
            return seen[-1] >= weight

        def leader():
            roles = mesh.json("roles", node="n4")
            holder = next(role.get("holder") for role in roles if role["role"] == "configuration")
            if holder == "n4":
                mesh.attempt("roles", "transfer", "configuration", "n1", node="n4")
            return holder != "n4" and holder

        for weight in (10, 20, 30, 40, 50):
            eventually(lambda weight=weight: reaches(weight), f"the weight {weight}", 180)
            killed.append(eventually(leader, "a leader"))
            mesh.kill(killed[-1])
            eventually(lambda: leader() not in (None, False, killed[-1]), "a successor", 60)
            mesh.restart(killed[-1])
        release = mesh.outcome("reviews", 0, node="n4")
        mesh.settles_on("reviews", "v2")
        assert seen == sorted(seen) and "failed" not in mesh.counted("reviews", since)
        assert sum(author.endswith("v2 promoted") for author in mesh.authors()) == 1
        return f"killed {', '.join(killed)}; promoted once: {release['message']}"


def no_traffic(program, _options):
    with ReleaseMesh(program, nodes=3) as mesh:
        prepare(mesh, "good", rate=0)
        mesh.command("rollout", "start", "reviews", "--to", "v2")
        done = mesh.attempt("rollout", "status", "reviews", "--wait", "--timeout", "10m", timeout=700)
        assert done.returncode == 1 and "Progressing at 10 %, 0 of 60 requests" in done.stdout, done.stdout + done.stderr
        return done.stdout.splitlines()[0]


def no_leader(program, _options):
    with ReleaseMesh(program, nodes=3) as mesh:
        prepare(mesh, "failing", nodes=("n1", "n1"))
        mesh.command("rollout", "start", "reviews", "--to", "v2")
        eventually(lambda: "failed" in mesh.answers("reviews")[-40:], "the canary gets requests")
        began = time.monotonic()
        for node in ("n2", "n3"):
            mesh.kill(node)
        eventually(lambda: "sends v2 of default/reviews no requests" in mesh.attempt("status").stdout or time.sleep(1), "n1 stops by itself", 90)
        seconds = time.monotonic() - began
        mesh.settles_on("reviews", "v1", calls=100)
        assert mesh.release("reviews")["phase"] == "Progressing"
        mesh.start_node("n2")
        assert "requests failed on v2" in mesh.outcome("reviews", 1)["message"]
        return f"n1 stopped by itself after {seconds:.0f} s, and the next leader took the release back"


CASES = [failing_version, leader_killed_at_each_weight, no_traffic, no_leader]


@pytest.fixture(scope="module")
def running(mesh_node, request):
    chosen = [item.callspec.params["case"] for item in request.session.items if item.originalname == "test_release"]
    with futures.ThreadPoolExecutor(len(CASES)) as pool:
        yield {case: pool.submit(case, mesh_node, request.config.option) for case in chosen}


@pytest.mark.parametrize("case", CASES)
def test_release(running, case):
    print(running[case].result())
