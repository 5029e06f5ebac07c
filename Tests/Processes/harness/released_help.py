"""The command lines of the released help. Run as a program, this adds those of a release to the record.

usage: released_help.py PROGRAM
"""

import itertools
import os
import pathlib
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator

from paths import ROOT

RECORD: pathlib.Path = ROOT / "Tests/Support/released-command-lines.txt"


def help_of(program: str, command: str) -> str:
    def ask(*options: str) -> str:
        return subprocess.run([program, *command.split(), *options], env=os.environ | {"COLUMNS": "10000"}, capture_output=True, text=True).stdout

    # Earlier versions refuse --all.
    return ask("--help", "--all") or ask("--help")


def section(page: str, heading: str) -> list[str]:
    return [line.strip() for line in page.partition(f"\n{heading}:\n")[2].partition("\n\n")[0].splitlines()]


def lines_of(program: str, command: str) -> Iterator[str]:
    """Its aliases, its examples, and all of its options in their long and short forms."""
    page = help_of(program, command)
    for aliases in re.findall(r"^aliases: (.*)", page, re.MULTILINE):
        yield from aliases.split(", ")
    for example in section(page, "examples"):
        words = shlex.split(example.partition("mesh-node ")[2])
        yield shlex.join(itertools.takewhile(lambda word: word not in ("--", "|", "&&", ">"), words))
    # The help of a command also lists the options of its subcommands, which need not go together.
    subcommands = [f"{command} {row.split('  ')[0]}" for row in section(page, "subcommands")]
    theirs = {option for name in subcommands for option in options_of(help_of(program, name))}
    yield " ".join([command, *(option for option in options_of(page) if option not in theirs)])
    for name in subcommands:
        yield from lines_of(program, name)


def options_of(page: str) -> list[str]:
    rows = re.findall(r"^  (?:(-\w), |    )(--[a-z-]+)( \S+)?  ", page, re.MULTILINE)
    return [name + (" x" if value else "") for short, long, value in rows if long != "--help" for name in (long, short) if name]


if __name__ == "__main__":
    commands = set(re.findall(r"^  ([a-z-]+(?: [a-z-]+)?)  ", help_of(sys.argv[1], ""), re.MULTILINE))
    lines = {line for command in commands for line in lines_of(sys.argv[1], command)}
    RECORD.write_text("".join(f"{line}\n" for line in sorted(lines.union(RECORD.read_text().splitlines()))))
