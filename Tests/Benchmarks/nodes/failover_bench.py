#!/usr/bin/env python3
"""Failover beside HAProxy, etcd and serf, each also tuned to our timeouts. Prints Markdown tables.

  calls      what callers see when a host loses power, freezes or is cut off
  gaps       the same for a service with one instance, beside calls without the mesh
  posts      how long a POST waits that has gone to a host without power
  servers    when servers learn that their caller's host is lost
  strain     starved CPUs, 10 % loss and 100 ms of delay, none of which is a failure
  writes     the time without a write after the leader is killed or frozen
  detection  the time until all others call a killed or frozen node dead

Needs root.
"""

import argparse
import contextlib
import itertools
import os
import signal
import statistics
import subprocess
import sys
import threading
import time
from unittest import mock

import cluster_bench
import harness_path  # noqa: F401
import namespaces
from lost_host_lab import PORTS, LostHostLab
from mesh import eventually
from required_tools import require

# The first port of each HAProxy, and the milliseconds between its health checks. Three failed checks take a server out.
HAPROXIES = {"HAProxy": (7000, 1000), "HAProxy, tuned": (7100, 100)}
WAY_NAMES = {"proxy": "mesh-node, by proxy", "captured": "mesh-node, captured", "direct": "without the mesh"}
SIGNALS = {"kill -9": signal.SIGKILL, "freeze": signal.SIGSTOP}
FAULT_SECONDS = 20


def row(*cells):
    print(f"| {' | '.join(f'{cell:.2f} s' if isinstance(cell, float) else str(cell) for cell in cells)} |", flush=True)


def heading(*cells):
    print()
    row(*cells)
    print("|---" * len(cells) + "|")


def start_haproxy(lab, name, port, interval):
    lines = ["defaults", f"timeout connect {interval}ms", f"timeout check {interval}ms", "timeout client 1h", "timeout server 1h", "retries 2",
             "option redispatch 1", "balance leastconn", "option httpchk GET /",
             f"default-server inter {interval}ms fall 3 rise 2 on-marked-down shutdown-sessions"]
    for offset, (mode, protocol) in enumerate((("http", ""), ("http", "proto h2"), ("tcp", ""))):
        lines += [f"listen port{offset}", f"mode {mode}", f"bind 127.0.0.1:{port + offset} {protocol}"]
        lines += ["retry-on all-retryable-errors", "http-request disable-l7-retry if METH_POST"] if mode == "http" else []
        lines += [f"server {node} {address}:{PORTS['many'] + offset} {protocol} {f'track port0/{node}' if offset else 'check'}"
                  for node, address in lab.addresses.items()]
    (lab.folder / f"{port}.cfg").write_text("\n".join([*lines, ""]))
    lab.spawn(name, [*lab.prefix("n1"), "haproxy", "-f", f"{port}.cfg"])


def failures(calls, *kinds):
    return sum(bool(call["error"]) for call in calls if not kinds or call["kind"] in kinds)


def slowest(calls, kind):
    return max(call["seconds"] for call in calls if call["kind"] == kind)


