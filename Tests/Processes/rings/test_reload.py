"""`mesh-node node reload` under load, and `mesh-node check`.

Each service has one instance, so no other endpoint can hide a gap.
"""

import base64
import contextlib
import http.client
import json
import os
import pathlib
import pty
import re
import resource
import select
import signal
import socket
import ssl
import subprocess
import sys

import needs
import pytest
from load import Load
from mesh import eventually, has_ended
from replaceable import ReplaceableMesh, has_ipv6
from steady_load import answers, connect, failure_of_request, no_request_fails, observed_during_reloads, unfinished_request


@pytest.fixture
def stopped(mesh_node):
    """Two nodes that are not started yet."""
    socket.setdefaulttimeout(120)
    with ReplaceableMesh(mesh_node) as mesh:
        yield mesh
    socket.setdefaulttimeout(None)


@pytest.fixture
def without_front(stopped):
    stopped.start()
    stopped.run_back("n1")
    stopped.await_endpoints(1)
    return stopped


@pytest.fixture
def mesh(without_front):
    """The gateway of n1 calls front on n2, which calls back on n1."""
    without_front.run_front("n2")
    without_front.await_endpoints(2)
    eventually(lambda: answers(without_front.addresses["n1"]), "the gateway answers", 60)
    return without_front


def refusal(mesh, *command):
    try:
        mesh.json(*command)
    except RuntimeError as error:
        return str(error)
    raise AssertionError(f"{command} has succeeded")


def is_closed(address, port):
    with socket.socket() as caller:
        return caller.connect_ex((address, port)) != 0


def carried_connection(place, server):
    """A connection that has reached the server. Nodes list an endpoint a moment before their proxies know it."""
    def arrives():
        with contextlib.suppress(ConnectionRefusedError):
            attempts.append(socket.create_connection(place))
            return server in select.select([server, attempts[-1]], [], [], 60)[0]

    attempts = []
    eventually(arrives, "a connection is carried", 60)
    return attempts[-1]


def failed_checks(mesh, *options):
    done = subprocess.run([mesh.program, "check", "--node", "n1", "-o", "json", *options], cwd=mesh.directory, capture_output=True)
    errors = [line for line in json.loads(done.stdout) if line["outcome"] == "error"]
    assert done.returncode == (1 if errors else 0) and all(line["consequence"] and line["remedy"] for line in errors), done
    return "\n".join(line["finding"] for line in errors)


def kubernetes_client(mesh, node):
    """Opens the Kubernetes API. Returns its URL, and a function that lists the VirtualServices at an address."""
    def field(name):
        return base64.b64decode(re.search(rf"{name}-data: (\S+)", text)[1]).decode()

    def names(address):
        with contextlib.closing(http.client.HTTPSConnection(address, 15023, context=context)) as connection:
            connection.request("GET", "/apis/networking.istio.io/v1/virtualservices")
            response = connection.getresponse()
            return response.getheader("warning") or ",".join(item["metadata"]["name"] for item in json.load(response)["items"])

    text = mesh.command("cluster", "kubeconfig", "--embed", "--file", "-", node=node)
    identity = pathlib.Path(mesh.directory, "user.pem")
    identity.write_text(field("client-certificate") + field("client-key"))
    context = ssl.create_default_context(cadata=field("certificate-authority"))
    context.load_cert_chain(identity)
    return re.search('server: "(.*)"', text)[1], names


def test_check_finds_a_port_in_use_and_a_stopped_node(stopped):
    assert failed_checks(stopped, "--pre") == ""
    with socket.create_server((stopped.addresses["n1"], 15008)):
        assert "15008: address already in use" in failed_checks(stopped, "--pre")
    assert "n1 is not running" in failed_checks(stopped)


def test_a_node_without_workloads_lists_endpoints(without_front):
    mesh = without_front
    second = mesh.run("second", 9005, [], "n1", ["--health-exec", "true"])
    mesh.await_endpoints(2)
    second.terminate()
    mesh.await_endpoints(1)


def test_check_passes_on_a_running_cluster(mesh):
    assert failed_checks(mesh) == ""
    assert f"version {mesh.json('status')['version']} also runs on n2" in mesh.command("check")


