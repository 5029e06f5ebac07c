"""The attached services of the rings of capture, and calls to them."""

import contextlib
import json

from capture_lab import CURL, shell
from mesh import eventually

STRICT = ("PeerAuthentication", "strict", {"mtls": {"mode": "STRICT"}})
ALLOW_ALL = ("AuthorizationPolicy", "all", {"rules": [{}]})
ATTACH_WEB = "mesh-node attach web --service-account web --port 8000 --port tcp=8001 --now"
TRACES = "nft list ruleset; for v in 4 6; do ip -$v rule; ip -$v route show table all dev lo; done"


def outside_calls(url):
    return json.loads(shell(f"{CURL} {url}").stdout)


def outside_tries(url):
    return shell(f"{CURL} {url}", check=False)


def dig(lab, query):
    return shell(lab.n1.in_network(f"dig +time=20 {query}")).stdout


@contextlib.contextmanager
def load(lab, event, failures_max, url="http://api:9000/"):
    def calls():
        return [line.split(" ", 1) for line in lab.n1.text("cat /run/load").splitlines()]

    def await_more():
        count = len(calls())
        eventually(lambda: len(calls()) > count + 10, "calls go on", 90)

    lab.n1.run(f": >/run/load; systemd-run -q -u load --slice system-mesh_web.slice -p StandardOutput=append:/run/load python3 /opt/load.py {url}")
    await_more()
    yield
    await_more()
    lab.n1.run("systemctl stop load; systemctl reset-failed")
    failed = [outcome for _, outcome in calls() if outcome != "200"]
    print(f"       {event}: {len(calls())} calls, {len(failed)} failed, the slowest took {max(float(time) for time, _ in calls())} s", *failed[:1])
    assert len(failed) <= failures_max, failed


def attach_running_services(lab):
    lab.traces = lab.n1.text(TRACES)
    lab.n1.add_service("web", 8000)
    lab.n2.add_service("api", 9000)
    lab.n1.run(ATTACH_WEB)
    lab.n2.run("mesh-node attach api.service --port 9000 --port tcp=9001 --now")
    lab.n1.register("batch", "--port 7 --capture host --user www-data --exclude 81")
    lab.n1.await_service("api", 2)
    lab.n2.await_service("web", 2)
    lab.api_address = eventually(lambda: dig(lab, "+short api").strip(), "api has an address")
    lab.n1.run("systemd-analyze verify web.service mesh-workload@web.service mesh-withdraw@web.service")
