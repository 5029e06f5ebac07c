"""Kinds of bad and of good version, all released at once with real processes. No bad one is promoted, and every good one is."""

import needs
import pytest

needs.xds_packages()

import evidence
from load import Load
from mesh import eventually
from release_mesh import ReleaseMesh

pytestmark = [pytest.mark.clock, pytest.mark.long]

# By service: its protocol, the manner of v2, and the words of the verdict.
BAD = {
    "failing": ("http", "failing", "failed"), "flaky": ("http", "flaky", "failed"), "hanging": ("http", "hanging", "failed"),
    "truncated": ("http", "truncated", "failed"), "stalling": ("http", "stalling", "failed"), "missing": ("http", "missing", "got 4xx"),
    "locked": ("http", "locked", "got 4xx"), "strict": ("http", "strict", "got 4xx"), "throttled": ("http", "throttled", "got 4xx"),
    "moved": ("http", "moved", "got 3xx"), "resetting": ("tcp", "resetting", "failed"), "rpc-failing": ("grpc", "failing", "failed"),
    "rpc-missing": ("grpc", "missing", "got 4xx"), "mute": ("tcp", "mute", "failed"),
}
# By service: its protocol, and the manners of v1 and v2.
GOOD = {
    "scanned": ("http", "good", "good"), "cold": ("http", "good", "cold"), "tidied": ("http", "good", "tidied"), "quiet": ("http", "good", "good"),
    "faster": ("http", "sluggish", "good"), "mended": ("http", "flaky", "good"), "imperfect": ("http", "imperfect", "imperfect"),
    "found": ("http", "missing", "good"), "rpc": ("grpc", "good", "good"), "greeting": ("tcp", "good", "good"),
    "validating": ("http", "careless", "careful"), "dependent": ("http", "asking", "asking"),
}
# By service: the manners of v1 and v2, the success rate that is asked for, and the words of the verdict.
HELD = {
    "forgetful": ("good", "forgetful", 98, "got 4xx on v2"), "uneven": ("good", "uneven", 98, "took more than"),
    "choosy": ("good", "choosy", 95, "got 4xx on v2"), "fallback": ("asking", "misasking", 90, "calls to default/stock"),
    "patchy": ("good", "patchy", 98, "took more than"),
}
KINDS = {"slow": ("http", "good", "crawling"), "crashing": ("http", "good", "crashing")} | GOOD | {name: (kind, "good", manner) for name, (kind, manner, _) in BAD.items()}
KINDS |= {name: ("http", old, new) for name, (old, new, *_) in HELD.items()}


def write_records(folder, looks):
    """The last look at each release has all its steps."""
    counts = {service.partition("/")[2]: reports for look in looks for service, reports in look["releases"].items()}
    endings = {name: ("rolledBack", f"requests {words} on v2", 90) for name, (_, _, words) in BAD.items()}
    endings |= {name: ("promoted", "bodies were not compared", 90) for name in GOOD}
    endings |= {name: ("held", words, rate) for name, (_, _, rate, words) in HELD.items()} | {"slow": ("held", "took more than", 90)}
    for name, (ending, words, rate) in endings.items():
        evidence.write(folder, f"releases/{name}", {"ending": ending, "words": words, "successRate": rate, "reports": counts[name]})


@pytest.fixture(scope="module")
def mesh(mesh_node, pytestconfig):
    with ReleaseMesh(mesh_node, nodes=3) as mesh:
        mesh.start()
        # No protocol is declared, and no Service written.
        for name, (kind, old, new) in KINDS.items():
            mesh.versions(name, new, kind, old=old, options=("--protocol", "http"))
        mesh.versions("stock", options=("--protocol", "http"))
        mesh.await_workloads()
        mesh.call("choosy", rate=1, caller="batch")
        for name, (kind, *_) in KINDS.items():
            success_rate = HELD[name][2] if name in HELD else 90
            mesh.command("rollout", "start", name, "--to", "v2", "--interval", "10s", "--step-weight", "30", "--success-rate", str(success_rate))
            mesh.call(name, kind=kind, rate=0.6 if name == "quiet" else 5 if name in HELD else 3)
        folder = pytestconfig.option.record
        with Load(lambda: folder and evidence.read(mesh), pause=5) as looks:
            yield mesh
        if folder:
            write_records(folder, looks.results)


@pytest.mark.parametrize("name", BAD)
def test_a_bad_version_is_rolled_back(mesh, name):
    assert f"requests {BAD[name][2]} on v2" in mesh.outcome(name, 1)["message"]
    mesh.settles_on(name, "v1", calls=5)


@pytest.mark.parametrize("name", GOOD)
def test_a_good_version_is_promoted(mesh, name):
    release = eventually(lambda: not (found := mesh.release(name))["isUnderWay"] and found, "a verdict", 900)
    assert release["phase"] == "Succeeded", release["message"]
    assert ("median latency" in release["message"]) == (name != "greeting")
    assert release["message"].endswith("bodies were not compared")


@pytest.mark.parametrize("name", HELD)
def test_a_version_that_harms_few_calls_is_not_promoted(mesh, name):
    *_, success_rate, words = HELD[name]
    enough = 300 / (100 - success_rate)
    release = eventually(lambda: (not (found := mesh.release(name))["isUnderWay"] or found["canary"]["requests"] > enough + 10) and found, "enough requests", 600)
    assert release["phase"] != "Succeeded" and words in release["message"], release["message"]


def test_a_version_that_crashes_between_requests_is_rolled_back(mesh):
    assert "stopped" in mesh.outcome("crashing", 1)["message"]


def test_a_slow_version_is_held(mesh):
    release = eventually(lambda: (found := mesh.release("slow"))["canary"]["requests"] > 60 and found, "enough requests", 600)
    assert release["isUnderWay"] and "took more than" in release["message"] and release["canary"]["p50Milliseconds"] > 1000
    mesh.command("rollout", "start", "slow", "--to", "v2", "--max-duration", "1m")
    mesh.outcome("slow", 0)
