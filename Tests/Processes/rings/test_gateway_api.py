"""The Gateway API's request cases against a running node, and cases of our own in the same form (gateway-cases).

Every Gateway of the suite has an address of its own there; here a node has one. So a case runs with its Gateway alone.
With --envoy the gateway and the sidecars are Envoys that the node configures. scripts/test/conformance counts the results.
"""

import pathlib

import needs
import pytest
from gateway_suite import HAS_UPSTREAM, UPSTREAM, cases_of, check, running

pytestmark = pytest.mark.grpc
OWN = pathlib.Path(__file__).with_name("gateway-cases")


@pytest.fixture(scope="module")
def upstream(mesh_node, pytestconfig):
    needs.skip_if(None if HAS_UPSTREAM else needs.NO_CONFORMANCE)
    yield from running(mesh_node, UPSTREAM, pytestconfig.option.envoy)


@pytest.fixture(scope="module")
def own(mesh_node, pytestconfig):
    yield from running(mesh_node, OWN, pytestconfig.option.envoy)


@pytest.mark.parametrize(("test", "case"), cases_of(UPSTREAM) or [(None, None)])
def test_upstream(upstream, test, case):
    check(upstream, test, case)


@pytest.mark.parametrize(("test", "case"), cases_of(OWN))
def test_own(own, test, case):
    check(own, test, case)
