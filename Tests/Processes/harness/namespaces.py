"""Moves the calling thread, and so the threads and processes that it starts, into other namespaces for the time of a block."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import shutil
import subprocess
from collections.abc import Iterator

CLONE_FS, CLONE_NEWNS, CLONE_NEWNET = 0x200, 0x20000, 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
MACHINE = {kind: os.open(f"/proc/self/ns/{kind}", os.O_RDONLY) for kind in ("net", "mnt")}


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def enter(namespace: int, directory: str) -> None:
    # A thread that shares its root directory with others may not change its mount namespace.
    check(LIBC.unshare(CLONE_FS))
    check(LIBC.setns(namespace, 0))
    os.chdir(directory)


@contextlib.contextmanager
def returning_to_this(kind: str) -> Iterator[None]:
    namespace, directory = os.open(f"/proc/thread-self/ns/{kind}", os.O_RDONLY), os.getcwd()
    try:
        yield
    finally:
        enter(namespace, directory)
        os.close(namespace)


def obstacle() -> str | None:
    """Why no network namespace can be had, or None."""
    if os.geteuid() != 0:
        return "network namespaces need root"
    if not shutil.which("ip"):
        return "ip is missing"
    tried = subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True, text=True)
    return f"this machine cannot make namespaces: {tried.stderr.strip()}" if tried.returncode else None


def bridge_obstacle() -> str | None:
    """Why there can be no hosts on a bridge, or None."""
    if reason := obstacle():
        return reason
    trial = "mount -t tmpfs tmpfs /mnt && ip link add name trial type bridge && ip link add name left type veth peer name right"
    tried = subprocess.run(["unshare", "--net", "--mount", "sh", "-c", trial], capture_output=True, text=True)
    return f"this machine cannot make bridges, veth pairs or tmpfs: {tried.stderr.strip()}" if tried.returncode else None


@contextlib.contextmanager
def own_network() -> Iterator[None]:
    """Loopback and nothing else."""
    with returning_to_this("net"):
        check(LIBC.unshare(CLONE_NEWNET))
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        yield


@functools.cache
def _lasting_network() -> int:
    with own_network():
        return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


@contextlib.contextmanager
def lasting_network() -> Iterator[None]:
    """Like `own_network`, but always the same one in a process."""
    with returning_to_this("net"):
        enter(_lasting_network(), os.getcwd())
        yield


@contextlib.contextmanager
def own_host() -> Iterator[None]:
    """Also mounts and names for `ip netns` that the machine does not see."""
    with own_network(), returning_to_this("mnt"):
        check(LIBC.unshare(CLONE_NEWNS))
        subprocess.run(["sh", "-ec", "mount --make-rslave /; mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns"], check=True)
        yield


@contextlib.contextmanager
def machine_network() -> Iterator[None]:
    """For downloads. The machine's mounts come with it, since a ring may have mounted its own resolv.conf or hosts file."""
    with contextlib.ExitStack() as entered:
        for kind, namespace in MACHINE.items():
            if not os.path.samestat(os.fstat(namespace), os.stat(f"/proc/thread-self/ns/{kind}")):
                entered.enter_context(returning_to_this(kind))
                enter(namespace, os.getcwd())
        yield
