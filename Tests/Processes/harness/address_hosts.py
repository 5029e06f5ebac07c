"""Gateway hosts on one link that share moving addresses, their faults, and a client that watches."""

from __future__ import annotations

import contextlib
import functools
import json
import os
import pathlib
import re
import signal
import socket
import time
from collections.abc import Callable, Iterator, Sequence

import namespaces
from chaos import ip
from family_hosts import LINK_PORT, PATIENCE, Hosts, v4, v6
from load import Load
from mesh import eventually
from paths import ROOT

PAGE: str = (ROOT / "docs/tasks/moving-address.md").read_text()
DOOR, ADVERTISEMENT = re.findall(r"^```yaml\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)
ADDRESSES: tuple[str, str] = (v4(100), v6(100))
# The gateway answers by itself, so that a silence is the address's and not a backend's.
PING: str = """
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: ping}
spec:
  parentRefs: [{name: door}]
  rules: [{matches: [{path: {value: /ping}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: pong.test}}]}]
"""


def answers(address: str, seconds: float = 0.9) -> bool:
    """One call on a new connection. The default ends before TCP repeats its SYN."""
    try:
        with socket.create_connection((address, 80), seconds) as connection:
            connection.sendall(b"GET /ping HTTP/1.1\r\nHost: door.test\r\nConnection: close\r\n\r\n")
            return connection.recv(64).startswith(b"HTTP/1.1 302")
    except OSError:
        return False


def has_address(host: str, address: str) -> bool:
    """By the host's kernel."""
    own, other = (os.open(path, os.O_RDONLY) for path in ("/proc/thread-self/ns/net", f"/run/netns/{host}"))
    try:
        namespaces.check(namespaces.LIBC.setns(other, namespaces.CLONE_NEWNET))
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.bind((address, 0))
        return True
    except OSError:
        return False
    finally:
        namespaces.check(namespaces.LIBC.setns(own, namespaces.CLONE_NEWNET))
        os.close(own)
        os.close(other)


class LinkHosts(Hosts):
    """The hosts n1, n2, … with both families. The caller has `own_host`."""

    def __init__(self, program: str, count: int) -> None:
        super().__init__(program, {f"n{i}": [v4(i), v6(i)] for i in range(1, count + 1)})
        self.addresses = {name: own[0] for name, own in self.hosts.items()}
        self.unplugged: set[str] = set()
        self.at_end.callback(self.remove_hosts)

    def remove_hosts(self) -> None:
        for node in self.hosts:
            with contextlib.suppress(OSError, ValueError):
                self.send(node, signal.SIGKILL)
            ip("link", "delete", f"port-{node}")
            ip("netns", "delete", node)
        ip("link", "delete", "bridge")

    def found(self, nodes: Sequence[str], gateways: Sequence[str], **settings: object) -> None:
        listed = [{"name": name, "address": self.hosts[name][0], "gateway": name in gateways} for name in nodes]
        for node in nodes:
            pathlib.Path(self.directory, f"{node}.json").write_text(json.dumps({"cluster": "door", "accessLog": "off", "nodes": listed, **settings}))
        self.said("cluster", "init", node=nodes[0])
        for node in nodes:
            self.start_node(node)
        self.await_ready(*nodes)

    def put(self, text: str, node: str = "n1") -> str:
        said = self.said("apply", "--wait", "-f", "-", node=node, text=text)
        assert "revision" in said, said
        return said

    def send(self, node: str, number: int) -> None:
        """To the node's present process, which a reload replaces."""
        process = self.pid(node)
        if os.path.samefile(f"/proc/{process}/cwd", self.directory):
            os.kill(process, number)

    def end(self, node: str, number: int = signal.SIGKILL) -> None:
        self.send(node, number)
        self.processes[node].wait(PATIENCE)

    def plug(self, node: str, is_plugged: bool) -> None:
        """The host keeps its carrier, as behind a switch that has failed."""
        if not is_plugged:
            ip("link", "set", f"port-{node}", "nomaster")
            self.unplugged.add(node)
        else:
            self.unplugged.discard(node)
            ip("link", "set", f"port-{node}", "master", "bridge")

    @contextlib.contextmanager
    def cut(self, node: str, rules: str) -> Iterator[None]:
        chains = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; {rules} }};" for hook in ("input", "output"))
        assert self.on(node, "nft", f"table inet cut {{ {chains} }}") == ""
        try:
            yield
        finally:
            self.on(node, "nft", "delete table inet cut")

    def without_peers(self, node: str) -> contextlib.AbstractContextManager[None]:
        return self.cut(node, "".join(f"{kind} {end} {LINK_PORT} drop;" for kind in ("tcp", "udp") for end in ("sport", "dport")))

    def without_inner_network(self, node: str) -> contextlib.AbstractContextManager[None]:
        """No packet passes between this host's own addresses and another node's. Clients still reach it on the link."""
        peers = [own for name, own in self.hosts.items() if name != node]
        return self.cut(node, "".join(f"ip {end} {four} drop; ip6 {end} {six} drop;" for four, six in peers for end in ("saddr", "daddr")))

    def holders(self, address: str) -> list[str]:
        """The hosts on the link that have the address."""
        found = [host for host in self.hosts if host not in self.unplugged and has_address(host, address)]
        # A handover between two looks is no second holder.
        return [host for host in found if has_address(host, address)] if len(found) > 1 else found

    def holdings(self, node: str) -> dict[str, dict]:
        with contextlib.suppress(ValueError):
            return {item["address"]: item for item in json.loads(self.said("status", "-o", "json", node=node))["movingAddresses"]}
        return {}

    def settle(self, *nodes: str) -> dict[str, str]:
        """Waits until these nodes agree, stand by for each other and serve both addresses; returns the holders."""
        def agreed() -> dict[str, str] | None:
            views = [self.holdings(node) for node in nodes]
            holders = {address: self.holders(address) for address in ADDRESSES}
            for address, having in holders.items():
                for seen in (view.get(address, {}) for view in views):
                    if [seen.get("holder")] != having or seen.get("problem") or sorted(seen["standby"] + having) != sorted(nodes):
                        return None
            return {address: having[0] for address, having in holders.items()} if all(map(answers, ADDRESSES)) else None

        return eventually(agreed, f"{nodes} agree on the holders", PATIENCE)

    def await_move(self, address: str, away_from: str) -> None:
        eventually(lambda: self.holders(address) not in ([], [away_from]) and answers(address), f"{address} leaves {away_from}", PATIENCE)

    def programmed(self, node: str, gateway: str = "door") -> dict[str, str]:
        status = json.loads(self.said("get", "gtw", gateway, "-o", "json", node=node))["status"]
        return next(condition for condition in status["conditions"] if condition["type"] == "Programmed")


