"""An attached unit notices nothing of the mesh, and none of its ports stays open. The unit web runs on n1, and api on n2."""

import contextlib
import json

import needs
import pytest
from capture_lab import CURL, N1, N2, OUTSIDE, PROGRAMS, Lab, as_unit, is_refused, obstacle, shell
from capture_scene import STRICT, attach_running_services, outside_calls, outside_tries
from mesh import eventually

pytestmark = pytest.mark.long
DENY_SECRET = ("AuthorizationPolicy", "secret", {"action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/secret"]}}]}]})
SECOND_ADDRESS = "192.0.2.111"
ATTACH_API = "mesh-node attach api.service --port 9000 --port tcp=9001 --now"
GREETS = """
import socket
server = socket.socket()
server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
server.setsockopt({option})
server.bind(("", 41000))
server.listen()
while True:
    with server.accept()[0] as connection:
        connection.sendall(b"hello")
"""
READS_TO_THE_END = """
import socket, sys
connection = socket.create_connection((sys.argv[1], 7400))
print(connection.recv(4).decode().strip(), flush=True)
try:
    while connection.recv(4096):
        pass
    print("orderly end")
except OSError as error:
    print(type(error).__name__)
"""


@pytest.fixture(scope="module")
def lab(mesh_node, debian_image):
    needs.skip_if(obstacle())
    with Lab(mesh_node) as lab:
        lab.start()
        attach_running_services(lab)
        lab.n2.copy(PROGRAMS / "later.py", "/opt/later.py")
        yield lab


def problems(host):
    return {one["code"]: one["message"] for one in host.json("mesh-node top -o json")["problems"]}


@contextlib.contextmanager
def running(host, command, port=None, part_of=None):
    """Runs a program as the unit `extra`, whose output goes to /run/extra."""
    place = f"--slice system-mesh_{part_of}.slice" if part_of else ""
    host.run(f": >/run/extra; systemd-run -q --collect -u extra {place} -p StandardOutput=append:/run/extra {command}")
    try:
        eventually(lambda: not port or host.text(f"ss -Hltn sport = {port}"), "it listens")
        yield
    finally:
        host.run("systemctl stop extra", check=False)


def web_calls(lab, url):
    return lab.n1.json(as_unit("web", f"{CURL} {url}"))


def test_a_port_that_opens_later_is_guarded_and_reached(lab):
    with running(lab.n2, "python3 /opt/app.py later 41000", 41000, part_of="api"):
        assert outside_calls(f"{N2}:41000")["client"] == OUTSIDE
        with lab.applied(DENY_SECRET):
            assert "403" in outside_tries(f"{N2}:41000/secret").stderr
        with lab.applied(STRICT):
            assert is_refused(outside_tries(f"{N2}:41000"))
            for host in (N2, "api"):
                assert web_calls(lab, f"{host}:41000") == {"name": "later", "client": N1, "identity": "web"}
            assert "forwarded to default/api-v1" in lab.n1.text(f"mesh-node explain --from web http://{N2}:41000/")
            lab.n2.run("systemctl stop mesh-node")
            assert is_refused(outside_tries(f"{N2}:41000"))
            lab.n2.run("systemctl start mesh-node")
            lab.n1.await_service("api", 2)


def test_the_port_of_another_program_is_left_alone(lab):
    with running(lab.n2, "python3 /opt/app.py other 41000", 41000), lab.applied(STRICT):
        assert outside_calls(f"{N2}:41000")["name"] == "other"
        eventually(lambda: lab.n1.succeeds(as_unit("web", f"{CURL} {N2}:41000")), "web reaches it by its address")
        assert not lab.n1.succeeds(as_unit("web", f"{CURL} api:41000"))
        assert is_refused(lab.n1.run(as_unit("web", f"{CURL} {N2}:41002"), check=False))
        assert "connection refused" in lab.n1.run(as_unit("web", "curl -s --noproxy '*' api:41002"), check=False).stdout.lower()
        assert not lab.n2.succeeds(as_unit("api", f"{CURL} api:41000"))


@pytest.mark.parametrize("option", ["socket.SOL_IP, socket.IP_TRANSPARENT, 1", "socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b'eth0'"])
def test_a_listener_with_a_socket_option_is_guarded_and_reached(lab, option):
    lab.n2.write("/opt/option.py", GREETS.format(option=option))
    greeting = f"timeout 30 bash -c 'cat </dev/tcp/{N2}/41000'"
    lab.n2.run(f"{ATTACH_API} --fail-closed")
    with running(lab.n2, "python3 /opt/option.py", 41000, part_of="api"):
        assert shell(greeting).stdout == lab.n1.text(as_unit("web", greeting)) == "hello"
        lab.n2.run("systemctl stop mesh-node")
        assert shell(greeting, check=False).stdout == ""
        lab.n2.run("systemctl start mesh-node")
    lab.n2.run(ATTACH_API)
    lab.n1.await_service("api", 2)


