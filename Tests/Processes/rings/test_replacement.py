"""Every host of a cluster is replaced under traffic, on Debian hosts with systemd.

The cluster is set up as the README says. In each round the oldest host loses its power for good, the two others are
rebooted, and a new one joins. Each host runs the product page, but lacks one of the services behind it.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator

import pytest
from bookinfo_hosts import NETWORK, BookinfoHosts
from mesh import eventually
from paths import ROOT

pytestmark = [pytest.mark.step, pytest.mark.long]


@pytest.fixture(scope="module")
def site(mesh_node: str, debian_image: None, own_host: None) -> Iterator[BookinfoHosts]:
    with BookinfoHosts(mesh_node) as site:
        subprocess.check_output([ROOT / "scripts/package/deb", mesh_node, site.folder], env=os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "none"})
        subprocess.run(f"ip link add hosts address 02:00:00:00:01:00 up type bridge && ip address add {NETWORK}.1/24 dev hosts", shell=True, check=True)
        yield site


def test_three_hosts_serve_bookinfo(site: BookinfoHosts) -> None:
    for _ in range(3):
        site.hosts.append(site.install())
    first, *others = site.hosts
    first.run(f"mesh-node bootstrap hello --address {first.address} --gateway")
    token = first.ask("token create --uses 2")["token"]
    for host in others:
        host.run(f"mesh-node join --gateway {token}")
    for name in ("services", "gateway"):
        first.run("mesh-node apply --wait -f -", input=(ROOT / f"Sources/BookinfoDemo/Config/{name}.yaml").read_text())
    for host in site.hosts:
        site.deploy(host)
    site.client.start()
    with site.serving():
        site.await_voters()


def the_oldest_host_is_switched_off_for_good(site: BookinfoHosts) -> None:
    site.lost.append(site.hosts.pop(0))
    site.lost[-1].cut_power()
    with site.serving():
        pass


def the_others_are_rebooted(site: BookinfoHosts) -> None:
    """In order, after a power cut, and in the opposite order."""
    has_power_cut = len(site.lost) == 2
    for host in site.hosts:
        host.cut_power() if has_power_cut else host.shut_down()
    for host in reversed(site.hosts) if len(site.lost) == 3 else site.hosts:
        host.boot()
    with site.serving():
        eventually(lambda: all(host.ask("status")["consensus"].get("leader") for host in site.hosts), "the survivors have a leader", 120)


def a_new_host_joins_and_the_lost_one_is_forgotten(site: BookinfoHosts) -> None:
    with site.serving():
        host = site.install()
        host.run(f"mesh-node join --gateway {site.hosts[-1].ask('token create')['token']}")
        site.deploy(host)
        site.await_workloads([*site.hosts, host])
        site.hosts.append(host)
        host.run(f"mesh-node node forget {site.lost[-1].name}")
        site.await_voters()


@pytest.mark.parametrize("oldest", ["n1", "n2", "n3"])
def test_a_host_is_replaced(site: BookinfoHosts, oldest: str) -> None:
    assert site.hosts[0].name == oldest
    the_oldest_host_is_switched_off_for_good(site)
    the_others_are_rebooted(site)
    a_new_host_joins_and_the_lost_one_is_forgotten(site)


def test_the_cluster_is_whole_without_an_original_host(site: BookinfoHosts) -> None:
    with site.serving():
        for host in site.hosts:
            assert [member["name"] for member in host.ask("members")] == ["n4", "n5", "n6"]
            host.run("mesh-node check")
        site.hosts[0].run("mesh-node apply --wait -f -", input=(ROOT / "Sources/BookinfoDemo/Config/destination-rules.yaml").read_text())
