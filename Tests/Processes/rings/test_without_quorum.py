"""What nodes do by themselves: carry traffic without a quorum, refuse a doubtful backup, and repair their files.

An outage under traffic lasts until certificates of 30 s have ended, or for --minutes.
"""

from __future__ import annotations

import calendar
import concurrent.futures
import contextlib
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import namespaces
import needs
import pytest
from machines import Machines
from mesh import Mesh, eventually
from objects import document
from steady_load import APPLICATION, ROUTES, answers, no_request_fails

pytestmark = [pytest.mark.clock, pytest.mark.long]
NODES: tuple[str, ...] = ("n1", "n2", "n3", "n4")
# These two join by tokens, so their cluster files admit nobody.
WORKER: str = "w5"
JOINED: str = "j6"


class Lab(Mesh):
    """Every control node has a gateway. n1 to n3 vote."""

    def __init__(self, program: str, nodes: int, lifetime: int = 86400) -> None:
        super().__init__(program, nodes=nodes, gateways=NODES, start_options=("--threads", "1"))
        self.root: pathlib.Path = pathlib.Path(self.directory)
        self.configure(certificates={"workloadSeconds": lifetime, "nodeSeconds": lifetime}, accessLog="off")
        self.write_config("routes.yaml", ROUTES)
        self.machines: Machines = Machines(self)

    def command_line(self, node: str, *arguments: str) -> list[str]:
        file = f"{self.folder(node)}/cluster.json"
        return [self.program, *arguments, "--config", file, "--node", node]

    def prefix(self, node: str) -> list[str]:
        return self.machines.with_faulty_disk(node)

    def join(self, node: str, *terms: str) -> None:
        self.folder(node).mkdir()
        self.addresses[node] = self.addresses["n1"] + node[1:]
        self.start_node(node, "--address", self.addresses[node], "--token", self.json("token", "create", *terms)["token"])
        eventually(lambda: self.is_ready(node), f"{node} is ready", 120)

    def folder(self, node: str) -> pathlib.Path:
        return self.root if node in NODES else self.root / node

    def data(self, node: str) -> pathlib.Path:
        return self.folder(node) / ".mesh" / node

    def serve(self, node: str) -> None:
        run = self.command_line(node, "run", "--service", "front", "--port", "9001")
        self.spawn("front", [*run, "--", sys.executable, APPLICATION, self.addresses[node], "9001"])

    def await_calls(self, *gateways: str) -> None:
        eventually(lambda: all(answers(self.addresses[node]) for node in gateways), f"{gateways} carry calls", 120)

    def leaves(self, node: str) -> list[dict]:
        return [one for one in self.json("cert", "list", node=node, check=False) if one["kind"] != "ca"]

    def last_end(self, *nodes: str) -> int:
        return max(calendar.timegm(time.strptime(one["notAfter"], "%Y-%m-%dT%H:%M:%SZ")) for node in nodes for one in self.leaves(node))

    def holder(self) -> str | None:
        return next(role.get("holder") for role in self.json("roles", node="n4") if role["role"] == "certificate-authority")

    def await_deadline(self, node: str) -> None:
        eventually(lambda: "other hosts stop at 2" in str(self.json("status", node=node, check=False)["notes"]), "status says when", 120)


def await_clock(moment: float) -> None:
    eventually(lambda: time.time() > moment, "the certificates have ended", moment - time.time() + 60)


@contextlib.contextmanager
def voters_off(lab: Lab) -> Iterator[None]:
    lab.kill("n1", "n2")
    yield
    # The remaining hosts reboot, and stay off for longer than their certificates last.
    lab.stop("front", seconds=120)
    end = lab.last_end("n3", "n4")
    lab.kill("n3", "n4")
    await_clock(end)
    for node in ("n3", "n4"):
        lab.restart(node)
    lab.serve("n3")
    lab.await_calls("n3", "n4")
    for node in ("n1", "n2"):
        lab.start_node(node)


@contextlib.contextmanager
def disks_stalled(lab: Lab) -> Iterator[None]:
    lab.machines.set_disk("stall", "n1", "n3")
    lab.apply(document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}), node="n2", options=("--timeout", "1s"), check=False)
    yield
    lab.machines.set_disk(None, "n1", "n3")


@contextlib.contextmanager
def holder_out_of_reach(lab: Lab) -> Iterator[None]:
    lab.command("roles", "transfer", "certificate-authority", "n1")
    pair = f"{{ {lab.addresses['n1']} . {lab.addresses['n4']}, {lab.addresses['n4']} . {lab.addresses['n1']} }}"
    subprocess.run(["nft", f"table ip cut {{ chain in {{ type filter hook input priority 0; ip saddr . ip daddr {pair} drop; }}; }}"], check=True)
    yield
    subprocess.run(["nft", "delete table ip cut"], check=True)


