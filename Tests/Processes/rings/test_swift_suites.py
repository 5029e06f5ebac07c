"""The Swift suites that `make test` leaves out, because they start nodes or mutate the fuzz corpus. `make all-suites` builds them."""

import os
import subprocess

import pytest
from paths import ROOT


@pytest.mark.parametrize("target", ["FuzzTests", "ConformanceTests", pytest.param("NodesProcessTests", marks=pytest.mark.long)])
def test_suite(target):
    # Their peers run on Debian's Python packages, not on those of the rings.
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    assert subprocess.run([ROOT / "scripts/test/swift-suites", "--filter", rf"^{target}\."], env=environment).returncode == 0
