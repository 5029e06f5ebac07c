"""Two hosts of the last release get this package, while a Compose project serves under its policies. The cluster was never hardened."""

import os
import shutil

import earlier
import needs
import pytest
from capture_lab import obstacle
from compose_hosts import ComposeHosts, DockerHost
from load import Load
from mesh import eventually
from objects import document

pytestmark = pytest.mark.long
SERVICES = ("api", "api", "db", "web")
LOCAL = document("ServiceEntry", "local", {"hosts": ["local.test"], "resolution": "STATIC", "endpoints": [{"address": "127.0.0.1"}],
                                           "ports": [{"number": 7777, "name": "http", "protocol": "HTTP"}]}, "shop")


class ReleasedHosts(ComposeHosts):
    def add_host(self, name: str) -> DockerHost:
        package, present = f"{self.directory}/mesh-node.deb", f"{self.directory}/present.deb"
        if not os.path.exists(present):
            os.rename(package, present)
            shutil.copy(needs.released(earlier.PACKAGE), package)
        host = super().add_host(name)
        host.copy(present, "/opt/present.deb")
        return host


def test_no_allowed_call_of_a_container_fails_and_no_refused_one_passes(mesh_node: str, pytestconfig: pytest.Config) -> None:
    needs.skip_if(obstacle())
    with ReleasedHosts(mesh_node, needs.docker(pytestconfig.getoption("--docker"))) as site:
        site.open()
        host = site.front
        host.run("systemd-run -q -u local python3 -m http.server --bind 127.0.0.1 7777")
        host.compose("shop", "up -d --wait")
        host.run("mesh-node attach --compose shop")
        host.await_workloads("shop", *SERVICES)
        host.apply(LOCAL)
        host.run("mesh-node policy allow web api -n shop; mesh-node policy allow api db -n shop")

        def outcomes() -> tuple[bool, bool, bool]:
            """Whether the page is served, and whether web reaches the loopback endpoint and api."""
            reached = host.reach("shop-web-1", local="local.test:7777", api="api:8000")
            return host.page() is not None, "200" in reached["local"], "200" in reached["api"]

        def is_refused() -> bool:
            return "200" not in host.reach("shop-db-1", api=f"{host.address_of('shop-api-1', 'shop_back')}:8000")["api"]

        eventually(lambda: all(outcomes()) and is_refused(), "the policies are in force", 120)
        with Load(lambda: (*outcomes(), is_refused()), pause=0.05) as load:
            for upgraded in (site.back, host):
                load.advance(3)
                upgraded.run("dpkg -i /opt/present.deb")
                load.advance(3)
        assert set(load.results) == {(True, True, True, True)}
        assert '"localEndpointNamespaces": ["shop"]' in host.run("mesh-node check", check=False).stdout
