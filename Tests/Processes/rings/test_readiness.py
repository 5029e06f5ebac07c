"""A node is ready exactly while its proxy carries traffic, whatever its logs, its disk and its limit of open files do."""

import contextlib
import json
import os
import pathlib
import pty
import re
import signal
import socket
import subprocess
from collections.abc import Iterator

import namespaces
import needs
import pytest
from fault_lab import TO_APP, FaultLab, answering, route
from mesh import eventually
from objects import GATEWAY_PORT, document, mesh_config

pytestmark = pytest.mark.long
HEALTH_PORT: int = 15021
LONG_PATH: str = "/" + "x" * 2_000
DENIAL: dict = document("AuthorizationPolicy", "deny", {"action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/denied"]}}]}]})


@pytest.fixture
def lab(mesh_node: str) -> Iterator[FaultLab]:
    with FaultLab(mesh_node, 1) as lab:
        yield lab


def readiness(lab: FaultLab) -> int | None:
    with contextlib.suppress(ConnectionError):
        return lab.get((lab.address, HEALTH_PORT), "/healthz/ready")


def passes(lab: FaultLab) -> bool:
    with contextlib.suppress(ConnectionError):
        return lab.through_gateway() == 200
    return False


def codes(lab: FaultLab) -> set[str]:
    return {problem["code"] for problem in lab.json("status", check=False, timeout=60)["problems"]}


def calls(lab: FaultLab, count: int, path: str = "/") -> set[int]:
    return {lab.through_gateway(path) for _ in range(count)}


