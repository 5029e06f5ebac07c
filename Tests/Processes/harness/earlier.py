"""The last release. Run as a program, this unpacks its package, or else builds its commit."""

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
# It has COMMIT/mesh-node.deb of the last release, and data/COMMIT.tgz with what each release has stored.
RELEASED: pathlib.Path = pathlib.Path(os.environ.get("MESH_RELEASED") or ROOT / ".build/released")
PACKAGE: pathlib.Path = RELEASED / LAST_RELEASE / "mesh-node.deb"
# What the program is made of.
INPUTS: tuple[str, ...] = ("Sources", "Package.swift")
# Whole modules without the optimiser take less than half the time of a debug build.
BUILD: list[str] = [str(ROOT / "scripts/build/compile"), "-c", "release", "--product", "mesh-node", "-debug-info-format", "none",
                    "-Xswiftc", "-Onone", "-Xswiftc", "-no-emit-module-separately-wmo"]


class NoHistory(Exception):
    """The clone is shallow, or these files are no clone."""


def git(*arguments: str) -> str | None:
    """The output; None after a failure."""
    done = subprocess.run(["git", "-C", ROOT, *arguments], capture_output=True, text=True)
    return done.stdout.strip() if done.returncode == 0 else None


def require_history() -> None:
    if git("rev-parse", "--verify", f"{LAST_RELEASE}^{{commit}}"):
        return
    if git("rev-parse", "--is-shallow-repository") != "false":
        raise NoHistory(f"this machine has no commit {LAST_RELEASE}: that takes a whole clone (git fetch --unshallow)")
    raise ValueError(f"'{LAST_RELEASE}' is no commit of this repository")


def has_these_sources() -> bool:
    return git("diff", "--name-only", LAST_RELEASE, "--", *INPUTS) == "" and git("ls-files", "--others", "--exclude-standard", *INPUTS) == ""


def check_out(tree: str, *paths: str) -> None:
    require_history()
    subprocess.run(["tar", "-x", "-C", tree], input=subprocess.check_output(["git", "-C", ROOT, "archive", LAST_RELEASE, *paths]), check=True)


def build(tree: str) -> str:
    print(f"building {LAST_RELEASE}", flush=True)
    check_out(tree)
    subprocess.run(BUILD, cwd=tree, env=os.environ | {"MESH_UNOPTIMISED": "1"}, check=True)
    return f"{tree}/.build/release/mesh-node"


def unpack(tree: str) -> str:
    subprocess.run(["dpkg-deb", "--extract", PACKAGE, tree], check=True)
    return f"{tree}/usr/bin/mesh-node"


def kept(make: Callable[[str], str]) -> str:
    """Makes the program once, in a temporary folder, and keeps it alone."""
    program = BUILT / LAST_RELEASE / "mesh-node"
    program.parent.mkdir(parents=True, exist_ok=True)
    with open(program.with_name("lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            with tempfile.TemporaryDirectory(dir=program.parent) as tree:
                os.rename(make(tree), program)
    return str(program)


def program_of(source: str, present: str) -> str:
    """`source` is a program or `LAST_RELEASE`. `present` is the program of the working tree, and stands for a release with the same sources."""
    if os.path.isfile(source):
        return os.path.abspath(source)
    if source != LAST_RELEASE:
        raise ValueError(f"'{source}' is neither a program nor the last release")
    if PACKAGE.exists():
        return kept(unpack)
    require_history()
    return present if has_these_sources() else kept(build)


if __name__ == "__main__":
    try:
        print(f"{LAST_RELEASE}: {program_of(LAST_RELEASE, 'has the sources of the working tree')}")
    except NoHistory as reason:
        print(f"skipped: {reason}")
    except (ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: {error}")
