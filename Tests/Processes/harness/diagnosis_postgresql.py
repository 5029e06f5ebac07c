"""A real PostgreSQL for a scene of the diagnosis, with the table `seats`. Its clients run on n1."""

from __future__ import annotations

import pathlib
import shutil
import signal
import subprocess

from diagnosis_lab import DATABASE_PORT, Scene

# PostgreSQL refuses to run as root.
AS_NOBODY: tuple[str, ...] = ("unshare", "--map-user=nobody")


class PostgreSQL:
    def __init__(self, scene: Scene, node: str) -> None:
        self.lab = lab = scene.lab
        programs = pathlib.Path(shutil.which("unpacked-postgres")).resolve().parent
        data = f"{lab.directory}/postgres-data"
        subprocess.run([*AS_NOBODY, f"{programs}/initdb", "--no-sync", "-U", "postgres", data], check=True, capture_output=True)
        server = [*lab.prefix(node), *AS_NOBODY, f"{programs}/postgres"]
        subprocess.run([*server, "--single", "-D", data, "postgres"], input=b"create table seats ()", check=True, capture_output=True)
        lab.spawn("postmaster", [*server, "-D", data, "-k", data, "-c", "dynamic_shared_memory_type=mmap", "-h", "127.0.0.1"])
        # SIGKILL would leave the sessions that wait for a lock.
        lab.at_end.callback(lab.stop, "postmaster", signal.SIGQUIT)
        scene.workload("postgres", node, "--address", "127.0.0.1", "--port", str(DATABASE_PORT), "--protocol", "tcp")
        port = next(lab.forward_ports)
        # The options of the workload that calls it.
        self.forward: tuple[str, str] = ("--forward", f"{port}=postgres:{DATABASE_PORT}")
        self.client: list[str] = [*lab.prefix("n1"), "unpacked-psql", "-h", lab.address, "-p", str(port), "-U", "postgres", "-c"]

    def answers(self, sql: str, seconds: int) -> bool:
        return subprocess.run(["timeout", str(seconds), *self.client, sql], capture_output=True).returncode == 0

    def begin(self, sql: str) -> None:
        self.lab.spawn("psql", [*self.client, sql])
