#!/usr/bin/env python3
"""A healthy service's failed calls and p99 beside each sick neighbour, for mesh-node, HAProxy and Envoy. Prints a Markdown table.

The standard error gets the details of each cell. Needs root.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import json
import multiprocessing
import os
import pathlib
import resource
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection
from typing import NamedTuple

import harness_path  # noqa: F401
import namespaces
from mesh import eventually
from neighbours_calls import Caller, call_once, request
from neighbours_proxies import HEALTHY, HTTP, NEIGHBOUR, TCP, Envoy, HAProxy, Ours, Proxy, Setup, Site
from neighbours_sick import CROWD, STALLED, Neighbour, listen
from required_tools import require

RIVALS: dict[str, type[HAProxy | Envoy]] = {"haproxy": HAProxy, "envoy": Envoy}
PROXIES: list[str] = ["mesh-node", *RIVALS]


class Row(NamedTuple):
    title: str
    act: Callable
    megabytes: int | None = None
    has_health_command: bool = False
    changes: Callable | None = None


ROWS: dict[str, Row] = {
    "none": Row("none", Neighbour.rest),
    "hang": Row(f"an application hangs, and {CROWD:,} clients wait", Neighbour.hang),
    "streams": Row(f"an application hangs, and {CROWD:,} HTTP/2 streams wait", Neighbour.hang_streams),
    "uploads": Row(f"an application stops reading {STALLED} uploads", Neighbour.stall_uploads, megabytes=128),
    "downloads": Row(f"{STALLED} TCP clients stop reading", Neighbour.stall_downloads, megabytes=128),
    "restart": Row("an application restarts under 1,000 POSTs a second", Neighbour.restart),
    "trickle": Row(f"{CROWD:,} clients trickle their headers", Neighbour.trickle),
    "handshakes": Row("400 TLS handshakes at once, every second", Neighbour.shake_hands),
    "health": Row("a health command's file system hangs", Neighbour.hang_health_command, has_health_command=True),
    "huge": Row("1,000 services with 10,000 endpoints change", Neighbour.change_and_call, changes=Neighbour.huge_changes),
    "costly": Row("a change has 500 costly regular expressions", Neighbour.change, changes=Neighbour.costly_changes),
}


def live(neighbour: Neighbour, row: Row, listeners: list[socket.socket], pipe: Connection) -> None:
    """The neighbour's process. It falls sick at the first message, and answers the second with its counts."""
    os.setpgid(0, 0)
    # It shares a core with the healthy calls, which must wait for the proxy only.
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    neighbour.changes = [neighbour.proxy.rendered(change) for change in row.changes(neighbour)] if row.changes else []

    async def follow_messages() -> None:
        await neighbour.serve(*listeners)
        await asyncio.to_thread(pipe.recv)
        neighbour.counts.clear()
        sickness = asyncio.create_task(row.act(neighbour))
        await asyncio.to_thread(pipe.recv)
        pipe.send(sickness.done() and sickness.exception() or dict(neighbour.counts))
        await asyncio.to_thread(pipe.recv)

    asyncio.run(follow_messages())


@contextlib.contextmanager
def living(neighbour: Neighbour, row: Row, listeners: list[socket.socket]) -> Iterator[Connection]:
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("fork").Process(target=live, args=(neighbour, row, listeners, theirs))
    process.start()
    os.setpgid(process.pid, process.pid)
    for inherited in (theirs, *listeners):
        inherited.close()
    try:
        yield ours
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.join()
        if row.has_health_command:
            subprocess.run(["umount", "--lazy", "--no-canonicalize", neighbour.site.path("share")], check=False)


def health_command(site: Site) -> str:
    os.mkdir(site.path("share"))
    script = pathlib.Path(site.path("check"))
    script.write_text(f"#!/bin/sh\ntest ! -e {site.path('share')}/maintenance\n")
    script.chmod(0o755)
    return str(script)


def serves_all(proxy: Proxy) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((proxy.address, TCP), 5) as flood:
        flood.sendall(b"go")
        calls = (call_once((proxy.address, HTTP), request("GET", host)) for host in (HEALTHY, NEIGHBOUR))
        return bool(flood.recv(1)) and not any(asyncio.run(asyncio.wait_for(call, 30)) for call in calls)
    return False


