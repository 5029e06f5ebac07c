"""The stages of `make test` and `make ci`, and how many of them run at once."""

from __future__ import annotations

import dataclasses
import os
import subprocess

import rotation
from schedule import Pool, Stage

# Stages of one pool share its lanes. Tests with deadlines on real clocks mostly wait, and get the processor as soon as they want it;
# whatever only computes runs beside them at a lower priority.
POOLS = {
    "install": Pool(lanes=1, niceness=10, minutes=50),
    "build": Pool(lanes=1, niceness=10, minutes=60),
    "compute": Pool(lanes=2, niceness=10, minutes=60),
    # The rings wait for `make test` and for this build, so the two share the processor evenly.
    "release": Pool(lanes=1, niceness=10, minutes=75),
    "earlier": Pool(lanes=1, niceness=10, minutes=75),
    # `make test` first gives its own stages their time to end.
    "tier": Pool(lanes=1, niceness=0, minutes=75, grace_seconds=90),
    # One lane where stages cannot have networks of their own.
    "clock": Pool(lanes=6, niceness=0, minutes=45, opens_ports=True),
}

PROGRAM = ".build/release/mesh-node"
# The tools of lint and of the Swift tests come from the stage `packages` alone.
INSTALL_NOTHING = ("env", "MESH_INSTALL_NOTHING=1")
# Pure suites, as patterns for Swift Testing. `sockets` takes every target that is not named here.
CONFIGURATION_TARGETS = ["MeshObjects", "MeshCompiler", "SnapshotModel", "KubernetesAPI", "EnvoyAPI", "Commands", "Tidy"]
PROTOCOL_TARGETS = ["Primitives", "Protobuf", "Telemetry", "HTTPCodec", "HTTP2", "JOSE", "ACME", "Traffic", "Membership", "Consensus",
                    "Inspection", "Trials", "Sites", "Border"]
CONFIGURATION, PROTOCOLS = (rf"^({'|'.join(targets)})Tests\." for targets in (CONFIGURATION_TARGETS, PROTOCOL_TARGETS))
SIMULATIONS = (r"^(MeshCompiler|Membership|Consensus|Trials)Tests\."
               r"(FieldEffect|ChangeCost|CompileWork|Budget|IncrementalCompile|Scale|Detection|NodeCluster|RaftSimulation|ReleaseSimulation|TrialFigure)Tests/")
# Unoptimised nodes take so much processor time that the suites which start them are left to `make ci`.
PROCESSES = r"^(NodesProcessTests|ConformanceTests)\."
# They run as three stages, divided by their names.
PROCESSES_A_TO_G, PROCESSES_H_TO_R = (rf"^NodesProcessTests\.ProcessTests/[{letters}]" for letters in ("A-G", "H-R"))
MUTATED_INPUTS = r"^FuzzTests\."
COMMIT: str = subprocess.run("git rev-parse HEAD", shell=True, cwd=os.path.dirname(__file__), capture_output=True, text=True).stdout.strip()


def groups_in_turn() -> list[rotation.Group]:
    """The groups that TURN or STAGES name, or else that of this commit."""
    known = [group.name for group in rotation.GROUPS]
    names = os.environ.get("TURN", "").split() + [name for name in os.environ.get("STAGES", "").split() if name in known]
    names = names or [rotation.group_of(COMMIT).name]
    if not set(names) <= {"all", *known}:
        raise SystemExit(f"error: TURN is 'all', or some of: {' '.join(known)}")
    return [group for group in rotation.GROUPS if group.name in names or "all" in names]


TURN: list[rotation.Group] = groups_in_turn()
TOOLS: str = " ".join(sorted({tool for group in TURN for tool in group.tools}))
COMMITS: str = " ".join(commit for group in TURN for commit in group.commits)


def pure(name: str, *choice: str) -> Stage:
    return Stage(name, "compute", [*INSTALL_NOTHING, "scripts/test/swift-suites", *choice], needs=("suites",))


def suites(name: str, *choice: str, build: str = "debug") -> Stage:
    return Stage(name, "clock", [*INSTALL_NOTHING, "scripts/test/in-own-network", "scripts/test/swift-suites", *choice], needs=(build,))


def shipped(name: str, *command: str, lanes: int = 1) -> Stage:
    # Beside rings, a build would get hardly any time.
    return Stage(name, "clock", list(command), needs=("release",), after=("downloads", "debug", "earlier"), lanes=lanes)


def ring(name: str, *arguments: str, lanes: int = 1) -> Stage:
    # The cases of a ring share a cluster: once that is broken, each would wait for its own timeout.
    return shipped(name, "scripts/test/rings", PROGRAM, *(arguments or [name]), "--maxfail=3", lanes=lanes)


def in_turn(group: rotation.Group) -> Stage:
    stage = ring(group.name, *group.rings, *group.options, lanes=group.lanes)
    command = ["env", f"PYTHON_MODULES={' '.join(group.modules)}", *stage.command]
    return dataclasses.replace(stage, command=command, remarks=(f"in turn: {' '.join(group.rings)}",))


def after(stage: Stage, *names: str) -> Stage:
    return dataclasses.replace(stage, after=(*stage.after, *names))


