"""Finds the atomic retains and releases in a profile that callgrind made with `--collect-bus`.

They are few instructions, but each takes as long as dozens of others. Calls for nil, small strings and empty arrays are not atomic,
and do not count.
"""

from __future__ import annotations

import collections
import json
import os
import re
import subprocess

COUNTING: re.Pattern[str] = re.compile(r"^_*swift_\w*([rR]etain|[rR]elease|weak|unowned)|swift::RefCounts")
# For the address of each call, the atomic instructions that ran within it.
Calls = collections.Counter[int]


def atomic_counts(path: str) -> tuple[int, Calls]:
    """Their number, and the calls that led to them. A release that frees an object includes the releases of its fields."""
    total, calls, names, is_call = 0, Calls(), {}, False
    counts = {"fn": False, "cfn": False}
    with open(path, errors="replace") as lines:
        for line in lines:
            if line.startswith("0x"):
                address, _, *costs = line.split()
                atomic = int(costs[1]) if len(costs) > 1 else 0
                if counts["fn"] and not is_call:
                    total += atomic
                elif is_call and counts["cfn"] and not counts["fn"]:
                    calls[int(address, 16)] += atomic
                is_call = False
            elif named := re.match(r"(c?fn)=\((\d+)\)(?: (.*))?", line):
                role, number, name = named.groups()
                counts[role] = bool(COUNTING.search(names.setdefault(number, name or "")))
            elif line.startswith("calls="):
                is_call = True
    return total, calls


def by_caller(program: str, calls: Calls, requests: int) -> str:
    """A line for each function with its counts for one request, and below it the lines of the source that cause them."""
    def lines(command: list[str], given: list[str]) -> list[str]:
        return subprocess.run(command, input="\n".join(given) + "\n", capture_output=True, text=True, check=True).stdout.splitlines()

    often = {address: count / requests for address, count in calls.items() if count * 20 >= requests}
    places = lines(["llvm-symbolizer", "--output-style=JSON", "--no-demangle", f"--obj={program}"], list(map(hex, often)))
    functions = collections.defaultdict(collections.Counter)
    for count, place in zip(often.values(), places):
        frames = json.loads(place)["Symbol"]
        source = " in ".join(f"{os.path.basename(frame['FileName'])}:{frame['Line']}" for frame in frames if frame["Line"])
        functions[frames[-1]["FunctionName"]][source or "no line"] += count
    named = zip(lines(["swift", "demangle", "--simplified"], list(functions)), functions.values())
    return "".join(f"  {sum(sources.values()):6.1f} {name}\n" + "".join(f"  {count:12.1f} {source}\n" for source, count in sources.items())
                   for name, sources in sorted(named, key=lambda one: -sum(one[1].values())))
