"""Exit code 0 means done: no command hides a failed write or takes the quorum, and what commands advise is true."""

import contextlib
import fcntl
import json
import os
import pty
import re
import signal
import struct
import subprocess
import termios
from collections.abc import Iterator

import pytest
from mesh import Mesh, eventually
from objects import document

NODES = ("n1", "n2", "n3")


def entry(name: str) -> dict:
    return document("ServiceEntry", name, {"hosts": [f"{name}.example"], "ports": [{"number": 443, "name": "tls", "protocol": "TLS"}]})


def await_voters(mesh: Mesh) -> None:
    eventually(lambda: all(len(mesh.json("status", node=node)["consensus"]["voters"]) == 3 for node in NODES), "three nodes vote", 120)


@pytest.fixture(scope="module")
def mesh(mesh_node: str) -> Iterator[Mesh]:
    with Mesh(mesh_node, nodes=3, config=[]) as mesh:
        mesh.start()
        await_voters(mesh)
        mesh.apply(*(entry(f"entry-{number}") for number in range(400)))
        yield mesh


def in_window(mesh: Mesh, *words: str, columns: int) -> list[str]:
    """The lines that a command writes to a terminal."""
    near, far = pty.openpty()
    fcntl.ioctl(far, termios.TIOCSWINSZ, struct.pack("4H", 50, columns, 0, 0))
    process = subprocess.Popen(mesh.command_line("n1", *words), stdout=far, env=os.environ | {"NO_COLOR": "1"})
    os.close(far)
    text = b""
    # Reading fails once the command has ended.
    with contextlib.suppress(OSError):
        while True:
            text += os.read(near, 1 << 16)
    os.close(near)
    assert process.wait() == 0
    return text.decode().splitlines()


# Output

@pytest.mark.parametrize("line", [
    "cluster export", "cluster export -o json", "token create", "members", "members -o yaml", "get se", "get se -o yaml", "history", "top",
    "status", "version", "members --help", "completion bash", "cluster backup -", "members --watch", "get se --watch", "tap"])
def test_a_full_disk_fails_the_command(mesh: Mesh, line: str) -> None:
    with open("/dev/full", "w") as full:
        done = subprocess.run(mesh.command_line("n1", *line.split()), stdout=full, stderr=subprocess.PIPE, text=True, timeout=60)
    assert done.returncode == 1 and "No space left on device" in done.stderr, done


@pytest.mark.parametrize("line", ["tap", "members --watch", "get se entry-1 --watch"])
def test_an_endless_command_ends_with_its_reader(mesh: Mesh, line: str) -> None:
    process = subprocess.Popen(mesh.command_line("n1", *line.split()), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    mesh.at_end.callback(process.kill)
    assert process.stdout.readline()
    process.stdout.close()
    assert process.wait(60) == 1


def test_a_reader_that_wants_no_more_fails_no_command_that_ends_by_itself(mesh: Mesh) -> None:
    """Scripts run `members | grep -q n1` under pipefail."""
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing) as pipe:
        done = subprocess.run(mesh.command_line("n1", "members"), stdout=pipe, stderr=subprocess.PIPE, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")


def test_a_pipe_that_does_not_block_gets_all(mesh: Mesh) -> None:
    reading, writing = os.pipe2(os.O_NONBLOCK)
    size = fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, 4096)
    process = subprocess.Popen(mesh.command_line("n1", "cluster", "export"), stdout=writing)
    os.close(writing)
    eventually(lambda: struct.unpack("i", fcntl.ioctl(reading, termios.FIONREAD, bytes(4)))[0] == size, "the pipe is full", 120)
    os.set_blocking(reading, True)
    with open(reading) as pipe:
        assert pipe.read() == mesh.command("cluster", "export") and process.wait(60) == 0


# Tables

def test_history_says_when_and_members_which_version(mesh: Mesh) -> None:
    mesh.command("history")
    mesh.apply(entry("latest"))
    time = mesh.json("history")[0]["time"]
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d.*Z", time) and time in mesh.command("history").splitlines()[1]
    rows = [line.split()[-1] for line in mesh.command("members", "-o", "wide").splitlines()]
    assert rows == ["VERSION", *[mesh.json("status")["version"]] * 3]


def test_a_drain_brings_no_advice_on_voters_and_the_tables_fit(mesh: Mesh) -> None:
    mesh.run_caller("a-service-of-the-shop", "n2")
    mesh.command("node", "drain", "n3")
    eventually(lambda: "only voter" in mesh.command("top"), "top names the only voter", 120)
    members, top = in_window(mesh, "members", columns=80), in_window(mesh, "top", "--once", columns=80)
    mesh.command("node", "undrain", "n3")
    await_voters(mesh)
    assert "raise" not in " ".join(members) and "ENDPOINTS" in " ".join(top) and "undrain" in " ".join(top)
    assert max(map(len, members + top)) <= 80, "\n".join(members + top)


# Programs under `run`

