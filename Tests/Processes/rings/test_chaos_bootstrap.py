"""Breaks a cluster of hosts with systemd that was made by `bootstrap` and tokens. chaos_life.py has the events and the promises."""

import chaos_life
import pytest
from chaos_options import Options, problems_of

pytestmark = [pytest.mark.clock, pytest.mark.long]


def test_the_life_of_an_operator_breaks_no_promise(mesh_node, debian_image, own_host, pytestconfig):
    problems = problems_of(chaos_life.run, Options.of(pytestconfig, mesh_node, nodes=3))
    assert not problems, problems
