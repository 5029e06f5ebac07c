"""One host with Docker and the Compose projects of apps/projects. The site around it has a server of its own."""

from __future__ import annotations

import collections
import contextlib
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence

from capture_lab import shell
from compose_hosts import ComposeHosts, DockerHost
from mesh import eventually
from objects import document, stream
from paths import APPS
from shop import ADDRESSES

PEER: str = "python3 /app/peer.py"
# The site's name server gives these addresses for mq.shop.test and db.shop.test.
SITE_SERVERS: tuple[str, ...] = (ADDRESSES["back"], ADDRESSES["store"])
SITE_PORTS: str = "greet:25 greet:5432 http:1194 http:443 http:8080"
# A call that has to fail needs less patience: if it is only slow, it counts as failed.
ANSWER_SECONDS, SILENCE_SECONDS = 30, 3


class Project:
    def __init__(self, host: DockerHost, name: str) -> None:
        self.host: DockerHost = host
        self.name: str = name
        self.strict: str = stream(document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}, name))

    def compose(self, arguments: str, version: str = "v1") -> str:
        return self.host.text(f"VERSION={version} docker compose -f /opt/projects/{self.name}.yaml -p {self.name} --progress quiet {arguments}")

    def containers(self) -> list[dict]:
        return self.host.json(f"docker inspect $(docker ps -qf label=com.docker.compose.project={self.name})")

    def up(self, options: str = "") -> None:
        self.compose(f"up -d {options}")
        self.await_servers()

    def await_servers(self) -> None:
        signs = [f"/proc/{one['State']['Pid']}/root/dev/shm/listening" for one in self.containers() if "traefik" not in one["Name"]]
        eventually(lambda: self.host.succeeds(f"ls {' '.join(signs)}"), f"the servers of {self.name} listen", 120)

    def attach(self) -> None:
        self.host.run(f"mesh-node attach --compose {self.name}")
        self.await_workloads()

    def await_workloads(self) -> None:
        count = sum(bool(one["NetworkSettings"]["Networks"]) for one in self.containers())
        eventually(lambda: len(self.host.workloads(self.name)) == count, f"{self.name} has {count} workloads", 60)

    def require_identity(self) -> None:
        self.host.run("mesh-node apply --wait --timeout 2m -f -", input=self.strict)

    def remove(self) -> None:
        self.compose("--profile '*' down --timeout 0 --remove-orphans")
        self.host.run(f"mesh-node policy lift -n {self.name}; mesh-node detach --all")

    def owners(self) -> dict[str, str]:
        """SERVICE@NETWORK for each address of a container, and host@NETWORK for each of the host."""
        found = {self.host.address: "host"}
        for one in self.containers():
            service = one["Config"]["Labels"]["com.docker.compose.service"]
            for name, network in one["NetworkSettings"]["Networks"].items():
                for key, owner in (("IPAddress", service), ("GlobalIPv6Address", service), ("Gateway", "host"), ("IPv6Gateway", "host")):
                    found[network[key]] = f"{owner}@{name.removeprefix(f'{self.name}_')}"
        return found

    def address(self, service: str, network: str = "default") -> str:
        return next(address for address, owner in self.owners().items() if owner == f"{service}@{network}" and "." in address)

    def call(self, service: str, urls: Sequence[str], failing: Sequence[str] = ()) -> list[str]:
        """An answer has the form "SERVER sees CALLER@NETWORK"."""
        words = shlex.join(f"{SILENCE_SECONDS if url in failing else ANSWER_SECONDS}:{url}" for url in urls)
        results, owners = self.host.json(f"docker exec {self.name}-{service}-1 {PEER} call {words}"), self.owners()
        return [f"{parts[0]} sees {owners.get(parts[2], parts[2])}" if len(parts := result.split()) == 3 and parts[1][0] == "v" else result
                for result in results]

    def answers_to_a_stranger(self, *more: str) -> dict[str, str]:
        """The host itself calls each TCP port at each address of each container, and further URLs."""
        urls = list(more)
        for one in self.containers():
            ports = next((setting[6:] for setting in one["Config"]["Env"] or () if setting.startswith("PORTS=")), "").split()
            for network in one["NetworkSettings"]["Networks"].values():
                hosts = [network["IPAddress"], *[f"[{network['GlobalIPv6Address']}]"] * bool(network["GlobalIPv6Address"])]
                urls += [port.partition("@")[0].replace(":", f"://{host}:") for host in hosts for port in ports if not port.startswith("udp")]
        results = self.host.json(f"python3 /opt/projects/peer.py call {shlex.join(f'{SILENCE_SECONDS}:{url}' for url in urls)}")
        return {url: result for url, result in zip(urls, results) if not result.startswith("fails")}

    @contextlib.contextmanager
    def load(self, url: str) -> Iterator[Callable[[str], None]]:
        """The service `client` makes requests, none of which may fail. Yields a function that waits for the answers of a version."""
        def results() -> list[str]:
            return self.host.text("cat /tmp/load").splitlines()

        def await_version(version: str) -> None:
            eventually(lambda: sum(f" {version} " in result for result in results()) > 20, f"{version} answers at {url}", 120)

        client = f"docker exec {self.name}-client-1"
        self.host.run(f"{client} rm -f /tmp/enough; systemd-run -q --collect -u load -p Type=exec -p StandardOutput=truncate:/tmp/load {client} {PEER} load {url}")
        try:
            yield await_version
        finally:
            self.host.run(f"{client} touch /tmp/enough")
            eventually(lambda: not self.host.succeeds("systemctl is-active load"), "the last requests end", 180)
        failures = collections.Counter(result for result in results() if not result.startswith("app "))
        assert not failures, f"of {len(results())} requests: {failures}"


class ProjectHost(ComposeHosts):
    def open(self) -> None:
        self.open_front()
        shell("\n".join(f"ip address add {address}/24 dev hosts" for address in SITE_SERVERS))
        # The server's sign that it listens stays in this ring's own mounts.
        shell("mount -t tmpfs tmpfs /dev/shm")
        ports = " ".join(f"{port}@{address}" for port in SITE_PORTS.split() for address in SITE_SERVERS)
        server = self.enter_context(subprocess.Popen([sys.executable, APPS / "projects/peer.py", "serve"], env={"NAME": "site", "PORTS": ports}))
        self.callback(server.terminate)
        for file in (APPS / "projects").glob("*.*"):
            self.front.copy(file, f"/opt/projects/{file.name}")
        self.front.install_runtime()
        eventually(lambda: shell("test -e /dev/shm/listening", check=False).returncode == 0, "the site's server listens", 60)
