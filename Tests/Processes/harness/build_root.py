"""A Debian 13 that has only what the Swift toolchain needs, with this machine's toolchain and a copy of the working tree. It needs root."""

from __future__ import annotations

import os
import pathlib
import shutil
import subprocess

import debian
import namespaces
import needs
from paths import ROOT

TOOLCHAIN_NEEDS: tuple[str, ...] = ("make", "git", "gcc", "g++", "binutils", "pkg-config", "libxml2", "libcurl4", "libncurses6", "libedit2",
                                    "libuuid1", "tzdata")
ENTER: str = """
mount --make-rprivate /; cd "$0"
mount -t overlay -o "lowerdir=$1,upperdir=upper,workdir=work" overlay root; cd root
mkdir -p toolchain; mount --bind -o ro "$2" toolchain
mount -t proc proc proc; mount --rbind /dev dev
cp --remove-destination /etc/resolv.conf /etc/hosts etc
exec chroot . bash -ec "cd /source; $3"
"""


class BuildRoot:
    def __init__(self, folder: pathlib.Path) -> None:
        self.folder: pathlib.Path = folder
        self.image: str = needs.debian_image(TOOLCHAIN_NEEDS, debian.IMAGE_13)
        self.toolchain: pathlib.Path = pathlib.Path(os.path.realpath(shutil.which("swiftc"))).parents[2]
        for name in ("work", "root", "upper/etc/apt/apt.conf.d"):
            (folder / name).mkdir(parents=True)
        shutil.copytree(ROOT, folder / "upper/source", symlinks=True, ignore=shutil.ignore_patterns(".build*", ".git", ".mesh"))
        # The root uses the machine's way to the mirrors, so it needs the machine's settings for that way.
        settings = subprocess.check_output(["apt-config", "dump", "Acquire::Check-Valid-Until", "Acquire::http::Proxy"])
        (folder / "upper/etc/apt/apt.conf.d/machine").write_bytes(settings)

    def run(self, script: str) -> None:
        """Runs a shell command in the copy of the tree. What it changes stays for the next one."""
        environment = {**debian.ENVIRONMENT, "PATH": f"/toolchain/usr/bin:{debian.ENVIRONMENT['PATH']}", "HOME": "/root"}
        subprocess.run(["unshare", "--mount", "bash", "-ec", ENTER, self.folder, self.image, self.toolchain, script],
                       env=environment, stdin=subprocess.DEVNULL, check=True)

    def install(self, script: str) -> None:
        with namespaces.machine_network():
            self.run(script)

    def check_the_demo(self) -> None:
        self.install("make libraries")
        self.run("test ! -e /usr/include/nghttp2")
        self.run("make build-demo")
        self.run("scripts/test/tour .build/bin/mesh-node")