# Of the stages that can start, the first does. So the long ones come first.
TEST = [
    Stage("suites", "build", ["make", "-s", "suites"], is_echoed=True),
    # Nothing is left to do after `suites`. The tour alone needs no more than this.
    Stage("programs", "build", ["make", "-s", "programs"], after=("suites",), is_echoed=True),
    Stage("lint", "compute", [*INSTALL_NOTHING, "make", "-s", "lint"]),
    pure("simulations", "--filter", SIMULATIONS),
    pure("protocols", "--filter", PROTOCOLS, "--skip", SIMULATIONS),
    pure("configuration", "--filter", CONFIGURATION, "--skip", SIMULATIONS),
    suites("sockets", "--skip", "|".join([CONFIGURATION, PROTOCOLS, PROCESSES, MUTATED_INPUTS]), build="suites"),
    # It judges how long failures last, and makes load of its own.
    Stage("tour", "clock", ["scripts/test/in-own-network", "scripts/test/tour", ".build/unoptimised/release/mesh-node"],
          needs=("programs",), lanes=2),
]

# What `make ci` needs besides. The builds run beside `make test`, which waits for real clocks much of the time.
PREPARATIONS = [
    # Before the builds: a compiler fails when apt replaces a header under it.
    Stage("packages", "install", ["make", "-s", "test-packages", f"TOOLS={TOOLS}"]),
    Stage("downloads", "install", ["make", "-s", "test-downloads"], after=("packages",)),
    Stage("release", "release", ["make", "-s", "load"], after=("packages",)),
    Stage("earlier", "earlier", ["make", "-s", "earlier", f"COMMITS={COMMITS}"], after=("packages",)),
]

LONG = [
    Stage("debug", "build", ["make", "-s", "debug"]),
    Stage("stages", "compute", ["make", "-s", "test-stages"], after=("packages",)),
    suites("mutated-inputs", "--filter", MUTATED_INPUTS),
    Stage("package", "compute", ["scripts/package/release", PROGRAM, ".build/package"], needs=("release",)),
    suites("processes-1", "--filter", PROCESSES_A_TO_G),
    suites("processes-2", "--filter", PROCESSES_H_TO_R),
    suites("processes-3", "--filter", PROCESSES, "--skip", f"{PROCESSES_A_TO_G}|{PROCESSES_H_TO_R}"),
    *map(in_turn, TURN),
    ring("guards", "guards", "guard_properties", "expose_properties", "--seed=1"),
    ring("task-pages", "task_pages", "fields_page", "gateways"),
    shipped("released-pages", "make", "-s", "released-pages", f"PROGRAM={PROGRAM}"),
    ring("first-minutes", "demo", "failover", "stopping", "command_line"),
    ring("machine-faults", "machine_faults", "power_cut", "readiness", "without_quorum"),
    ring("walk", "walk", "exit_codes"),
    ring("actors", "actors"),
    ring("acme"),
    ring("objects", "configuration", "findings", "addresses"),
    ring("capture"),
    Stage("conformance", "clock", ["scripts/test/conformance", PROGRAM], needs=("debug", "release"), after=("downloads",)),
    ring("dashboard"),
    ring("filters", "filters", "filters_host", "filters_scripts"),
    ring("upgrade", "upgrade", "preparations", "large_change"),
    ring("rights", "rights_users", "rights_teams", "rights_harden"),
    ring("reload"),
    ring("unnoticed"),
    ring("explain", "explain_properties", "--seed=1"),
    ring("twins", lanes=2),
    ring("released"),
    ring("lasting"),
    ring("releases"),
    ring("xds"),
    ring("moving-address", "moving_address"),
    ring("udp", "udp", "error_pages"),
    ring("login", "login", "guard_gaps"),
    ring("many-nodes", "many_nodes", "own_changes"),
    ring("symbols", "symbols", "oldest_libraries"),
    ring("worker-nodes", "rights_workers", "rights_trust"),
    ring("dual-stack", "dual_stack", "ipv6_only"),
    # These judge how long failures last, and make load of their own.
    ring("chaos", "history", "chaos", lanes=2),
    # It fills both cores, which can starve the nodes of `chaos` until they hold elections.
    after(ring("histories", "call_histories", lanes=3), "chaos"),
    ring("release-tour", "tour", lanes=2),
    ring("trials", lanes=2),
    # Alone: timers that fire while valgrind waits for the processor would be counted.
    shipped("counts", "scripts/test/in-own-network", "make", "-s", "--assume-old=load", "counts", "OPTIONS=--socket-calls",
            lanes=POOLS["clock"].lanes),
]

MAKE_TEST = Stage("test", "tier", ["make", "-s", "test", "STAGES="], after=("packages",), remarks=("its own table stands above",), is_echoed=True)

# The stages that can be chosen by name. The long ones wait, since `debug` replaces the program that the suites of `make test` run.
STAGES = [*PREPARATIONS, MAKE_TEST, *(after(stage, "packages") for stage in TEST),
          *(after(stage, *(short.name for short in TEST)) for stage in LONG),
          *(in_turn(group) for group in rotation.GROUPS if group not in TURN)]
ALIASES: dict[str, list[str]] = {"in-turn": [group.name for group in TURN]}

CI = [*PREPARATIONS, MAKE_TEST, *(after(stage, "test") for stage in LONG)]

# `make check` shares the incremental build of `make unit`.
QUICK_SUITES = " ".join(f"{target}Tests" for target in CONFIGURATION_TARGETS + PROTOCOL_TARGETS)
QUICK = [
    Stage("suites", "build", ["env", f"MESH_SUITES={QUICK_SUITES}", "scripts/build/compile", "--build-tests", "-debug-info-format", "none"],
          is_echoed=True),
    *(stage for stage in TEST if stage.name == "lint"),
    *(dataclasses.replace(stage, command=["env", "MESH_TEST_BUILD=.build/debug", *stage.command])
      for stage in TEST if stage.name in ("configuration", "protocols")),
]
