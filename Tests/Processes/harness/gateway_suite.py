"""The Gateway API's request cases as cases of pytest."""

import json
import os

import needs
import pytest

needs.xds_packages()
os.environ.setdefault("GRPC_VERBOSITY", "NONE")

from gateway_api import Runner, filled

UPSTREAM = needs.CONFORMANCE / "gateway-api"
HAS_UPSTREAM = (UPSTREAM / "cases.json").exists()
SKIPPED_FEATURES = {
    "SupportGatewayInfrastructurePropagation": "a Gateway creates no objects here",
}


def gateway_of(case):
    return case["to"]["gateway"] if "to" in case else ""


def cases_of(folder):
    found = []
    for test in json.loads(filled(folder / "cases.json")) if (folder / "cases.json").exists() else []:
        marks = [pytest.mark.skip(reason=f"on purpose: {SKIPPED_FEATURES[name]}") for name in test["features"] if name in SKIPPED_FEATURES]
        numbered = sorted(enumerate(test.get("cases", []) + test.get("weights", [])), key=lambda pair: gateway_of(pair[1]))
        found += [pytest.param(test, case, id=f"{test['test']}-{number}", marks=marks) for number, case in numbered]
    return found


def running(program, folder, uses_envoy):
    needs.programs("openssl")
    runner = Runner(program, folder, uses_envoy)
    with runner.mesh:
        runner.mesh.start()
        if uses_envoy:
            runner.mesh.run("gateway", 15121, None, node="n1", options=["--xds", "envoy-gateway", "--namespace", "istio-system"])
        yield runner


def check(runner, test, case):
    if case["protocol"] == "udp" and runner.client_options:
        pytest.skip("on purpose: only a node's own gateway serves UDP")
    runner.prepare(test, gateway_of(case))
    problem = runner.distribution(case) if "weights" in case else runner.check(case)
    assert problem is None, f"{problem}: {json.dumps(case)[:400]}"
