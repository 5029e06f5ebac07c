"""The cost of capture beside http_proxy, and the speed of DNS answers. usage: capture_bench.py MESH-NODE [SECONDS]

wrk calls nginx through a node with one worker. The node has one core, and they have the other. Three ways take turns: http_proxy on a
host without packet rules, http_proxy on a host that tracks connections, as any with a stateful firewall or containers does, and capture.
Ratios are taken round by round.
A Service declares the port HTTP: without that, a captured connection also connects to the server, which might speak first.
"""

import collections
import pathlib
import re
import resource
import statistics
import sys

import harness_path  # noqa: F401
from capture_lab import Lab, obstacle, shell
from mesh import eventually
from process_costs import cpu_seconds
from required_tools import require

ROUNDS = 15
WAYS = ("http_proxy", "http_proxy, tracked", "captured")
DNS_RATE = 10_000
LOADS = {"kept connections": "", "a connection for each request": "-H 'Connection: close'"}
SERVICE = "{apiVersion: v1, kind: Service, metadata: {name: origin}, spec: {selector: {app: origin}, ports: [{name: http, port: 9000}]}}"
NGINX = """daemon off; master_process off; pid nginx.pid; error_log /dev/null; events {}
http { access_log off; keepalive_requests 100000000; server { listen 127.0.0.1:9000; return 200 "ok"; } }"""


def node_pid(lab):
    return pathlib.Path(f"{lab.n1.group}/system.slice/mesh-node.service/cgroup.procs").read_text().split()[0]


def node_seconds(lab):
    return cpu_seconds(int(node_pid(lab)))


def client_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(lab, command):
    """The output of a client, and the CPU seconds of the node and of the client, the kernel's work included."""
    node, client = node_seconds(lab), client_seconds()
    output = shell(lab.n1.in_network(f"taskset -c 1 {command}")).stdout
    return output, node_seconds(lab) - node, client_seconds() - client


def proxy_address(lab):
    return next((entry["address"] for entry in lab.n1.json("mesh-node status -o json")["listeners"]
                 if "/client-v1" in entry["detail"] and entry["address"].startswith("127.")), None)


def register_client(lab, is_captured):
    lab.n1.register("client", "--port 7 --address 127.0.0.1" + (" --capture host --user www-data" if is_captured else ""))
    eventually(lambda: proxy_address(lab), "the client has its port")


def requests(lab, seconds):
    costs = collections.defaultdict(list)
    for is_captured in [False, True] * ROUNDS:
        register_client(lab, is_captured)
        proxy = proxy_address(lab)
        for load, options in LOADS.items():
            for way, target in zip(WAYS[1:], (proxy, "origin:9000")) if is_captured else [(WAYS[0], proxy)]:
                output, node, client = measure(lab, f"wrk -t 1 -c 64 -d {seconds} -H 'Host: origin:9000' {options} http://{target}/")
                assert "Non-2xx" not in output, output
                count = int(re.search(r"(\d+) requests in", output)[1])
                costs[load, way].append((node / count * 1e6, (node + client) / count * 1e6))
        lab.n1.run("systemctl stop run-client")
        eventually(lambda: not lab.n1.tables() and not proxy_address(lab), "the client is gone")
    print(f"{'µs of CPU a request, median (captured to it)':48}" + "".join(f"{way:>22}" for way in WAYS))
    for load in LOADS:
        for column, part in enumerate(("node", "node and client")):
            rounds = [[cost[column] for cost in costs[load, way]] for way in WAYS]
            cells = [f"{statistics.median(way):.1f} ({statistics.median(a / b for a, b in zip(rounds[-1], way)):.2f})" for way in rounds]
            print(f"{f'{load}: {part}':48}" + "".join(f"{cell:>22}" for cell in cells), flush=True)


def queries(lab, seconds):
    register_client(lab, True)
    pathlib.Path(f"{lab.directory}/queries").write_text("origin A\norigin AAAA\norigin.default.svc.cluster.local A\n")
    command = f"dnsperf -v -s 127.0.0.1 -c 16 -Q {DNS_RATE} -l {seconds} -d {lab.directory}/queries"
    _, node, _ = measure(lab, f"{command} >{lab.directory}/answers")
    output = pathlib.Path(f"{lab.directory}/answers").read_text()
    times = sorted(float(line.split()[-1]) * 1e3 for line in output.splitlines() if line.startswith("> NOERROR"))
    sent = int(re.search(r"Queries sent: +(\d+)", output)[1])
    print(f"DNS: {len(times) / seconds:,.0f} answers a second, {sent - len(times)} lost, p50 {times[len(times) // 2]:.3f} ms, "
          f"p99 {times[len(times) * 99 // 100]:.3f} ms, {node / seconds:.0%} of a core")


def main(program, seconds="1"):
    require("dnsperf", "nginx", "wrk")
    if reason := obstacle():
        return print(f"skipped: {reason}")
    with Lab(program) as lab:
        lab.start()
        lab.n1.run("""sed -i '/"accessLog"/d; 1s/{/{ "accessLog": "off",/' /etc/mesh/cluster.json
            echo START_OPTIONS=--threads=1 >/etc/default/mesh-node; systemctl stop mesh-node; systemctl start mesh-node""")
        shell(f"taskset -apc 0 {node_pid(lab)}")
        pathlib.Path(f"{lab.directory}/nginx.conf").write_text(NGINX)
        lab.spawn(lab.n1.in_network(f"taskset -c 1 nginx -p {lab.directory} -c nginx.conf", user=0))
        lab.n1.register("origin", "--port 9000 --address 127.0.0.1")
        lab.n1.run("mesh-node apply --wait -f -", input=SERVICE)
        lab.n1.await_service("origin")
        requests(lab, int(seconds))
        return queries(lab, 10)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
