"""Runs the stages of table.py, all of them whatever fails, and ends with a table. Where MESH_STRICT is set, an unexpected skip fails."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import os
import pathlib
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence

import table
from schedule import Pool, Stage, chosen, next_stage
from verdicts import FAILED, PASSED, SKIPPED, Result, clock, judge, report

ROOT = pathlib.Path(__file__).resolve().parents[3]
LOGS = ".build/stages"
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Job:
    """A stage that runs, in a process group of its own. Not in a session: the kernel may weigh sessions equally, whatever their niceness."""

    def __init__(self, stage: Stage, pool: Pool, logs: pathlib.Path) -> None:
        self.stage, self.log, self.began = stage, logs / f"{stage.name}.log", time.monotonic()
        self.deadline = self.began + 60 * pool.minutes
        self.grace_seconds = pool.grace_seconds
        self.cpu_seconds = 0.0
        self.echoed_bytes = 0
        # pytest cuts its summary to the width of the terminal.
        environment = {**os.environ, "COLUMNS": "200", "PYTHONUNBUFFERED": "1"}
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(["nice", f"-n{pool.niceness}", *stage.command], cwd=ROOT, env=environment,
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=os.setpgrp)

    def send(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def has_ended(self) -> bool:
        """Reaps the process itself, since `Popen.poll` drops the processor time."""
        if self.process.returncode is None:
            pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
            if pid:
                self.process.returncode, self.cpu_seconds = os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime
        return self.process.returncode is not None

    def echo(self) -> None:
        """Prints the whole lines that are new in the log."""
        lines = self.log.read_bytes()[self.echoed_bytes:].rpartition(b"\n")
        self.echoed_bytes += len(lines[0] + lines[1])
        for line in lines[0].decode(errors="replace").splitlines():
            print(f"{'':8}| {line}", flush=True)

    def result(self, is_strict: bool) -> Result | None:
        """None while it runs."""
        is_late = not self.has_ended() and time.monotonic() > self.deadline
        if is_late:
            stop([self])
        if self.process.returncode is None:
            return None
        self.send(signal.SIGKILL)
        output, seconds = self.log.read_text(errors="replace"), time.monotonic() - self.began
        if is_late:
            return Result(self.stage.name, FAILED, seconds, notes=["did not end in time"], output=output)
        result = judge(self.stage.name, self.process.returncode, output, seconds, is_strict)
        return dataclasses.replace(result, cpu_seconds=self.cpu_seconds, notes=[*self.stage.remarks, *result.notes])


def stop(jobs: Sequence[Job]) -> None:
    began = time.monotonic()
    for job in jobs:
        job.send(signal.SIGINT)
    for job in jobs:
        with contextlib.suppress(subprocess.TimeoutExpired):
            job.process.wait(max(0, began + job.grace_seconds - time.monotonic()))
        job.send(signal.SIGKILL)
        job.process.wait()


def run(stages: Sequence[Stage], pools: Mapping[str, Pool], logs: pathlib.Path, is_strict: bool) -> list[Result]:
    def say(words: str) -> None:
        print(f"{clock(time.monotonic() - began):>6}  {words}", flush=True)

    began, waiting = time.monotonic(), list(stages)
    jobs: list[Job] = []
    results: dict[str, Result] = {}
    logs.mkdir(parents=True, exist_ok=True)
    try:
        while waiting or jobs:
            while stage := next_stage(waiting, [job.stage for job in jobs], pools):
                waiting.remove(stage)
                if broken := [name for name in stage.needs if results[name].verdict != PASSED]:
                    results[stage.name] = Result(stage.name, SKIPPED, notes=[f"needs {broken[0]}"])
                else:
                    jobs.append(Job(stage, pools[stage.pool], logs))
                    say(f"{stage.name} starts")
            time.sleep(0.1)
            for job in list(jobs):
                result = job.result(is_strict)
                if job.stage.is_echoed:
                    job.echo()
                if result:
                    jobs.remove(job)
                    results[result.name] = result
                    say(f"{result.name} {result.verdict} after {clock(result.seconds)}")
    finally:
        stop(jobs)
    return [results[stage.name] for stage in stages]


def pools_of_this_machine() -> dict[str, Pool]:
    has_namespaces = subprocess.run([ROOT / "scripts/test/in-own-network", "--check"]).returncode == 0
    return {name: dataclasses.replace(pool, lanes=1) if pool.opens_ports and not has_namespaces else pool for name, pool in table.POOLS.items()}


def end(received: int, _: object) -> None:
    # A second signal would interrupt `stop`, and leave stages running.
    for number in ENDING_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(128 + received)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="STAGE", help="these and the builds that they need; by default those of `make test`")
    parser.add_argument("--ci", action="store_true", help="the stages of `make ci`")
    parser.add_argument("--quick", action="store_true", help="the stages of `make check`")
    options = parser.parse_args()
    names = [name for word in options.names for name in table.ALIASES.get(word, [word])]
    try:
        tier = table.QUICK if options.quick else table.CI if options.ci else table.TEST
        stages = chosen(table.STAGES, names + ["packages"] * options.ci) if names else tier
    except ValueError as error:
        parser.error(str(error))
    for number in ENDING_SIGNALS:
        signal.signal(number, end)
    print(f"{len(stages)} stages; their output goes to {LOGS}", flush=True)
    began = time.monotonic()
    results = run(stages, pools_of_this_machine(), ROOT / LOGS, is_strict=bool(os.environ.get("MESH_STRICT")))
    print(report(results, time.monotonic() - began, LOGS))
    return int(any(result.verdict == FAILED for result in results))


if __name__ == "__main__":
    sys.exit(main())
