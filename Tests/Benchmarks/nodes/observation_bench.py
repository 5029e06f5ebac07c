"""What the dashboard and /metrics cost on a living mesh. usage: observation_bench.py MESH-NODE MESH-LOAD [SERVICES]

Three nodes share the services, one workload each. Every workload calls three others, each call once in ten seconds.
"""

import asyncio
import glob
import json
import pathlib
import random
import resource
import statistics
import subprocess
import sys
import time
import urllib.request

import harness_path  # noqa: F401
import process_costs
from mesh import Mesh, eventually
from required_tools import require

ORIGIN_PORT, METRICS_PORT = random.randint(20000, 30000), 15020
CALLED, CALL_PAUSE = (1, 17, 289), 10
# As the page asks while it shows the map.
PAGE_PAUSE, PAGE_PATHS = 1.8, ("now", "numbers")
WINDOW, WINDOWS = 10, 3
REGISTERED_AT_ONCE = 100
SCRAPES = 51


def cpu_seconds(mesh):
    """For each node, without the workers, whose time is the traffic's. A sum of the other threads would lose those that have ended."""
    def of_worker(task):
        is_worker = pathlib.Path(task, "comm").read_text().startswith("mesh-worker")
        return int(pathlib.Path(task, "schedstat").read_text().split()[0]) / 1e9 if is_worker else 0
    pids = [mesh.processes[node].pid for node in mesh.addresses]
    return [process_costs.cpu_seconds(pid) - sum(map(of_worker, glob.glob(f"/proc/{pid}/task/*"))) for pid in pids]


async def register(mesh, index):
    """The stream that keeps the workload registered, and its outbound port."""
    node = list(mesh.addresses)[index % len(mesh.addresses)]
    body = json.dumps({"service": f"s{index}", "version": "v1", "port": ORIGIN_PORT, "namespace": "default", "protocol": "http",
                       "address": f"127.9.{index // 250}.{index % 250 + 1}", "labels": {}, "weight": 1, "healthPeriodSeconds": 600})
    reader, writer = await asyncio.open_unix_connection(f"{mesh.directory}/.mesh/{node}/admin.sock")
    writer.write(f"POST /v1/workloads HTTP/1.1\r\nhost: mesh\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())
    while not (line := await reader.readline()).startswith(b"{"):
        assert line, f"s{index} was not registered"
    event = json.loads(line)
    assert event.get("event") == "registered", event
    return writer, (event["outboundAddress"], event["outboundPort"])


async def call_for_ever(proxy, index, services, answers):
    await asyncio.sleep(CALL_PAUSE * index / services)
    reader, writer = await asyncio.open_connection(*proxy)
    while True:
        for step in CALLED:
            writer.write(f"GET /bytes/0 HTTP/1.1\r\nhost: s{(index + step) % services}:{ORIGIN_PORT}\r\n\r\n".encode())
            head = await reader.readuntil(b"\r\n\r\n")
            await reader.readexactly(int(head.lower().split(b"content-length: ")[1].split()[0]))
            answers.append(int(head.split()[1]))
            await asyncio.sleep(CALL_PAUSE / len(CALLED))


class Page:
    def __init__(self, mesh):
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        self.base, code = mesh.json("dashboard")["url"].split("#code=")
        with self.opener.open(self.base + "api/session", json.dumps(code).encode()) as answer:
            self.headers = {"cookie": answer.headers["set-cookie"].split(";")[0], "x-mesh-session": json.load(answer)["key"]}

    def ask(self, path):
        with self.opener.open(urllib.request.Request(self.base + "api/" + path, headers=self.headers)) as answer:
            return json.load(answer)


def window(mesh, page):
    """Percent of a core for each node, with the page open or without one."""
    began, before = time.monotonic(), cpu_seconds(mesh)
    while time.monotonic() < began + WINDOW:
        for path in PAGE_PATHS if page else ():
            page.ask(path)
        time.sleep(PAGE_PAUSE)
    return [(after - one) / (time.monotonic() - began) * 100 for one, after in zip(before, cpu_seconds(mesh))]


def scrape(address, encoding):
    told = subprocess.check_output(["curl", "-sSf", "--noproxy", "*", "-o", "/dev/null", "-w", "%{time_total} %{size_download}",
                                    "-H", f"accept-encoding: {encoding}", f"http://{address}:{METRICS_PORT}/metrics"])
    return tuple(map(float, told.split()))


def measure(mesh, services, answers):
    page = Page(mesh)
    eventually(lambda: len(page.ask("shape")["calls"]) == services * len(CALLED), "all calls are on the map", 300)
    answers.clear()
    windows = [(window(mesh, None), window(mesh, page)) for _ in range(WINDOWS)]
    assert set(answers) == {200}, set(answers)
    print(f"{page.ask('now')['services']:,} services, {services * len(CALLED):,} edges")
    print(f"{'% of a core, without workers':32}" + "".join(f"{node:>8}" for node in mesh.addresses))
    for column, name in enumerate(("nobody looks", "the map is open at n1")):
        print(f"{name:32}" + "".join(f"{statistics.median(node):8.2f}" for node in zip(*(one[column] for one in windows))))
    for encoding, client in (("gzip", "as Prometheus asks"), ("identity", "uncompressed")):
        scrapes = [scrape(mesh.addresses["n2"], encoding) for _ in range(SCRAPES)]
        print(f"/metrics of n2, {client}: {scrapes[-1][1] / 1e6:.1f} MB in {statistics.median(one[0] for one in scrapes) * 1e3:.0f} ms")


async def main(program, mesh_load, services="1000"):
    require("curl")
    services, answers = int(services), []
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with Mesh(program, nodes=3, gateways=(), start_options=("--threads", "1"), accessLog="off") as mesh:
        mesh.spawn("origin", [pathlib.Path(mesh_load).resolve(), "origin", "--listen", f"0.0.0.0:{ORIGIN_PORT}"])
        mesh.start()
        print(f"registering {services:,} workloads", file=sys.stderr)
        workloads = []
        for start in range(0, services, REGISTERED_AT_ONCE):
            workloads += await asyncio.gather(*(register(mesh, index) for index in range(services)[start:start + REGISTERED_AT_ONCE]))
        calls = [asyncio.create_task(call_for_ever(proxy, index, services, answers)) for index, (_, proxy) in enumerate(workloads)]
        print("measuring", file=sys.stderr)
        await asyncio.to_thread(measure, mesh, services, answers)
        for call in calls:
            call.cancel()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
