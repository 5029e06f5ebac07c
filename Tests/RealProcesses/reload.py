"""`mesh-node reload` under load, and `mesh-node check`. usage: reload.py MESH-NODE

Each service has one instance, so no other endpoint can hide a gap.
"""

import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys

from mesh import eventually
from replaceable import ReplaceableMesh, has_ended
from steady_load import Load, answers, connect, failure_of_request, run_steps, unfinished_request


def refusal(mesh, *command):
    try:
        mesh.ask(*command)
    except RuntimeError as error:
        return str(error)
    raise AssertionError(f"{command} has succeeded")


def failed_checks(mesh, *options):
    done = subprocess.run([mesh.program, "check", "--node", "n1", "-o", "json", *options], cwd=mesh.directory, capture_output=True)
    errors = [line for line in json.loads(done.stdout) if line["outcome"] == "error"]
    assert done.returncode == (1 if errors else 0) and all(line["consequence"] and line["remedy"] for line in errors), done
    return "\n".join(line["finding"] for line in errors)


def check_finds_a_port_in_use_and_a_stopped_node(mesh):
    assert failed_checks(mesh, "--pre") == ""
    with socket.create_server((mesh.addresses["n1"], 15008)):
        assert "15008: address already in use" in failed_checks(mesh, "--pre")
    assert "n1 is not running" in failed_checks(mesh)


def check_passes_on_a_running_cluster(mesh):
    mesh.start()
    mesh.run_front("n2")
    mesh.run_back("n1")
    mesh.await_endpoints(2)
    eventually(lambda: answers(mesh.addresses["n1"]), "the gateway answers")
    assert failed_checks(mesh) == ""


def reloads_fail_no_request_and_keep_open_connections(mesh):
    gateway = mesh.addresses["n1"]
    with Load(gateway) as load:
        replaced = []
        with unfinished_request(gateway):
            for node in ("n1", "n2", "n1", "n2"):
                load.advance()
                replaced.append(mesh.pid(node))
                assert mesh.ask("reload", node=node)["process"] == mesh.pid(node) != replaced[-1]
            assert not has_ended(replaced[0]) and not has_ended(replaced[1])
        eventually(lambda: all(map(has_ended, replaced)), "the replaced processes end", 60)


def a_tcp_connection_outlasts_reloads_of_both_nodes(mesh):
    with socket.create_server((mesh.addresses["n1"], 9003)) as server:
        mesh.run("database", 9003, [], "n1", ["--protocol", "tcp", "--health-exec", "true"])
        mesh.run("client", 9004, [], "n2", ["--forward", "5432=database:9003", "--health-exec", "true"])
        mesh.await_endpoints(4)
        with socket.create_connection((mesh.addresses["n2"], 5432)) as near, server.accept()[0] as far:
            for node in ("n1", "n2", "n1"):
                replaced = mesh.ask("reload", node=node)["previousProcess"]
            eventually(lambda: has_ended(replaced), "the process without connections ends", 60)
            for sender, receiver in ((near, far), (far, near)):
                sender.sendall(b"x")
                assert receiver.recv(1) == b"x"


def the_drain_time_ends_the_old_process(mesh):
    assert "24h" in refusal(mesh, "reload", "--drain", "25h")
    with contextlib.closing(connect(mesh.addresses["n1"])) as connection:
        assert failure_of_request(connection) is None
        connection.request("POST", "/", b"half", {"content-length": "8"})
        replaced = mesh.ask("reload", "--drain", "100ms")["previousProcess"]
        eventually(lambda: has_ended(replaced), "the replaced process ends")


def a_bad_cluster_file_or_program_changes_nothing(mesh):
    path, pid = pathlib.Path(mesh.cluster_file), mesh.pid("n1")
    good = json.loads(path.read_text())
    with Load(mesh.addresses["n1"]):
        mistakes = {"no group": {"adminGroup": "no-such"}, "needs a restart": {"ports": {"mesh": 16008}}, "cannot write": {"accessLog": "a/b"}}
        for reason, change in mistakes.items():
            path.write_text(json.dumps(good | change))
            assert reason in refusal(mesh, "reload")
        path.write_text(json.dumps(good))
        for program in ("/bin/false", f"{mesh.directory}/missing"):
            mesh.install("n1", program)
            assert "runs as before" in refusal(mesh, "reload")
        os.kill(pid, signal.SIGHUP)
    assert mesh.pid("n1") == pid


def a_program_that_dies_after_the_handover_is_rolled_back(mesh):
    program = pathlib.Path(mesh.directory, "dying")
    # It says that it is prepared, and ends at the first descriptor.
    program.write_text(f"#!{sys.executable}\nimport os, select\nos.write(0, bytes([1]))\nselect.select([0], [], [])\n")
    program.chmod(0o755)
    with Load(mesh.addresses["n1"]):
        mesh.install("n1", program)
        assert "runs the previous one again" in refusal(mesh, "reload")
        mesh.install("n1", mesh.program)
        mesh.ask("reload")


def a_workload_that_does_not_return_is_dropped(mesh):
    front = mesh.processes["run-front-n2"]
    front.send_signal(signal.SIGSTOP)
    try:
        mesh.ask("reload", node="n2")
    finally:
        front.kill()
    eventually(lambda: "front" not in [service["name"] for service in mesh.ask("services")], "n1 forgets the workload", 60)
    with socket.socket() as caller:
        assert caller.connect_ex((mesh.addresses["n2"], 15100)) != 0, "its outbound port is still open"


def a_private_network_outlasts_a_reload(mesh):
    if subprocess.run("unshare --user --net true && command -v nft", shell=True, capture_output=True).returncode != 0:
        return print("       skipped: it needs user namespaces and nftables")
    mesh.run_front("n2", ["--capture", "private"])
    eventually(lambda: answers(mesh.addresses["n1"]), "the gateway answers", 60)
    with Load(mesh.addresses["n1"]):
        replaced = mesh.ask("reload", node="n2")["previousProcess"]
        eventually(lambda: has_ended(replaced), "the replaced process ends", 60)


def check_names_a_peer_that_is_down(mesh):
    mesh.stop_node("n2")
    assert f"n2: connect to {mesh.addresses['n2']}:15008: connection refused" in failed_checks(mesh)


STEPS = [
    check_finds_a_port_in_use_and_a_stopped_node, check_passes_on_a_running_cluster,
    reloads_fail_no_request_and_keep_open_connections, a_tcp_connection_outlasts_reloads_of_both_nodes, the_drain_time_ends_the_old_process,
    a_bad_cluster_file_or_program_changes_nothing, a_program_that_dies_after_the_handover_is_rolled_back,
    a_workload_that_does_not_return_is_dropped, a_private_network_outlasts_a_reload, check_names_a_peer_that_is_down,
]

if __name__ == "__main__":
    socket.setdefaulttimeout(120)
    with ReplaceableMesh(sys.argv[1]) as cluster:
        sys.exit(run_steps(STEPS, cluster, cluster.logs))
