"""Hosts with Docker and Compose, in the site of `shop`. Each has the project of apps/compose in /opt/compose."""

from __future__ import annotations

import dataclasses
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

TOOLS: tuple[str, ...] = ("iptables", "busybox-static", "nginx-light", "redis-server")
# By the major version of Docker. Debian 13 has 26, with Compose 2.
PACKAGES: dict[int, tuple[str, ...]] = {
    26: ("docker.io", "docker-cli", "docker-compose", *TOOLS),
    28: (*TOOLS, "tinyproxy-bin", "docker.io/testing", "docker-cli/testing", "containerd/testing", "runc/testing"),
}
# overlay2 cannot stand on a host's root, which is an overlay.
DAEMON: dict = {"storage-driver": "vfs", "shutdown-timeout": 60}
IMAGE: str = """mkdir /tmp/base; cd /tmp/base; mkdir -p etc tmp usr var/lib/nginx; ln -s usr/bin usr/sbin usr/lib usr/lib64 .
cp /etc/passwd /etc/group etc; tar -c . | docker import - base"""


@dataclasses.dataclass(frozen=True)
class Engine:
    image: str
    # The program of Compose, where the image has none.
    compose: pathlib.Path | None = None
    settings: dict = dataclasses.field(default_factory=dict)


class DockerHost(shop.Host):
    # Docker gives this capability to every container, and starts none without it.
    confined: tuple[str, ...] = tuple(word.replace(",-audit_write", "") for word in debian.CONFINED)

    def compose(self, project: str, arguments: str, **variables: object) -> str:
        settings = " ".join(f"{name}={value}" for name, value in variables.items())
        return self.text(f"{settings} docker compose -f /opt/compose/compose.yaml -p {project} --progress quiet {arguments}")

    def engine_version(self) -> tuple[int, ...]:
        return tuple(map(int, re.findall(r"\d+", self.text("docker version -f '{{.Server.Version}}'"))[:2]))

    def is_spoilt_by_reload(self) -> bool:
        """These versions of Docker lose the address of host-gateway when they reload."""
        return (28, 0) <= self.engine_version() <= (29, 2)

    def install_runtime(self) -> None:
        self.run("mesh-node workload container-runtime install")
        if self.is_spoilt_by_reload():
            self.run("systemctl restart docker")

    def problems(self) -> dict[str, str]:
        return {one["code"]: one["message"] for one in self.json("mesh-node top -o json")["problems"]}

    def address_of(self, container: str, network: str) -> str:
        return self.json(f"docker inspect {container}")[0]["NetworkSettings"]["Networks"][network]["IPAddress"]

    def reach(self, container: str, **targets: str) -> dict[str, str]:
        return self.json(f"docker exec {container} python3 /app/reach.py {shlex.join(f'{name}={to}' for name, to in targets.items())}")

    def page(self, port: int = 8080) -> dict | None:
        """As a browser outside the mesh gets it."""
        done = shell(f"{CURL} {self.address}:{port}", check=False)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def workloads(self, namespace: str) -> dict[str, str]:
        """Without those of containers that are gone, which stay listed for a while."""
        found = [one for one in self.json("mesh-node workload list -o json") if one["health"] != "leaving"]
        return {one["name"]: one["health"] for one in found if one["namespace"] == namespace and one["node"] == self.name}

    def await_workloads(self, namespace: str, *services: str) -> None:
        wanted = sorted((service, "healthy") for service in services)
        eventually(lambda: sorted((name.split("-")[1], health) for name, health in self.workloads(namespace).items()) == wanted,
                   f"{namespace} has {', '.join(services)}", 180)

    def logs(self) -> str:
        return self.run("journalctl -n 40 -o short-precise -u 'mesh-*' | cut -c 8-220; mesh-node workload list; docker ps -a", check=False).stdout

    def apply(self, *objects: dict) -> None:
        self.run("mesh-node apply --wait --timeout 2m -f -", input=stream(*objects))

    def follow(self, heading: str) -> str:
        """Runs the commands of a section of the task page for the project shop, and returns what they print."""
        section = (ROOT / "docs/tasks/compose.md").read_text().split(f"## {heading}\n")[1].split("\n## ")[0]
        commands = "".join(re.findall(r"```console\n(.*?)```", section, re.S)).replace("sudo ", "")
        return self.text(f"cd /opt/compose; export COMPOSE_PROJECT_NAME=shop\n{commands}")


class ComposeHosts(shop.Shop):
    def __init__(self, program: str, engine: Engine, is_whole: bool = False, package: str | None = None) -> None:
        """`package` is a finished one, to install instead of the program's."""
        super().__init__(program, engine.image, is_whole)
        self.engine: Engine = engine
        self.package: str | None = package

    def open(self) -> None:
        self.open_front()
        self.back: DockerHost = self.add_host("back")
        self.back.run(f"mesh-node join {self.front.json('mesh-node token create -o json')['token']}")

    def open_site(self) -> None:
        self.directory: str = self.enter_context(tempfile.TemporaryDirectory(prefix="mesh-compose-"))
        if not self.package:
            shell(f"DPKG_DEB_COMPRESSOR_TYPE=none {ROOT}/scripts/package/deb {self.program} {self.directory}")
        self.enter_context(namespaces.own_host())
        self.become_site()

    def open_front(self) -> None:
        self.open_site()
        self.front: DockerHost = self.add_host("front")
        self.front.run(f"mesh-node bootstrap site --address {self.front.address}")

    def add_host(self, name: str) -> DockerHost:
        host = DockerHost(self, name)
        self.callback(host.discard)
        settings = pathlib.Path(f"{host.disk}/upper/etc/docker")
        settings.mkdir()
        (settings / "daemon.json").write_text(json.dumps(DAEMON | self.engine.settings))
        host.__enter__()
        self.hosts.append(host)
        for file in (APPS / "compose").glob("*.*"):
            host.copy(file, f"/opt/compose/{file.name}")
        if self.engine.compose:
            host.copy(self.engine.compose, "/usr/local/lib/docker/cli-plugins/docker-compose")
        host.copy(self.package or f"{self.directory}/mesh-node.deb", "/opt/mesh-node.deb")
        host.run(f"dpkg -i /opt/mesh-node.deb; {IMAGE}")
        return host
