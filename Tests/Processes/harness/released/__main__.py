"""Adds what the working tree and its built program offer to the record, as that of the last release. `make record` runs this."""

import pathlib
import sys

import earlier
from mesh import Mesh
from paths import ROOT

from released import calls, help_pages, json_fields, record, transport, tree

program: str = sys.argv[1]
found: set[record.Fact] = record.facts("release", earlier.LAST_RELEASE) | tree.everything(ROOT)
found |= help_pages.command_lines(program) | help_pages.exit_codes(program) | help_pages.defaults(program, help_pages.commands_of(program))
found |= json_fields.fields(program) | transport.api(pathlib.Path(program).resolve().parent)
with Mesh(program, nodes=3) as mesh:
    for situation, lines in calls.situations(mesh):
        found.update(*(calls.outcome(mesh, situation, line) for line in lines), calls.scrape(mesh) if situation == "whole" else ())
record.add(found)
