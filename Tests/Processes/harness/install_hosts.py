"""Bare hosts with systemd, SSH, rpm and firewalld, and two versions of both packages."""

from __future__ import annotations

import contextlib
import os
import pathlib
import subprocess
import tempfile

import debian
import needs
from bookinfo_hosts import NETWORK, NETWORK_UNIT, Host
from paths import ROOT

PACKAGES = ("openssh-server", "openssh-client", "sudo", "rpm", "dnf", "firewalld", "ansible-core")
# rpm knows nothing of what dpkg has installed.
LIBRARIES_SPEC = """
Name: libraries
Version: 1
Release: 1
Summary: What this host has
License: none
Provides: {provides}
%description
%files
"""


class InstallHosts(contextlib.ExitStack):
    def __init__(self, program: str) -> None:
        super().__init__()
        self.program, self.image, self.hosts = program, needs.debian_image(PACKAGES), []
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-install-")))
        needs.programs("rpmbuild")
        for version in "12":
            environment = os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"}
            subprocess.check_output([ROOT / "scripts/package/deb", program, self.folder / version, version], env=environment)
            subprocess.check_output([ROOT / "scripts/package/rpm", self.folder / version])
        subprocess.run(f"ip link add hosts up type bridge && ip address add {NETWORK}.1/24 dev hosts", shell=True, check=True)

    def add(self, with_rpm: bool = False, tools: str = "") -> Host:
        """A host with rpm has firewalld running, as RHEL has. `tools` is a folder of this machine, for a host that runs no node."""
        disk = tempfile.mkdtemp(dir=self.folder)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", disk], check=True)
        self.callback(subprocess.run, ["umount", disk], check=True)
        host = Host(len(self.hosts) + 1, tools or debian.swift_libraries(self.program), disk)
        host.image = self.image
        self.push(host.power)
        host.boot()
        self.hosts.append(host)
        host.write("/etc/systemd/system/network.service", NETWORK_UNIT.format(address=host.address))
        host.run("systemctl enable --now network; rm /etc/apt/sources.list")
        if not with_rpm:
            host.run("systemctl disable --now firewalld")
            return host
        wanted = subprocess.check_output(["rpm", "--query", "--requires", "--package", self.folder / "1/mesh-node.rpm"], text=True)
        host.write("/opt/libraries.spec", LIBRARIES_SPEC.format(provides=" ".join(name for name in wanted.splitlines() if " " not in name)))
        host.run("""echo '%_dbpath /var/lib/rpm' | install -D /dev/stdin /etc/rpm/macros.database
            echo 9 | install -D /dev/stdin /etc/dnf/vars/releasever
            rpmbuild --quiet -bb --define '_rpmdir /opt' /opt/libraries.spec; rpm -i /opt/*/libraries*.rpm
            rm /usr/bin/deb-systemd-helper /usr/bin/deb-systemd-invoke /usr/sbin/adduser""")
        return host

    def logs(self) -> str:
        return "\n".join(host.logs() for host in self.hosts if host.is_plugged)
