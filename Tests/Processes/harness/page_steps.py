"""What the task pages leave to their reader: waiting for something to start, and overlooking messages that are no result."""

from __future__ import annotations

import re


def after(*conditions: str) -> str:
    return "".join(f"until {condition}; do sleep 0.2; done\n" for condition in conditions) + "LINE"


def shows(command: str, pattern: str) -> str:
    return f'mesh-node {command} 2>/dev/null | grep -q "{pattern}"'


def healthy(count: int, command: str) -> str:
    return f"""[ "$(mesh-node {command} 2>/dev/null | grep -c ' healthy')" = {count} ]"""


QUIET = "LINE 2>/dev/null"
FAILS = "if LINE; then false; fi"
REPEATED = "until LINE 2>/dev/null; do sleep 0.2; done"
# `kill` returns while the node's ports still accept connections, which are then reset.
KILLED = "pid=$(cat .mesh/$node/node.lock); LINE; while grep -qs 'State:.[^Z]' /proc/$pid/task/*/status; do sleep 0.05; done"
IS_DEAD = shows("members", "^$node .* dead")
IS_BACK = healthy(12, "services --node $node")
ROLES_ARE_HELD = [shows("roles", f"^{role} .* alive") for role in ("configuration", "certificate-authority", "discovery")]

# For each page: the beginning of a command, and the script that runs in place of its first occurrence, which is LINE there.
STEPS: dict[str, list[tuple[str, str]]] = {
    "authorization": [("call_as web", after(shows("config endpoints --fqdn db", " healthy")))],
    "canary": [("grep -h", REPEATED)],
    "circuit-breaking": [
        ("mesh-node apply", after(healthy(2, "config endpoints --fqdn stock"))),
        ("call http://stock:9000/", after("grep -q holding .mesh/logs/stock-*.log")),
    ],
    "dashboard": [("mesh-node apply", after(shows("services", "zipkin.* healthy"))), ("  grep -m1", REPEATED)],
    "egress": [("call http://127.0.0.9", after("curl -so /dev/null http://127.0.0.9:8000/"))],
    "failover": [
        ("node=$(first voter)", after(shows("members", " voter "))),
        *[("kill -9 $(cat .mesh/$node/node.lock)", KILLED)] * 2,
        ("mesh-node members --state dead", after(IS_DEAD)),
        ("mesh-node members --state dead", QUIET),
        ("node=$(first leader)", after(IS_BACK, shows("members", " leader "))),
        ("mesh-node roles", after(IS_DEAD, *ROLES_ARE_HELD)),
        ("mesh-node roles", QUIET),
        ("mesh-node apply", QUIET),
        ("kill -9 $(cat .mesh/n2", after(IS_BACK)),
        ("mesh-node delete --timeout", after(shows("members", "^n2 .* dead"), shows("members", "^n3 .* dead"))),
        ("mesh-node delete --timeout", FAILS),
        ("mesh-node delete --wait", after(healthy(12, "services"))),
    ],
    "https-gateway": [("  -subj", QUIET)],
    "releases": [
        ("mesh-node rollout status reviews --wait", "{ LINE; } 2>/dev/null"),
        ("mesh-node rollout status reviews |", after(shows("rollout status reviews", "Progressing"))),
    ],
    "retries": [("call http://flaky", after(shows("config endpoints --fqdn flaky", " healthy")))],
    "trials": [("mesh-node apply --trial", after(shows("top edges", "details")))],
    "udp": [("ask\n", REPEATED), ("ask ||", "{ LINE; } 2>/dev/null")],
    "workers": [
        ("mesh-node members", after(shows("status --config w1/cluster.json", "worker node for"), shows("members", "^w1 .* alive"))),
        ("mesh-node token create --config", FAILS),
    ],
}


def with_any_holders(page: str) -> str:
    """The failover page shows one run. Elections decide which node has which duty in another."""
    page = re.sub(r"^(configuration|certificate-authority|discovery) +n\d +\d+ ", r"\1 n… … ", page, flags=re.MULTILINE)
    return re.sub(r"^n\d +127\.0\.0\.\d +dead", "n… 127.0.0.… dead", page, flags=re.MULTILINE)


def as_script(name: str, page: str) -> str:
    """The page with its steps, and without the messages of a `run` that only makes a call."""
    page = re.sub(r"mesh-node run (?=.* -- curl)", "2>/dev/null mesh-node run ", with_any_holders(page))
    for beginning, script in STEPS.get(name, []):
        line = re.search(rf"^(?={re.escape(beginning)}).*", page, re.MULTILINE)
        assert line, f"{name}.md has no command that begins with {beginning!r}"
        page = page[: line.start()] + script.replace("LINE", line[0]) + page[line.end() :]
    return page
