"""The Swift suites that `make test` leaves out, because they start nodes or mutate the fuzz corpus. `make all-suites` builds them."""

import os
import subprocess

import pytest
from paths import ROOT

CORPUS = r"^FuzzTests\.CorpusTests/"


@pytest.mark.parametrize("choice", [
    pytest.param(["--filter", CORPUS], id="corpus"),
    pytest.param(["--filter", r"^ConformanceTests\."], id="conformance"),
    pytest.param(["--filter", r"^FuzzTests\.", "--skip", CORPUS], id="mutations", marks=pytest.mark.long),
    pytest.param(["--filter", r"^NodesProcessTests\."], id="processes", marks=pytest.mark.long),
])
def test_suites(choice):
    # Their peers run on Debian's Python packages, not on those of the rings.
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    assert subprocess.run([ROOT / "scripts/test/swift-suites", *choice], env=environment).returncode == 0
