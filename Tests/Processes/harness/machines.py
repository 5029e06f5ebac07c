"""What happens to the machines under a mesh: faulty disks, snapshots and clones."""

from __future__ import annotations

import json
import pathlib
import shutil
import signal

from fault_lab import build_library
from mesh import Mesh


class Machines:
    def __init__(self, mesh: Mesh) -> None:
        self.mesh: Mesh = mesh
        self.root: pathlib.Path = pathlib.Path(mesh.directory)

    def data(self, node: str) -> pathlib.Path:
        return self.root / ".mesh" / node

    def with_faulty_disk(self, node: str) -> list[str]:
        """What stands before the command of a node on which `set_disk` has an effect."""
        if not (library := self.root / "faulty_disk.so").exists():
            build_library("faulty_disk.c", str(library))
        return ["env", f"LD_PRELOAD={library}", f"DISK_FAULT={self.root}/{node}.disk"]

    def set_disk(self, fault: str | None, *nodes: str) -> None:
        """The fault is "stall", "fail", the milliseconds of a sync, or None."""
        for node in nodes:
            (self.root / f"{node}.disk").unlink(missing_ok=True)
            if fault:
                (self.root / f"{node}.disk").symlink_to(fault)

    def snapshot(self, node: str, to: pathlib.Path | None = None) -> None:
        self.mesh.processes[node].send_signal(signal.SIGSTOP)
        shutil.copytree(self.data(node), to or self.root / f"{node}.snapshot",
                        ignore=lambda folder, names: [name for name in names if pathlib.Path(folder, name).is_socket()])
        self.mesh.processes[node].send_signal(signal.SIGCONT)

    def roll_back(self, node: str) -> None:
        """For a node that has ended."""
        shutil.rmtree(self.data(node))
        (self.root / f"{node}.snapshot").rename(self.data(node))

    def clone(self, node: str) -> str:
        """Copies the node's host, and returns the address that the copy has."""
        self.snapshot(node, self.root / "clone/.mesh" / node)
        shutil.copy(self.root / ".mesh/join-secret", self.root / "clone/.mesh")
        (self.root / "clone/seed").mkdir()
        file = json.loads((self.root / "cluster.json").read_text())
        entry = next(entry for entry in file["nodes"] if entry["name"] == node)
        entry["address"] += "0"
        (self.root / "clone/cluster.json").write_text(json.dumps(file))
        return entry["address"]

    def start_clone(self, node: str) -> None:
        self.mesh.spawn("clone", [self.mesh.program, "start", "--config", f"{self.root}/clone/cluster.json", "--node", node, *self.mesh.start_options])
