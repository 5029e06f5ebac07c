"""The cluster of an operator's walk, beside a model of what it should be. Only the command line is used, as an operator would."""

from __future__ import annotations

import dataclasses
import json
import re
import subprocess
import time
from typing import Any

from chaos_cluster import PATIENCE, BrokenPromise, wait_until_none
from chaos_hosts import ChaosNetwork, Host
from objects import document

# The commands in a remedy that can be typed as they are.
COMMAND: re.Pattern[str] = re.compile(
    r"mesh-node node (?:forget|undrain) [a-z][a-z0-9-]*|mesh-node node leave(?: --node [a-z][a-z0-9-]*)?|(?<=sudo )mesh-node join(?! @)"
    r"|systemctl start mesh-node|chown -R mesh \S+")


@dataclasses.dataclass
class Member:
    host: Host
    # As `members` shows it. None stands for any state.
    state: str | None = "alive"


def commands_in(text: str) -> list[str]:
    if not (found := COMMAND.findall(text)):
        raise BrokenPromise(f"this names no remedy: {text}")
    return found


class WalkCluster:
    def __init__(self, site: ChaosNetwork) -> None:
        self.site: ChaosNetwork = site
        self.members: dict[str, Member] = {}
        # The names of the objects whose creation was acknowledged.
        self.objects: set[str] = set()
        # It has had a mishap, so nothing is expected of it.
        self.victim: Host | None = None
        self.began: float = time.monotonic()

    def say(self, words: str) -> None:
        print(f"{time.monotonic() - self.began:7.1f} s  {words}", flush=True)

    def name_of(self, host: Host) -> str | None:
        return next((name for name, member in self.members.items() if member.host is host), None)

    @property
    def sound(self) -> list[Host]:
        return [member.host for member in self.members.values() if member.host is not self.victim]

    # Commands

    def attempt(self, host: Host, command: str, **options: Any) -> subprocess.CompletedProcess:
        if "mesh-node join" in command:
            options["input"] = self.ask(self.sound[0], "token create")["token"]
        done = host.run(command.replace("mesh-node join", f"mesh-node join --timeout {PATIENCE}s"), check=False, **options)
        self.say(f"  {host.name}: {command}: exit code {done.returncode}" + (f": {done.stdout.strip()}" if done.returncode else ""))
        return done

    def must(self, host: Host, command: str) -> str:
        if (done := self.attempt(host, command)).returncode != 0:
            raise BrokenPromise(f"{command} on {host.name} has to work: {done.stdout}")
        return done.stdout

    def ask(self, host: Host, command: str) -> Any:
        """Raises ValueError without an answer. The exit code does not count, since that of `check` is its verdict."""
        return json.loads(host.run(f"mesh-node {command} -o json 2>/dev/null", check=False).stdout)

    def await_advice(self, host: Host, command: str, about: str) -> str:
        """The first finding of `check` or `top` that has this pattern, with its remedy."""
        def lack() -> str | None:
            answer = self.ask(host, command)
            findings = answer["problems"] if command == "top" else [line for line in answer if line["outcome"] in ("warning", "error")]
            texts[:] = [f"{finding.get('message') or finding['finding']}; {finding.get('remedy', '')}" for finding in findings]
            return None if any(re.search(about, text) for text in texts) else f"{command} on {host.name} says nothing of '{about}': {texts}"

        texts: list[str] = []
        wait_until_none(lack)
        advice = next(text for text in texts if re.search(about, text))
        self.say(f"  {host.name}: {command} says: {advice}")
        return advice

    # Promises

    def difference(self, host: Host) -> str | None:
        """Between `members` on this host and the model."""
        rows = [line.split() for line in host.run("mesh-node members 2>/dev/null", check=False).stdout.split("\n\n")[0].splitlines()[1:]]
        shown = {row[0].rstrip("*"): (row[1], row[2]) for row in rows}
        model = {name: (member.host.address, member.state or shown.get(name, "??")[1]) for name, member in self.members.items()}
        return None if shown == model else f"members on {host.name} shows {shown}, and the model has {model}"

    def refusal_of_change(self) -> str | None:
        name = f"step-{len(self.objects)}"
        entry = document("ServiceEntry", name, {"hosts": [f"{name}.example"], "ports": [{"number": 443, "name": "tls", "protocol": "TLS"}]})
        done = self.sound[0].run("mesh-node apply -f -", input=json.dumps(entry), check=False)
        if done.returncode != 0:
            return f"the cluster takes no change: {done.stdout}"
        self.objects.add(name)
        return None

    def loss(self, export: str) -> str | None:
        missing = self.objects - set(re.findall(r"name: (step-\d+)", export))
        return f"the acknowledged objects {sorted(missing)} are missing" if missing else None

    def judge(self) -> None:
        """The cluster has its quorum and all acknowledged changes, and its members are those of the model."""
        wait_until_none(self.refusal_of_change)
        for host in self.sound:
            wait_until_none(lambda: self.difference(host) or self.loss(host.run("mesh-node cluster export", check=False).stdout))

    def await_voters(self) -> None:
        """The next mishap may take any one host."""
        def lack(host: Host) -> str | None:
            status = self.ask(host, "status")
            voters = status["consensus"]["voters"]
            is_whole = status["ready"] and len(voters) == 3 and set(voters) <= set(self.members)
            return None if is_whole else f"{host.name} has the voters {voters}, and notes {status['notes']}"

        for host in self.sound:
            wait_until_none(lambda: lack(host))
