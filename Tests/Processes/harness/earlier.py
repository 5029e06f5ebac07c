"""Earlier versions of the program. Run as a program, this unpacks or builds the last release, or the commits that are named.

usage: earlier.py [COMMIT...]
"""

from __future__ import annotations

import fcntl
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Callable

from paths import ROOT

LAST_RELEASE: str = "941f0839"
BUILT: pathlib.Path = ROOT / ".build/earlier"
# It has COMMIT/mesh-node.deb for the releases that need no build.
RELEASED: pathlib.Path = pathlib.Path(os.environ.get("MESH_RELEASED") or ROOT / ".build/released")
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


def check_out(commit: str, tree: str) -> None:
    subprocess.run(["tar", "-x", "-C", tree], input=subprocess.check_output(["git", "-C", ROOT, "archive", commit]), check=True)


def build(commit: str, tree: str) -> str:
    print(f"building {commit}", flush=True)
    check_out(commit, tree)
    subprocess.run(BUILD, cwd=tree, env=os.environ | {"MESH_DEMO_BUILD": "1", "MESH_UNOPTIMISED": "1"}, check=True)
    return f"{tree}/.build/release/mesh-node"


def unpack(package: pathlib.Path, tree: str) -> str:
    subprocess.run(["dpkg-deb", "--extract", package, tree], check=True)
    return f"{tree}/usr/bin/mesh-node"


def kept(name: str, make: Callable[[str], str]) -> str:
    """Makes a program once, in a temporary folder, and keeps it alone."""
    program = BUILT / name / "mesh-node"
    program.parent.mkdir(parents=True, exist_ok=True)
    with open(program.with_name("lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            with tempfile.TemporaryDirectory(dir=program.parent) as tree:
                os.rename(make(tree), program)
    return str(program)


def program_of(source: str, present: str) -> str:
    """`source` is a program or a commit. `present` is the program of the working tree, and stands for a commit with the same sources."""
    if os.path.isfile(source):
        return os.path.abspath(source)
    if (package := RELEASED / source[:len(LAST_RELEASE)] / "mesh-node.deb").exists() and source.isalnum():
        return kept(source, lambda tree: unpack(package, tree))
    commit = commit_of(source)
    return present if has_these_sources(commit) else kept(commit, lambda tree: build(commit, tree))


if __name__ == "__main__":
    try:
        for source in sys.argv[1:] or [LAST_RELEASE]:
            print(f"{source}: {program_of(source, 'has the sources of the working tree')}")
    except NoHistory as reason:
        print(f"skipped: {reason}")
    except (ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: {error}")
