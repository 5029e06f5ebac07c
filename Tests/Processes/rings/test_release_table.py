"""Kinds of bad and of good version, all released at once with real processes. No bad one is promoted, and every good one is."""

import needs
import pytest

needs.xds_packages()

from mesh import eventually
from release_mesh import ReleaseMesh

# By service: its protocol, the manner of v2, and the words of the verdict.
BAD = {
    "failing": ("http", "failing", "failed"), "flaky": ("http", "flaky", "failed"), "hanging": ("http", "hanging", "failed"),
    "truncated": ("http", "truncated", "failed"), "stalling": ("http", "stalling", "failed"), "missing": ("http", "missing", "got 4xx"),
    "locked": ("http", "locked", "got 4xx"), "strict": ("http", "strict", "got 4xx"), "throttled": ("http", "throttled", "got 4xx"),
    "moved": ("http", "moved", "got 3xx"), "resetting": ("tcp", "resetting", "failed"), "rpc-failing": ("grpc", "failing", "failed"),
    "rpc-missing": ("grpc", "missing", "got 4xx"),
}
# By service: its protocol, and the manners of v1 and v2.
GOOD = {
    "scanned": ("http", "good", "good"), "cold": ("http", "good", "cold"), "tidied": ("http", "good", "tidied"), "quiet": ("http", "good", "good"),
    "faster": ("http", "sluggish", "good"), "mended": ("http", "flaky", "good"), "imperfect": ("http", "imperfect", "imperfect"),
    "found": ("http", "missing", "good"), "rpc": ("grpc", "good", "good"), "greeting": ("tcp", "good", "good"),
}
KINDS = {"slow": ("http", "good", "crawling"), "crashing": ("http", "good", "crashing")} | GOOD | {name: (kind, "good", manner) for name, (kind, manner, _) in BAD.items()}


@pytest.fixture(scope="module")
def mesh(mesh_node):
    with ReleaseMesh(mesh_node, nodes=3) as mesh:
        mesh.start()
        # No protocol is declared, and no Service written.
        for name, (kind, old, new) in KINDS.items():
            mesh.versions(name, new, kind, old=old, options=("--protocol", "http"))
        mesh.await_workloads()
        for name, (kind, *_) in KINDS.items():
            mesh.command("rollout", "start", name, "--to", "v2", "--interval", "10s", "--step-weight", "30", "--success-rate", "90")
            mesh.call(name, kind=kind, rate=0.6 if name == "quiet" else 3)
        yield mesh


@pytest.mark.parametrize("name", BAD)
def test_a_bad_version_is_rolled_back(mesh, name):
    assert f"requests {BAD[name][2]} on v2" in mesh.outcome(name, 1)["message"]
    mesh.settles_on(name, "v1", calls=5)


@pytest.mark.parametrize("name", GOOD)
def test_a_good_version_is_promoted(mesh, name):
    release = eventually(lambda: not (found := mesh.release(name))["isUnderWay"] and found, "a verdict", 900)
    assert release["phase"] == "Succeeded", release["message"]
    assert ("median latency" in release["message"]) == (name != "greeting")


def test_a_version_that_crashes_between_requests_is_rolled_back(mesh):
    assert "stopped" in mesh.outcome("crashing", 1)["message"]


def test_a_slow_version_is_held(mesh):
    release = eventually(lambda: (found := mesh.release("slow"))["canary"]["requests"] > 60 and found, "enough requests", 600)
    assert release["isUnderWay"] and "took more than" in release["message"] and release["canary"]["p50Milliseconds"] > 1000
    mesh.command("rollout", "start", "slow", "--to", "v2", "--max-duration", "1m")
    mesh.outcome("slow", 0)
