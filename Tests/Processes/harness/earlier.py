"""Earlier versions of the program. Run as a program, this builds the last release, or the commits that are named.

usage: earlier.py [COMMIT...]
"""

from __future__ import annotations

import fcntl
import os
import pathlib
import subprocess
import sys
import tempfile

from paths import ROOT

LAST_RELEASE: str = "2e277d49"
BUILT: pathlib.Path = ROOT / ".build/earlier"
# What the program is made of.
INPUTS: tuple[str, ...] = ("Sources", "Package.swift")
# Whole modules without the optimiser take less than half the time of a debug build. Versions before 0.3.0 know no MESH_UNOPTIMISED.
BUILD: list[str] = [str(ROOT / "scripts/build/compile"), "-c", "release", "--product", "mesh-node", "-debug-info-format", "none",
                    "-Xswiftc", "-Onone", "-Xswiftc", "-no-emit-module-separately-wmo"]


class NoHistory(Exception):
    """The clone is shallow, or these files are no clone."""


def git(*arguments: str) -> str | None:
    """The output; None after a failure."""
    done = subprocess.run(["git", "-C", ROOT, *arguments], capture_output=True, text=True)
    return done.stdout.strip() if done.returncode == 0 else None


def commit_of(source: str) -> str:
    if commit := git("rev-parse", "--verify", f"{source}^{{commit}}"):
        return commit
    if git("rev-parse", "--is-shallow-repository") != "false":
        raise NoHistory(f"this machine has no commit {source}: that takes a whole clone (git fetch --unshallow)")
    raise ValueError(f"'{source}' is neither a program nor a commit of this repository")


def has_these_sources(commit: str) -> bool:
    return git("diff", "--name-only", commit, "--", *INPUTS) == "" and git("ls-files", "--others", "--exclude-standard", *INPUTS) == ""


def build(commit: str) -> pathlib.Path:
    """Builds it once, and keeps the program alone."""
    program = BUILT / commit / "mesh-node"
    program.parent.mkdir(parents=True, exist_ok=True)
    with open(program.with_name("lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            print(f"building {commit}", flush=True)
            with tempfile.TemporaryDirectory(dir=program.parent) as tree:
                subprocess.run(["tar", "-x", "-C", tree], input=subprocess.check_output(["git", "-C", ROOT, "archive", commit]), check=True)
                subprocess.run(BUILD, cwd=tree, env=os.environ | {"MESH_DEMO_BUILD": "1", "MESH_UNOPTIMISED": "1"}, check=True)
                os.rename(f"{tree}/.build/release/mesh-node", program)
    return program


def program_of(source: str, present: str) -> str:
    """`source` is a program or a commit. `present` is the program of the working tree, and stands for a commit with the same sources."""
    if os.path.isfile(source):
        return os.path.abspath(source)
    commit = commit_of(source)
    return present if has_these_sources(commit) else str(build(commit))


if __name__ == "__main__":
    try:
        for source in sys.argv[1:] or [LAST_RELEASE]:
            print(f"{source}: {program_of(source, 'has the sources of the working tree')}")
    except NoHistory as reason:
        print(f"skipped: {reason}")
    except (ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: {error}")
