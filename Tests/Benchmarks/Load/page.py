"""The blocks of the manual that benchmarks write, and the words that say with which version and where they were measured."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path


def version_of(mesh_node: str) -> str:
    done = subprocess.run([mesh_node, "version", "-o", "json"], capture_output=True, text=True, check=True, timeout=60)
    return json.loads(done.stdout)["client"]["version"]


def setting(version: str) -> str:
    with open("/proc/cpuinfo") as info:
        model = next((line.split(":", 1)[1].strip() for line in info if line.startswith("model name")), "an unknown processor")
    return f"mesh-node {version} on {os.cpu_count()} cores ({model})"


def write_block(path: str, block: str, measured_with: str, table: str) -> None:
    """The page gives version and machine once, before its first section. A block repeats them only where they differ."""
    begin, end = f"<!-- {block}: begin -->", f"<!-- {block}: end -->"
    page = Path(path)
    text = page.read_text() if page.exists() else ""
    if begin not in text:
        text += f"{begin}\n{end}\n"
    head, _, rest = text.partition(begin)
    line = "" if measured_with in head.partition("\n## ")[0] else f"Measured with {measured_with}.\n\n"
    page.write_text(f"{head}{begin}\n{line}{table}\n{end}{rest.partition(end)[2]}")
