"""All that a release has offered is still there. docs/internals/testing.md says what to do when a case fails."""

import pathlib
import re
import time

import earlier
import pytest
from mesh import Mesh
from paths import ROOT
from released import calls, help_pages, json_fields, record, transport, tree


def check(present, *kinds):
    for kind in kinds:
        assert record.promised(kind), f"the record has no {kind}"
    lost = sorted(record.promised(*kinds) - present)
    assert not lost, "released, and gone or changed:\n" + "\n".join(map(str, lost))


def test_the_record_has_the_last_release_and_has_only_grown():
    present = record.parse(record.RECORD.read_text())
    assert ("release", earlier.LAST_RELEASE, "") in present, "run: make record"
    path = record.RECORD.relative_to(ROOT)
    for commit in (earlier.git("log", "--format=%h", "--", str(path)) or "").split():
        assert sorted(record.parse(earlier.git("show", f"{commit}:{path}")) - present) == [], f"removed since {commit}"


def test_command_lines(mesh_node):
    check({fact for fact in record.promised("command line") if help_pages.is_parsed(mesh_node, fact[1])}, "command line")


def test_the_defaults_and_exit_codes_of_the_help(mesh_node):
    commands = {command for _, command, _ in record.promised("default")}
    check(help_pages.defaults(mesh_node, commands) | help_pages.exit_codes(mesh_node), "default", "exit code")


def test_the_code_takes_the_defaults_that_the_help_names(mesh_node):
    def in_seconds(text):
        return re.sub(r"\b(\d+)([mh])$", lambda time: f"{int(time[1]) * (60 if time[2] == 'm' else 3600)}s", text)

    named = help_pages.defaults(mesh_node, help_pages.commands_of(mesh_node))
    fallbacks, wrong = list(tree.fallbacks(ROOT)), []
    for path, option, value in fallbacks:
        own = set(re.findall(r'Command\(\s*"([a-z-]+)"', path.read_text()))
        rows = [(command, in_seconds(default)) for _, command, default in named if default.startswith(f"--{option} ")]
        allowed = {default for command, default in rows if own.intersection(command.split())} or {default for _, default in rows}
        # A command whose own default differs still looks other objects up in the default namespace.
        if allowed and f"--{option} {value}" not in allowed | {"--namespace default"}:
            wrong.append((path.name, option, value))
    assert len(fallbacks) > 30 and wrong == []


def test_routes_and_json_fields(mesh_node):
    check(json_fields.routes_and_fields(mesh_node, ROOT), "route", "JSON")


def test_names_in_the_tree():
    check(tree.everything(ROOT), *tree.NAMES, "finding code", "alert", "Ansible variable", "cluster.json", "metric")


def test_the_api_of_transport(mesh_node):
    build = pathlib.Path(mesh_node).resolve().parent
    if not (build / "Modules").exists():
        pytest.skip("the program does not lie in its build folder")
    check(transport.api(build), "Transport")


def test_what_commands_and_a_scrape_give(mesh_node):
    promised, seen = record.promised("call"), set()
    with Mesh(mesh_node, nodes=3) as mesh:
        for situation, lines in calls.situations(mesh):
            # On a busy machine, a command may meet an election or a report that is late.
            deadline = time.monotonic() + 60
            while lines:
                seen.update(*(calls.outcome(mesh, situation, line) for line in lines))
                open_subjects = {subject for _, subject, _ in promised - seen}
                lines = [line for line in lines if f"{situation}: {line}" in open_subjects and time.monotonic() < deadline]
            if situation == "whole":
                seen |= calls.scrape(mesh)
    check(seen, "call", "scrape")
