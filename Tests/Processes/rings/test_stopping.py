"""Nodes that are stopped early in their life end with 0, and no program runs the clean-up of its libraries."""

import concurrent.futures
import pathlib
import random
import re
import shutil
import signal
import subprocess
import time

import pytest
from mesh import Mesh, eventually

pytestmark = pytest.mark.clock
CLUSTERS = 10
FIRST_SECONDS = 5
# A library whose clean-up is as fatal as OpenSSL's can be while other threads run.
FATAL_CLEAN_UP = "#include <unistd.h>\n__attribute__((destructor)) static void clean_up(void) { _exit(99); }\n"


def blocks_sigterm(process):
    """Until `main` has run, the kernel ends any program that gets the signal."""
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return process.poll() is not None or int(re.search(r"SigBlk:\s*(\w+)", status)[1], 16) >> (signal.SIGTERM - 1) & 1


def stop_again_and_again(program, rounds, seed):
    """The faults of two nodes that keep their data, each stopped at a moment of its own."""
    draw, faults = random.Random(seed), []
    with Mesh(program, network=f"127.77.{seed % 250}") as mesh:
        mesh.command("cluster", "init")
        for _ in range(rounds):
            nodes = {name: mesh.start_node(name) for name in mesh.addresses}
            for process in nodes.values():
                while not blocks_sigterm(process):
                    time.sleep(0.001)
            began = time.monotonic()
            # More of the moments fall into the first second, in which the most happens.
            for moment, name in sorted((FIRST_SECONDS * draw.random() ** 2, name) for name in nodes):
                time.sleep(max(0, began + moment - time.monotonic()))
                nodes[name].terminate()
            faults += [f"{name} ended with {process.returncode}\n{mesh.log(name, 8)}" for name, process in nodes.items() if process.wait(120) != 0]
    return faults


def test_a_node_that_is_stopped_in_its_first_seconds_ends_with_0(mesh_node, pytestconfig):
    rounds, seed = -(-pytestconfig.getoption("--stops") // (2 * CLUSTERS)), pytestconfig.getoption("--seed")
    with concurrent.futures.ThreadPoolExecutor(CLUSTERS) as pool:
        runs = [pool.submit(stop_again_and_again, mesh_node, rounds, seed + number) for number in range(CLUSTERS)]
        faults = [fault for run in runs for fault in run.result()]
    print(f"       {rounds * 2 * CLUSTERS} stops, {len(faults)} faults; --seed={seed}")
    assert not faults, "\n".join(faults[:5])


def test_no_command_runs_the_clean_up_of_libraries(mesh_node, tmp_path):
    subprocess.run([shutil.which("cc") or "clang", "-shared", "-fPIC", "-x", "c", "-o", tmp_path / "fatal.so", "-"], input=FATAL_CLEAN_UP, text=True, check=True)
    preloaded = ["env", f"LD_PRELOAD={tmp_path}/fatal.so"]
    with Mesh(mesh_node, nodes=1) as mesh:
        mesh.command("cluster", "init")
        node = mesh.spawn("n1", [*preloaded, *mesh.command_line("n1", "start")])
        eventually(lambda: mesh.is_ready("n1"), "the node is ready", 120)
        for words, status in [(["--help"], 0), (["members"], 0), (["get", "service", "none"], 1), (["members", "--none"], 2)]:
            assert subprocess.run([*preloaded, *mesh.command_line("n1", *words)], capture_output=True).returncode == status, words
        node.terminate()
        assert node.wait(120) == 0
    assert subprocess.run([*preloaded, pathlib.Path(mesh_node).with_name("BookinfoDemo"), "--help"], capture_output=True).returncode == 0
