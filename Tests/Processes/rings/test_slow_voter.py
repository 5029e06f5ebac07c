"""A node returns over a slow line, and has missed megabytes of configuration. The line carries them about once."""

import contextlib
import json
import subprocess
import time

import pytest
from machines import Machines
from mesh import Mesh, UnixConnection, eventually
from objects import document

pytestmark = [pytest.mark.clock, pytest.mark.long]

# A node that starts pulls a few pages before Raft's data arrives, and its link may be replaced. That costs over a megabyte, however
# much was missed. So the node misses enough for this cost to stay a small part of the limit.
MISSED = [document("ConfigMap", f"m{number}", version="v1") | {"data": {"text": "x" * 10_000}} for number in range(580)]
MISSED_BYTES = len(json.dumps(MISSED))
# Enough for the leader to compact its log, so that it has to send a snapshot.
SMALL_CHANGES = 2100


def slow_down(address, rate):
    subprocess.run(["sh", "-ec", f"""
        ip link set lo mtu 1500
        tc qdisc add dev lo root handle 1: htb
        tc class add dev lo parent 1: classid 1:1 htb rate 10mbit
        tc qdisc add dev lo parent 1:1 handle 2: tbf rate {rate} burst 16k latency 200ms
        tc filter add dev lo parent 1: protocol ip u32 match ip dst {address} flowid 1:1"""], check=True)


def carried_bytes():
    queues = json.loads(subprocess.check_output(["tc", "-statistics", "-json", "qdisc", "show", "dev", "lo"]))
    return next(queue["bytes"] for queue in queues if queue["kind"] == "tbf")


def revision(mesh, node):
    done = mesh.attempt("status", "-o", "json", node=node)
    return json.loads(done.stdout)["revision"] if done.stdout else 0


def repeat_a_change(mesh, node, count):
    """By the admin socket, since so many commands would take minutes. A change without effect is an entry of the log too."""
    source = {"name": "small", "text": json.dumps(document("ConfigMap", "small", version="v1"))}
    request = {"sources": [source], "dryRun": False, "strict": False, "wait": False, "timeoutMilliseconds": 120_000, "namespace": "default"}
    with contextlib.closing(UnixConnection(f"{mesh.directory}/.mesh/{node}/admin.sock", 300)) as connection:
        for _ in range(count):
            connection.request("POST", "/v1/apply", json.dumps(request))
            response = connection.getresponse()
            assert response.read() and response.status == 200


# At the last rate, a page of entries takes longer than an observer waits at first.
@pytest.mark.parametrize(("voters", "small_changes", "rate", "sync_milliseconds"),
                         [(3, 0, "1mbit", None), (3, 0, "1mbit", "100"), (3, SMALL_CHANGES, "1mbit", None), (1, 0, "600kbit", None)],
                         ids=["entries", "slow-disk", "snapshot", "observer"])
def test_what_it_has_missed_is_sent_about_once(mesh_node, own_host, voters, small_changes, rate, sync_milliseconds):
    with Mesh(mesh_node, nodes=3, gateways=(), voters=voters) as mesh:
        mesh.start()
        leader = eventually(lambda: mesh.json("status")["consensus"].get("leader"), "there is a leader")
        absent = next(node for node in mesh.addresses if node != leader)
        mesh.kill(absent)
        for start in range(0, len(MISSED), 10):
            mesh.apply(*MISSED[start:start + 10], node=leader, options=())
        repeat_a_change(mesh, leader, small_changes)
        wanted = revision(mesh, leader)

        def term():
            return mesh.json("status", node=leader)["consensus"]["term"]

        def limit():
            """A busy machine can cause an election. The new leader repeats what was under way, and has a snapshot of its own."""
            return 1.6 * MISSED_BYTES + (term() - first_term) * (MISSED_BYTES if small_changes else 1 << 19)

        def is_over():
            # Each look starts two programs, which would otherwise take a core from the nodes.
            time.sleep(1)
            return carried_bytes() > limit() or revision(mesh, absent) >= wanted

        first_term, machines = term(), Machines(mesh)
        mesh.prefixes[absent] = machines.with_faulty_disk(absent)
        machines.set_disk(sync_milliseconds, absent)
        slow_down(mesh.addresses[absent], rate)
        try:
            began = time.monotonic()
            mesh.start_node(absent)
            eventually(is_over, f"{absent} has caught up", 300)
            print(f"{carried_bytes()} bytes for {MISSED_BYTES}, in {time.monotonic() - began:.0f} s and {term() - first_term + 1} terms")
            assert carried_bytes() <= limit()
        finally:
            subprocess.run(["tc", "qdisc", "delete", "dev", "lo", "root"], check=True)
