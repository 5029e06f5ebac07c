"""Debian hosts with systemd as process 1, in namespaces of this machine. It needs root.

A host has its own processes, network, mounts and control group. Its files are an overlay in memory. The kernel's settings
are read-only for it but for those of its network, and it lacks the capabilities that act on the whole machine.
"""

import contextlib
import fcntl
import hashlib
import os
import subprocess
import tempfile

from mesh import eventually
from paths import RETRY, ROOT

IMAGE = os.environ.get("MESH_DEBIAN_IMAGE", "/var/tmp/mesh-node-debian-12")
IMAGE_13 = os.path.join(os.path.dirname(IMAGE), "mesh-node-debian-13")
PACKAGES = "systemd,systemd-sysv,dbus,curl,iproute2,nftables,python3,procps,adduser,libyaml-0-2,libsqlite3-0,libnghttp2-14"
RELEASES = {IMAGE: ("bookworm", f"{PACKAGES},libc-ares2"), IMAGE_13: ("trixie", f"{PACKAGES},libcares2")}
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
CONFINED = ["setpriv", "--bounding-set",
            "-sys_module,-sys_time,-sys_boot,-sys_rawio,-sys_pacct,-syslog,-audit_control,-audit_read,-audit_write,-mac_admin,-wake_alarm"]

BOOT = r"""
set -e
image=$1 scratch=$2 name=$3 libraries=$4; shift 4
mountpoint -q "$scratch" || mount -t tmpfs tmpfs "$scratch"
cd "$scratch"; mkdir -p upper work root
mount -t overlay -o "lowerdir=$image,upperdir=upper,workdir=work" overlay root; cd root
if [ -d ../state ]; then mkdir -p var/lib/mesh; mount --bind ../state var/lib/mesh; fi
mount -t proc proc proc
for path in proc/sys proc/sysrq-trigger; do [ ! -e $path ] || mount --bind -o ro $path $path; done
mount -t proc proc mnt; mount --bind mnt/sys/net proc/sys/net; umount mnt
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for path in dev run; do mount -t tmpfs -o mode=755 tmpfs $path; done
cp -a /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/pts dev/shm run/old
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts; ln -s pts/ptmx dev/ptmx
if [ -n "$libraries" ]; then mkdir -p ".$libraries"; mount --bind -o ro "$libraries" ".$libraries"; fi
for unit in systemd-{sysctl,binfmt,modules-load,pstore,random-seed,logind,remount-fs}.service e2scrub_reap.service \
    sys-kernel-{config,debug,tracing}.mount sys-fs-fuse-connections.mount dev-hugepages.mount modprobe@.service \
    proc-sys-fs-binfmt_misc.automount systemd-journald-audit.socket {getty,timers}.target; do
  ln -sf /dev/null etc/systemd/system/$unit
done
echo "$name" >etc/hostname; echo "127.0.0.1 localhost $name" >etc/hosts
rm -f etc/resolv.conf; echo "nameserver 127.0.0.1" >etc/resolv.conf
pivot_root . run/old; cd /; umount -l /run/old; rmdir /run/old
mount --make-rshared /
container=mesh-test exec "$@" /lib/systemd/systemd
"""

ADD_PACKAGES = r"""
cp -a "$1" "$2"; cd "$2"; shift 2
cp --remove-destination /etc/resolv.conf /etc/hosts etc
mount -t proc proc proc; mount --rbind /dev dev
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin usr/sbin/policy-rc.d
add() { chroot . apt-get install -y -qq --no-install-recommends -o DPkg::Options::=--force-unsafe-io "$@"; }
stable=() testing=()
for package; do if [[ $package == */testing ]]; then testing+=("$package"); else stable+=("$package"); fi; done
add "${stable[@]}" || { chroot . apt-get update -qq; add "${stable[@]}"; }
if [ ${#testing[@]} != 0 ]; then
  awk '$1 == "deb" { print $1, $2, "testing main"; exit }' etc/apt/sources.list >etc/apt/sources.list.d/testing.list
  # The image uses the machine's way to the mirrors, so it needs the machine's settings for that way.
  apt-config dump Acquire::Check-Valid-Until Acquire::http::Proxy >etc/apt/apt.conf.d/machine
  chroot . apt-get update -qq --error-on=any
  add --target-release testing "${testing[@]}"
fi
rm -f usr/sbin/policy-rc.d var/cache/apt/archives/*.deb
"""


def control_group():
    """The directory of this process's group in the unified hierarchy."""
    with open("/proc/mounts") as mounts, open("/proc/self/cgroup") as groups:
        roots = [line.split()[1] for line in mounts if line.split()[2] == "cgroup2"]
        own = [line.strip()[3:] for line in groups if line.startswith("0::")]
    return roots[0] + own[0] if roots and own else None


def image_with(packages, base=IMAGE):
    """The path of the image that `prepare` makes for these arguments."""
    return f"{base}-{hashlib.sha256(' '.join(packages).encode()).hexdigest()[:8]}" if packages else base


