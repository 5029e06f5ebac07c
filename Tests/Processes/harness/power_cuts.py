"""A node whose syncs are recorded, so that a power cut finds by itself every file that it may damage."""

from __future__ import annotations

import os
import pathlib
import random
from collections.abc import Iterator

from fault_lab import build_library
from mesh import Mesh, eventually

DAMAGES: tuple[str, ...] = ("missing", "empty", "short", "zeros")


def remains(synced: bytes | None, written: bytes, damage: str, draws: random.Random) -> bytes | None:
    """What a power cut leaves of a file. None is no file, and for `synced` a file that was never synced."""
    if damage == "missing":
        return synced
    safe = synced or b""
    if damage == "empty" or not written.startswith(safe):
        return safe
    kept = written[:draws.randint(len(safe), len(written))]
    return kept if damage == "short" else kept.ljust(len(written), b"\0")


class PoweredNode(Mesh):
    def __init__(self, program: str, seed: int) -> None:
        super().__init__(program, nodes=1, accessLog="logs/access.log", start_options=["--log", "logs/node.log"])
        self.draws = random.Random(seed)
        self.folder = pathlib.Path(self.directory)
        self.library = build_library("power_cut.c", f"{self.directory}/power_cut.so")
        self.damaged: set[str] = set()
        for name in ("logs", "synced"):
            (self.folder / name).mkdir()
        self.command("cluster", "init")
        self.secret = self.folder / ".mesh/join-secret"

    @property
    def has_power(self) -> bool:
        return self.processes["n1"].poll() is None

    def switch_on(self, last_sync: int = 0) -> None:
        """Waits until the node is ready, or has lost its power at that sync."""
        self.prefixes["n1"] = ["env", f"LD_PRELOAD={self.library}", f"SYNCED={self.folder}/synced", f"LAST_SYNC={last_sync}"]
        process = self.start_node("n1")
        eventually(lambda: not self.has_power or self.is_ready("n1"), "the node is ready", 120)
        assert process.poll() in (None, -9), "the node does not start"

    def files(self) -> Iterator[pathlib.Path]:
        for path in sorted([*self.folder.glob(".mesh/**/*"), *self.folder.glob("logs/*")]):
            if path.is_file() and not path.is_symlink() and path != self.secret:
                yield path

    def cut_power(self) -> None:
        self.kill("n1")
        for path in self.files():
            record = self.folder / "synced" / str(path.stat().st_ino)
            synced = record.read_bytes() if record.exists() else None
            if synced == (written := path.read_bytes()):
                continue
            damage = self.draws.choice(DAMAGES)
            print(f"{damage}: {path.relative_to(self.folder)}")
            self.damaged.add(path.name)
            if (left := remains(synced, written, damage, self.draws)) is None:
                os.unlink(path)
                continue
            path.write_bytes(left)
            if synced is not None:
                record.write_bytes(left)
