"""A FUSE file system that can hang, so that its users sleep even after SIGKILL. The test's own process must never touch it."""

from __future__ import annotations

import errno
import os
import select
import stat
import struct
import subprocess
import threading

from namespaces import LIBC, check

LOOKUP, FORGET, GETATTR, SETATTR, READLINK, OPEN, WRITE, RELEASE, INIT, INTERRUPT, BATCH_FORGET = 1, 2, 3, 4, 5, 14, 16, 18, 26, 36, 42
HEAD_BYTES, MOST_WRITTEN = 40, 1 << 16
DIRECT_IO, MNT_DETACH = 1, 2
INODES: dict[bytes, int] = {b"program": 2, b"log": 3}
MODES: dict[int, int] = {1: stat.S_IFDIR | 0o755, 2: stat.S_IFLNK | 0o777, 3: stat.S_IFREG | 0o644}


def obstacle() -> str | None:
    trial = "exec 3<>/dev/fuse && mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 trial /mnt"
    tried = subprocess.run(["unshare", "--mount", "sh", "-c", trial], capture_output=True, text=True)
    return f"this machine cannot mount FUSE: {tried.stderr.strip()}" if tried.returncode else None


def attributes(inode: int) -> bytes:
    return struct.pack("=Q52xII20x", inode, MODES[inode], 1)


def answer(operation: int, inode: int, body: bytes) -> tuple[int, bytes]:
    """The error number and the reply. Nothing may be cached, so that every use of a path asks again."""
    if operation == INIT:
        return 0, struct.pack("=II12xI40x", 7, 31, MOST_WRITTEN)
    if operation == LOOKUP:
        found = INODES.get(body.rstrip(b"\0"))
        return (0, struct.pack("=Q32x", found) + attributes(found)) if found else (errno.ENOENT, b"")
    if operation in (GETATTR, SETATTR):
        return 0, bytes(16) + attributes(inode)
    if operation == WRITE:
        return 0, body[16:20] + bytes(4)
    replies = {READLINK: b"/bin/true", OPEN: struct.pack("=8xI4x", DIRECT_IO), RELEASE: b""}
    return (0, replies[operation]) if operation in replies else (errno.ENOSYS, b"")


class HangingFiles:
    """Has `program`, which succeeds, and `log`, which forgets what is written to it.

    The kernel releases all sleepers when the device is closed, and so also when the test is killed.
    """

    def __init__(self, folder: str) -> None:
        self.folder: str = folder
        self.hangs: bool = False
        self.unanswered: list[bytes] = []
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True)

    def __enter__(self) -> HangingFiles:
        os.mkdir(self.folder)
        self._device: int = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        options = f"fd={self._device},rootmode=40000,user_id=0,group_id=0"
        check(LIBC.mount(b"hanging", self.folder.encode(), b"fuse", 0, options.encode()))
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()
        check(LIBC.umount2(self.folder.encode(), MNT_DETACH))

    def _serve(self) -> None:
        device = select.poll()
        device.register(self._device, select.POLLIN)
        try:
            while not self._ended.is_set():
                try:
                    if device.poll(50):
                        self.unanswered.append(os.read(self._device, 2 * MOST_WRITTEN))
                    while self.unanswered and not self.hangs:
                        self._reply(self.unanswered.pop(0))
                except (BlockingIOError, FileNotFoundError):
                    # The request was withdrawn.
                    continue
        finally:
            os.close(self._device)

    def _reply(self, request: bytes) -> None:
        operation, number, inode = struct.unpack_from("=4xIQQ", request)
        if operation not in (FORGET, BATCH_FORGET, INTERRUPT):
            error, reply = answer(operation, inode, request[HEAD_BYTES:])
            os.write(self._device, struct.pack("=IiQ", 16 + len(reply), -error, number) + reply)