class Watch(Load):
    """Calls both addresses every 20 ms while the block runs, and notes when two hosts have one."""

    def __init__(self, hosts: LinkHosts, call: Callable[[str], bool] = answers) -> None:
        self.hosts, self.call = hosts, call
        self.answered: dict[str, list[float]] = {address: [time.monotonic()] for address in ADDRESSES}
        self.failures: int = 0
        self.doubled: list[float] = []
        super().__init__(*(functools.partial(self.note, address) for address in ADDRESSES), pause=0.02, at_once=50)
        self.looks = Load(self.look, pause=0.02)

    def start(self) -> None:
        super().start()
        self.looks.start()

    def __exit__(self, *_failure: object) -> None:
        self.await_answers()
        self.end = time.monotonic()
        self.looks.ended.set()
        self.stop()
        self.looks.stop()

    def await_answers(self) -> None:
        now = time.monotonic()
        with contextlib.suppress(TimeoutError):
            eventually(lambda: all(times[-1] > now for times in self.answered.values()), "answers", PATIENCE)

    def look(self) -> None:
        self.doubled += [time.monotonic() for address in ADDRESSES if len(self.hosts.holders(address)) > 1]

    def note(self, address: str) -> None:
        if self.call(address):
            self.answered[address].append(time.monotonic())
        else:
            self.failures += 1

    def silence(self, address: str) -> float:
        times = sorted([*self.answered[address], self.end])
        return max(later - earlier for earlier, later in zip(times, times[1:]))
