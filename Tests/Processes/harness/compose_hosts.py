"""Two hosts with Debian 13's Docker and Compose, in the site of `shop`. Each has the project of apps/compose in /opt/compose."""

from __future__ import annotations

import json
import pathlib
import re
import shlex
import tempfile

import debian
import namespaces
import shop
from capture_lab import CURL, shell
from mesh import eventually
from objects import stream
from paths import APPS, ROOT

PACKAGES: tuple[str, ...] = ("docker.io", "docker-cli", "docker-compose", "iptables", "busybox-static", "nginx-light", "redis-server")
# overlay2 cannot stand on a host's root, which is an overlay.
DAEMON: dict = {"storage-driver": "vfs", "shutdown-timeout": 60}
IMAGE: str = """mkdir /tmp/base; cd /tmp/base; mkdir -p etc tmp usr var/lib/nginx; ln -s usr/bin usr/sbin usr/lib usr/lib64 .
cp /etc/passwd /etc/group etc; tar -c . | docker import - base"""


class DockerHost(shop.Host):
    # Docker gives this capability to every container, and starts none without it.
    confined: tuple[str, ...] = tuple(word.replace(",-audit_write", "") for word in debian.CONFINED)

    def compose(self, project: str, arguments: str, **variables: object) -> str:
        settings = " ".join(f"{name}={value}" for name, value in variables.items())
        return self.text(f"{settings} docker compose -f /opt/compose/compose.yaml -p {project} --progress quiet {arguments}")

    def address_of(self, container: str, network: str) -> str:
        return self.json(f"docker inspect {container}")[0]["NetworkSettings"]["Networks"][network]["IPAddress"]

    def reach(self, container: str, **targets: str) -> dict[str, str]:
        return self.json(f"docker exec {container} python3 /app/reach.py {shlex.join(f'{name}={to}' for name, to in targets.items())}")

    def page(self, port: int = 8080) -> dict | None:
        """As a browser outside the mesh gets it."""
        done = shell(f"{CURL} {self.address}:{port}", check=False)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def workloads(self, namespace: str) -> dict[str, str]:
        found = self.json("mesh-node workloads -o json")
        return {one["name"]: one["health"] for one in found if one["namespace"] == namespace and one["node"] == self.name}

    def await_workloads(self, namespace: str, *services: str) -> None:
        wanted = sorted((service, "healthy") for service in services)
        eventually(lambda: sorted((name.split("-")[1], health) for name, health in self.workloads(namespace).items()) == wanted,
                   f"{namespace} has {', '.join(services)}", 180)

    def logs(self) -> str:
        return self.run("journalctl -n 40 -o short-precise -u 'mesh-*' | cut -c 8-220; mesh-node workloads; docker ps -a", check=False).stdout

    def apply(self, *objects: dict) -> None:
        self.run("mesh-node apply --wait --timeout 2m -f -", input=stream(*objects))

    def follow(self, heading: str) -> str:
        """Runs the commands of a section of the task page for the project shop, and returns what they print."""
        section = (ROOT / "docs/tasks/compose.md").read_text().split(f"## {heading}\n")[1].split("\n## ")[0]
        commands = "".join(re.findall(r"```console\n(.*?)```", section, re.S)).replace("sudo ", "")
        # A slow machine may need longer than the page's time.
        return self.text(f"cd /opt/compose; export COMPOSE_PROJECT_NAME=shop\n{commands.replace('endpoint: 30s', 'endpoint: 2m')}")


class ComposeHosts(shop.Shop):
    def open(self) -> None:
        self.directory: str = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-compose-"))
        shell(f"DPKG_DEB_COMPRESSOR_TYPE=none {ROOT}/scripts/package/deb {self.program} {self.directory}")
        self.enter_context(namespaces.own_host())
        self.become_site()
        self.front: DockerHost = self.add_host("front")
        self.back: DockerHost = self.add_host("back")
        self.front.run(f"mesh-node bootstrap site --address {self.front.address}")
        self.back.run(f"mesh-node join {self.front.json('mesh-node token create -o json')['token']}")

    def add_host(self, name: str) -> DockerHost:
        host = DockerHost(self, name)
        self.callback(host.discard)
        settings = pathlib.Path(f"{host.disk}/upper/etc/docker")
        settings.mkdir()
        (settings / "daemon.json").write_text(json.dumps(DAEMON))
        host.__enter__()
        self.hosts.append(host)
        for file in (APPS / "compose").glob("*.*"):
            host.copy(file, f"/opt/compose/{file.name}")
        host.copy(f"{self.directory}/mesh-node.deb", "/opt/mesh-node.deb")
        host.run(f"dpkg -i /opt/mesh-node.deb; {IMAGE}")
        return host
