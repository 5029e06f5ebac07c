"""`make package` makes all files of a release."""

import subprocess

import needs
import pytest
from paths import ROOT

pytestmark = pytest.mark.long


def test_the_checksums_cover_every_package(mesh_node, tmp_path):
    needs.programs("dpkg-gencontrol", "rpmbuild")
    subprocess.run([ROOT / "scripts/package/release", mesh_node, tmp_path], check=True)
    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=tmp_path, text=True)
    assert checked.splitlines() == [f"mesh-node{ending}: OK" for ending in (".deb", "-dbgsym.deb", ".rpm", ".tar.gz")]
    assert (tmp_path / "apt/Packages").read_text().count("\nFilename: ") == 2
