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
        numbered = sorted(enumerate(test.get("cases", []) + test.get("weights", [])), key=lambda pair: gateway_of(pair[1]))
        found += [pytest.param(test, case, id=f"{test['test']}-{number}") for number, case in numbered]
    return found


def running(program, folder, uses_envoy):
    needs.root("ports 80 and 443 need root")
    needs.programs("openssl")
    runner = Runner(program, folder, uses_envoy)
    with runner.mesh:
        runner.mesh.start()
        if uses_envoy:
            runner.mesh.run("gateway", 15121, None, node="n1", options=["--xds", "envoy-gateway", "--namespace", "istio-system"])
        yield runner


def check(runner, test, case):
    for name in test["features"]:
        needs.skip_if(SKIPPED_FEATURES.get(name))
    if case["protocol"] == "udp" and runner.client_options:
        needs.skip_if("only a node's own gateway serves UDP")
    runner.prepare(test, gateway_of(case))
    problem = runner.distribution(case) if "weights" in case else runner.check(case)
    assert problem is None, f"{problem}: {json.dumps(case)[:400]}"
