"""Breaks things and reads what the mesh says. Each fault has a mesh and a network of its own, and several wait at once."""

import concurrent.futures
import contextlib
import http.client
import os
import re
import socket
import time

import namespaces
import needs
import pytest
from fault_lab import APP_PORT, FaultLab, answering, clock_library, route, with_status
from faults import FAULTS
from mesh import eventually
from objects import GATEWAY_PORT, document

pytestmark = [pytest.mark.clock, pytest.mark.long]
AT_ONCE = 14
# Of the notes that only `status` and `check` have.
NOTES = {"starting", "draining", "loading", "busy", "configuration", "settings"}


def slowly(condition, what, lab, seconds=180):
    def looked():
        with contextlib.suppress(RuntimeError, OSError, ValueError):
            if condition():
                return True
        time.sleep(1)

    began = time.monotonic()
    try:
        eventually(looked, what, seconds)
    except TimeoutError as error:
        raise AssertionError(f"{error}\n{lab.top()}\n{lab.codes()}") from None
    return time.monotonic() - began


def is_silent(lab):
    return not lab.json("top", node=lab.asked)["problems"] and all(NOTES.issuperset(codes) for codes in lab.codes().values())


def run(program, fault):
    """Returns the seconds until `top` names the fault, and from the repair until all views are silent."""
    def first_line_tells():
        line = lab.top().partition("\n")[0]
        return re.search(fault.cause, line) and re.search(fault.remedy, line)

    def views_agree():
        codes = lab.codes()
        return codes["top"] == codes["dashboard"] == [fault.code] and fault.code in codes["check"] and fault.code in codes["metric"]

    with namespaces.own_host(), FaultLab(program, fault.nodes) as lab:
        if fault.is_open:
            lab.open()
            slowly(lambda: is_silent(lab), "all is well", lab)
        with contextlib.closing(fault.steps(lab)) as steps:
            next(steps)
            named = slowly(first_line_tells, "the first line of top has the cause and the remedy", lab)
            slowly(views_agree, "all views have this one problem", lab)
            next(steps, None)
            return named, slowly(lambda: is_silent(lab), "all views are silent", lab)


@pytest.fixture(scope="module")
def ready():
    needs.skip_if(namespaces.bridge_obstacle())
    needs.programs("nft", "openssl")
    needs.luajit()
    needs.xds_packages()
    yield clock_library()
    os.remove(clock_library())


@pytest.fixture(scope="module")
def runs(request, mesh_node, ready):
    chosen = [item.callspec.params["name"] for item in request.session.items if getattr(item, "originalname", "") == "test_fault"]
    pool = concurrent.futures.ThreadPoolExecutor(AT_ONCE)
    yield {name: pool.submit(run, mesh_node, FAULTS[name]) for name in chosen}
    pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize("name", FAULTS)
def test_fault(runs, timed, name):
    named, silent = runs[name].result()
    print(f"named after {named:.0f} s, silent after {silent:.0f} s")
    assert not timed or named <= 15 and silent <= 60


def test_a_rolling_restart_a_drain_and_a_scan_raise_no_error(mesh_node, ready):
    def errors(node):
        return [problem["message"] for problem in lab.json("top", node=node)["problems"] if problem["level"] == "error"]

    def is_whole():
        return all(member["state"] == "alive" for node in lab.addresses for member in lab.json("members", node=node))

    with FaultLab(mesh_node, 3) as lab:
        lab.open()
        second = lab.serve(APP_PORT, node="n2")
        lab.run("app", APP_PORT, [], "n2")
        lab.await_healthy("app", 2)
        for node in ("n2", "n3", "n1"):
            watcher = "n3" if node == "n1" else "n1"
            lab.stop(node)
            assert not errors(watcher)
            lab.start_node(node)
            eventually(lambda node=node, watcher=watcher: pytest.fail(str(found)) if (found := errors(watcher)) else lab.is_ready(node), "it is ready", 120)
            eventually(is_whole, "all are members", 120)
            lab.await_healthy("app", 2)
        lab.command("node", "drain", "n3")
        assert not errors("n1")
        lab.command("node", "undrain", "n3")
        with lab.behaving(with_status(404)):
            second.behaviour = lab.app.behaviour
            assert {lab.through_gateway(f"/scan/{number}") for number in range(200)} == {404}
        second.behaviour = lab.app.behaviour
        slowly(lambda: is_silent(lab), "all views are silent", lab)


