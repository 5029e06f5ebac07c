"""The demo as a new user meets it: in a terminal of 80 by 24, with its port taken, with edited files, and on nodes that run already."""

import contextlib
import fcntl
import http.client
import json
import os
import pty
import re
import signal
import socket
import struct
import subprocess
import termios
import threading
import urllib.parse

import needs
import pytest
from mesh import Mesh, eventually

COLUMNS, ROWS, PORT = 80, 24, 8181
SECONDS = 120
GATEWAY = """
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: mine}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ["*"]}]
"""


class Terminal:
    """A program in the foreground of a pseudo-terminal."""

    def __init__(self, command, folder):
        self.master, self.slave = pty.openpty()
        fcntl.ioctl(self.slave, termios.TIOCSWINSZ, struct.pack("HHHH", ROWS, COLUMNS, 0, 0))
        self.output = b""
        self.process = subprocess.Popen(["setsid", "--ctty", *command], cwd=folder, stdin=self.slave, stdout=self.slave, stderr=self.slave)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        with contextlib.suppress(OSError):
            while more := os.read(self.master, 65536):
                self.output += more

    def screens(self):
        frames = re.findall(r"\x1b\[H(.*?)\x1b\[J", self.output.decode(errors="replace"), re.S)
        return [re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]|\r", "", frame) for frame in frames]

    def shows(self, pattern):
        def search():
            assert self.process.poll() is None, self.output[-2000:]
            return re.search(pattern, "".join(self.screens()[-1:]), re.M)

        return eventually(search, f"the screen shows {pattern}", SECONDS)

    def press(self, key):
        os.write(self.master, key.encode())

    def logs(self):
        return "".join(self.screens()[-1:]) or self.output.decode(errors="replace")

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind:
            print(self.logs())
        self.process.send_signal(signal.SIGINT)
        self.process.wait(SECONDS)
        os.close(self.slave)
        os.close(self.master)


