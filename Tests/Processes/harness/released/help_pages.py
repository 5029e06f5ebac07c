"""The command lines, defaults and exit codes that a program's help names."""

import functools
import itertools
import os
import re
import shlex
import subprocess
from collections.abc import Iterable, Iterator

from released.record import Fact, facts


@functools.cache
def help_of(program: str, command: str) -> str:
    def ask(*options: str) -> str:
        return subprocess.run([program, *command.split(), *options], env=os.environ | {"COLUMNS": "10000"}, capture_output=True, text=True).stdout

    # Earlier versions refuse --all.
    return ask("--help", "--all") or ask("--help")


def section(page: str, heading: str) -> list[str]:
    return [line.strip() for line in page.partition(f"\n{heading}:\n")[2].partition("\n\n")[0].splitlines()]


def subcommands_of(program: str, command: str) -> list[str]:
    return [f"{command} {row.split('  ')[0]}" for row in section(help_of(program, command), "subcommands")]


def commands_of(program: str) -> set[str]:
    listed = set(re.findall(r"^  ([a-z][a-z-]*(?: [a-z-]+)?)  ", help_of(program, ""), re.MULTILINE))
    return listed.union(*(subcommands_of(program, command) for command in listed))


def lines_of(program: str, command: str) -> Iterator[str]:
    """Its aliases, its examples, and all of its options in their long and short forms."""
    page = help_of(program, command)
    for aliases in re.findall(r"^aliases: (.*)", page, re.MULTILINE):
        yield from aliases.split(", ")
    for example in section(page, "examples"):
        words = shlex.split(example.partition("mesh-node ")[2])
        yield shlex.join(itertools.takewhile(lambda word: word not in ("--", "|", "&&", ">"), words))
    # The help of a command also lists the options of its subcommands, which need not go together.
    theirs = {option for name in subcommands_of(program, command) for option in options_of(help_of(program, name))}
    yield " ".join([command, *(option for option in options_of(page) if option not in theirs)])


def options_of(page: str) -> list[str]:
    rows = re.findall(r"^  (?:(-\w), |    )(--[a-z-]+)( \S+)?  ", page, re.MULTILINE)
    return [name + (" x" if value else "") for short, long, value in rows if long != "--help" for name in (long, short) if name]


def command_lines(program: str) -> set[Fact]:
    return {("command line", line, "") for command in commands_of(program) for line in lines_of(program, command)}


def is_parsed(program: str, line: str) -> bool:
    # The whole line is parsed before --help is answered.
    words = shlex.split(line)
    done = subprocess.run([program, *words, "--help", "--all"], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    names = " ".join(re.findall(r"^(?:usage|aliases): (.*)", done.stdout, re.MULTILINE))
    return done.returncode == 0 and words[0] in re.split("[ ,]", names)


def defaults(program: str, commands: Iterable[str]) -> set[Fact]:
    """Those that are values. One that is described in words may be worded anew."""
    pattern = re.compile(r"^  (?:-\w, |    )(--[a-z-]+) .*?default: ([^\s,;)]+)[,;)]", re.MULTILINE)
    return {fact for command in commands for fact in facts("default", command, map(" ".join, pattern.findall(help_of(program, command))))}


def exit_codes(program: str) -> set[Fact]:
    return {("exit code", row.split()[0], "") for row in section(help_of(program, ""), "Exit codes")}
