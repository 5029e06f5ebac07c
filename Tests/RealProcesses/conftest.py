"""Options and fixtures that all rings share."""

import os

import pytest


def pytest_addoption(parser):
    parser.addoption("--mesh-node", metavar="PROGRAM", help="the mesh-node to test; BookinfoDemo lies beside it")


@pytest.fixture(scope="session")
def mesh_node(request):
    """The absolute path of the program under test."""
    program = request.config.getoption("--mesh-node")
    if not program or not os.access(program, os.X_OK):
        pytest.exit(f"--mesh-node has to name a program, not {program}", pytest.ExitCode.USAGE_ERROR)
    return os.path.abspath(program)
