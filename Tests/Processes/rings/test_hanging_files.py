"""A node whose health commands, log and certificate lie on a hung file system changes and reloads as usual."""

import os
import pathlib
import shutil
import socket
import ssl
from collections.abc import Iterator

import hanging_files
import needs
import pytest
from mesh import Mesh, eventually
from objects import document

pytestmark = pytest.mark.long

TLS_PORT: int = 8443


class Lab(Mesh):
    def __init__(self, program: str) -> None:
        super().__init__(program, nodes=1, reloads=True)
        self.files: hanging_files.HangingFiles = self.at_end.enter_context(hanging_files.HangingFiles(f"{self.directory}/hanging"))

    def check_by(self, service: str, port: int, *command: str) -> None:
        self.run(service, port, ["sleep", "infinity"], "n1", [f"--health-exec={word}" for word in command])
        self.await_event(service, "healthy")

    def said(self, service: str) -> str:
        return pathlib.Path(self.directory, f"run-{service}-n1.log").read_text()

    def await_event(self, service: str, event: str) -> None:
        eventually(lambda: f": {event}" in self.said(service).strip().rpartition("\n")[2], f"{service} is {event}", 60)

    def shakes_hands(self) -> bool:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            with context.wrap_socket(socket.create_connection((self.addresses["n1"], TLS_PORT), 30), server_hostname="shop.test"):
                return True
        except OSError:
            return False


@pytest.fixture
def lab(mesh_node: str, own_host: None) -> Iterator[Lab]:
    needs.skip_if(hanging_files.obstacle())
    with Lab(mesh_node) as lab:
        yield lab


def test_hung_commands_end_with_the_hang_and_keep_no_reload_waiting(lab: Lab) -> None:
    lab.start()
    lab.check_by("program", 9001, f"{lab.files.folder}/program")
    lab.check_by("shell", 9002, "sh", "-c", f"ls {lab.files.folder}/program >/dev/null 2>&1; true")
    lab.files.hangs = True
    for service in ("program", "shell"):
        lab.await_event(service, "unhealthy")
    lab.check_by("other", 9003, "true")
    # `run` reports the last failure of a workload that has never been healthy.
    lab.run("late", 9004, ["sleep", "infinity"], "n1", [f"--health-exec={word}" for word in ("sh", "-c", f"ls {lab.files.folder}/log >/dev/null 2>&1; true")])
    eventually(lambda: "cannot be killed" in lab.said("late"), "no further command is started", 120)
    lab.files.hangs = False
    for service in ("program", "shell", "late"):
        lab.await_event(service, "healthy")
    lab.files.hangs = True
    lab.await_event("program", "unhealthy")
    lab.command("node", "reload")
    assert lab.processes["n1"].wait(60) == 0


def test_a_hung_log_stops_neither_health_commands_nor_a_reload(lab: Lab) -> None:
    lab.configure(auditLog=f"{lab.files.folder}/log")
    lab.start()
    lab.files.hangs = True
    lab.apply(document("VirtualService", "audited", {"hosts": ["a.test"], "http": [{"directResponse": {"status": 200}}]}))
    eventually(lambda: lab.files.unanswered, "the log waits")
    lab.check_by("other", 9003, "true")
    lab.command("node", "reload")
    assert lab.is_ready("n1")


def test_a_hung_certificate_stays_in_use(lab: Lab) -> None:
    certificate, key = lab.make_certificate("shop", "/CN=shop.test")
    shutil.move(certificate, f"{certificate}.first")
    os.symlink(f"{certificate}.first", certificate)
    lab.start()
    server = {"port": {"number": TLS_PORT, "name": "https", "protocol": "HTTPS"}, "hosts": ["shop.test"],
              "tls": {"mode": "SIMPLE", "serverCertificate": certificate, "privateKey": key}}
    lab.apply(document("Gateway", "shop", {"selector": {"istio": "ingressgateway"}, "servers": [server]}))
    eventually(lab.shakes_hands, "the gateway has its certificate")
    lab.files.hangs = True
    os.symlink(f"{lab.files.folder}/log", f"{certificate}.next")
    os.rename(f"{certificate}.next", certificate)
    eventually(lambda: lab.files.unanswered, "the node looks at the certificate")
    lab.apply(document("VirtualService", "shop", {"hosts": ["shop.test"], "gateways": ["shop"], "http": [{"directResponse": {"status": 200}}]}))
    assert lab.shakes_hands() and lab.is_ready("n1") and "shop" in lab.metrics()
