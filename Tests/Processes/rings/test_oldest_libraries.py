"""The demo's tour under the loader of glibc 2.34 and the oldest libraries of RHEL 9, Amazon Linux 2023 and Ubuntu 22.04."""

import os
import shutil
import subprocess

import needs
import pytest
from paths import ROOT

pytestmark = pytest.mark.long
OLDEST = ("sysroot_linux-64=2.34", "libstdcxx-ng=11.2.0", "libgcc-ng=11.2.0", "openssl=3.0.0", "c-ares=1.17.1", "sqlite=3.34.0",
          "yaml=0.2.2", "libzlib=1.2.11")


@pytest.fixture(scope="module")
def program(mesh_node, tmp_path_factory):
    """A copy that has those libraries alone. The node starts its own program anew, so options of the loader would not do."""
    needs.skip_if(None if os.uname().machine == "x86_64" else "this machine is no amd64")
    needs.programs("patchelf")
    place, folder = needs.conda_environment("oldest", "--no-deps", *OLDEST), tmp_path_factory.mktemp("oldest")
    system = place / "x86_64-conda-linux-gnu/sysroot/lib64"
    for name in ("mesh-node", "BookinfoDemo"):
        shutil.copy(os.path.join(os.path.dirname(mesh_node), name), folder)
        subprocess.run(["patchelf", "--set-interpreter", system / "ld-linux-x86-64.so.2", "--force-rpath", "--set-rpath",
                        f"{system}:{place}/lib", folder / name], check=True)
        loaded = subprocess.check_output([folder / name], env={"LD_TRACE_LOADED_OBJECTS": "1", "LD_BIND_NOW": "1", "LD_WARN": "1"}, text=True,
                                         stderr=subprocess.STDOUT)
        assert [line for line in loaded.splitlines() if str(place) not in line and "linux-vdso" not in line] == []
    return folder / "mesh-node"


def test_every_function_is_there(program):
    said = subprocess.check_output([program, "version"], env={"LD_BIND_NOW": "1"}, text=True)
    assert "3.34.0" in said and "3.0.0" in said


def test_the_tour(program):
    subprocess.run([ROOT / "scripts/test/tour", program], check=True)
