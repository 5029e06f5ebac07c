"""Reads a stage's result from its exit code and output, and writes the report."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Sequence

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"
# The skips of scripts, of pytest and of Swift Testing. A Swift test without a reason is known by its name.
SKIPS = [
    re.compile(r"^(?:[a-z][^:\n]*: )?skipped[:,] (.+)", re.M),
    re.compile(r"^SKIPPED \[\d+\] \S+ (.+)", re.M),
    re.compile(r'^➜ (?:Test|Suite) .* skipped: "(.+)"$', re.M),
    re.compile(r"^➜ ((?:Test|Suite) .*) skipped\.$", re.M),
]
# Reasons that no installation removes.
EXPECTED = re.compile(
    r"no conformance data|(needs?|takes?) (root|namespaces)|root can install|this machine (has no|cannot)|can be made here|on purpose")
# The closing lines of pytest, Swift Testing and scripts/test/conformance.
COUNTS = re.compile(r"^=+ .*?(\d+) passed|^. Test run with (\d+) tests?|^all +(\d+) ", re.M)
FAILURES = re.compile(r"^(?:FAILED|ERROR|E  |✘ Test .* recorded|Fatal error|\*\*\* |.*\berror: ).*", re.M)
EXCERPT_LINES, EXCERPT_WIDTH = 12, 300


@dataclasses.dataclass
class Result:
    name: str
    verdict: str
    seconds: float = 0
    cases: int | None = None
    notes: list[str] = dataclasses.field(default_factory=list)
    output: str = ""
    # Of the stage's process and of the descendants that were waited for.
    cpu_seconds: float = 0


def judge(name: str, status: int, output: str, seconds: float, is_strict: bool) -> Result:
    """`is_strict` makes an unexpected skip a failure."""
    reasons = list(dict.fromkeys(reason for pattern in SKIPS for reason in pattern.findall(output)))
    unexpected = [reason for reason in reasons if is_strict and not EXPECTED.search(reason)]
    counts = COUNTS.findall(output)
    cases = int("".join(counts[-1])) if counts else None
    notes = [f"{'unexpected skip' if reason in unexpected else 'skipped'}: {reason}" for reason in reasons]
    if status != 0:
        verdict, notes = FAILED, [f"exit code {status}" if status > 0 else f"ended by signal {-status}"]
    elif unexpected:
        verdict = FAILED
    else:
        verdict = SKIPPED if reasons and not cases and ran_nothing(output) else PASSED
    return Result(name, verdict, seconds, cases, notes, output)


def ran_nothing(output: str) -> bool:
    """The last word of a script that gives up, or pytest's count without a case that passed."""
    return bool(re.match(r"skipped: |=+ \d+ skipped", output.rstrip().rpartition("\n")[2]))


def excerpt(result: Result) -> list[str]:
    """The lines that name failures, or else the last ones."""
    if any(note.startswith("unexpected") for note in result.notes):
        return [note for note in result.notes if note.startswith("unexpected")]
    lines = FAILURES.findall(result.output) or result.output.splitlines()
    return [line[:EXCERPT_WIDTH] for line in lines[-EXCERPT_LINES:]]


def clock(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def report(results: Sequence[Result], seconds: float, logs: str) -> str:
    """The whole output of failed stages, the table, and the gist of each failure last: a CI may show only the end."""
    failed = [result for result in results if result.verdict == FAILED]
    lines = [f"\n==== the end of {logs}/{result.name}.log\n" + "\n".join(result.output.splitlines()[-300:]) for result in failed]
    lines.append(f"\n{'stage':16} {'result':8} {'cases':>5} {'time':>6} {'CPU':>6}")
    for result in results:
        row = f"{result.name:16} {result.verdict:8} {result.cases or '':>5} {clock(result.seconds):>6} {clock(result.cpu_seconds):>6}"
        lines += [f"{'' if index else row:{len(row)}}  {note[:EXCERPT_WIDTH]}".rstrip() for index, note in enumerate(result.notes or [""])]
    lines.append(f"{'all':31} {clock(seconds):>6} {clock(sum(result.cpu_seconds for result in results)):>6}")
    for result in failed:
        lines += [f"\n==== {result.name} failed", *excerpt(result)]
    counts = [f"{sum(result.verdict == verdict for result in results)} {verdict}" for verdict in (PASSED, FAILED, SKIPPED)]
    return "\n".join([*lines, "", f"stages: {', '.join(counts)}"])