@pytest.mark.parametrize("caller, destination", [("istio-ingressgateway", {"host": "app", "subset": "v9"}), ("caller", {"host": "ap"})])
def test_calls_to_a_missing_destination_fail_in_the_figures(mesh_node, ready, caller, destination):
    def rows():
        top = lab.json("top")
        edges = [edge for edge in top["edges"] if (edge["source"], edge["destination"]) == (caller, "app")]
        services = [service for service in top["services"] if service["name"] in ("app", "istio-ingressgateway") and service["requestsPerSecond"]]
        return {(row["state"], row["failedPercent"]) for row in edges + services} if edges else None

    rules = [{"route": [{"destination": destination}]}]
    with FaultLab(mesh_node, 1) as lab:
        lab.open()
        if caller == "caller":
            lab.ended.set()
            lab.apply(document("VirtualService", "misspelt", {"hosts": ["app"], "http": rules}))
            lab.spawn(caller, lab.command_line("n1", "run", "--service", caller, "--", "sh", "-c", f"while sleep 0.1; do curl -s app:{APP_PORT}; done"))
        else:
            lab.apply(route(*rules))
        assert "503" in lab.command("tap", "--service", "app", "--status", "failed", "--count", "1")
        slowly(lambda: rows() == {("error", 100)}, "all rows say that all calls fail", lab)
        assert lab.codes()["top"] == ["missing_destination"]


def test_cancelled_uploads_are_no_failures_of_the_service(mesh_node, ready):
    def counted():
        return re.findall(r'^istio_requests_total{reporter="source".*response_flags="DC".* (\d+)$', lab.metrics("n1"), re.MULTILINE)

    with FaultLab(mesh_node, 1) as lab:
        lab.open()
        lab.ended.set()
        lab.app.behaviour = answering(b"")
        with contextlib.ExitStack() as clients:
            for body in [b"part"] * 40 + [b"all of it"]:
                client = clients.enter_context(socket.create_connection((lab.address, GATEWAY_PORT)))
                client.sendall(b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n" + body)
            began = time.monotonic()
            eventually(lambda: lab.json("status")["requests"]["active"] >= 41 and time.monotonic() > began + 1, "they have waited", 120)
        eventually(lambda: len(counted()) == 1 and int(counted()[0]) >= 41, "Istio's metrics have them in one series", 120)
        eventually(lambda: any(service["requestsPerSecond"] > 0.5 for service in lab.json("top")["services"]), "top has them", 120)
        assert not lab.json("top")["problems"]


def test_a_denied_caller_takes_no_endpoint_from_the_others(mesh_node, ready):
    with FaultLab(mesh_node, 2) as lab:
        lab.start()
        for version, port, status in (("v1", 9002, 201), ("v2", 9003, 202)):
            lab.serve(port, with_status(status), "n2")
            lab.run("db", port, [], "n2", ["--protocol", "tcp", "--version", version, "--service-port", "5432"])
        denial = {"selector": {"matchLabels": {"version": "v1", "app": "db"}}, "action": "DENY", "rules": [{"from": [{"source": {"principals": ["*/sa/denied"]}}]}]}
        lab.apply(document("AuthorizationPolicy", "deny", denial))
        for caller, port in (("denied", 7001), ("allowed", 7002)):
            lab.spawn(caller, lab.command_line("n1", "run", "--service", caller, "--service-account", caller, "--forward", f"{port}=db:5432"))

        def statuses(port):
            with contextlib.suppress(OSError, http.client.HTTPException):
                return {lab.get((lab.address, port), "/") for _ in range(60)}

        eventually(lambda: statuses(7002) == {201, 202}, "both endpoints answer", 120)
        eventually(lambda: statuses(7001) == {202}, "the denied caller gets the other endpoint", 120)
        assert statuses(7002) == {201, 202}
