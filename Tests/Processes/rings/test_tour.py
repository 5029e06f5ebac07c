"""The tour starts what it has killed again, however late that ends."""

import os
import subprocess

import pytest
from paths import ROOT

pytestmark = [pytest.mark.clock, pytest.mark.long]


def test_killed_processes_that_end_late_come_back(mesh_node, tmp_path):
    subprocess.run(["clang", "-shared", "-fPIC", "-o", tmp_path / "slow_end.so", ROOT / "Tests/Processes/apps/slow_end.c"], check=True)
    subprocess.run([ROOT / "scripts/test/tour", mesh_node], env=os.environ | {"LD_PRELOAD": str(tmp_path / "slow_end.so")}, check=True)