def outlive(program: str, outage: Callable, minutes: float) -> None:
    def has_holder_signed() -> bool:
        holder = lab.holder()
        return all(f"{holder} " in one["issuer"] for one in lab.leaves("n4"))

    with namespaces.own_network(), Lab(program, 4, lifetime=30) as lab:
        lab.start()
        lab.serve("n3")
        lab.await_calls("n4")
        with outage(lab), no_request_fails(lab.addresses["n4"]) as load:
            await_clock(max(lab.last_end("n3", "n4") + 3, time.time() + 60 * minutes))
            load.advance(40)
            assert lab.is_ready("n3") and lab.is_ready("n4")
        eventually(has_holder_signed, "the holder of the role signs again", 120)


OUTAGES: tuple[Callable, ...] = (voters_off, disks_stalled, holder_out_of_reach)


@pytest.fixture(scope="module")
def outages(mesh_node, request):
    """They mostly wait, so they run at once."""
    needs.skip_if(namespaces.bridge_obstacle())
    needs.programs("nft")
    wanted = [item.callspec.params["outage"] for item in request.session.items if "outage" in item.fixturenames]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        yield {outage: pool.submit(outlive, mesh_node, outage, request.config.option.minutes or 0) for outage in wanted}


@pytest.mark.parametrize("outage", OUTAGES)
def test_no_call_fails_although_the_certificates_end(outages, outage):
    outages[outage].result()


def test_an_operators_ca_has_no_stand_in_but_local_calls_go_on(mesh_node):
    needs.programs("openssl")
    with Lab(mesh_node, 3) as lab:
        lab.start()
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/O=operator", "-addext", "keyUsage=critical,keyCertSign",
                        "-keyout", "ca-key.pem", "-out", "ca-cert.pem"], cwd=lab.root, check=True, capture_output=True)
        shutil.copy(lab.root / "ca-cert.pem", lab.root / "root-cert.pem")
        lab.command("cert", "ca", "use", lab.directory)
        eventually(lambda: all("operator" in one["issuer"] for one in lab.leaves("n3")), "the operator's CA has signed", 120)
        lab.kill("n1", "n2")
        lab.await_deadline("n3")
        lab.serve("n3")
        lab.await_calls("n3")
        assert all("operator" in one["issuer"] for one in lab.leaves("n3"))


def test_a_backup_is_current_or_leaves_the_old_file(mesh_node):
    def refusal(*options: str) -> str:
        done = lab.attempt("cluster", "backup", str(file), *options, node="n3")
        assert done.returncode != 0 and file.read_bytes() == good, done
        return done.stderr

    with Lab(mesh_node, 3) as lab:
        lab.start()
        lab.apply(document("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}), options=())
        file = lab.root / "nightly"
        revision = lab.json("cluster", "backup", str(file), node="n3")["revision"]
        good = file.read_bytes()
        assert b"PeerAuthentication" in good
        assert subprocess.run(["prlimit", "--fsize=100", *lab.command_line("n3", "cluster", "backup", str(file))], capture_output=True).returncode == 1
        assert file.read_bytes() == good and not list(lab.root.glob("nightly.*"))
        lab.kill("n1", "n2")
        assert "backup --local" in refusal()
        assert lab.json("cluster", "backup", "--local", "other", node="n3")["revision"] == revision
        lab.kill("n3")
        shutil.rmtree(lab.data("n3"))
        lab.start_node("n3")
        eventually(lambda: lab.attempt("members", node="n3").returncode == 0, "n3 runs", 120)
        assert "never had" in refusal() and "never had" in refusal("--local")


@pytest.fixture(scope="module")
def with_worker(mesh_node):
    with Lab(mesh_node, 3) as lab:
        lab.start()
        lab.join(WORKER, "--worker", "--allow", "default")
        lab.join(JOINED)
        lab.serve(WORKER)
        lab.await_calls("n3")
        yield lab


@pytest.mark.parametrize("node", ["n3", JOINED, WORKER])
@pytest.mark.parametrize("files, content", [("local.db", b"rot" * 2000), ("pki/node-key.pem pki/workload*-key.pem pki/ca-cert.pem", b"")], ids=["db", "keys"])
def test_a_node_repairs_what_it_can_get_again(with_worker, node, files, content):
    lab = with_worker
    lab.stop(node, seconds=120)
    paths = [path for pattern in files.split() for path in lab.data(node).glob(pattern)]
    for path in paths:
        path.write_bytes(content)
    lab.restart(node)
    lab.await_calls("n3")
    eventually(lambda: lab.attempt("cluster", "backup", "/dev/null", node=node).returncode == 0, "it has the cluster's state", 120)
    eventually(lambda: all(f"{path.name}.damaged" in lab.log(node, 1000) for path in paths), "the log names what was set aside")


def test_a_worker_node_says_when_its_traffic_stops(with_worker):
    with_worker.kill("n1", "n2", JOINED)
    with_worker.await_deadline(WORKER)
