"""Debian hosts that have two versions of the package in /opt, and questions to their nodes."""

import contextlib
import json
import os
import subprocess
import tempfile

import debian
from paths import ROOT

NETWORK = "192.0.2"
# Where earlier packages have them. An upgrade must not lose them, though /lib leads to /usr/lib.
UNITS_BELOW_LIB = """
dpkg-deb --raw-extract mesh-node.deb tree
mv tree/usr/lib tree/lib; sed -i 's| usr/lib/| lib/|' tree/DEBIAN/md5sums
dpkg-deb -Znone --build tree mesh-node.deb
"""


class Hosts(list):
    def logs(self):
        return "\n".join(host.logs() for host in self)


@contextlib.contextmanager
def with_packages(program):
    with contextlib.ExitStack() as stack:
        hosts = Hosts(stack.enter_context(debian.DebianHost(f"n{number}", debian.swift_libraries(program))) for number in (1, 2, 3))
        copy_packages(program, hosts)
        yield hosts


def copy_packages(program, hosts):
    script = ROOT / "scripts/package/deb"
    for version in "12":
        with tempfile.TemporaryDirectory() as folder:
            subprocess.check_output([script, program, folder, version], env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
            if version == "1":
                subprocess.run(["sh", "-ec", UNITS_BELOW_LIB], cwd=folder, check=True)
            for host in hosts:
                host.copy(f"{folder}/mesh-node.deb", f"/opt/{version}.deb")


def show(host, name):
    return host.run(f"systemctl show --value --property {name} mesh-node").stdout.strip()


def ask(host, command):
    return json.loads(host.run(f"mesh-node {command} -o json").stdout)


def refusal(host, command):
    done = host.run(command, check=False)
    assert done.returncode != 0, done
    return done.stdout