def bench_calls(options):
    heading("nodes", "fault", "way", "failed GETs", "slowest GET", "other failed calls", "connections end after")
    remarks = []
    for count in options.nodes:
        with LostHostLab(options.program, count) as lab:
            lab.open()
            for name, settings in HAPROXIES.items():
                start_haproxy(lab, name, *settings)
            faults = {"power loss": lab.power_loss, "freeze": lab.freeze, "cut from the caller": lambda: lab.cut("n1", lab.victim)}
            for name, fault in faults.items():
                with lab.calling("many", **{way: ("127.0.0.1", port) for way, (port, _) in HAPROXIES.items()}) as seen:
                    with fault():
                        began = time.time()
                        time.sleep(FAULT_SECONDS)
                    back = time.time()
                    while problems := lab.problems():
                        assert time.time() < back + 30, problems
                        time.sleep(0.2)
                    quiet = time.time() - back
                    time.sleep(5)
                for way, result in seen.items():
                    calls = result["calls"]
                    ends = [(session["ended"] or float("inf")) - began for session in result["sessions"] if session["server"] == lab.victim]
                    row(count, name, WAY_NAMES.get(way, way), failures(calls, "GET"), slowest(calls, "GET"),
                        failures(calls, "POST", "gRPC", "TCP"), max(ends, default="–"))
                own = seen["proxy"]["calls"] + seen["captured"]["calls"]
                late = [call for call in own if call["at"] > began + 2]
                remarks.append((count, name, sum(call["runs"] > 1 and call["kind"] != "GET" for call in own), failures(late),
                                max(call["seconds"] for call in late), quiet))
    heading("nodes", "fault", "other calls that ran twice", "failed calls from 2 s on", "slowest of those", "`top` quiet after the return")
    for remark in remarks:
        row(*remark)


def bench_gaps(options):
    heading("gap", "way", "failed calls", "slowest call", "ended connections")
    with LostHostLab(options.program) as lab:
        lab.open()
        for seconds in (4, 10):
            with lab.calling("single", direct=(lab.addresses[lab.victim], PORTS["single"])) as seen:
                with lab.cut(lab.victim):
                    time.sleep(seconds)
                time.sleep(5)
            for way, result in seen.items():
                row(f"{seconds} s", WAY_NAMES[way], failures(result["calls"]), max(call["seconds"] for call in result["calls"]),
                    sum(bool(session["ended"]) for session in result["sessions"]))


def bench_posts(options):
    heading("way", "failed POSTs", "slowest POST", "ran twice")
    # The balancers steer single POSTs away from an instance at which GETs wait.
    with mock.patch.dict(os.environ, BURSTS_OF="POST"), LostHostLab(options.program) as lab:
        lab.open()
        for name, settings in HAPROXIES.items():
            start_haproxy(lab, name, *settings)
        with lab.calling("many", **{way: ("127.0.0.1", port) for way, (port, _) in HAPROXIES.items()}) as seen, lab.power_loss():
            time.sleep(FAULT_SECONDS)
        for way, result in seen.items():
            posts = [call for call in result["calls"] if call["kind"] == "POST"]
            row(WAY_NAMES.get(way, way), failures(posts), slowest(posts, "POST"), sum(call["runs"] > 1 for call in posts))


def bench_servers(options):
    heading("way", "servers learn of a lost caller after")
    with LostHostLab(options.program) as lab:
        lab.open()
        for name, settings in HAPROXIES.items():
            start_haproxy(lab, name, *settings)
        with lab.calling("many", **{way: ("127.0.0.1", port) for way, (port, _) in HAPROXIES.items()}) as seen, lab.cut("n1"):
            began = time.time()
            time.sleep(2 * FAULT_SECONDS)
            ends = dict(line.split() for path in lab.folder.glob("*.ended") for line in path.read_text().splitlines())
        for way, result in seen.items():
            latest = max(float(ends.get(session["id"], "inf")) - began for session in result["sessions"] if session["server"] != "n1")
            row(WAY_NAMES.get(way, way), latest if latest < 2 * FAULT_SECONDS else f"not within {2 * FAULT_SECONDS} s")


def bench_strain(options):
    heading("strain", "calls", "failed", "ran twice", "ended connections")
    strains = {"starved CPUs": (4 * os.cpu_count(), 0, 0), "10 % loss": (0, 0.1, 0), "100 ms of delay": (0, 0, 0.1)}
    for name, (hogs, loss, delay) in strains.items():
        if options.strain not in name:
            continue
        with LostHostLab(options.program) as lab:
            lab.open()
            with lab.calling("many") as seen:
                for number in range(hogs):
                    lab.spawn(f"hog-{number}", ["sh", "-c", "while :; do :; done"])
                lab.switch.loss, lab.switch.delay = loss, delay
                time.sleep(60 * options.minutes)
            calls = [call for result in seen.values() for call in result["calls"]]
            row(name, len(calls), failures(calls), sum(call["runs"] > 1 for call in calls),
                sum(bool(session["ended"]) for result in seen.values() for session in result["sessions"]))
            for call in calls:
                if call["error"]:
                    print(call, file=sys.stderr)