def prepare(packages=(), base=IMAGE):
    """Makes the image with these further packages unless it is there. Returns why no host can run on this machine, or None.

    NAME/testing is a package of Debian testing, which brings the libraries that it needs from there.
    """
    if os.geteuid() != 0:
        return "hosts in namespaces need root"
    if not control_group() or not os.access(control_group(), os.W_OK):
        return "this machine has no writable unified hierarchy of control groups"
    # Rings that run beside each other make it once.
    lock = os.open(os.path.dirname(IMAGE), os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(base):
            make_image(base)
        if os.lstat(base).st_uid != 0:
            return f"{base} does not belong to root"
        image = image_with(packages, base)
        if not os.path.exists(image):
            install(image, lambda draft: ["bash", "-ec", ADD_PACKAGES, "add", base, draft, *packages], **ENVIRONMENT)
    finally:
        os.close(lock)
    return None if os.lstat(image).st_uid == 0 else f"{image} does not belong to root"


def make_image(image):
    subprocess.run([ROOT / "scripts/install/tools", "debootstrap"], check=True)
    release, packages = RELEASES[image]
    install(image, lambda draft: ["debootstrap", "--variant=minbase", f"--include={packages}", release, draft])


def install(image, command_for, **environment):
    print(f"installing Debian into {image}, once", flush=True)
    with tempfile.TemporaryDirectory(dir=os.path.dirname(image)) as draft:
        afresh = ["sh", "-c", 'rm -rf --one-file-system "$0" && exec "$@"', f"{draft}/root"]
        done = subprocess.run([RETRY, *afresh, "unshare", "--mount", *command_for(f"{draft}/root")], env={**os.environ, **environment},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"{image} could not be installed: {(done.stdout + done.stderr).splitlines()[-1]}")
        os.rename(f"{draft}/root", image)


def swift_libraries(program):
    """The toolchain's folder that a debug build needs; empty for a release build."""
    lines = subprocess.run(["ldd", program], capture_output=True, text=True).stdout.splitlines()
    return next((os.path.dirname(line.split()[2]) for line in lines if "libswiftCore" in line), "")


class DebianHost:
    confined = CONFINED

    def __init__(self, name="host", libraries="", disk=None, image=IMAGE):
        """`libraries` is a folder of this machine that the host may read.

        `disk` is a mount point that keeps the host's files from one boot to the next. Its folder `state` becomes /var/lib/mesh.
        """
        self.name, self.libraries, self.disk, self.image = name, libraries, disk, image
        self.pid = None
        # For a boot at which some units never start.
        self.awaits_all_units = True

    def __enter__(self):
        self.scratch = tempfile.mkdtemp(prefix="mesh-debian-")
        self.group = f"{control_group()}/{os.path.basename(self.scratch)}"
        os.mkdir(self.group)
        namespaces = ["unshare", "--cgroup", "--mount", "--pid", "--ipc", "--uts", "--net", "--fork", "--kill-child"]
        self.process = subprocess.Popen(
            [*self.in_group(self.group), "setpriv", "--pdeathsig", "KILL", *namespaces,
             "bash", "-c", BOOT, "boot", self.image, self.disk or self.scratch, self.name, self.libraries, *self.confined],
            env=ENVIRONMENT, stdin=subprocess.DEVNULL, start_new_session=True)
        try:
            eventually(self.has_booted, f"{self.name} boots", 120)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        eventually(self.remove_group, f"the processes of {self.name} end")
        os.rmdir(self.scratch)

    @staticmethod
    def in_group(group):
        return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', group]

    def has_booted(self):
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} ended while it booted")
        # systemd makes this group, so the root directory is the host's by then.
        if not os.path.exists(f"{self.group}/init.scope"):
            return False
        self.pid = int(subprocess.check_output(["pgrep", "--parent", str(self.process.pid)]))
        if not self.awaits_all_units:
            return self.run("systemctl is-active basic.target", check=False).returncode == 0
        return self.run("systemctl is-system-running --wait", check=False).stdout.strip() in ("running", "degraded")

    def remove_group(self):
        for directory, _, _ in os.walk(self.group, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        return not os.path.exists(self.group)

    def run(self, script, check=True, timeout=240, **options):
        """Runs a shell command as root of the host. `stdout` of the result has its errors, too."""
        if "input" not in options:
            options.setdefault("stdin", subprocess.DEVNULL)
        enter = ["nsenter", "--target", str(self.pid), "--cgroup", "--mount", "--pid", "--ipc", "--uts", "--net", "--root", "--wd"]
        done = subprocess.run(
            [*self.in_group(f"{self.group}/init.scope"), *enter, *self.confined, "bash", "-ec", script],
            env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=timeout, **options)
        if check and done.returncode != 0:
            raise RuntimeError(f"{self.name}: {script}: exit code {done.returncode}\n{done.stdout}")
        return done

    def logs(self):
        return self.run("journalctl -n 30 -o short-precise | cut -c 8-260", check=False).stdout

    def write(self, path, text):
        self.run(f"install -D -m 644 /dev/stdin {path}", input=text)

    def copy(self, source, path):
        with open(source, "rb") as file:
            self.run(f"mkdir -p {os.path.dirname(path)}; cat >{path}; chmod 755 {path}", stdin=file)

    def connect(self, bridge, address):
        """Gives the host an interface at a bridge of the caller's network, which should be a namespace of its own."""
        subprocess.run(["ip", "link", "add", self.name, "up", "master", bridge, "type", "veth", "peer", "eth0", "netns", str(self.pid)], check=True)
        self.run(f"ip address add {address} dev eth0; ip link set eth0 up")
