"""Runs a task page beside a fresh demo, block by block in one shell."""

import contextlib
import json
import os
import re
import select
import subprocess
import time
from pathlib import Path

import needs
import pytest
from pages import is_shown

# Only ends a block that would never finish.
BLOCK_SECONDS = 120
END = "end of the block, status"

START_DEMO = """
ip link set lo up
mesh-node demo {options} >demo.log 2>&1 &
until grep -qs 'the page is served' demo.log; do kill -0 $! && sleep 0.1; done
until [ "$(mesh-node services | grep -c ' healthy')" = 12 ]; do sleep 0.1; done
"""


class Shell:
    """A bash with a network and process ids of its own: the pages' fixed ports are free, and its end ends all that it started."""

    def __init__(self, mesh_node, folder):
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", *(["--map-root-user"] if os.geteuid() else [])]
        probe = subprocess.run([*unshare, "true"], capture_output=True, text=True)
        if probe.returncode:
            needs.skip_if(f"needs namespaces: {probe.stderr.strip()}")
        self.folder = folder
        self.process = subprocess.Popen(
            [*unshare, "bash", "-e"],
            cwd=folder,
            env={"PATH": f"{os.path.dirname(mesh_node)}:{os.environ['PATH']}:/usr/sbin", "HOME": str(Path.home())},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )

    def run(self, commands):
        """Returns the output of the commands; fails the test when one of them fails."""
        self.process.stdin.write(f'{{\n{commands}}} </dev/null\necho "{END} $?"\n'.encode())
        self.process.stdin.flush()
        output = b""
        deadline = time.monotonic() + BLOCK_SECONDS
        while not (end := re.search(rf"{END} (\d+)\n".encode(), output)):
            is_readable = select.select([self.process.stdout], [], [], max(0, deadline - time.monotonic()))[0]
            more = os.read(self.process.stdout.fileno(), 65536) if is_readable else b""
            if not more:
                pytest.fail(f"{'failed' if is_readable else 'hangs'}:\n{commands}\n{output.decode()}\n{self.logs()}", pytrace=False)
            output += more
        assert end[1] == b"0", commands + output.decode()
        return output[: end.start()].decode()

    def logs(self):
        files = [self.folder / "demo.log", *sorted(self.folder.glob(".mesh/logs/*.log"))]
        return "".join(f"---- {file.name}\n{file.read_text(errors='replace')[-600:]}" for file in files if file.exists())

    def close(self):
        self.process.kill()
        self.process.communicate()


def steps(page):
    """The page's commands, each block with the output that the page shows for it."""
    found = []
    for language, body in re.findall(r"^```(\w*)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
        if language == "sh":
            found.append([body, ""])
        elif language != "console":
            assert language == "text" and found and not found[-1][1], f"neither commands nor their output:\n{body}"
            found[-1][1] = body
    return found


def objects(shell):
    return {(item["kind"], item["metadata"]["name"]) for item in json.loads(shell.run("mesh-node get all -A -o json\n"))["items"]}


def play(name, page, mesh_node, tmp_path_factory):
    """`page` has the steps that page_steps.py adds."""
    if name == "certificates":
        needs.programs("pebble")
    options = re.search(r"with `mesh-node demo (--.*?)`", page)
    # A short name: the path of a node's socket has at most 107 bytes.
    with contextlib.closing(Shell(mesh_node, tmp_path_factory.mktemp("task"))) as shell:
        shell.run(START_DEMO.format(options=options[1] if options else ""))
        before = objects(shell)
        for commands, shown in steps(page):
            output = shell.run(commands)
            assert not shown or is_shown(output, shown), f"{commands}\nprints\n{output}\nand the page shows\n{shown}"
        changed = objects(shell) ^ before
        assert not changed, f"the page has to leave the demo as it found it, for the next page: {changed}"
