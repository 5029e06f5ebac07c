"""Times lists and watches of the Kubernetes API, and what it costs when idle. usage: kubernetes_bench.py MESH-NODE"""

import statistics
import sys
import time

import harness_path  # noqa: F401
from kubernetes_cluster import Cluster
from kubernetes_tools import route, routes, service
from process_costs import cpu_seconds


def measure(cluster):
    """Every request has a TLS handshake of its own, and its time includes this client's."""
    def report(title, action):
        times = []
        for turn in range(21):
            started = time.perf_counter()
            action(turn)
            times.append(1000 * (time.perf_counter() - started))
        print(f"{title}: first {times[0]:.1f} ms, then median {statistics.median(times[1:]):.1f} ms, most {max(times[1:]):.1f} ms")

    def idle(title):
        time.sleep(3)
        before = cpu_seconds(cluster.processes["n2"].pid)
        time.sleep(10)
        used = cpu_seconds(cluster.processes["n2"].pid) - before
        print(f"idle, {title}: {used * 100:.2f} ms of CPU a second, {cluster.resident_bytes('n2') / 1e6:.1f} MB")

    def change(turn):
        writer("PATCH", f"{path}/r0", route("r0", turn + 2))
        assert all(next(watch)["object"]["spec"]["http"][0]["timeout"] == f"{turn + 2}s" for watch in watches)

    path = routes("default")
    objects = [service("details", {"app": "details"})] + [route(f"r{number}") for number in range(1000)]
    cluster.command("apply", "-f", cluster.write("many.json", {"apiVersion": "v1", "kind": "List", "items": objects}), "--timeout", "120s", timeout=150)
    idle("API off")
    writer, reader = cluster.api(), cluster.api(node="n2")
    idle("API on")
    report("list of 1,000 objects (goal 50 ms)", lambda _: reader.open("GET", path).read())
    report("the same as a table", lambda _: reader.open("GET", path, headers={"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}).read())
    listed = reader("GET", path)
    assert len(listed["items"]) == 1000
    watches = [reader.watch(path, f"resourceVersion={listed['metadata']['resourceVersion']}") for _ in range(100)]
    report("a write at n1 until 100 watchers of n2 have it (goal 100 ms)", change)
    idle("100 watchers")
    watches += [reader.watch("/api/v1/pods", "") for _ in range(20)]
    idle("and 20 watchers of Pods")


if __name__ == "__main__":
    with Cluster(sys.argv[1]) as nodes:
        nodes.start()
        measure(nodes)
