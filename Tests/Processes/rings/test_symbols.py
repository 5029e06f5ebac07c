"""The programs ask for no version of a symbol that RHEL 9, Amazon Linux 2023 or Ubuntu 22.04 lacks."""

import os
import re
import subprocess

import pytest

# The newest that all three have. The other libraries have no versions, and test_oldest_libraries.py loads them.
NEWEST = {"GLIBC": (2, 34), "GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13), "GCC": (7, 0, 0), "OPENSSL": (3, 0, 0)}


@pytest.mark.parametrize("name", ["mesh-node", "BookinfoDemo"])
def test_no_symbol_is_too_new(mesh_node, name):
    program = os.path.join(os.path.dirname(mesh_node), name)
    versions = re.findall(r"Name: (\S+)", subprocess.check_output(["readelf", "--version-info", program], text=True))
    symbols = subprocess.check_output(["readelf", "--wide", "--dyn-syms", program], text=True)

    def is_too_new(version):
        parts = re.fullmatch(r"([A-Z]+)_([\d.]+)", version)
        return not parts or tuple(map(int, parts[2].split("."))) > NEWEST.get(parts[1], ())

    assert "GLIBC_2.34" in versions
    assert {version: re.findall(rf"(\w+)@{re.escape(version)} ", symbols) for version in filter(is_too_new, versions)} == {}
