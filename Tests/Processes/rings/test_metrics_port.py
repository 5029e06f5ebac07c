"""The metrics port answers the cluster's hosts and the listed scrapers, and tells no other machine anything."""

import pytest
from family_hosts import METRICS_PORT, OUTSIDE, Hosts, get, need_ipv6, shows, v4, v6
from mesh import Mesh

PAGES = ("/metrics", "/stats/prometheus", "/targets")
NODES = {"n1": [v4(1), v6(1)], "n2": [v4(2), v6(2)]}


@pytest.fixture(scope="module")
def hosts(mesh_node, own_host):
    need_ipv6()
    with Hosts(mesh_node, NODES) as hosts:
        for node in NODES:
            hosts.write_file(node, NODES)
        hosts.said("cluster", "init", node="n1")
        for node in NODES:
            hosts.start_node(node)
        hosts.await_ready(*NODES)
        yield hosts


@pytest.mark.parametrize("path", PAGES)
def test_a_stranger_is_told_only_the_key(hosts, path):
    for family in (v4, v6):
        assert get(family(1), METRICS_PORT, path) == (403, f'add {family(OUTSIDE)} to "scrapers" in this node\'s cluster file, and reload the node\n')


@pytest.mark.parametrize("path", PAGES)
def test_the_hosts_of_the_cluster_read_every_page(hosts, path):
    for node, address in [("n1", "127.0.0.1"), ("n1", v4(1)), ("n2", v4(1)), ("n2", v6(1))]:
        shows(lambda: hosts.scrape(node, address, path), "mesh-node" if path == "/targets" else "# TYPE mesh_")


def test_a_listed_scraper_reads_only_the_node_that_lists_it(hosts):
    hosts.stop("n2")
    hosts.write_file("n2", NODES, scrapers=[f"{v4(96)}/28", v6(OUTSIDE - 1)])
    hosts.start_node("n2")
    shows(lambda: get(v4(2), METRICS_PORT, "/targets"), f"{v4(1)}:{METRICS_PORT}")
    assert get(v6(2), METRICS_PORT, "/targets")[0] == get(v4(1), METRICS_PORT, "/targets")[0] == 403


def test_a_scraper_is_no_name(mesh_node):
    with Mesh(mesh_node, nodes=1, scrapers=["prometheus.test"]) as mesh:
        status, said = mesh.outcome("cluster", "init")
        assert status != 0 and '"prometheus.test" is neither an IP address nor a block' in said
