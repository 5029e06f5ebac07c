"""All that a release has offered is still there. docs/internals/testing.md says what to do when a case fails."""

import pathlib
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


def test_json_fields(mesh_node):
    check(json_fields.fields(mesh_node), "JSON")


def test_names_in_the_tree():
    check(tree.everything(ROOT), *tree.NAMES, "alert", "Ansible variable", "cluster.json")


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