def test_the_kubernetes_api_refuses_no_connection_and_loses_no_object(mesh):
    def listed():
        try:
            return names(mesh.addresses["n2"])
        except (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
            # The old process closes its connections; clients of Kubernetes repeat such a read.
            return names(mesh.addresses["n2"])

    _, names = kubernetes_client(mesh, "n2")
    seen = observed_during_reloads(mesh, ["n2", "n2"], listed)
    assert "entrance" in seen and all(text == "entrance" or "cannot confirm" in text for text in seen), seen
    mesh.command("cluster", "kubeconfig", "--off", node="n2")
    eventually(lambda: is_closed(mesh.addresses["n2"], 15023), "the port closes")


def test_reloads_fail_no_request_and_keep_open_connections(mesh):
    gateway = mesh.addresses["n1"]
    with no_request_fails(gateway) as load:
        replaced = []
        with unfinished_request(gateway):
            for node in ("n1", "n2", "n1", "n2"):
                load.advance(40)
                replaced.append(mesh.pid(node))
                assert mesh.json("node", "reload", node=node)["process"] == mesh.pid(node) != replaced[-1]
            assert not has_ended(replaced[0]) and not has_ended(replaced[1])
        eventually(lambda: all(map(has_ended, replaced)), "the replaced processes end", 60)


def test_the_record_of_calls_outlasts_a_reload(mesh):
    def record():
        answer = mesh.json("policy", "suggest", node="n2")
        return answer["nodes"][1]["since"], [policy for policy in answer["policies"] if policy["name"] == "front-callers"][0]["rules"][0]["calls"]

    since, calls = record()
    mesh.json("node", "reload", node="n2")
    assert record()[0] == since and record()[1] >= calls


def test_no_endpoint_reaches_the_sockets_that_a_reload_handed_over(mesh):
    mesh.json("node", "reload")
    path = pathlib.Path(mesh.directory, "own-socket.yaml")
    for name in ("n1/admin.sock", "n1.sock"):
        path.write_text(f"""
{{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {{name: own}}, spec: {{hosts: [own.test], resolution: STATIC,
  ports: [{{number: 80, name: http, protocol: HTTP}}], endpoints: [{{address: "unix://{mesh.directory}/.mesh/{name}"}}]}}}}
---
{{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {{name: own}},
  spec: {{hosts: [own.test], gateways: [entrance], http: [{{route: [{{destination: {{host: own.test}}}}]}}]}}}}
""")
        mesh.command("apply", "--wait", "-f", str(path))
        with contextlib.closing(connect(mesh.addresses["n1"])) as client:
            client.request("GET", "/v1/members", headers={"Host": "own.test"})
            response = client.getresponse()
            assert response.status == 503, (name, response.status, response.read())
    mesh.command("delete", "--wait", "-f", str(path))


def test_a_tcp_connection_outlasts_reloads_of_both_nodes(mesh):
    with socket.create_server((mesh.addresses["n1"], 9003)) as server:
        mesh.run("database", 9003, [], "n1", ["--protocol", "tcp", "--health-exec", "true"])
        mesh.run("client", 9004, [], "n2", ["--forward", "5432=database:9003", "--health-exec", "true"])
        mesh.await_endpoints(4)
        with carried_connection((mesh.addresses["n2"], 5432), server) as near, server.accept()[0] as far:
            for node in ("n1", "n2", "n1"):
                replaced = mesh.json("node", "reload", node=node)["previousProcess"]
            eventually(lambda: has_ended(replaced), "the process without connections ends", 60)
            for sender, receiver in ((near, far), (far, near)):
                sender.sendall(b"x")
                assert receiver.recv(1) == b"x"


@pytest.mark.long
def test_a_reload_that_renumbers_private_networks_fails_no_tcp_call(stopped):
    def is_greeted():
        with contextlib.suppress(OSError), socket.create_connection((stopped.addresses["n2"], 5432)) as connection:
            return connection.recv(2) == b"hi"
        return False

    greeter = "import socket\nserver = socket.create_server(('', 9003))\nwhile True: server.accept()[0].sendall(b'hi')"
    stopped.start()
    # The first network goes, so the next process gives its number to the second.
    assert stopped.run("first", 9002, ["true"], "n1", ["--capture", "private"]).wait() == 0
    stopped.run("database", 9003, [sys.executable, "-c", greeter], "n1", ["--protocol", "tcp", "--capture", "private"])
    stopped.run("client", 9004, [], "n2", ["--forward", "5432=database:9003", "--health-exec", "true"])
    late = stopped.run("late", 9005, [], "n1", ["--health-exec", "true"])
    stopped.await_endpoints(3)
    eventually(is_greeted, "the database answers", 60)
    with Load(is_greeted, pause=0.005) as load:
        # The old process serves while the new one waits for this workload.
        late.send_signal(signal.SIGSTOP)
        stopped.json("node", "reload", node="n1")
        late.send_signal(signal.SIGCONT)
        load.advance(50)
    assert all(load.results)


def test_the_drain_time_ends_the_old_process(mesh):
    assert "24h" in refusal(mesh, "node", "reload", "--drain", "25h")
    with contextlib.closing(connect(mesh.addresses["n1"])) as connection:
        assert failure_of_request(connection) is None
        connection.request("POST", "/", b"half", {"content-length": "8"})
        replaced = mesh.json("node", "reload", "--drain", "100ms")["previousProcess"]
        eventually(lambda: has_ended(replaced), "the replaced process ends")


def test_a_bad_cluster_file_or_program_changes_nothing(mesh):
    path, pid = pathlib.Path(mesh.cluster_file), mesh.pid("n1")
    good = json.loads(path.read_text())
    with no_request_fails(mesh.addresses["n1"]):
        mistakes = {"no group": {"adminGroup": "no-such"}, "needs a restart": {"ports": {"mesh": 16008}}, "cannot write": {"accessLog": "a/b"}}
        for reason, change in mistakes.items():
            path.write_text(json.dumps(good | change))
            assert reason in refusal(mesh, "node", "reload")
        path.write_text(json.dumps(good))
        for program in ("/bin/false", f"{mesh.directory}/missing"):
            mesh.install("n1", program)
            assert "runs as before" in refusal(mesh, "node", "reload")
        os.kill(pid, signal.SIGHUP)
    assert mesh.pid("n1") == pid


def test_a_program_that_dies_after_the_handover_is_rolled_back(mesh):
    program = pathlib.Path(mesh.directory, "dying")
    # It says that it is prepared, and ends at the first descriptor.
    program.write_text(f"#!{sys.executable}\nimport os, select\nos.write(0, bytes([1]))\nselect.select([0], [], [])\n")
    program.chmod(0o755)
    with no_request_fails(mesh.addresses["n1"]):
        mesh.install("n1", program)
        assert "runs the previous one again" in refusal(mesh, "node", "reload")
        mesh.install("n1", mesh.program)
        mesh.json("node", "reload")


def test_a_full_disk_refuses_the_reload_and_allows_a_start(mesh):
    def limit_files(pid, size):
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

    pid = mesh.pid("n1")
    with no_request_fails(mesh.addresses["n1"]):
        limit_files(pid, 0)
        assert re.search("runs as before.*make room", refusal(mesh, "node", "reload"))
        assert mesh.json("status")["node"] == "n1" and mesh.pid("n1") == pid
    mesh.stop_node("n1")
    program = f"{mesh.directory}/mesh-node-n1"
    node = mesh.spawn("n1", ["prlimit", "--fsize=0:", program, "start", "--config", mesh.cluster_file, "--node", "n1", "--threads", "2"])
    eventually(lambda: node.poll() is not None or answers(mesh.addresses["n1"]), "the gateway answers", 60)
    assert node.poll() is None
    limit_files(node.pid, resource.RLIM_INFINITY)
    mesh.await_endpoints(2)
    mesh.json("node", "reload")


def test_the_old_process_serves_while_no_program_starts(mesh):
    path, pid = pathlib.Path(mesh.cluster_file), mesh.pid("n1")
    good = path.read_text()
    program = pathlib.Path(mesh.directory, "spoiling")
    spoiled = json.dumps(json.loads(good) | {"adminGroup": "no-such"})
    program.write_text(
        f"#!{sys.executable}\nimport os, pathlib, select\npathlib.Path({str(path)!r}).write_text({spoiled!r})\n"
        "os.write(0, bytes([1]))\nselect.select([0], [], [])\n")
    program.chmod(0o755)
    with no_request_fails(mesh.addresses["n1"]) as load:
        mesh.install("n1", program)
        assert re.search("serves its last configuration.*no group", refusal(mesh, "node", "reload"))
        load.advance(40)
        with contextlib.closing(http.client.HTTPConnection(mesh.addresses["n1"], 15021)) as health:
            health.request("GET", "/healthz/ready")
            assert health.getresponse().status == 503
        mesh.install("n1", mesh.program)
        path.write_text(good)
        eventually(lambda: has_ended(pid), "another process takes over", 60)
    mesh.await_endpoints(2)


def test_a_workload_that_does_not_return_is_dropped(mesh):
    front = mesh.processes["run-front-n2"]
    front.send_signal(signal.SIGSTOP)
    try:
        mesh.json("node", "reload", node="n2")
    finally:
        front.kill()
    eventually(lambda: "front" not in [workload.get("service") for workload in mesh.json("workload", "list")], "n1 forgets the workload", 60)
    assert is_closed(mesh.addresses["n2"], 15100), "its outbound port is still open"


def test_a_private_network_outlasts_a_reload(without_front):
    needs.programs("nft")
    if subprocess.run(["unshare", "--user", "--net", "true"], capture_output=True).returncode != 0:
        needs.skip_if("this machine has no user namespaces")
    mesh = without_front
    mesh.run_front("n2", ["--capture", "private"])
    eventually(lambda: answers(mesh.addresses["n1"]), "the gateway answers", 60)
    with no_request_fails(mesh.addresses["n1"]):
        replaced = mesh.json("node", "reload", node="n2")["previousProcess"]
        eventually(lambda: has_ended(replaced), "the replaced process ends", 60)


def test_check_names_a_peer_that_is_down(mesh):
    mesh.stop_node("n2")
    assert f"n2: connect to {mesh.addresses['n2']}:15008: connection refused" in failed_checks(mesh)


def test_a_node_with_ipv6_is_checked_and_reloaded(stopped):
    if not has_ipv6():
        needs.skip_if("this machine has no IPv6")
    mesh = stopped
    second = mesh.addresses["n1"]
    mesh.move("n1", "::1", secondAddress=second)
    for address, family, shown in (("::1", socket.AF_INET6, "[::1]"), (second, socket.AF_INET, second)):
        with socket.create_server((address, 15008), family=family):
            assert f"{shown}:15008: address already in use" in failed_checks(mesh, "--pre")
    mesh.start()
    mesh.run_front("n2")
    mesh.run_back("n2")
    eventually(lambda: answers("::1"), "the gateway answers", 60)
    assert failed_checks(mesh) == ""
    assert f"n1 at {second} accepts" in mesh.command("check", node="n2")
    url, names = kubernetes_client(mesh, "n1")
    with no_request_fails("::1"), no_request_fails(second):
        mesh.json("node", "reload")
    assert url == "https://[::1]:15023"
    eventually(lambda: names("::1") == names(second) == "entrance", "the API answers at both addresses")
    mesh.move("n1", "::1", secondAddress=f"{second}0")
    assert "needs a restart" in refusal(mesh, "node", "reload")


def test_a_node_in_a_terminal_is_said_to_need_stop(stopped):
    stopped.start()
    assert "Ctrl-C" not in stopped.command("node", "reload", node="n2")
    stopped.stop_node("n1")
    master, terminal = pty.openpty()
    try:
        stopped.spawn("n1", ["sh", "-c", f'exec "$@" 2>{os.ttyname(terminal)}', "sh", *stopped.command_line("n1", "start")])
        eventually(lambda: stopped.is_ready("n1"), "n1 is ready", 120)
        assert "to end it: mesh-node stop" in stopped.command("node", "reload")
    finally:
        os.close(master)
        os.close(terminal)