class TunedEtcd(cluster_bench.EtcdWrites):
    name, options = "etcd, tuned", ("--heartbeat-interval=75", "--election-timeout=400")


class TunedSerf(cluster_bench.SerfMembers):
    name, options = "serf, tuned", ("-profile=local",)


def time_without_write(cluster, number):
    leader = eventually(cluster.leader, "a leader")
    done, accepted = threading.Event(), []
    writers = [threading.Thread(target=cluster_bench.keep_writing, args=(cluster, [name], index, done, accepted), daemon=True)
               for index, name in enumerate(cluster.names) if name != leader]
    for writer in writers:
        writer.start()
    eventually(lambda: len(accepted) >= 20, "writes before the fault", 60)
    began = time.monotonic()
    os.kill(cluster.pid(leader), number)
    eventually(lambda: accepted[-1] > began + 1, "a write after the fault", 60)
    done.set()
    cluster.kill(leader)
    for writer in writers:
        writer.join()
    cluster.restart(leader)
    time.sleep(1)
    return max(later - earlier for earlier, later in itertools.pairwise(sorted(accepted)) if later > began)


def time_to_detect(cluster, number):
    for name in cluster.names:
        cluster_bench.wait_all(cluster, name, "alive", 0)
    time.sleep(2)
    victim, began = cluster.names[-1], time.time()
    os.kill(cluster.pid(victim), number)
    known = max(cluster_bench.wait_all(cluster, victim, "dead", began))
    os.kill(cluster.pid(victim), signal.SIGKILL)
    cluster.reap(victim)
    cluster.start_one(victim)
    return known - began


def compare(title, measure, clusters, trials):
    heading(title, *SIGNALS)
    for cluster in clusters:
        with contextlib.ExitStack() as stack:
            stack.callback(cluster.stop)
            getattr(cluster, "prepare", lambda: None)()
            cluster.start()
            times = [[measure(cluster, number) for _ in range(trials)] for number in SIGNALS.values()]
            row(cluster.name, *(f"{statistics.median(one):.2f} s ({min(one):.2f}–{max(one):.2f})" for one in times))


def bench_writes(options):
    kinds = (cluster_bench.MeshWrites, cluster_bench.EtcdWrites, TunedEtcd)
    compare("time without a write, 3 nodes", time_without_write, (kind(options.program) for kind in kinds), options.trials)


def bench_detection(options):
    kinds = (cluster_bench.MeshMembers, cluster_bench.SerfMembers, TunedSerf)
    compare("time until all know, 5 nodes", time_to_detect, (kind(options.program, 5) for kind in kinds), options.trials)


def main():
    benches = {"calls": bench_calls, "gaps": bench_gaps, "posts": bench_posts, "servers": bench_servers,
               "strain": bench_strain, "writes": bench_writes, "detection": bench_detection}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="MESH_NODE", type=os.path.abspath)
    parser.add_argument("--only", action="append", choices=list(benches))
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 5])
    parser.add_argument("--minutes", type=float, default=10, help="of each strain")
    parser.add_argument("--strain", default="", metavar="WORD", help="only the strain with this word")
    parser.add_argument("--trials", type=int, default=5)
    options = parser.parse_args()
    require("haproxy", "etcd", "serf")
    if obstacle := namespaces.obstacle():
        sys.exit(f"error: {obstacle}")
    print(f"{subprocess.check_output([options.program, '--version'], text=True).strip()}, {os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}")
    with namespaces.own_host():
        for name in options.only or benches:
            benches[name](options)


if __name__ == "__main__":
    main()