def start_with_output(lab: FaultLab, output: int) -> None:
    lab.ended.set()
    lab.stop("n1")
    lab.processes["n1"] = subprocess.Popen(lab.command_line("n1", "start"), stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    os.close(output)
    eventually(lambda: passes(lab), "calls pass again", 120)


def journal() -> tuple[int, int]:
    return tuple(end.detach() for end in socket.socketpair())


# Logs


@pytest.mark.parametrize("make_ends", [pty.openpty, os.pipe, journal])
def test_a_node_serves_and_stops_while_nobody_reads_its_output(lab, make_ends):
    reader, writer = make_ends()
    lab.at_end.callback(os.close, reader)
    lab.open()
    start_with_output(lab, writer)
    lab.apply(mesh_config({"accessLogFile": "/dev/stdout", "accessLogFormat": "%REQ(:PATH)% " * 16 + "\n"}))
    assert calls(lab, 300, LONG_PATH) == {200}
    lab.apply(DENIAL)
    assert calls(lab, 1, "/denied") == {403}
    assert readiness(lab) == 200
    assert lab.metric("mesh_log_lines_dropped_total") > 0
    assert "log_output" in codes(lab)
    lab.processes["n1"].terminate()
    assert lab.processes["n1"].wait(60) == 0


def test_lines_that_waited_are_written_before_the_exit(lab):
    reader, writer = os.pipe()
    lab.open()
    start_with_output(lab, writer)
    assert calls(lab, 200, LONG_PATH) == {200}
    with open(reader) as output:
        # More than the pipe holds, so the log is moving again.
        text = output.read(100_000)
        lab.processes["n1"].terminate()
        text += output.read()
    assert len(re.findall(r'^\[\S+\] "GET /x+ HTTP/1.1" 200 ', text, re.MULTILINE)) == 200
    assert " info n1 stopped\n" in text


def test_a_node_starts_and_reloads_with_fifos_that_have_no_reader(lab):
    for name in ("own", "access", "audit"):
        os.mkfifo(f"{lab.directory}/{name}")
    lab.configure(accessLog="access", auditLog="audit")
    lab.start_options += ["--log", f"{lab.directory}/own"]
    lab.open()
    lab.command("node", "reload")
    lab.at_end.callback(os.kill, int(pathlib.Path(lab.directory, ".mesh/n1/node.lock").read_text()), signal.SIGKILL)
    assert lab.processes["n1"].wait(60) == 0
    assert calls(lab, 1, "/early") == {200}
    with open(f"{lab.directory}/access") as log:
        assert any("GET /early" in line for line in log)


def test_a_crash_ends_the_process_although_its_log_is_stalled(lab):
    lab.prefixes["n1"] = lab.stallable()
    lab.open()
    with lab.stalled("n1.log"):
        lab.processes["n1"].send_signal(signal.SIGABRT)
        assert lab.processes["n1"].wait(60) < 0


def test_a_hung_disk_holds_up_no_request_and_no_health_check(lab):
    lab.prefixes["n1"] = lab.stallable()
    lab.open()
    lab.apply(DENIAL, mesh_config({"accessLogFile": "/var/log/requests.log"}))
    with lab.stalled(lab.directory):
        assert calls(lab, 20, "/meanwhile") == {200}
        assert calls(lab, 20, "/denied") == {403}
        eventually(lambda: {"log_output", "audit_log"} <= codes(lab), "status names both logs", 120)
        assert readiness(lab) == 200
        assert lab.metric("mesh_node_ready") == 1
    log = pathlib.Path(lab.directory, ".mesh/n1/access-logs/requests.log")
    eventually(lambda: log.exists() and log.read_text().count("GET /meanwhile") == 20, "the lines are written", 120)


# The proxy


def test_a_node_is_not_ready_while_one_proxy_thread_stands_still(lab):
    lab.prefixes["n1"] = lab.stallable()
    lab.start_options = ["--threads", "2"]
    lab.open()
    with lab.stalled("mesh-worker-1"):
        eventually(lambda: readiness(lab) == 503, "it is not ready", 60)
        assert "proxy_stalled" in codes(lab)
        metrics = lab.metrics()
        assert "\nmesh_node_ready 0\n" in metrics and "mesh_proxy_requests_total" not in metrics
    eventually(lambda: readiness(lab) == 200, "it is ready again", 60)


def test_a_gateway_opens_its_port_with_its_certificate(lab):
    lab.prefixes["n1"] = lab.stallable()
    lab.open()
    lab.kill("n1")
    with lab.stalled("ingressgateway"):
        lab.start_node("n1")
        eventually(lambda: str(GATEWAY_PORT) in lab.command("config", "routes", check=False), "the proxy knows the gateway", 120)
        with pytest.raises(ConnectionRefusedError):
            lab.through_gateway()
        assert readiness(lab) == 503
    eventually(lambda: readiness(lab) == 200, "it is ready", 120)
    socket.create_connection((lab.address, GATEWAY_PORT)).close()


# Open files


@pytest.mark.parametrize("is_lowered", [False, True])
def test_a_mirror_that_hangs_takes_no_descriptors_from_calls(lab, is_lowered):
    lab.prefixes["n1"] = [] if is_lowered else ["prlimit", "--nofile=256"]
    lab.open()
    lab.limit_files(256)
    shadow = lab.serve(9002, answering(b""))
    shadow.socket.listen(512)
    lab.run("shadow", 9002, [], "n1")
    lab.await_healthy("shadow")
    lab.apply(route({**TO_APP, "mirror": {"host": "shadow"}}))
    assert calls(lab, 400) == {200}
    assert 0 < len(shadow.clients) < 64


def test_upstream_connections_leave_the_reserve_to_the_node(lab):
    lab.configure(limits={"connections": 1000})
    lab.prefixes["n1"] = ["prlimit", "--nofile=256"]
    lab.open()
    lab.ended.set()
    lab.app.socket.listen(512)
    lab.app.behaviour = answering(b"")
    clients = [lab.at_end.enter_context(socket.create_connection((lab.address, GATEWAY_PORT))) for _ in range(120)]
    eventually(lambda: lab.metric("mesh_proxy_connections") >= len(clients), "all are accepted", 60)
    for client in clients:
        with contextlib.suppress(ConnectionError):
            client.sendall(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n")
    eventually(lambda: "out_of_files" in codes(lab), "status answers, and says it", 60)


def test_a_service_that_hangs_pays_for_the_connections_that_it_holds(lab):
    lab.prefixes["n1"] = ["prlimit", "--nofile=256"]
    lab.open()
    lab.serve(9002, answering(b"")).socket.listen(512)
    lab.run("sick", 9002, [], "n1")
    lab.await_healthy("sick")
    lab.apply(route({"match": [{"uri": {"prefix": "/sick"}}], "route": [{"destination": {"host": "sick"}}]}, TO_APP))
    with contextlib.ExitStack() as clients:
        for _ in range(300):
            clients.enter_context(socket.create_connection((lab.address, GATEWAY_PORT))).sendall(b"GET /sick HTTP/1.1\r\nhost: a\r\n\r\n")
        assert calls(lab, 50) == {200}
        assert "default/sick holds the most" in lab.command("status", check=False)
    eventually(lambda: "out_of_files" not in codes(lab), "the problem ends with the shortage", 60)


def test_a_node_without_any_descriptor_lives_and_says_so(lab):
    def pause_again_and_again() -> None:
        # The runtime looks at its threads only while work waits, as on a busy host.
        for _ in range(8):
            node.send_signal(signal.SIGSTOP)
            lab.ended.wait(0.9)
            node.send_signal(signal.SIGCONT)
            lab.ended.wait(0.1)

    lab.open()
    node = lab.processes["n1"]
    before = lab.limit_files(8)
    pause_again_and_again()
    assert node.poll() is None
    eventually(lambda: "out of open files" in lab.log("n1", 1000), "the log says it", 60)
    lab.limit_files(before)
    eventually(lambda: passes(lab) and readiness(lab) == 200, "it serves again", 120)


# The host


@pytest.mark.parametrize("command", ["start", "members", "check"])
def test_a_host_that_the_file_does_not_list_takes_itself_for_no_node(mesh_node, tmp_path, command):
    nodes = [{"name": f"n{number}", "address": f"192.0.2.{number}"} for number in (11, 12, 31)]
    (tmp_path / "cluster.json").write_text(json.dumps({"cluster": "typo", "nodes": nodes}))
    script = f'ip link set lo up; ip address add 192.0.2.13/32 dev lo; "$0" cluster init; "$0" {command}'
    needs.skip_if(namespaces.bridge_obstacle())
    with namespaces.own_network():
        done = subprocess.run(["sh", "-c", script, mesh_node], cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.returncode == 1
    assert "has an address of this host (192.0.2.13)" in done.stderr
    assert not (tmp_path / ".mesh/n11").exists()
