"""The cost of the check of a client's user at an outbound port. usage: user_check_bench.py MESH-NODE [ROUNDS]

wrk calls nginx through a node with one worker. The node has one core, and they have the other. Two workloads take turns: the
port of one checks the user, and the other has --any-user. Ratios are taken round by round.
"""

import pathlib
import re
import statistics
import subprocess
import sys

import harness_path  # noqa: F401
from capture_bench import LOADS, NGINX, SERVICE
from mesh import Mesh, eventually
from process_costs import cpu_seconds
from required_tools import require

CLIENTS = {"checked": (), "open": ("--any-user",)}


def proxy_address(mesh, client):
    listeners = mesh.json("status")["listeners"]
    return next((entry["address"] for entry in listeners if f"/{client}-v1" in entry["detail"]), None)


def microseconds(pid, proxy, options):
    before = cpu_seconds(pid)
    output = subprocess.check_output(f"taskset -c 1 wrk -t 1 -c 64 -d 1 -H 'Host: origin:9000' {options} http://{proxy}/", shell=True, text=True)
    assert "Non-2xx" not in output, output
    return (cpu_seconds(pid) - before) / int(re.search(r"(\d+) requests in", output)[1]) * 1e6


def main(program, rounds="30"):
    require("curl", "nginx", "wrk")
    with Mesh(program, nodes=1, gateways=(), start_options=["--threads", "1"], accessLog="off") as mesh:
        mesh.write_config("origin.yaml", SERVICE)
        mesh.start()
        pid = mesh.processes["n1"].pid
        subprocess.run(["taskset", "-apc", "0", str(pid)], check=True, capture_output=True)
        pathlib.Path(f"{mesh.directory}/nginx.conf").write_text(NGINX)
        mesh.spawn("nginx", ["taskset", "-c", "1", "nginx", "-p", mesh.directory, "-c", "nginx.conf"])
        mesh.run("origin", 9000, [], node="n1", options=["--address", "127.0.0.1"])
        for port, (client, options) in enumerate(CLIENTS.items(), 7):
            mesh.run(client, port, [], node="n1", options=options)
        proxies = [eventually(lambda client=client: proxy_address(mesh, client), f"{client} has its port") for client in CLIENTS]
        probe = ["curl", "-sfo", "/dev/null", "-x", proxies[0], "http://origin:9000/"]
        eventually(lambda: subprocess.run(probe).returncode == 0, "nginx is served")
        for load, options in LOADS.items():
            # The order changes with each round, since the second of a pair meets the closing connections of the first.
            turns = [{proxy: microseconds(pid, proxy, options) for proxy in proxies[::1 if turn % 2 else -1]} for turn in range(int(rounds))]
            added = [(turn[proxies[0]] / turn[proxies[1]] - 1) * 100 for turn in turns]
            print(f"{load}: {statistics.median(turn[proxies[1]] for turn in turns):.1f} µs of the node's CPU a request; the check adds "
                  f"{statistics.mean(added):.1f} ± {statistics.stdev(added) / len(added) ** 0.5:.1f} %", flush=True)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
