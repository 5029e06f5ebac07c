"""Finds the atomic retains and releases in a profile that callgrind made with `--collect-bus`.

They are few instructions, but each takes as long as dozens of others. Calls for nil, small strings and empty arrays are not atomic,
and do not count.
"""

from __future__ import annotations

import collections
import re
import subprocess

COUNTING: re.Pattern[str] = re.compile(r"^_*swift_\w*([rR]etain|[rR]elease|weak|unowned)|5swift9RefCounts")
# For each function, the atomic instructions of its retains and releases.
Calls = collections.Counter[str]


def atomic_counts(path: str) -> tuple[int, Calls]:
    """Their number, and their callers. A release that frees an object includes the releases of its fields."""
    total, calls, names, is_call = 0, Calls(), {}, False
    caller, counts = "", {"fn": False, "cfn": False}
    with open(path, errors="replace") as lines:
        for line in lines:
            if line.startswith("0x"):
                costs = line.split()[2:]
                atomic = int(costs[1]) if len(costs) > 1 else 0
                if counts["fn"] and not is_call:
                    total += atomic
                elif is_call and counts["cfn"] and not counts["fn"]:
                    calls[caller] += atomic
                is_call = False
            elif named := re.match(r"(c?fn)=\((\d+)\)(?: (.*))?", line):
                role, number, name = named.groups()
                counts[role] = bool(COUNTING.search(names.setdefault(number, name or "")))
                if role == "fn":
                    caller = names[number].partition("'")[0]
            elif line.startswith("calls="):
                is_call = True
    return total, calls


def by_caller(callers: Calls, requests: int) -> str:
    """A line for each function that counts at least once in ten requests. The compiler gives retains no line of the source."""
    often = {name: count / requests for name, count in callers.most_common() if count * 10 >= requests}
    names = subprocess.run(["swift", "demangle", "--simplified"], input="\n".join(often), capture_output=True, text=True, check=True)
    return "".join(f"  {count:6.1f} {name}\n" for name, count in zip(names.stdout.splitlines(), often.values()))
