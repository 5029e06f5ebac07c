"""A request needs no more system calls on sockets than Tests/Benchmarks/Load/counts.json records. `make load` builds the client."""

import pathlib
import subprocess
import sys

import needs
import pytest
from paths import ROOT

# Timers that fire while valgrind waits for the processor would be counted.
pytestmark = pytest.mark.clock


def test_calls_on_sockets(mesh_node):
    needs.programs("valgrind", "h2load")
    load = pathlib.Path(mesh_node).with_name("mesh-load")
    assert subprocess.run([sys.executable, ROOT / "Tests/Benchmarks/Load/counts.py", mesh_node, load, "--socket-calls"]).returncode == 0
