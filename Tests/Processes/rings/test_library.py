"""An outside package uses the actor library with the optimiser, which removes code that only peers call."""

import re
import shutil
import subprocess

import pytest
from paths import ROOT

pytestmark = pytest.mark.long
MANIFEST = """// swift-tools-version: 6.2
import PackageDescription

let package = Package(
  name: "outside", dependencies: [.package(name: "mesh-node", path: "%s")],
  targets: [.executableTarget(name: "outside", dependencies: [.product(name: "Transport", package: "mesh-node")])])
"""


def test_an_optimised_program_calls_plain_actors(tmp_path):
    (tmp_path / "Package.swift").write_text(MANIFEST % ROOT)
    shutil.copytree(ROOT / "Tests/Processes/LibraryExample", tmp_path / "Sources/outside")
    subprocess.run(["swift", "build", "-c", "release"], cwd=tmp_path, check=True)
    lines = subprocess.check_output([tmp_path / ".build/release/outside"], text=True, timeout=300).splitlines()
    assert lines[:2] == ["open: 1", 'generic: ["a": 3]']
    # A later compiler may keep the function.
    assert re.fullmatch("internal: (2|.*declare the protocol public.*)", lines[2])
