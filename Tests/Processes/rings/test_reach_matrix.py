"""Who reaches what on a host with Docker 28 and ufw: without the mesh, after `adopt`, under default deny, and after `detach`."""

import concurrent.futures
import re

import needs
import pytest
from capture_lab import obstacle, shell
from compose_hosts import ComposeHosts
from mesh import eventually
from objects import document
from paths import APPS, ROOT
from shop import SITE

pytestmark = [pytest.mark.step, pytest.mark.long]
CELL = "python3 /opt/matrix/cell.py"
SECOND = f"{SITE.rpartition('.')[0]}.99"
# The listeners of each service. Those without any have a socket unit.
SERVICES = {"nginx": "0.0.0.0:80 127.0.0.1:7001 0.0.0.0:7002 0.0.0.0:50051", "trusting": "0.0.0.0:7003", "woken": "",
            "inner": "", "neighbour": f"{SECOND}:7006"}
SOCKETS = {"woken": "7004", "inner": "127.0.0.1:7005"}
TARGETS = {"public": ("nginx", 80), "loopback": ("nginx", 7001), "firewalled": ("nginx", 7002), "trust": ("trusting", 7003),
           "socket": ("woken", 7004), "loopback-socket": ("inner", 7005), "twin": ("twin", 7006), "undeclared": ("nginx", 50051)}


@pytest.fixture(scope="module")
def site(mesh_node):
    needs.skip_if(obstacle())
    with ComposeHosts(mesh_node, needs.docker(28, ("ufw",))) as site:
        site.open()
        for host in site.hosts:
            for file in (APPS / "reach-matrix").glob("*.*"):
                host.copy(file, f"/opt/matrix/{file.name}")
        host = site.front
        for name, places in {**SERVICES, "twin": f"{host.address}:7006"}.items():
            host.write(f"/etc/systemd/system/{name}.service", f"[Service]\nExecStart={CELL} serve {places}\n")
        for name, place in SOCKETS.items():
            host.write(f"/etc/systemd/system/{name}.socket", f"[Socket]\nListenStream={place}\n")
        host.run(f"""ip address add {SECOND}/24 dev eth0; systemctl daemon-reload; systemctl start nginx trusting twin neighbour woken.socket inner.socket
            ufw logging off; ufw allow mesh-node; ufw allow 80,7003,7004,7006/tcp; ufw --force enable
            docker run -d --name plain --stop-signal KILL -v /usr:/usr:ro -v /opt/matrix:/opt/matrix:ro base sleep infinity
            cd /opt/matrix; docker compose --progress quiet up -d""")
        yield site


def open_cells(site):
    """Each target is tried by its address and by its name in the mesh."""
    host = site.front
    targets = [f"{name}={place}:{port}" for name, (service, port) in TARGETS.items() for place in (host.address, f"{service}.default")]
    targets += [f"internal={place}:7000" for place in (host.address_of("matrix-db-1", "matrix_back"), "db.matrix", "db")]
    call = f"call {' '.join(targets)} neighbour={SECOND}:7006"
    callers = {
        "stranger": lambda: shell(f"python3 {APPS}/reach-matrix/cell.py {call}").stdout,
        "workload": lambda: site.back.run(f"mesh-node exec --service-account other -- {CELL} {call}").stdout,
        **{name: lambda container=container: host.text(f"docker exec {container} {CELL} {call}")
           for name, container in (("plain", "plain"), ("front", "matrix-front-1"), ("back", "matrix-back-1"))},
    }
    with concurrent.futures.ThreadPoolExecutor(len(callers)) as pool:
        return {(caller, target) for caller, text in zip(callers, pool.map(lambda run: run(), callers.values())) for target in text.split()}


def for_all(*targets):
    return {(caller, target) for caller in ("stranger", "workload", "plain", "front", "back") for target in targets}


WITHOUT_MESH = for_all("public", "socket", "twin", "neighbour") | {("back", "internal")}


def await_cells(site, expected):
    def is_whole():
        found = open_cells(site)
        print("missing:", expected - found)
        assert not found - expected
        return found == expected

    eventually(is_whole, "all expected calls work", 90)


def stranger_reaches(site, port):
    return bool(shell(f"python3 {APPS}/reach-matrix/cell.py call x={site.front.address}:{port}").stdout.strip())


def test_without_the_mesh(site):
    await_cells(site, WITHOUT_MESH)
    assert site.front.text(f"{CELL} call a=127.0.0.1:7001 b=127.0.0.1:7002 c={site.front.address}:7003 d=127.0.0.1:7005") == "a b c d"


def test_adopt_changes_no_cell(site):
    plan = site.front.text("mesh-node adopt nginx trusting twin inner.socket matrix --yes")
    assert "port 7002, 50051 is closed to the other nodes" in plan
    site.front.run("mesh-node attach woken --service-account woken; systemctl restart woken")
    eventually(lambda: "7004" in site.front.problems().get("open_port", ""), "top names the socket that has yet to listen anew", 90)
    site.front.run("""mesh-node attach woken --service-account woken --now
        mesh-node attach --compose matrix; mesh-node attach nginx --service-account nginx --port 80 --now""")
    await_cells(site, WITHOUT_MESH)
    assert "client_address" not in site.front.problems()
    assert site.front.run(f"mesh-node exec -- {CELL} call open=db.matrix:7000 trusted=db.matrix:7003").stdout.split() == ["open"]


def test_check_names_a_namespace_outside_the_default_deny(site):
    host = site.front
    host.apply(document("AuthorizationPolicy", "deny-all", {}))
    for command in ("check", "top"):
        assert "namespace matrix has no default deny" in host.run(f"mesh-node {command}", check=False).stdout
    host.run("mesh-node delete --wait authorizationpolicy deny-all")


def test_the_manuals_policies_leave_only_what_they_allow(site):
    host = site.front
    for objects in re.findall(r"<<EOF\n(.*?)EOF", (ROOT / "docs/tasks/adopt.md").read_text(), re.S):
        host.run("mesh-node apply --wait -f -", input=objects)
    await_cells(site, for_all("public", "neighbour"))
    assert "no default deny" not in host.run("mesh-node check", check=False).stdout
    host.run("mesh-node policy allow back default/other db -n matrix")
    await_cells(site, for_all("public", "neighbour") | {("back", "internal"), ("workload", "internal")})


def test_strict_answers_no_call_that_the_firewall_drops(site):
    site.front.run("ufw insert 1 deny 7003/tcp")
    assert shell(f"timeout 2 bash -c ': </dev/tcp/{site.front.address}/7003'", check=False).returncode == 124
    site.front.run("ufw delete deny 7003/tcp")


def test_without_a_node_restricted_ports_stay_closed_and_detach_opens_them(site):
    host = site.front
    remembered = host.text("docker exec matrix-back-1 getent ahostsv4 db").split()[0]
    assert remembered.startswith("240.240.")
    host.run("systemctl stop mesh-node")
    host.await_release()
    call = f"docker exec matrix-back-1 {CELL} call db={remembered}:7000"
    assert not host.text(call)
    host.run("mesh-node detach --compose matrix")
    assert host.text(call) == "db", "the virtual address leads to db"
    assert not stranger_reaches(site, 7006)
    host.run("mesh-node detach twin")
    assert stranger_reaches(site, 7006) and not stranger_reaches(site, 7004)
    host.run("systemctl start mesh-node")


def test_detach_leaves_the_cells_as_they_were(site):
    site.front.run("mesh-node detach --all")
    await_cells(site, WITHOUT_MESH)
