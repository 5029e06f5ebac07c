"""Every version of another program that is on the PATH. A comparison takes the cheapest, which is often not the newest."""

from __future__ import annotations

import functools
import os
import re
import shutil
import subprocess
from typing import NamedTuple

# Each of these series is the newest or has been the cheapest at some work, so a table without one of them might flatter mesh-node.
REQUIRED: dict[str, tuple[str, ...]] = {"nginx": ("1.22", "1.31"), "haproxy": ("2.6", "2.8", "3"), "envoy": ("1.40",)}


class Build(NamedTuple):
    program: str
    version: str


@functools.lru_cache(maxsize=None)
def builds(command: str, *version_options: str) -> list[Build]:
    found: dict[str, Build] = {}
    for program in filter(None, (shutil.which(command, path=folder) for folder in os.get_exec_path())):
        try:
            done = subprocess.run([program, *version_options], capture_output=True, text=True, timeout=60)
        except (OSError, subprocess.TimeoutExpired):
            continue
        if done.returncode == 0 and (number := re.search(r"\d+(\.\d+)+", done.stdout + done.stderr)):
            found.setdefault(number[0], Build(program, number[0]))
    return list(found.values())


def missing(command: str, found: list[Build]) -> list[str]:
    return [f"{command} {series}" for series in REQUIRED[command] if not any(build.version.startswith(f"{series}.") for build in found)]
