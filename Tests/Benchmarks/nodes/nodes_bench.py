#!/usr/bin/env python3
"""What a cluster of many real nodes costs.

usage: nodes_bench.py MESH_NODE [--only SCENE] [--nodes N] [--minutes M] [--write docs/reference/benchmarks.md]

  joins     50 nodes join, eight at a time: CPU in all, and false deaths
  death     20 nodes: time until all call a killed one dead; only with --only, since the manual has it from cluster_bench.py
  costs     100 nodes with three workloads each: rest, one apply, one new workload, questions to all nodes, and a join
  survival  200 nodes with three workloads each: the leader dies, a third dies, all start again at once
  known     a follower's CPU for one join among 100 and 1,000 known nodes, most of them stopped

--nodes replaces the sizes, --minutes the time after which a scene gives up. Needs root, for a network namespace of its own.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import itertools
import json
import os
import re
import resource
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import harness_path  # noqa: F401
from fleet import APPLICATION_PORT, AT_ONCE, FOUNDERS, WORKLOADS, Fleet, Node, apply, wait_for_calls
from namespaces import obstacle

sys.path.append(str(Path(__file__).resolve().parents[1] / "Load"))
from page import setting, version_of, write_block  # noqa: E402
from server import Server

INSIDE: str = "MESH_BENCH_NAMESPACE"
# Longer than a node waits before it reports or saves a change.
AFTERMATH_SECONDS: float = 4
# Longer than a link that nobody uses stays open.
REST_SECONDS: float = 75
REPEATS: int = 5


class Row(NamedTuple):
    measured: str
    result: str
    is_failure: bool = False

    def __str__(self) -> str:
        return f"| {self.measured} | {self.result} |"


def seconds_of(action: Callable[[], Any]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def cpu_at_rest(nodes: list[Node], seconds: float = 10) -> list[float]:
    """CPU seconds a second, of each."""
    before = [node.cpu() for node in nodes]
    seconds = seconds_of(lambda: time.sleep(seconds))
    return [(node.cpu() - earlier) / seconds for node, earlier in zip(nodes, before)]


def joins(fleet: Fleet, sizes: list[int]) -> Iterator[Row]:
    seconds = seconds_of(lambda: fleet.grow(sizes[0]))
    time.sleep(AFTERMATH_SECONDS)
    cpu, deaths = fleet.cpu(), fleet.deaths()
    yield Row(f"{sizes[0]} nodes join", f"{seconds:.0f} s, {cpu:.1f} CPU seconds, {deaths:,} false deaths")


def death(fleet: Fleet, sizes: list[int]) -> Iterator[Row]:
    fleet.grow(sizes[0])
    times: list[float] = []
    for turn in range(REPEATS):
        time.sleep(AFTERMATH_SECONDS)
        followers = fleet.followers()
        victim = followers[turn % len(followers)]
        unaware = {node: node.log.stat().st_size for node in fleet.running if node is not victim}

        def all_know() -> bool:
            for node, start in list(unaware.items()):
                if f"{victim.name} is dead".encode() in node.log.read_bytes()[start:]:
                    del unaware[node]
            return not unaware

        times.append(seconds_of(lambda: (fleet.kill([victim]), fleet.wait("the news of a death", all_know, pause=0.02))))
        fleet.start([victim])
        fleet.wait_until_agreed()
    yield Row(f"{sizes[0]} nodes: all detect a killed node", f"{statistics.median(times):.2f} s (at most {max(times):.2f})")


def change_cost(what: str, witness: Node, change: Callable[[int], None]) -> Row:
    written: list[int] = []
    rows: list[int] = []
    for turn in range(REPEATS):
        bytes_before, rows_before = witness.written(), witness.saved_rows()
        change(turn)
        time.sleep(AFTERMATH_SECONDS)
        written.append(witness.written() - bytes_before)
        rows.append(len(witness.saved_rows() - rows_before))
    if not any(written):
        raise RuntimeError("this file system counts no written bytes: set TMPDIR to a folder on a disk")
    return Row(
        what, f"a follower writes {statistics.median(written) / 1000:.0f} kB (at most {max(written) / 1000:.0f}); "
        f"changed registry entries: {max(rows)}")


def dashboard(node: Node) -> Callable[[], Any]:
    """Logs in as a browser does. The function that is returned fetches the numbers of the map."""
    opened = node.ask("/v1/dashboard", {})

    def fetch(path: str, body: str | None, headers: dict[str, str]) -> tuple[Any, str]:
        with contextlib.closing(http.client.HTTPConnection(opened["address"], opened["port"], timeout=30)) as connection:
            connection.request("POST" if body else "GET", path, body, headers)
            response = connection.getresponse()
            if response.status != 200:
                raise RuntimeError(f"the dashboard answered {path} with {response.status}")
            return json.load(response), response.getheader("set-cookie", "").split(";")[0]

    session, cookie = fetch("/api/session", json.dumps(re.split("[#=]", opened["url"])[-1]), {"content-type": "application/json"})
    return lambda: fetch("/api/numbers", None, {"cookie": cookie, "x-mesh-session": session["key"]})


def join_cost(fleet: Fleet, nodes: list[Node]) -> list[float]:
    """Milliseconds of CPU beyond those at rest, of each."""
    rests = cpu_at_rest(nodes, seconds=5)
    before = [node.cpu() for node in nodes]
    seconds = seconds_of(lambda: (fleet.join(1), time.sleep(AFTERMATH_SECONDS)))
    return [(node.cpu() - earlier - rest * seconds) * 1000 for node, earlier, rest in zip(nodes, before, rests)]


def costs(fleet: Fleet, sizes: list[int]) -> Iterator[Row]:
    size = sizes[0]
    fleet.grow(size)
    fleet.populate(fleet.running)
    wait_for_calls(fleet, fleet.running)
    time.sleep(REST_SECONDS)
    followers = fleet.followers()
    cpu = statistics.median(cpu_at_rest(followers)) * 1000
    links = [node.links() for node in followers]
    yield Row(f"{size} nodes: an idle follower", f"{cpu:.1f} ms of CPU a second, {statistics.median(links):.0f} links (at most {max(links)})")
    witness = followers[0]
    asked = next(node for node in reversed(fleet.running) if node is not witness)
    yield change_cost(f"{size} nodes: one `apply`", witness, lambda _: apply(asked))
    yield change_cost(f"{size} nodes: one new workload", witness, lambda turn: asked.register(f"new{turn}"))
    questions: dict[str, Callable[[], Any]] = {
        "`top`": lambda: asked.command("top", "-o", "json"), "`apply --wait`": lambda: apply(asked), "the dashboard's data": dashboard(asked)}
    for name, question in questions.items():
        times: list[float] = []
        for _ in range(REPEATS):
            # Longer than a node keeps an answer.
            time.sleep(2)
            times.append(seconds_of(question))
        yield Row(f"{size} nodes: {name}", f"{statistics.median(times):.2f} s (at most {max(times):.2f})")
    # Until the links of the questions have closed.
    time.sleep(REST_SECONDS / 3)
    spent = [statistics.median(join_cost(fleet, followers)) for _ in range(REPEATS)]
    cpu = statistics.median(spent)
    yield Row(f"{size} nodes: one join", f"{cpu:.1f} ms of a follower's CPU")


def survival(fleet: Fleet, sizes: list[int]) -> Iterator[Row]:
    def recover(started: list[Node]) -> None:
        fleet.start(started)
        fleet.populate(started)
        fleet.wait_until_agreed()
        wait_for_calls(fleet, fleet.sample())
        apply(fleet.running[-1])

    def row(event: str, action: Callable[[], Any]) -> Row:
        before, deaths = fleet.cpu(), fleet.deaths_by_name()
        # Nodes that come back together first learn of each other's real death.
        stopped = set(fleet.nodes) - set(fleet.running)
        seconds = seconds_of(action)
        new = fleet.deaths_by_name() - deaths
        false = sum(new[node.name] for node in fleet.running if node not in stopped)
        return Row(f"{sizes[0]} nodes: {event}", f"{seconds:.1f} s, {fleet.cpu() - before:.0f} CPU seconds, {false:,} false deaths")

    yield row("start", lambda: (fleet.grow(sizes[0]), fleet.populate(fleet.running), recover([])))
    leader = [fleet.leader()]
    yield row("the leader dies", lambda: (fleet.kill(leader), recover([])))
    recover(leader)
    # With one voter: two would take the quorum along.
    others = fleet.chosen(lambda member: member["consensus"] == "-")
    third = fleet.chosen(lambda member: member["consensus"] == "voter")[:1] + (others[::3] + others[1::3])[:sizes[0] // 3 - 1]
    yield row("a third dies", lambda: (fleet.kill(third), recover([])))
    yield row("that third comes back", lambda: recover(third))
    yield row("all are killed and start at once", lambda: (fleet.kill(fleet.running), recover(fleet.nodes)))


def known(fleet: Fleet, sizes: list[int]) -> Iterator[Row]:
    # Two of the three may get roles.
    fleet.grow(FOUNDERS + 3)
    fleet.populate(fleet.running)
    for size in sizes:
        while len(fleet.nodes) < size:
            new = fleet.join(min(2 * AT_ONCE, size - len(fleet.nodes)))
            # Without the wait for the answers, before which each would verify all rows.
            for node, place in itertools.product(new, range(WORKLOADS)):
                node.begin_registration(node.service(place))
            names = {node.name for node in new}
            fleet.wait("their workloads", lambda: names <= {one["name"] for one in fleet.nodes[0].members() if one["workloads"] == WORKLOADS})
            fleet.kill(new)
        spent: list[float] = []
        for _ in range(REPEATS):
            fleet.wait_until_agreed()
            time.sleep(AFTERMATH_SECONDS)
            spent += join_cost(fleet, fleet.followers()[:1])
            fleet.kill(fleet.nodes[-1:])
        yield Row(f"{size:,} known nodes, six running: one join", f"{statistics.median(spent):.0f} ms of a neighbour's CPU")


class Scene(NamedTuple):
    run: Callable[[Fleet, list[int]], Iterator[Row]]
    sizes: list[int]
    minutes: float


SCENES: dict[str, Scene] = {
    "joins": Scene(joins, [50], 5), "death": Scene(death, [20], 4), "costs": Scene(costs, [100], 10),
    "survival": Scene(survival, [200], 30), "known": Scene(known, [100, 1000], 30)}


def play(name: str, options: argparse.Namespace) -> Iterator[Row]:
    scene = SCENES[name]
    with contextlib.closing(Fleet(options.program, 60 * (options.minutes or scene.minutes))) as fleet:
        try:
            fleet.found()
            yield from scene.run(fleet, [options.nodes] if options.nodes else scene.sizes)
        except (OSError, RuntimeError, subprocess.TimeoutExpired, http.client.HTTPException) as error:
            reason = " ".join(str(error).replace("|", "/").split())
            yield Row(f"the rest of `{name}`", f"{reason}; {fleet.cpu():.0f} CPU seconds; {fleet.deaths():,} deaths", is_failure=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=list(SCENES))
    parser.add_argument("--nodes", type=int)
    parser.add_argument("--minutes", type=float)
    parser.add_argument("--write")
    options = parser.parse_args()
    if options.nodes is not None and not FOUNDERS + 3 <= options.nodes <= 4000:
        parser.error(f"--nodes is from {FOUNDERS + 3} to 4000")
    if INSIDE not in os.environ:
        if reason := obstacle():
            sys.exit(reason)
        os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv], {**os.environ, INSIDE: "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    Server(("127.0.0.1", APPLICATION_PORT), version="HTTP/1.0")
    measured_with, lines = setting(version_of(options.program)), ["| scenario | result |", "|---|---|"]
    print(f"Measured with {measured_with}, load {os.getloadavg()[0]:.1f} at the start.\n")
    print("\n".join(lines), flush=True)
    is_whole = True
    for name in options.only or [name for name in SCENES if name != "death"]:
        for row in play(name, options):
            print(row, flush=True)
            lines.append(str(row))
            is_whole = is_whole and not row.is_failure
    if options.write:
        write_block(options.write, "nodes", measured_with, "\n".join(lines))
    return 0 if is_whole else 1


if __name__ == "__main__":
    sys.exit(main())