def get(address, port, path):
    with contextlib.closing(http.client.HTTPConnection(address, port, timeout=SECONDS)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.getheader("location")


@pytest.fixture(scope="module")
def folder(tmp_path_factory, own_network):
    needs.skip_if(own_network)
    return tmp_path_factory.mktemp("demo")


@pytest.fixture(scope="module")
def run(mesh_node, folder):
    return lambda *words: subprocess.run([mesh_node, *words], cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=SECONDS)


@pytest.fixture(scope="module")
def demo(mesh_node, folder, run):
    with socket.create_server(("127.0.0.1", 8080)):
        refused = run("demo")
        assert refused.returncode == 1 and "--port" in refused.stdout, refused.stdout
        with Terminal([mesh_node, "demo", "--port", str(PORT), "--restart-after", "1h"], folder) as terminal:
            terminal.shows(r"^Pages +[1-9]\d* pages")
            yield terminal


def nodes_on(screen):
    return {name: pid for name, pid in re.findall(r"^(n\d) +(\d+) +alive", screen, re.M)}


@pytest.mark.step
def test_the_screen_has_the_url_the_process_ids_and_the_next_commands(demo, folder):
    screen = demo.screens()[-1]
    assert f"http://127.0.0.1:{PORT}/productpage" in screen and "mesh-node members" in screen and "reviews-90-10.yaml" in screen
    assert nodes_on(screen) == {name: (folder / f".mesh/{name}/node.lock").read_text().strip() for name in ("n1", "n2", "n3")}
    status, location = get("127.0.0.1", PORT, "/")
    assert status == 302 and location.endswith(f":{PORT}/productpage")


@pytest.mark.step
@pytest.mark.parametrize("options", [["--fresh"], ["--tour", "--config", "cluster.json"], []], ids=" ".join)
def test_nothing_deletes_the_data_of_a_node_that_runs(demo, folder, run, options):
    done = run("demo", *options)
    assert done.returncode == 1 and "n1 is running" in done.stdout, done.stdout
    assert all((folder / f".mesh/{name}/raft.db").exists() for name in ("n1", "n2", "n3"))


@pytest.mark.step
def test_members_fits_the_terminal(demo, mesh_node, folder):
    with Terminal([mesh_node, "members"], folder) as members:
        eventually(lambda: re.search(rb"n3.*\n", members.output), "the table is printed", SECONDS)
        lines = re.sub(r"\x1b\[[0-9;]*m", "", members.logs()).splitlines()
        assert "ROLES" in lines[0] and max(map(len, lines)) <= COLUMNS, lines


@pytest.mark.step
def test_the_port_stays_when_the_files_are_applied(demo, run):
    assert run("apply", "-f", "bookinfo").returncode == 0
    eventually(lambda: f'"number":{PORT}' in "".join(run("get", "gateway", "-o", "json").stdout.split()), "the port is set again", SECONDS)


@pytest.mark.step
def test_the_screen_follows_a_reload(demo, folder, run):
    before = demo.shows(r"^n3 +(\d+)")[1]
    assert run("node", "reload", "--node", "n3").returncode == 0
    demo.shows(rf"^n3 +(?!{before} )\d+ +alive")


@pytest.mark.step
def test_the_address_and_the_dashboard_outlive_their_node(demo, mesh_node, folder, run):
    url = urllib.parse.urlsplit(json.loads(run("dashboard", "-o", "json").stdout)["url"])

    def ask(*request, **options):
        with contextlib.closing(http.client.HTTPConnection(url.hostname, url.port, timeout=SECONDS)) as connection:
            connection.request(*request, **options)
            response = connection.getresponse()
            return response, json.load(response)

    response, body = ask("POST", "/api/session", json.dumps(url.fragment.rpartition("=")[2]), {"content-type": "application/json"})
    session = {"cookie": response.getheader("set-cookie").partition(";")[0], "x-mesh-session": body["key"]}
    os.kill(int((folder / ".mesh/n1/node.lock").read_text()), signal.SIGKILL)
    demo.shows(r"^n1 +- +dead")
    assert get("127.0.0.1", PORT, "/productpage")[0] == 200
    assert ask("GET", "/api/now", headers=session)[0].status == 200
    subprocess.run(["setsid", "-f", mesh_node, "start", "--node", "n1"], cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)
    demo.shows(r"^n1 +\d+ +alive")


@pytest.mark.step
def test_a_key_kills_the_leader_and_the_screen_shows_the_failover(demo, run):
    leader = demo.shows(r"^(n\d) +\d+ +alive +leader")[1]
    earlier = len(demo.screens())
    demo.press("k")
    demo.shows(rf"^{leader} +- +dead")
    # Later events push this one off the screen.
    moved = re.compile(rf"^the role configuration moved from {leader} to n\d", re.M)
    eventually(lambda: any(map(moved.search, demo.screens()[earlier:])), "the screen shows the role's move", SECONDS)
    demo.shows(rf"^ +[1-9]\d* pages, \d+ failed.* since {leader} ended")
    assert re.search(rf"^{leader} .* dead", run("members").stdout, re.M)
    for screen in demo.screens():
        assert len(screen.splitlines()) < ROWS and max(map(len, screen.splitlines())) <= COLUMNS, screen
        assert "/productpage" in screen and "mesh-node members" in screen and "a larger window" not in screen, screen


@pytest.mark.step
def test_the_end_restores_the_terminal_and_the_next_start_tells_of_an_edit(demo, mesh_node, folder, run):
    demo.press("q")
    assert demo.process.wait(SECONDS) == 0
    assert termios.tcgetattr(demo.slave)[3] & termios.ECHO
    assert all(run("status", "--node", name).returncode == 1 for name in ("n1", "n2", "n3"))
    (folder / "bookinfo/mine.yaml").write_text("bad: [")
    assert "mine.yaml:" in run("demo", "--fresh", "--port", str(PORT)).stdout and (folder / ".mesh/n1/raft.db").exists()
    (folder / "bookinfo/mine.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: mine}}")
    with Terminal([mesh_node, "demo", "--port", str(PORT + 1)], folder) as again:
        again.shows(r"bookinfo differs from the configuration in force")
        assert get("127.0.0.2", PORT + 1, "/productpage")[0] == 200
    for file in folder.glob("bookinfo/*.yaml"):
        file.write_text(file.read_text().replace("8080", str(PORT)))
    with Terminal([mesh_node, "demo"], folder) as plain:
        eventually(lambda: f"from port {PORT + 1} back to {PORT}" in "".join(plain.screens()), "the demo tells of the move", SECONDS)


def test_bookinfo_runs_on_nodes_that_run_already_and_shares_no_port(mesh_node):
    with Mesh(mesh_node) as mesh:
        command = [mesh_node, "demo", "--bookinfo"]

        def refusal(*options):
            done = subprocess.run([*command, *options], cwd=mesh.directory, capture_output=True, text=True, timeout=SECONDS)
            assert done.returncode == 1, done
            return done.stderr

        assert "no node of cluster.json runs" in refusal()
        mesh.write_config("gateway.yaml", GATEWAY)
        mesh.start()
        eventually(lambda: mesh.json("get", "gateway")["items"], "the seed is applied", SECONDS)
        assert "the Gateway default/mine has port 8080" in refusal()
        with socket.create_server((mesh.addresses["n1"], 8282)):
            assert "node n1 cannot open" in refusal("--port", "8282", "--node", "n2")
            assert mesh.is_ready("n1") and [item["metadata"]["name"] for item in mesh.json("get", "all")["items"]] == ["mine"]
            mesh.apply(GATEWAY.replace("8080", "8282"), options=())
            eventually(lambda: "On node n1, a listener could not be opened" in mesh.command("top", node="n2"), "top tells of the port", SECONDS)
            mesh.apply(GATEWAY)
        mesh.apply("{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: ratings}, spec: {hosts: [mine.test], "
                   "http: [{directResponse: {status: 204}}]}}")
        with Terminal(["env", "MESH_NODE=n2", *command, "--port", "8383"], mesh.directory) as demo:
            demo.shows("^the page is served")
            assert {workload["node"] for workload in mesh.json("workload", "list") if workload["namespace"] == "default"} == {"n2"}
            assert "with port 8383" in refusal("--port", "8484", "--node", "n1")
            demo.press("q")
            clean_up = eventually(lambda: re.search(r"mesh-node (delete .*)\n", demo.output.decode(errors="replace")), "the demo says how to clean up", SECONDS)
            deleted = mesh.command(*clean_up[1].split(), "--dry-run")
            assert "bookinfo-gateway" in deleted and "virtualservice/ratings" not in deleted, deleted
        with socket.create_server((mesh.addresses["n1"], 9080)), Terminal([*command, "--port", "8484"], mesh.directory) as demo:
            demo.shows(r"^Pages +[1-9]\d* pages, 0 failed")
            assert sum(workload["health"] == "healthy" and workload["namespace"] == "default" for workload in mesh.json("workload", "list")) == 12
            assert "Bookinfo runs on node" in refusal()
            mesh.kill("n2")
            demo.shows(r"^n2 .* dead")
        assert demo.process.returncode == 0 and mesh.processes["n1"].poll() is None


def test_the_roles_of_a_node_that_holds_them_all_fit_the_terminal(mesh_node):
    roles = ("configuration", "certificate-authority", "discovery")
    with Mesh(mesh_node, nodes=1) as mesh:
        mesh.start()
        with Terminal([mesh_node, "demo", "--bookinfo", "--port", "8585"], mesh.directory) as demo:
            screen = demo.shows(r"[,\s]+".join(roles)).string
            with Terminal([mesh_node, "members"], mesh.directory) as members:
                eventually(lambda: re.search(rb"discovery.*\n", members.output), "the table is printed", SECONDS)
                table = re.sub(r"\x1b\[[0-9;]*m", "", members.logs())
        for text in screen, table:
            assert all(role in text for role in roles) and max(map(len, text.splitlines())) <= COLUMNS, text
