"""Upgrades three nodes one by one under load, and changes the configuration while versions are mixed.

A version that cannot reload is restarted. Its own gateway gets no clients meanwhile, as behind a load balancer.
"""

import argparse
import contextlib
import functools
import os
import pathlib
import subprocess
import sys

from mesh import eventually
from replaceable import ReplaceableMesh
from steady_load import ROUTES, Load, answers, run_steps

LAST_RELEASE = "e7aae30a"
NODES = ("n1", "n2", "n3")
REPOSITORY = pathlib.Path(__file__).resolve().parents[2]


def program_of(source):
    """A program as it is; a commit is built once, in .build/upgrade."""
    if os.path.isfile(source):
        return source
    git = ["git", "-C", REPOSITORY]
    commit = subprocess.run([*git, "rev-parse", "--verify", f"{source}^{{commit}}"], capture_output=True, text=True).stdout.strip()
    if not commit:
        sys.exit(f"'{source}' is neither a program nor a commit of this repository; a shallow clone needs: git fetch --unshallow")
    tree = REPOSITORY / ".build/upgrade" / commit
    program = tree / ".build/debug/mesh-node"
    if not program.exists():
        print(f"building {source} in {tree}", flush=True)
        tree.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-x", "-C", tree], input=subprocess.check_output([*git, "archive", commit]), check=True)
        subprocess.run(["swift", "build", "--product", "mesh-node", "-debug-info-format", "none"], cwd=tree, check=True)
    return program


def start_the_old_version(mesh):
    mesh.start()
    for node in NODES:
        mesh.run_front(node)
        mesh.run_back(node)
    settle(mesh)


def settle(mesh):
    mesh.await_endpoints(2 * len(NODES))
    eventually(lambda: all(map(answers, mesh.addresses.values())), "all gateways answer", 60)


def change_through_each_node(mesh):
    path = pathlib.Path(mesh.directory, "change.yaml")
    for node in NODES:
        revision = mesh.ask("status", node=node)["revision"]
        path.write_text(ROUTES.replace("http: [{", f"http: [{{name: after-{revision}, "))
        mesh.command("apply", "--wait", "-f", str(path), node=node, timeout=120)
        assert all(mesh.ask("status", node=other)["servedRevision"] > revision for other in NODES)


def upgrade(node, program, can_reload, mesh):
    """`mesh.program` stays the old one: its commands and its `run` have to work with new nodes."""
    mesh.install(node, program)
    with contextlib.ExitStack() as loads:
        for gateway in NODES:
            if can_reload or gateway != node:
                loads.enter_context(Load(mesh.addresses[gateway]))
        if can_reload:
            mesh.ask("reload", node=node)
        else:
            mesh.stop_node(node)
            mesh.start_node(node)
        settle(mesh)
        change_through_each_node(mesh)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--from", dest="source", default=LAST_RELEASE, help="a commit, or a built program")
    options = parser.parse_args()
    with ReplaceableMesh(program_of(options.source), nodes=len(NODES), gateways=NODES) as mesh:
        can_reload = subprocess.run([mesh.program, "reload", "--help"], capture_output=True).returncode == 0
        steps = [start_the_old_version]
        for node in NODES:
            steps.append(functools.partial(upgrade, node, options.program, can_reload))
            steps[-1].__name__ = f"upgrade {node} by a {'reload' if can_reload else 'restart'}"
        return run_steps(steps, mesh, mesh.logs)


if __name__ == "__main__":
    sys.exit(main())
