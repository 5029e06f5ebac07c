"""An operator gives commands among mishaps, and follows the remedies that are printed. harness/walk.py has the steps and the promises.

`--seeds=7` replays one drawn walk, and `--seeds=1-20` plays many. Without seeds, it is a short walk with fixed steps.
"""

import namespaces
import pytest
from chaos_cluster import BrokenPromise
from chaos_hosts import ChaosNetwork
from mesh import eventually
from package_hosts import ask
from violations import seeds_of
from walk import Walk

pytestmark = pytest.mark.long


def pytest_generate_tests(metafunc):
    if "seed" not in metafunc.fixturenames:
        return
    seeds = metafunc.config.option.seeds
    metafunc.parametrize("seed", seeds_of(seeds) if seeds else ["short"])


@pytest.fixture
def site(mesh_node, debian_image, own_host, pytestconfig):
    with namespaces.own_host(), ChaosNetwork(mesh_node, pytestconfig.option.package) as site:
        yield site


def test_the_walk_breaks_no_promise(site, seed):
    walk = Walk(site, seed)
    try:
        walk.take(Walk.SHORT if seed == "short" else walk.drawn_rounds())
    except (BrokenPromise, RuntimeError, TimeoutError) as error:
        print("\n".join(host.report() for host in site.hosts))
        pytest.fail(f"seed {seed}: {error}", pytrace=False)


def test_hosts_called_localhost_join_and_one_changes_its_options_after_leaving(site):
    first, second = site.new_host(), site.new_host()
    for host in first, second:
        host.run("hostname localhost")

    def join(options):
        return second.run(f"mesh-node join {options} -", input=ask(first, "token create")["token"], check=False)

    assert "join --node NAME" in first.run(f"mesh-node bootstrap shop --address {first.address}").stdout
    assert "--node NAME" in join("").stdout
    assert join("--node n2").returncode == 0
    second.run("mesh-node node leave; systemd-run --unit by-hand mesh-node start --rejoin")
    eventually(lambda: second.run("mesh-node status | grep -w ready", check=False).returncode == 0, "it has rejoined by hand", 120)
    # systemd still has the exit code of a node that has left.
    assert second.run(f"systemctl stop by-hand; mesh-node bootstrap other --node n9 --address {second.address}", check=False).returncode == 1
    assert join("").returncode == 0
    second.run("mesh-node node leave; systemctl disable --now mesh-node")
    # The cluster has not forgotten the node, so it needs its former keys.
    assert (done := join("--node n2 --locality eu/b")).returncode == 0, done.stdout
    assert [member["locality"] for member in ask(second, "members")] == ["", "eu/b"]