def test_run_replaces_both_spellings_of_a_company_proxy(mesh: Mesh) -> None:
    company = dict.fromkeys(["http_proxy", "HTTP_PROXY", "HTTPS_PROXY"], "http://user:password@127.0.0.1:9")
    line = [*mesh.command_line("n1", "run", "--service", "client"), "--", "sh", "-c", 'echo "$http_proxy" "$HTTP_PROXY" "$HTTPS_PROXY"']
    done = subprocess.run(line, env={"PATH": os.environ["PATH"], "no_proxy": "localhost", **company}, capture_output=True, text=True, timeout=120)
    lower, upper, secure = done.stdout.split()
    assert lower == upper != secure == company["HTTPS_PROXY"]
    assert "inherits HTTPS_PROXY, so" in done.stderr and "password" not in done.stderr, done


# The quorum

@pytest.mark.parametrize("command", ["leave", "drain"])
def test_the_quorum_outlasts_a_command_just_after_a_host_froze(mesh: Mesh, command: str) -> None:
    leader = mesh.json("status")["consensus"]["leader"]
    going, frozen = (node for node in NODES if node != leader)
    mesh.processes[frozen].send_signal(signal.SIGSTOP)
    try:
        code, said = mesh.outcome("node", command, node=going)
        assert code == 1 and (f"node forget {frozen}" if command == "leave" else "drains all the same") in said, said
        mesh.apply(entry(f"after-{command}"), node=going, options=())
        mesh.command("node", "undrain", node=going)
    finally:
        mesh.processes[frozen].send_signal(signal.SIGCONT)
    eventually(lambda: all(member["state"] == "alive" for member in mesh.json("members")), "all are alive", 120)
    await_voters(mesh)


def test_stop_warns_when_it_takes_the_quorum(mesh: Mesh) -> None:
    assert "quorum" not in mesh.outcome("stop", node="n3")[1]
    eventually(lambda: [member["state"] for member in mesh.json("members", node="n2")] == ["alive", "alive", "left"], "n3 has stopped", 120)
    code, said = mesh.outcome("stop", node="n2")
    assert code == 0 and "without n2 the mesh has no quorum" in said, said
    code, said = mesh.outcome("node", "leave")
    assert code == 1 and "n1 stays in the cluster" in said and mesh.processes["n1"].poll() is None, said


def test_the_only_voter_stays_until_it_is_the_last_node(mesh_node: str) -> None:
    with Mesh(mesh_node, nodes=2, config=[]) as mesh:
        mesh.start()
        mesh.apply(entry("first"))
        assert "have moved" in mesh.command("node", "drain", "n1") and mesh.json("status")["consensus"]["voters"] == ["n2"]
        assert "stays the only voter" in mesh.command("node", "drain", "n2")
        code, said = mesh.outcome("node", "leave", node="n2")
        assert code == 1 and "node forget n1" in said, said
        for node in "n1", "n2":
            mesh.command("node", "leave", node=node)
            assert mesh.processes[node].wait(60) == 0


def test_the_only_voter_leaves_no_node_behind_that_has_just_rejoined(mesh_node: str) -> None:
    with Mesh(mesh_node, nodes=2, config=[]) as mesh:
        mesh.start()
        voter, = mesh.json("status")["consensus"]["voters"]
        other, = set(mesh.addresses) - {voter}
        mesh.command("node", "leave", node=other)
        mesh.processes[other].wait(60)
        mesh.start_node(other, "--rejoin")
        eventually(lambda: [member["state"] for member in mesh.json("members", node=voter)] == ["alive"] * 2, "it is back", 120)
        mesh.attempt("node", "leave", node=voter)
        eventually(lambda: mesh.apply(entry("after"), node=other), "the cluster takes a change", 60)


def test_a_new_cluster_says_that_it_waits_for_its_founders(mesh_node: str) -> None:
    with Mesh(mesh_node, nodes=3, config=[]) as mesh:
        mesh.command("cluster", "init")
        for node in "n1", "n2":
            mesh.start_node(node)
        eventually(lambda: '"n2"' in mesh.command("members", "-o", "json", check=False), "n1 sees n2", 120)
        eventually(lambda: "waiting for n3: a new cluster needs all of its voters once" in mesh.command("top"), "top says what is missing", 60)
        assert "recover" not in json.dumps(mesh.json("top"))
        assert "may lack" not in mesh.outcome("get", "se")[1]


def test_a_node_that_came_with_a_token_understands_the_gossip_of_a_restarted_one(mesh_node: str) -> None:
    """Otherwise it takes the silence for a closed UDP port."""
    with Mesh(mesh_node, nodes=1, config=[]) as mesh:
        mesh.start()
        token = mesh.write("joined/token", mesh.command("token", "create"))
        address = mesh.addresses["n2"] = f"{mesh.address}0"
        mesh.spawn("n2", [mesh.program, "start", "--config", f"{mesh.directory}/joined/cluster.json", "--node", "n2", "--address", address,
                          "--token", f"@{token}"])

        def await_both() -> None:
            eventually(lambda: [member["state"] for member in mesh.json("members")] == ["alive", "alive"], "n1 sees n2", 120)

        await_both()
        mesh.apply(entry("before"))
        mesh.stop("n1")
        refused = mesh.metric("mesh_gossip_refused_total", node="n2", reason="key")
        mesh.restart("n1")
        await_both()
        mesh.apply(entry("after"))
        assert mesh.metric("mesh_gossip_refused_total", node="n2", reason="key") == refused