def test_an_earlier_attachment_keeps_its_ports_and_top_names_the_open_ones(lab):
    lab.n2.run("sed -i /MESH_GUARDED_PORTS/d /etc/mesh/workloads/api.env; systemctl restart mesh-workload@api api")
    with running(lab.n2, "python3 /opt/app.py later 41000", 41000, part_of="api"), lab.applied(STRICT):
        assert outside_calls(f"{N2}:41000")["name"] == "later"
        eventually(lambda: "open_port" in problems(lab.n2), "top names the port", 60)
        assert "41000, 41001" in problems(lab.n2)["open_port"]
    lab.n2.run(ATTACH_API)
    eventually(lambda: "open_port" not in problems(lab.n2), "top is content", 60)


def test_a_bound_source_address_stays(lab):
    lab.n1.run(f"ip address add {SECOND_ADDRESS}/24 dev eth0")
    assert web_calls(lab, f"--interface {SECOND_ADDRESS} {OUTSIDE}")["client"] == SECOND_ADDRESS
    entry = {"hosts": ["www.outside.test"], "resolution": "DNS", "ports": [{"number": 80, "name": "tcp", "protocol": "TCP"}]}
    with lab.applied(("ServiceEntry", "outside", entry)):
        assert web_calls(lab, f"--interface {SECOND_ADDRESS} www.outside.test")["client"] == SECOND_ADDRESS
    lab.n1.run(f"ip address delete {SECOND_ADDRESS}/24 dev eth0")


def test_a_call_to_the_outside_follows_the_marks_of_a_split_tunnel(lab):
    lab.n1.run(f"""ip address add {SECOND_ADDRESS}/24 dev eth0; nft 'table ip tunnel {{
        chain choose {{ type route hook output priority mangle; meta mark 0 ip daddr {OUTSIDE} meta skuid nobody meta mark set 7; }};
        chain leave {{ type nat hook postrouting priority srcnat; meta mark 7 snat to {SECOND_ADDRESS}; }}; }}'""")
    assert lab.n1.json(as_unit("web", f"--uid nobody {CURL} {OUTSIDE}"))["client"] == SECOND_ADDRESS
    assert web_calls(lab, OUTSIDE)["client"] == N1
    lab.n1.run(f"nft delete table ip tunnel; ip address delete {SECOND_ADDRESS}/24 dev eth0")


def test_a_crash_of_the_node_is_a_reset(lab):
    lab.n1.write("/opt/reads.py", READS_TO_THE_END)
    with running(lab.n2, "python3 /opt/later.py 7400 stream", 7400, part_of="api"), running(lab.n1, "python3 /opt/reads.py api", part_of="web"):
        eventually(lambda: lab.n1.text("cat /run/extra") == "row", "the stream has begun")
        lab.n1.run("systemctl kill -s KILL mesh-node")
        eventually(lambda: lab.n1.text("cat /run/extra") != "row", "the client has stopped reading")
        assert lab.n1.text("cat /run/extra") == "row\nConnectionResetError"
    eventually(lambda: lab.n1.succeeds(as_unit("web", f"{CURL} api:9000")), "the node is back", 90)


def test_a_health_check_speaks_tls_where_the_port_does(lab):
    shell(f"""cd {lab.directory}
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=nobody -keyout key.pem -out cert.pem""")
    for name in ("key.pem", "cert.pem"):
        lab.n2.copy(f"{lab.directory}/{name}", f"/opt/{name}")
    with running(lab.n2, "python3 /opt/later.py 7443 /opt", 7443):
        lab.n2.register("secure", "--port 7443 --protocol tcp --health-path / --service-check primary=/primary")
        lab.n1.await_service("secure")
        lab.n1.await_service("primary")
        lab.n2.run("systemctl stop run-secure")


def test_a_call_works_where_a_firewall_drops_the_callers_address(lab):
    lab.n2.run(f"nft 'table ip site {{ chain raw {{ type filter hook prerouting priority raw; ip daddr {OUTSIDE} iif != eth0 drop; }}; }}'")
    assert outside_calls(f"{N2}:9000")["client"] == "240.240.255.255"
    assert web_calls(lab, "api:9000")["client"] == N1
    eventually(lambda: "client_address" in problems(lab.n2), "top says that the application does not see its caller", 60)
    assert OUTSIDE in problems(lab.n2)["client_address"]
    lab.n2.run("nft delete table ip site")
    eventually(lambda: outside_calls(f"{N2}:9000")["client"] == OUTSIDE, "the application sees its caller again", 90)


def test_a_firewall_that_stops_capture_is_named_by_attach_check_and_top(lab):
    lab.n2.add_service("third", 7500)
    lab.n2.run("nft 'table inet site { chain out { type filter hook output priority filter; ct status dnat reject; }; }'")
    assert not lab.n2.succeeds(as_unit("api", f"{CURL} web:8000"))
    lab.n2.refuses("mesh-node attach third --port 7500 --now", "redirected to 127.0.0.1")
    assert not lab.n2.succeeds("test -e /etc/mesh/workloads/third.env")
    eventually(lambda: "capture_blocked" in problems(lab.n2), "the node has tried it", 60)
    lines = json.loads(lab.n2.run("mesh-node check -o json 2>/dev/null", check=False).stdout)
    assert [line["outcome"] for line in lines if line.get("code") == "capture_blocked"] == ["error"]
    lab.n2.run("nft delete table inet site")
    eventually(lambda: "capture_blocked" not in problems(lab.n2), "the node has tried again", 60)