def measure(row: Row, name: str, options: argparse.Namespace) -> dict | None:
    """Each cell has a new network and a new proxy, so that nothing remains of the one before."""
    rival = RIVALS.get(name)
    if row.has_health_command and rival and not rival.has_health_commands:
        return None
    with contextlib.ExitStack() as stack:
        stack.enter_context(namespaces.own_host())
        site = Site(stack.enter_context(tempfile.TemporaryDirectory(prefix="mesh-neighbours-")))
        origin = stack.enter_context(subprocess.Popen([options.load, "origin", "--listen", f"{site.origin}:{site.origin_port}"], stdout=subprocess.PIPE))
        stack.callback(origin.kill)
        origin.stdout.readline()
        listeners = [listen(site.neighbour_port), listen(site.flood_port)]
        proxy = rival(site, 1, rival.builds()[0], "") if rival else Ours(site, options.program)
        stack.callback(proxy.stop)
        try:
            proxy.start(Setup(row.megabytes, health_command(site) if row.has_health_command else None))
            neighbour = stack.enter_context(living(Neighbour(proxy, options.load), row, listeners))
            eventually(lambda: serves_all(proxy), f"{proxy.name} serves both services", 60)
        except TimeoutError:
            sys.stderr.writelines(log.read_text() for log in pathlib.Path(site.directory).rglob("*.log"))
            raise
        caller = stack.enter_context(contextlib.closing(Caller((proxy.address, HTTP), HEALTHY)))
        caller.connect()
        neighbour.send("fall sick")
        cell = caller.measure(options.seconds)
        neighbour.send("report")
        if isinstance(counts := neighbour.recv(), BaseException):
            raise RuntimeError(f"the neighbour failed in the row '{row.title}'") from counts
        return {**cell, "crashed": proxy.has_crashed(), "neighbour": counts}


def text(cell: dict | None) -> str:
    if cell is None:
        return "–"
    p99 = cell["p99Milliseconds"]
    return f"{cell['failed']:,} failed" + ("" if p99 is None else f", {p99:,.1f} ms") + (", crashed" if cell["crashed"] else "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="MESH_NODE", type=os.path.abspath)
    parser.add_argument("load", metavar="MESH_LOAD", type=os.path.abspath)
    parser.add_argument("--only", action="append", choices=list(ROWS), help="only this row; repeatable")
    parser.add_argument("--proxy", action="append", choices=PROXIES, help="only this column; repeatable")
    parser.add_argument("--seconds", type=float, default=8, help="of each cell (default: 8)")
    parser.add_argument("-o", "--output", choices=["text", "json"], default="text")
    options = parser.parse_args()
    if not options.seconds >= 1:
        parser.error("--seconds must be at least 1")
    names = [name for name in PROXIES if name in (options.proxy or PROXIES)]
    require("openssl", "prlimit", "taskset", *(name for name in names if name in RIVALS))
    if obstacle := namespaces.obstacle():
        sys.exit(f"error: {obstacle}")
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < 3 * CROWD or os.cpu_count() < 2:
        sys.exit(f"error: this benchmark needs two cores and {3 * CROWD} open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    # The proxies have core 0.
    os.sched_setaffinity(0, range(1, os.cpu_count()))
    version = subprocess.check_output([options.program, "--version"], text=True).splitlines()[0]
    titles = [f"{RIVALS[name].name} {RIVALS[name].builds()[0].version}" if name in RIVALS else version for name in names]
    machine = f"{', '.join(titles)}; {os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}"
    table: dict[str, dict[str, dict | None]] = {key: {} for key in options.only or ROWS}
    for key, cells in table.items():
        for name in names:
            cells[name] = measure(ROWS[key], name, options)
            print(f"{key}, {name}: {json.dumps(cells[name])}", file=sys.stderr, flush=True)
    if options.output == "json":
        print(json.dumps({"machine": machine, "rows": table}, indent=2))
        return
    print(f"{machine}\n\n| sick neighbour | {' | '.join(RIVALS[name].name if name in RIVALS else name for name in names)} |")
    print("|---" * (len(names) + 1) + "|")
    for key, cells in table.items():
        print(f"| {ROWS[key].title} | {' | '.join(map(text, cells.values()))} |")


if __name__ == "__main__":
    main()
