"""A cluster for trials of the configuration: on every node an instance of `web`, which calls all instances."""

from __future__ import annotations

import concurrent.futures
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import mesh
import pytest
from mesh import Mesh
from paths import APPS

APPLICATION: str = f"{APPS}/trial_app.py"
PORT: int = 9001
SERVICE: str = f"apiVersion: v1\nkind: Service\nmetadata: {{name: web}}\nspec: {{selector: {{app: web}}, ports: [{{name: http, port: {PORT}}}]}}\n"


def eventually(condition: Callable[[], object], what: str, seconds: int = 60) -> object:
    """Polls seldom: several clusters share the host, and a page of metrics or a command costs more than their traffic."""
    return mesh.eventually(lambda: condition() or time.sleep(0.5), what, seconds)


def policy(rules: str) -> str:
    return f"apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {{name: web}}\nspec: {{rules: {rules}}}\n"


DENY_ALL: str = policy("[]")
ALLOW_ALL: str = policy("[{}]")
# The applications ask for /.
LOST_ROUTE: str = """
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web}
spec:
  hosts: [web]
  http: [{match: [{uri: {prefix: /api}}], route: [{destination: {host: web}}]}]
"""


class Scene(Mesh):
    def __init__(self, program: str, nodes: int = 3, gateways: tuple[str, ...] = ()) -> None:
        super().__init__(program, nodes, gateways=gateways, start_options=("--threads", "1"))
        self.files: int = 0
        self.write_config("web.yaml", SERVICE)

    def start_applications(self, *options: str) -> None:
        self.start()
        for node, address in self.addresses.items():
            self.run("web", PORT, [sys.executable, APPLICATION, address, str(PORT)], node=node, options=options)

    def start_with_traffic(self) -> None:
        self.start_applications()
        for side in ("source", "destination"):
            eventually(lambda: all(self.answered(node, side) for node in self.addresses), "all nodes have traffic", 120)

    def answered(self, node: str, side: str) -> float:
        return self.metric("istio_requests_total", node, reporter=side, response_code="200")

    def file(self, text: str) -> str:
        self.files += 1
        return self.write(f"change-{self.files}.yaml", text)

    def try_out(self, text: str, *options: str, node: str = "n1") -> subprocess.Popen:
        """Starts `apply -o json`; `outcome` waits for it."""
        arguments = [self.program, "apply", "-f", self.file(text), "--timeout", "1m", *options, "-o", "json",
                     "--config", self.cluster_file, "--node", node]
        # A background job of a shell ignores Ctrl-C, and so would its children.
        self.processes[f"apply-{self.files}"] = self.applying = subprocess.Popen(
            ["env", "--default-signal=INT", *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd=self.directory)
        open(f"{self.directory}/apply-{self.files}.log", "w").close()
        return self.applying

    def await_serving(self, node: str, serves: bool = True, seconds: int = 60) -> None:
        def is_so() -> bool:
            assert not serves or self.applying.poll() is None, self.applying.communicate()
            return self.metric("mesh_trial_served", node) == serves

        eventually(is_so, f"{node} serves the trial: {serves}", seconds)

    def leader(self) -> str:
        return eventually(lambda: self.json("status")["consensus"].get("leader"), "there is a leader")

    def audited(self) -> list[str]:
        """The actions of the lines about trials in all audit logs, by time."""
        lines = []
        for folder, _, files in os.walk(self.directory):
            for name in (name for name in files if name == "mesh-audit.log"):
                with open(f"{folder}/{name}") as log:
                    lines += [json.loads(line) for line in log if '"event":"trial"' in line]
        return [line["action"] for line in sorted(lines, key=lambda line: line["time"])]


def outcome(process: subprocess.Popen, code: int) -> dict:
    """The trial that `apply` has printed, with its standard error as `told`."""
    output, errors = process.communicate(timeout=240)
    assert process.returncode == code, output + errors
    return {**(json.loads(output).get("trial", {}) if output else {}), "told": errors}


@pytest.fixture(scope="module")
def side_by_side(request: pytest.FixtureRequest, mesh_node: str) -> Iterator[dict[Callable, concurrent.futures.Future]]:
    """Starts the chosen cases of a ring at once, since they mostly wait for steps of 10 s."""
    cases = [item.callspec.params["case"] for item in request.session.items if item.module is request.module]
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        yield {case: pool.submit(case, mesh_node, request.config) for case in cases}
