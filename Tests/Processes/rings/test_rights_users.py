"""Users of a host with a grant, with the right to read, and with neither. The node has a user of its own."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import urllib.parse

import needs
import pytest
from mesh import Mesh, eventually

pytestmark = pytest.mark.step
NODE, WEB, OTHER, VIEWER, WORKER = range(61000, 61005)
VIEWERS = "nogroup"
PYTHON = "/usr/bin/python3"
FORWARD = 9306
SECRET = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": "swordfish"}}
WORKLOAD_API = "/SpiffeWorkloadAPI/FetchJWTSVID"
XDS = "/envoy.service.discovery.v3.AggregatedDiscoveryService/Unknown"


def as_user(user):
    groups = f"--groups={VIEWERS}" if user == VIEWER else "--clear-groups"
    return ["setpriv", f"--reuid={user}", f"--regid={user}", groups]


class Host(Mesh):
    def __init__(self, program):
        super().__init__(program, nodes=1, gateways=(), reloads=True, viewerGroup=VIEWERS)
        self.prefixes = {"n1": as_user(NODE)}
        # The build's folder may be closed to other users.
        self.program = shutil.copy(program, self.directory)
        os.mkdir(f"{self.directory}/.mesh")
        for path in (self.directory, f"{self.directory}/.mesh", f"{self.directory}/seed", self.cluster_file):
            os.chown(path, NODE, NODE)
            os.chmod(path, 0o755)

    def ask(self, user, *arguments, **options):
        """The exit code and all that the command says."""
        command = [*as_user(user), self.program, *arguments]
        done = subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=60, **options)
        return done.returncode, done.stdout + done.stderr

    def launch(self, user, service, *options):
        self.spawn(service, [*as_user(user), self.program, "run", "--service", service, *options])
        eventually(lambda: ": healthy" in self.said(service), f"{service} is healthy")
        return int(re.search(r"outbound proxy http://.*:(\d+)", self.said(service))[1])

    def said(self, name):
        return pathlib.Path(f"{self.directory}/{name}.log").read_text()

    def curl(self, user, *arguments):
        done = subprocess.run([*as_user(user), "curl", "-si", "-m", "10", *arguments], capture_output=True, text=True, errors="replace")
        return done.stdout

    def call(self, user, port):
        return self.curl(user, "-x", f"http://{self.address}:{port}", "http://web:9080/")

    def denied(self, user):
        lines = [json.loads(line) for line in pathlib.Path(f"{self.directory}/.mesh/n1/mesh-audit.log").read_text().splitlines()]
        return " ".join(line["action"] for line in lines if "missing_right" in line and line.get("uid") == user)


@contextlib.contextmanager
def acting_as(user):
    """A socket belongs to the user who has made it."""
    os.seteuid(user)
    try:
        yield
    finally:
        os.seteuid(0)


@pytest.fixture(scope="module")
def host(mesh_node, own_network):
    needs.skip_if(own_network or (os.geteuid() != 0 and "only root can act as other users"))
    needs.programs("curl", "setpriv")
    with Host(mesh_node) as host:
        assert host.ask(NODE, "cluster", "init")[0] == 0
        host.restart("n1")
        yield host


def test_a_refusal_has_the_command_that_grants(host):
    web = ["--service-account", "web", "--port", "9080", "--address", "127.0.0.1", "--forward", f"{FORWARD}=web:9080"]
    code, said = host.ask(WEB, "run", "--service", "web", *web)
    assert code == 1 and "needs a grant in workloadUsers" in said, said
    code, said = host.ask(0, *said.split("sudo mesh-node ")[1].split())
    assert code == 0 and "is process" in said, said
    host.web = host.launch(WEB, "web", *web, "--", PYTHON, "-m", "http.server", "9080", "--bind", "127.0.0.1", "--directory", "seed")
    assert " 200 " in host.call(WEB, host.web)
    eventually(lambda: "register default/web-v1" in host.denied(WEB), "the refusal is audited")


def test_a_grant_allows_nothing_else(host):
    host.launch(0, "job")
    with socket.create_server(("127.0.0.1", 9432)):
        acts = {
            "the permission to administer": [("token", "create"), ("cluster", "backup", "/dev/null"), ("delete", "secret", "db"), ("node", "reload")],
            "the permission to read": [("members",), ("get", "secrets"), ("dashboard",)],
            "the user who has registered it": [("workload", "withdraw", "job-v1")],
            "the account default": [("run", "--service", "web", "--version", "v2", "--service-account", "default")],
            "a command that the node runs": [("run", "--service", "web", "--version", "v2", "--port", "9433", "--health-exec", "true")],
            "port 9432": [("run", "--service", "web", "--version", "v2", "--service-account", "web", "--port", "9432", "--address", "127.0.0.1")],
        }
        for right, commands in acts.items():
            for command in commands:
                code, said = host.ask(WEB, *command)
                assert code == 1 and right in said, (command, said)
    eventually(lambda: all(act in host.denied(WEB) for act in ("/v1/token/create", "/v1/backup", "withdraw")), "the refusals are audited")
    eventually(lambda: "a command that the node runs" in host.denied(WEB), "the refused health command is audited")


@pytest.mark.parametrize("bound", ["127.0.0.1", "0.0.0.0"])
def test_a_grant_does_not_reach_the_udp_port_of_another_user(host, bound):
    with acting_as(OTHER):
        others = socket.socket(type=socket.SOCK_DGRAM)
    with others:
        others.bind((bound, 9434))
        web = ["--service", "web", "--version", "v2", "--service-account", "web", "--port", "9434", "--address", "127.0.0.1"]
        code, said = host.ask(WEB, "run", *web, "--", "true")
    assert code == 1 and "port 9434" in said, said


def test_a_viewer_reads_all_but_secrets_and_changes_nothing(host):
    assert host.ask(0, "apply", "--wait", "-f", "-", input=json.dumps(SECRET))[0] == 0
    explain = ("explain", "--from", "web", "GET", "http://web:9080/")
    for command in [("members",), ("status",), ("top",), explain, ("get", "secret", "db", "-o", "yaml"), ("cluster", "export"), ("history",)]:
        code, said = host.ask(VIEWER, *command)
        assert code == 0 and "swordfish" not in said and "c3dvcmRmaXNo" not in said, (command, said)
    code, said = host.ask(VIEWER, "apply", "-f", "-", input=json.dumps(SECRET))
    assert code == 1 and "the permission to administer" in said, said

    access = json.loads(host.ask(VIEWER, "dashboard", "-o", "json")[1])

    def page(path, body=None, headers=None):
        with contextlib.closing(http.client.HTTPConnection(access["address"], access["port"])) as connection:
            connection.request("GET" if body is None else "POST", f"/api/{path}", body and json.dumps(body), headers or {})
            response = connection.getresponse()
            return response, json.load(response)

    response, opened = page("session", access["url"].split("#code=")[1])
    session = {"cookie": response.getheader("set-cookie").split(";")[0], "x-mesh-session": opened["key"]}
    assert page("now", headers=session)[1]["isReadOnly"]
    shown = json.dumps([page(path, headers=session)[1] for path in ("object?id=Secret%20default/db", "change?revision=1", "change?revision=2")])
    assert "password" in shown and "swordfish" not in shown and "c3dvcmRmaXNo" not in shown, shown
    for path, body in (("rollback", {"to": 1, "revision": 2}), ("weights", {"service": "default/web"})):
        assert page(path, body, session)[0].status == 403


def test_other_users_do_not_call_as_a_workload(host):
    # Its child gives up root, as the workers of nginx do, and asks the node's sockets whenever it gets a line.
    os.mkfifo(asks := f"{host.directory}/asks")
    os.chmod(asks, 0o644)
    grpc = "curl -si --http2-prior-knowledge -X POST -H 'workload.spiffe.io: true' -H 'content-type: application/grpc' --unix-socket"
    script = f"while read -r _ <asks; do {grpc} .mesh/n1.sock localhost{WORKLOAD_API}; {grpc} .mesh/n1.xds.sock localhost{XDS}; done"
    host.launch(0, "dropper", "--", *as_user(WORKER), "sh", "-c", script)
    shared = host.launch(0, "shared", "--allow-user", str(OTHER))
    anybody = host.launch(0, "anybody", "--any-user")

    def child_asks():
        before = host.said("dropper")
        pathlib.Path(asks).write_text("\n")
        eventually(lambda: host.said("dropper").count("grpc-status") == before.count("grpc-status") + 2, "both sockets respond")
        return urllib.parse.unquote(host.said("dropper")[len(before):])

    assert "grpc-status: 7" not in child_asks()
    for user, port, status in [(WEB, host.web, 200), (0, host.web, 200), (OTHER, host.web, 403), (NODE, host.web, 403),
                               (OTHER, shared, 200), (WEB, shared, 403), (WEB, anybody, 200)]:
        assert f" {status} " in host.call(user, port), (user, port)
    assert f"--allow-user {OTHER}" in host.call(OTHER, host.web)
    forwarded = f"http://{host.address}:{FORWARD}/"
    assert " 200 " in host.curl(WEB, forwarded) and host.curl(OTHER, forwarded) == ""
    # Java connects to an IPv4 address by an IPv6 socket.
    assert " 200 " in host.curl(WEB, "-x", f"http://[::ffff:{host.address}]:{host.web}", "http://web:9080/")
    eventually(lambda: "call as default/web-v1" in host.denied(OTHER), "the refusal is audited")


def listen_as(host: Host, user: int, name: str, port: int) -> None:
    """The server logs each request that reaches it."""
    host.spawn(name, [*as_user(user), PYTHON, "-u", "-m", "http.server", str(port), "--bind", "127.0.0.1", "--directory", "seed"])
    eventually(lambda: "Serving HTTP" in host.said(name), f"{name} listens")


def status_of(host: Host, service: str, port: int) -> str:
    return host.curl(WEB, "-x", f"http://{host.address}:{host.web}", f"http://{service}:{port}/").split()[1]


def has_stranger(host: Host) -> bool:
    return any(problem["code"] == "stranger_on_port" for problem in host.json("top", check=False)["problems"])


def test_a_stranger_gets_nothing_while_a_program_starts_that_then_changes_its_user(host: Host) -> None:
    os.mkfifo(gate := f"{host.directory}/gate")
    server = " ".join([*as_user(WORKER), PYTHON, "-m http.server 9440 --bind 127.0.0.1 --directory seed"])
    options = ["--port", "9440", "--address", "127.0.0.1", "--health-path", "/"]
    host.spawn("late", [host.program, "run", "--service", "late", *options, "--", "sh", "-c", f"read -r _ <gate; exec {server}"])
    outbound = eventually(lambda: re.search(r"outbound proxy http://.*:(\d+)", host.said("late")), "late is registered")[1]
    listen_as(host, OTHER, "squatter", 9440)
    eventually(lambda: ": unhealthy" in host.said("late") and has_stranger(host), "top names the stranger")
    assert status_of(host, "late", 9440) == "503" and "GET" not in host.said("squatter")
    host.stop("squatter")
    pathlib.Path(gate).write_text("\n")
    eventually(lambda: status_of(host, "late", 9440) == "200" and not has_stranger(host), "the program gets calls")
    assert " 200 " in host.call(WORKER, outbound) and " 403 " in host.call(OTHER, outbound)
    host.stop("late")


def test_without_a_command_the_first_owner_counts_also_after_a_reload(host: Host) -> None:
    listen_as(host, WORKER, "first", 9441)
    # No second health check comes in time, so only the check of each connection can stop the stranger.
    outbound = host.launch(0, "bare", "--port", "9441", "--address", "127.0.0.1", "--health-period", "1h")
    assert " 200 " in host.call(WORKER, outbound) and status_of(host, "bare", 9441) == "200"
    host.stop("first")
    listen_as(host, OTHER, "second", 9441)
    assert status_of(host, "bare", 9441) == "503"
    host.command("node", "reload")
    eventually(lambda: has_stranger(host), "top names the stranger")
    assert status_of(host, "bare", 9441) == "503" and "GET" not in host.said("second")
    assert " 200 " in host.call(WORKER, outbound) and " 403 " in host.call(OTHER, outbound)
    host.stop("second")
    host.stop("bare")


def test_a_private_network_under_a_grant_gives_its_sockets_to_the_node_alone(host):
    needs.skip_if(subprocess.run([*as_user(WORKER), "unshare", "-Un", "true"]).returncode != 0 and "this machine has no namespaces for users")
    assert host.ask(0, "workload", "grant-user", str(WORKER), "--service", "closed", "--capture")[0] == 0
    code, said = host.ask(WORKER, "exec", "--", "curl", "-si", "-m", "50", "http://web:9080/")
    assert code == 0 and " 200 " in said, said
    host.spawn("closed", [*as_user(WORKER), host.program, "run", "--service", "closed", "--capture", "private", "--", "sleep", "600"])
    eventually(lambda: ": healthy" in host.said("closed"), "closed is healthy")
    name = re.search(rf"@(mesh-network-{host.processes['closed'].pid}-\w+)", pathlib.Path("/proc/net/unix").read_text())[1]
    with acting_as(OTHER), socket.socket(socket.AF_UNIX) as stranger:
        stranger.settimeout(60)
        stranger.connect(f"\0{name}")
        assert stranger.recv(1) == b""


def test_a_reload_keeps_the_check_and_applies_the_grants(host):
    host.command("node", "reload")
    assert " 200 " in host.call(WEB, host.web) and " 403 " in host.call(OTHER, host.web)
    assert "withdrawn" in host.ask(WEB, "workload", "withdraw", "web-v1")[1]
    host.configure(workloadUsers=[])
    host.command("node", "reload")
    eventually(lambda: "needs a grant" in host.said("web"), "run is refused")
    assert host.processes["web"].poll() is None and "web-v1" not in host.command("workload", "list")
