"""The tables of bench.py, the line that says where they were measured, and their blocks in the manual."""

import os
import re
import subprocess

from pairs import Direct
from peers import NewerHAProxy, NewerNginx, version

NEWER = [kind for kind in (NewerNginx, NewerHAProxy) if kind.program]
COLUMNS = ["mesh-node", "nginx", "HAProxy", "Envoy", "Traefik", "Caddy"] + [kind.name for kind in NEWER]


def grid(title, rows, cell):
    """A table with a line for each work and a column for each proxy; a proxy that was measured in two ways has both in its cell."""
    measured = {name.partition(" pair, ")[0] for _, table in rows for name in table}
    columns = [column for column in COLUMNS if column in measured]
    lines = ["", f"| {title} | " + " | ".join(columns) + " |", "|---" * (len(columns) + 1) + "|"]
    for scenario, table in rows:
        cells = {column: [] for column in columns}
        for name, one in table.items():
            column, _, way = name.partition(" pair, ")
            text = column in cells and cell(one, table.get(COLUMNS[0]))
            if text:
                cells[column].append(f"{way}: {text}" if way else text)
        if any(cells.values()):
            lines.append(f"| {scenario} | " + " | ".join("; ".join(cells[column]) for column in columns) + " |")
    return lines if len(lines) > 3 else []


def added(table):
    return {name: " / ".join(f"{(one[key] - table[Direct.name][key]) / 1000:.2f}" for key in ("p50", "p99")) for name, one in table.items()}


def size(count):
    return f"{count / 1e6:.1f} MB" if count > 1e6 else f"{count / 1024:.1f} KB"


def machine():
    with open("/proc/cpuinfo") as info:
        model = next((line.split(":", 1)[1].strip() for line in info if line.startswith("model name")), "an unknown processor")
    return f"{os.cpu_count()} cores ({model}), Linux {os.uname().release}"


def commit():
    done = subprocess.run(["git", "-C", os.path.dirname(os.path.abspath(__file__)), "rev-parse", "--short", "HEAD"], capture_output=True, text=True)
    return done.stdout.strip() or "unknown"


def versions(mesh_node):
    found = [version(mesh_node, "version", "-o", "json") and f"mesh-node of commit {commit()}", version("nginx", "-v"), version("haproxy", "-v"),
             version("envoy", "--version"), version("traefik", "version"), version("caddy", "version"), version("h2load", "--version")]
    found += [f"newer {version(kind.program, '-v')}" for kind in NEWER]
    names = []
    for text in found:
        if text:
            text = re.sub(r"nginx version: nginx/", "nginx ", text)
            text = re.sub(r"HAProxy version (\S+).*", r"HAProxy \1", text)
            text = re.sub(r".*envoy +version: [0-9a-f]+/([\d.]+)/.*", r"Envoy \1", text)
            text = re.sub(r"^Version: +", "Traefik ", text)
            text = re.sub(r"^v([\d.]+).*", r"Caddy \1", text)
            names.append(text)
    return ", ".join(names)


def write_block(path, block, report):
    begin, end = f"<!-- {block}: begin -->", f"<!-- {block}: end -->"
    with open(path) as source:
        head, rest = source.read().split(begin, 1)
    text = head + begin + "\n" + report + "\n" + end + rest.split(end, 1)[1]
    with open(path, "w") as out:
        out.write(text)
