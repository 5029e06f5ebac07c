"""The virtual addresses of services: how long a stopped service keeps its own, and what happens when none is left."""

import json
import os
import pathlib

import pytest
from fault_lab import FaultLab, clock_library
from mesh import Mesh, eventually
from objects import document

pytestmark = pytest.mark.long
DAY = 86_400
HOSTS_AN_ENTRY = 256
ADDRESSES = 65_534


@pytest.fixture
def shifted_lab(mesh_node):
    with FaultLab(mesh_node, 1) as lab:
        lab.prefixes["n1"] = lab.shifted("n1", 0)
        yield lab
    os.remove(clock_library())
    clock_library.cache_clear()


def absent(mesh):
    return [row["name"] for row in mesh.json("services", "absent")]


def problems(mesh):
    # `top` gives up after 10 s, which a busy machine can need for so many hosts.
    said = eventually(lambda: mesh.command("top", "-o", "json", check=False), "top answers", 180)
    return {one["code"]: one["message"] for one in json.loads(said)["problems"]}


def has_stored_times(lab):
    return any(b"AbsentNames" in path.read_bytes() for path in pathlib.Path(lab.directory, ".mesh/n1").glob("*.db*"))


def stop_after_a_start(lab, service):
    lab.run(service, 9000, ["sleep", "infinity"], "n1")
    eventually(lambda: any(row["name"] == service and row.get("address") for row in lab.json("services")), f"{service} has an address")
    lab.stop(f"run-{service}-n1")
    eventually(lambda: service in absent(lab), f"{service} is remembered")


def test_the_time_of_absence_survives_a_restart(shifted_lab):
    lab = shifted_lab
    lab.start()
    stop_after_a_start(lab, "early")
    lab.shift("n1", 600)
    eventually(lambda: has_stored_times(lab), "the time is stored")
    lab.stop("n1")
    lab.shift("n1", 20 * DAY)
    lab.restart("n1")
    stop_after_a_start(lab, "late")
    assert absent(lab) == ["early", "late"]
    lab.stop("n1")
    lab.shift("n1", 31 * DAY)
    lab.restart("n1")
    eventually(lambda: absent(lab) == ["late"], "only the first name is forgotten")


def entry(number):
    hosts = [f"h{index}.e{number}.test" for index in range(HOSTS_AN_ENTRY)]
    return document("ServiceEntry", f"e{number}", {"hosts": hosts, "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}],
                                                   "resolution": "STATIC", "endpoints": [{"address": "127.0.0.9"}]})


def test_top_says_when_no_address_is_left(mesh_node):
    with Mesh(mesh_node, nodes=1, gateways=()) as mesh:
        mesh.start()
        mesh.apply(*map(entry, range(ADDRESSES // HOSTS_AN_ENTRY + 1)))
        eventually(lambda: "addresses_exhausted" in problems(mesh), "top names the shortage", 180)
        mesh.delete(entry(0))
        eventually(lambda: "addresses_exhausted" not in problems(mesh), "the remedy works", 180)
