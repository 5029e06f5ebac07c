"""Virtual machines with Debian 13's kernel, a disk each and an address by DHCP. qemu emulates them in software. It needs root.

Unlike hosts in namespaces, they lose their kernel's cache in a power cut. What their disk has accepted survives.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import debian
from mesh import eventually
from package_hosts import NETWORK
from paths import ROOT

PACKAGES: tuple[str, ...] = ("linux-image-cloud-amd64", "initramfs-tools", "udev", "openssh-server")
# Only ends a wait that would never pass. Emulation is slow, and three machines may share two cores.
PATIENCE: int = 600
# The console gets the journal's warnings, since a machine without an address cannot be asked.
KERNEL_OPTIONS: str = ("root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet mitigations=off systemd.firstboot=off "
                       "systemd.journald.forward_to_console=1 systemd.journald.max_level_console=warning")

# As on many hosts, nothing waits for the lease, so the node and its address race at every boot.
MAKE_DISK: str = r"""
image=$1 libraries=$2
mkdir work root
mount -t tmpfs tmpfs work; mkdir work/upper work/work
mount -t overlay -o "lowerdir=$image,upperdir=work/upper,workdir=work/work" overlay root
ssh-keygen -q -t ed25519 -N '' -f key
install -D -m 600 key.pub root/root/.ssh/authorized_keys
cp root/boot/vmlinuz-* kernel; cp ./*.deb root/opt
if [ -n "$libraries" ]; then mkdir -p "root$libraries"; cp "$libraries"/*.so "root$libraries"; fi
cd root
rm -f etc/hostname etc/resolv.conf var/lib/apt/lists/*Packages* var/lib/apt/lists/*Translation*
: >etc/machine-id; echo 'nameserver 127.0.0.1' >etc/resolv.conf; echo '127.0.0.1 localhost' >etc/hosts
printf '[Match]\nType=ether\n[Network]\nDHCP=ipv4\n[DHCPv4]\nClientIdentifier=mac\nUseHostname=no\n' >etc/systemd/network/lan.network
ln -s /usr/bin/env usr/bin/sudo
systemctl --quiet --root . enable systemd-networkd
systemctl --quiet --root . mask systemd-networkd-wait-online.service getty.target timers.target e2scrub_reap.service \
  ldconfig.service systemd-{hwdb-update,journal-catalog-update,logind,binfmt,pstore,modules-load}.service modprobe@.service
rm usr/lib/systemd/system-generators/*
echo 'UsePAM no' >etc/ssh/sshd_config.d/quick.conf
cd ..
truncate -s 3G disk; mke2fs -q -t ext4 -d root disk
"""


class Machine:
    def __init__(self, number: int, folder: pathlib.Path) -> None:
        self.name, self.address, self.mac = f"n{number}", f"{NETWORK}.{10 + number}", f"52:54:00:00:00:{number:02x}"
        self.folder = folder
        self.console = folder / f"{self.name}.console"
        self.emulator: subprocess.Popen[bytes] | None = None
        # One connection carries all commands, since a key exchange takes seconds.
        self.connection: subprocess.Popen[bytes] | None = None
        subprocess.run(["cp", "--sparse=always", folder / "disk", folder / f"{self.name}.disk"], check=True)
        subprocess.run(f"ip tuntap add {self.name} mode tap && ip link set {self.name} up master lan", shell=True, check=True)

    def switch_on(self) -> None:
        self.console.write_text("")
        self.emulator = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-accel", "tcg", "-cpu", "Westmere", "-m", "1024", "-nodefaults",
             "-display", "none", "-serial", f"file:{self.console}", "-device", "virtio-rng-pci",
             "-kernel", "kernel", "-append", f"{KERNEL_OPTIONS} systemd.hostname={self.name}",
             # The kernel has NVMe built in, which spares the time of an initial RAM disk.
             "-drive", f"file={self.name}.disk,format=raw,if=none,id=disk,cache=unsafe", "-device", "nvme,drive=disk,serial=disk",
             "-netdev", f"tap,id=lan,ifname={self.name},script=no,downscript=no", "-device", f"virtio-net-pci,netdev=lan,mac={self.mac},romfile="],
            cwd=self.folder, stdin=subprocess.DEVNULL)

    def cut_power(self) -> None:
        for process in filter(None, (self.emulator, self.connection)):
            process.kill()
            process.wait()
        self.emulator = self.connection = None

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.emulator.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.emulator.send_signal(signal.SIGCONT)

    def ssh(self, *options: str) -> list[str]:
        return ["ssh", "-q", "-F", "/dev/null", "-i", f"{self.folder}/key", "-S", f"{self.folder}/{self.name}.sock", "-o", "BatchMode=yes",
                "-o", "KexAlgorithms=curve25519-sha256",
                "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", *options, f"root@{self.address}"]

    def await_boot(self) -> None:
        socket = self.folder / f"{self.name}.sock"

        def is_connected() -> bool:
            assert self.emulator.poll() is None, f"the emulator of {self.name} has ended"
            if not self.connection or self.connection.poll() is not None:
                socket.unlink(missing_ok=True)
                self.connection = subprocess.Popen(self.ssh("-M", "-N", "-o", "ConnectTimeout=20"), stdin=subprocess.DEVNULL)
            return socket.exists()

        eventually(is_connected, f"{self.name} boots", PATIENCE)

    def run(self, script: str, check: bool = True, text: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a shell command as root. It fails if the machine has no power, or loses it."""
        done = subprocess.run([*self.ssh("-o", "ProxyCommand=false"), f"set -e; {script}"], input=text, capture_output=True, text=True, timeout=PATIENCE)
        if check and done.returncode != 0:
            raise RuntimeError(f"{self.name}: {script}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return done

    def ask(self, command: str) -> Any:
        """None while the node does not answer."""
        done = self.run(f"mesh-node {command} -o json", check=False)
        return json.loads(done.stdout) if done.returncode == 0 else None


class Machines(contextlib.ExitStack):
    """Three machines on one bridge, with two versions of the package in /opt. The caller has `own_host`."""

    def __init__(self, program: str, image: str) -> None:
        super().__init__()
        self.program, self.image = program, image
        self.all: list[Machine] = []
        self.router: subprocess.Popen[bytes] | None = None

    def build(self) -> None:
        # /tmp may be in memory.
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-machines-", dir=os.path.dirname(self.image))))
        for version in "12":
            subprocess.check_output([ROOT / "scripts/package/deb", self.program, self.folder / version, version],
                                    env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
            os.rename(self.folder / version / "mesh-node.deb", self.folder / f"{version}.deb")
            shutil.rmtree(self.folder / version)
        subprocess.run(["unshare", "--mount", "bash", "-ec", MAKE_DISK, "make", self.image, debian.swift_libraries(self.program)], cwd=self.folder, check=True)
        subprocess.run(f"ip link add lan address 02:00:00:00:01:00 up type bridge && ip address add {NETWORK}.1/24 dev lan", shell=True, check=True)
        self.all = [Machine(number, self.folder) for number in (1, 2, 3)]
        self.callback(self.stop_dhcp)
        self.callback(self.cut_power, self.all)

    def start_dhcp(self) -> None:
        hosts = [f"--dhcp-host={machine.mac},{machine.address}" for machine in self.all]
        self.router = subprocess.Popen(
            ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=lan", "--leasefile-ro", "--dhcp-authoritative",
             f"--dhcp-range={NETWORK}.10,static", *hosts], stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def stop_dhcp(self) -> None:
        if self.router:
            self.router.kill()
            self.router.wait()

    def on_each(self, action: Callable[[Machine], Any], machines: Iterable[Machine] | None = None) -> list[Any]:
        with ThreadPoolExecutor() as pool:
            return list(pool.map(action, self.all if machines is None else machines))

    def cut_power(self, machines: list[Machine]) -> None:
        # At the same moment, so that none outlives another by more than a signal.
        for machine in machines:
            if machine.emulator:
                machine.emulator.kill()
        for machine in machines:
            machine.cut_power()

    def boot(self, machines: list[Machine]) -> None:
        for machine in machines:
            machine.switch_on()
        for machine in machines:
            machine.await_boot()

    def logs(self) -> str:
        script = "journalctl -b -n 25 -o short-precise -u mesh-node | cut -c 8-300; mesh-node members"
        return "\n".join(f"---- {machine.name}\n{machine.console.read_text(errors='replace')[-1500:]}\n{machine.run(script, check=False).stdout}"
                         for machine in self.all if machine.console.exists())
