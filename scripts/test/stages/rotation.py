"""The rings that take turns in `make ci`: each commit runs one group of them, and the weekly workflow runs all."""

from __future__ import annotations

import dataclasses
import zlib


@dataclasses.dataclass(frozen=True)
class Group:
    name: str
    rings: tuple[str, ...]
    # Of pytest and of conftest.py.
    options: tuple[str, ...] = ()
    lanes: int = 1
    # PYTHON_MODULES of scripts/test/rings.
    modules: tuple[str, ...] = ()
    # For scripts/install/tools. The rings install them too, but a compiler fails when apt replaces a header under it.
    tools: tuple[str, ...] = ()
    # Commits that harness/earlier.py has to build first, besides the last release.
    commits: tuple[str, ...] = ()


# Each takes about six minutes or less. Those that build another version, or on another Debian, take twice as long.
GROUPS: tuple[Group, ...] = (
    Group("ansible", ("ansible",), lanes=2),
    Group("ansible-newest", ("ansible",), ("--newest-ansible",), lanes=2),
    Group("boot", ("boot", "emulator")),
    Group("capture-peers", ("capture_full",), modules=("yaml",), tools=("javac", "go", "musl-gcc")),
    Group("chaos-bootstrap", ("chaos_bootstrap",), ("--seed=1",)),
    Group("clients", ("clients", "shared_limit"), ("--large=500000000", "--calls=1000"), lanes=2, modules=("grpc", "websockets"),
          tools=("unpacked-nginx", "wrk")),
    Group("compose", ("compose",), lanes=2),
    Group("debian-13", ("build_debian_13",)),
    Group("debian-testing", ("build_debian_testing",)),
    # Alone: on a starved machine, `top` rightly finds other faults than those that the ring has made.
    Group("diagnosis", ("diagnosis",), lanes=6, tools=("unpacked-postgres", "unpacked-psql")),
    Group("docker-26", ("compose",), ("--docker=26",), lanes=2),
    Group("engines", ("engines",)),
    Group("envoy-policies", ("xds_authorization",)),
    Group("expose", ("expose",)),
    Group("expose-upgrade", ("expose_upgrade",), commits=("2e277d49",)),
    Group("foreign-rules", ("foreign_rules",)),
    Group("front-door", ("front_door", "moving_address_figures", "login_life", "egress", "guarded_servers"), ("--trials=1", "--seed=1"),
          tools=("unpacked-nginx", "unpacked-apache", "unpacked-caddy", "tomcat10-instance-create")),
    Group("galera", ("galera",), lanes=2),
    Group("hosts", ("package", "hosts", "host_limits", "replacement"), ("--workloads=200",)),
    Group("http2-peers", ("http2_peers",), lanes=2, tools=("go", "node", "javac", "unpacked-nginx")),
    Group("kubernetes", ("kubernetes",)),
    Group("library", ("library",)),
    # The histories are those whose loss lasts for 155 s.
    Group("lost-host", ("lost_host", "call_histories"), ("--seeds=726,973,1003,1013",), lanes=2),
    Group("old-versions", ("healing", "upgrade_many"), lanes=2, commits=("e7aae30a",)),
    Group("problems", ("problems",), lanes=2),
    Group("projects", ("projects",), lanes=2),
    Group("providers", ("providers", "authorities", "handover"), tools=("unpacked-nginx", "certbot", "lexicon")),
    Group("reach-matrix", ("reach_matrix",)),
    # The case without traffic waits for ten minutes.
    Group("rollouts", ("releases_long", "trials_long"), ("-k", "not no_traffic"), lanes=2),
    Group("shop", ("shop",)),
    Group("sites", ("sites", "sites_routing", "sites_istio")),
    Group("sites-long", ("sites_long",), ("--seed=1",), lanes=2),
    Group("slow-lines", ("slow_lines", "deployment")),
    Group("slow-voter", ("slow_voter",)),
    Group("stateful", ("stateful",), lanes=2),
    Group("systems", ("systems", "rpm", "oldest_libraries"), ("--whole",)),
    Group("verdicts", ("release_table", "trial_table"), lanes=2),
)


def group_of(commit: str) -> Group:
    """The same group on every machine. Any text will do for a commit, also the empty one of a tree without git."""
    return GROUPS[zlib.crc32(commit.encode()) % len(GROUPS)]
