"""What callers and operators see when a host is lost, cut off, emptied or given another's address. `make bench-failover` has the times."""

import shutil
import subprocess
import time

import needs
import pytest
from lost_host_lab import WAYS, LostHostLab
from mesh import eventually
from objects import document

pytestmark = [pytest.mark.clock, pytest.mark.long]
DENIAL = document("AuthorizationPolicy", "closed", {"action": "DENY", "rules": [{}]})


@pytest.fixture
def lab(mesh_node, own_host):
    needs.xds_packages()
    needs.programs("curl")
    with LostHostLab(mesh_node) as lab:
        lab.open()
        yield lab


def calls(seen, *kinds):
    return [call for way in seen.values() for call in way["calls"] if not kinds or call["kind"] in kinds]


def status_of_call(lab, node, *options, url="http://many:9000/"):
    curl = ["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", *options, url]
    return subprocess.run([*lab.prefix(node), *lab.command_line(node, "run", "--service", "visitor"), "--", *curl], capture_output=True, text=True).stdout


@pytest.mark.parametrize("fault", ["power_loss", "freeze"])
def test_a_lost_host_fails_no_repeatable_call_and_its_connections_end(lab, fault):
    def at_victim():
        return [session for way in WAYS for session in lab.sessions(way) if session["server"] == lab.victim]

    with lab.calling("many") as seen, getattr(lab, fault)():
        assert at_victim()
        eventually(lambda: all(session["ended"] for session in at_victim()), "the connections to the lost host end", 100)
    assert not [call for call in calls(seen, "GET") if call["error"]]
    assert not [call for call in calls(seen, "POST", "gRPC", "TCP") if call["runs"] > 1]
    assert not [session for way in seen.values() for session in way["sessions"] if session["ended"] and session["server"] != lab.victim]


def test_calls_wait_for_the_only_instance(lab):
    with lab.calling("single") as seen, lab.cut(lab.victim):
        time.sleep(7)
    assert not [call for call in calls(seen) if call["error"]]
    assert not [session for way in seen.values() for session in way["sessions"] if session["ended"]]


def test_a_write_leaves_a_connection_that_stalls_right_after_its_handshake(lab):
    class FirstOnly(set):
        def add(self, connection):
            self.update([] if self else [connection])

    # The connection counts as stalled after 3 s. This timeout is shorter, and has to end with the handshake.
    lab.apply(document("DestinationRule", "single", {"host": "single", "trafficPolicy": {"connectionPool": {"tcp": {"connectTimeout": "2.5s"}}}}))
    lab.switch.held_handshakes = FirstOnly()
    assert status_of_call(lab, "n1", "-X", "POST", url="http://single:9100/write") == "200"
    assert lab.switch.held_handshakes and (lab.folder / f"{lab.victim}.served").read_text() == "write\n"


def test_a_node_routes_by_what_it_reaches_itself_and_top_follows(lab):
    def health(node):
        return {one["health"] for service in lab.json("services", node=node) for one in service["endpoints"] if one["node"] == "n3"}

    def endpoints_in_top():
        return next(service["endpointsUp"] for service in lab.json("top")["services"] if service["name"] == "many")

    def is_blamed():
        return any("cannot reach n3" in problem or "loses connections" in problem for problem in lab.problems("n2"))

    with lab.calling("many") as seen:
        with lab.cut("n1", "n3"):
            eventually(lambda: "n1 cannot reach n3" in lab.problems("n2"), "top names the link", 60)
            assert health("n1") == {"unreachable"} and endpoints_in_top() == 2
            eventually(lambda: health("n2") == {"healthy"}, "n2 calls n3")
        eventually(lambda: health("n1") == {"healthy"} and endpoints_in_top() == 3 and not is_blamed(), "a probe brings n3 back", 60)
    assert not [call for call in calls(seen, "GET") if call["error"]]


def test_a_node_that_hears_nobody_suspects_itself(lab):
    with lab.cut("n3"):
        eventually(lambda: "".join(lab.problems("n3")).startswith("This node reaches no other node"), "n3 suspects itself", 60)
        assert lab.is_ready("n3")


def test_a_node_that_has_lost_its_state_carries_no_call(lab):
    lab.apply(DENIAL)
    assert status_of_call(lab, "n3") == "403"
    lab.kill("n3")
    shutil.rmtree(lab.folder / ".mesh/n3")
    lab.start_node("n3")
    eventually(lambda: "unhealthy" in lab.command("workload", "list", node="n3", check=False), "the applications are back", 120)
    assert status_of_call(lab, "n3") == "000"


def test_hosts_that_swap_addresses_keep_their_names(lab):
    lab.apply(DENIAL)
    lab.kill(*lab.processes)
    for node, number in (("n1", 2), ("n2", 3), ("n3", 1)):
        lab.boot(node, number)
        disk = lab.folder / f"disk-{node}"
        (disk / ".mesh").mkdir(parents=True)
        for name in ("cluster.json", ".mesh/join-secret"):
            shutil.copy(lab.folder / name, disk / name)
        (disk / ".mesh" / node).symlink_to(lab.folder / ".mesh" / node)
    for node in lab.addresses:
        lab.spawn(node, [*lab.prefix(node), lab.program, "start", "--config", lab.folder / f"disk-{node}/cluster.json"])
    eventually(lambda: lab.command("members", check=False).count(" alive ") == 3, "the nodes find each other", 60)
    assert "closed" in lab.command("get", "authorizationpolicies", "--consistent")
