"""Real clients through two hops of the mesh: curl, h2load, wrk, grpcio, websockets; nginx and Python servers as applications.

A client speaks to the gateway of n1; the applications stand behind n2; between the nodes is mTLS. Every case looks at what
arrived, not only at statuses.
"""

import asyncio
import hashlib
import os
import shutil
import socket
import subprocess
import sys
import time

import needs
import pytest
from mesh import Mesh, eventually
from paths import APPS

needs.xds_packages()

import grpc
import websockets

pytestmark = [pytest.mark.long, pytest.mark.grpc]
GATEWAY_PORT = 8080
BANNER_PORT = 8090
FORWARD_PORT = 8095
GREETING = "hello\n"
SERVICES = {"web": (9001, "http"), "echo": (9002, "http"), "grpc": (9003, "grpc"), "websocket": (9004, "http"), "banner": (9005, "tcp"), "reviews": (9006, "grpc")}


def configuration():
    parts = [
        f"""
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {{name: entrance}}
spec:
  selector: {{istio: ingressgateway}}
  servers:
  - port: {{number: {GATEWAY_PORT}, name: http, protocol: HTTP}}
    hosts: ["*.test"]
  - port: {{number: {BANNER_PORT}, name: tcp-banner, protocol: TCP}}
    hosts: ["*"]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{name: banner}}
spec:
  hosts: ["*"]
  gateways: [entrance]
  tcp:
  - match: [{{port: {BANNER_PORT}}}]
    route: [{{destination: {{host: banner, port: {{number: {SERVICES["banner"][0]}}}}}}}]
"""
    ]
    parts.append(
        """
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews}
spec:
  host: reviews
  subsets: [{name: v3, labels: {version: v3}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews-in-the-mesh}
spec:
  hosts: [reviews]
  http: [{route: [{destination: {host: reviews, subset: v3}}]}]
"""
    )
    for name, (port, protocol) in SERVICES.items():
        parts.append(
            f"""
apiVersion: v1
kind: Service
metadata: {{name: {name}}}
spec:
  selector: {{app: {name}}}
  ports: [{{port: {port}, name: {protocol}}}]
"""
        )
        if protocol != "tcp":
            parts.append(
                f"""
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {{name: {name}}}
spec:
  hosts: [{name}.test]
  gateways: [entrance]
  http: [{{route: [{{destination: {{host: {name}, port: {{number: {port}}}}}}}]}}]
"""
            )
    return "---".join(parts)


NGINX = """
daemon off; worker_processes 1; pid {d}/nginx.pid; error_log {d}/nginx.log;
events {{ worker_connections 4096; }}
http {{
  access_log off; client_body_temp_path {d}/body; proxy_temp_path {d}/p; fastcgi_temp_path {d}/f; uwsgi_temp_path {d}/u; scgi_temp_path {d}/s;
  keepalive_requests 1000000; sendfile on;
  server {{ listen {a}:9001; root {d}/www; location = /hello {{ return 200 "hello\\n"; }} }}
}}
"""


class Run:
    def __init__(self, mesh, options):
        self.mesh = mesh
        self.options = options
        self.gateway = mesh.addresses["n1"]

    def url(self, service, path):
        return f"http://{service}.test:{GATEWAY_PORT}{path}"

    def curl(self, service, path, *arguments, timeout=600, binary=False):
        command = ["curl", "-sS", "--fail-with-body", "--connect-to", f"::{self.gateway}:", *arguments, self.url(service, path)]
        done = subprocess.run(command, capture_output=True, timeout=timeout)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stderr.decode()} {done.stdout[:300]!r}"
        return done.stdout if binary else done.stdout.decode()

    def routed(self, name, target, options=()):
        """Python's gRPC as a workload: all calls are for v3, and gRPC servers speak first."""
        workload = self.mesh.run(
            name, 9100, [sys.executable, f"{APPS}/grpc_routes.py", "call", target, str(self.options.calls)], node="n1",
            options=[*options, "--health-exec", "true"])
        workload.wait(300)
        with open(f"{self.mesh.directory}/run-{name}-n1.log") as log:
            said = log.read()
        assert f"\nv3={self.options.calls}\n" in said, said

    def logs(self):
        return self.mesh.logs()


def start_applications(mesh):
    address = mesh.addresses["n2"]
    directory = mesh.directory
    os.mkdir(f"{directory}/www")
    with open(f"{directory}/www/blob", "wb") as blob:
        blob.write(os.urandom(20 << 20))
    os.chmod(directory, 0o755)
    python = [sys.executable, f"{APPS}/origins.py"]
    with open(f"{directory}/nginx.conf", "w") as out:
        out.write("user root;" + NGINX.format(d=directory, a=address))
    mesh.run("web", 9001, [shutil.which("unpacked-nginx"), "-e", "stderr", "-c", f"{directory}/nginx.conf", "-p", directory])
    mesh.run("echo", 9002, [*python, "echo", address, "9002"])
    mesh.run("websocket", 9004, [*python, "websocket", address, "9004"])
    mesh.run("grpc", 9003, [*python, "grpc", address, "9003"], options=["--protocol", "grpc"])
    for node, version in (("n1", "v2"), ("n2", "v3")):
        # The Service says that it is gRPC.
        server = [sys.executable, f"{APPS}/grpc_routes.py", "serve", mesh.addresses[node], "9006", version]
        mesh.run("reviews", 9006, server, node=node, options=["--version", version])
    mesh.run("banner", 9005, [*python, "banner", address, "9005"], options=["--protocol", "tcp"])

    def registered():
        text = mesh.command("services", "-o", "json")
        return all(name in text for name in SERVICES)

    eventually(registered, "the applications are registered", 60)


def answers(run):
    try:
        return run.curl("web", "/hello", timeout=5) == GREETING and run.curl("echo", "/", "-d", "a", timeout=5) == "a"
    except (AssertionError, subprocess.TimeoutExpired):
        return False


@pytest.fixture(scope="module")
def run(mesh_node, pytestconfig):
    needs.programs("curl", "unpacked-nginx")
    with Mesh(mesh_node) as mesh:
        mesh.write_config("clients.yaml", configuration())
        mesh.start()
        start_applications(mesh)
        run = Run(mesh, pytestconfig.option)
        eventually(lambda: answers(run), "the gateway answers for the applications", 30)
        yield run
        assert [node for node in mesh.addresses if mesh.processes[node].poll() is not None] == [], "nodes have ended"


def test_curl_http1(run):
    assert run.curl("web", "/hello", "--http1.1") == GREETING, "another answer"
    head = run.curl("echo", "/head?a=b", "--http1.1")
    assert head.startswith("GET /head?a=b HTTP/1.1"), head
    assert "x-request-id" in head.lower(), "no request id arrived"
    assert run.curl("web", "/hello", "--http1.1", "-o", "/dev/null", "-w", "%{http_version} %{http_code}") == "1.1 200"


def test_curl_http2(run):
    versions = run.curl("web", "/hello", "--http2-prior-knowledge", "-o", "/dev/null", "-w", "%{http_version}")
    assert versions == "2", f"spoke HTTP/{versions}"
    assert run.curl("echo", "/", "--http2-prior-knowledge", "-d", "abc") == "abc"


def test_upload_and_download(run):
    path = f"{run.mesh.directory}/www/blob"
    with open(path, "rb") as blob:
        digest = hashlib.sha256(blob.read()).hexdigest()
    for version in ("--http1.1", "--http2-prior-knowledge"):
        got = run.curl("web", "/blob", version, binary=True)
        assert hashlib.sha256(got).hexdigest() == digest, f"{version}: another file came down"
        back = run.curl("echo", "/", version, "-T", path, binary=True)
        assert hashlib.sha256(back).hexdigest() == digest, f"{version}: another file came back"
        chunked = run.curl("echo", "/", version, "-T", path, "-H", "Transfer-Encoding: chunked", binary=True)
        assert hashlib.sha256(chunked).hexdigest() == digest, f"{version}: another file came back (no length)"


def test_trailers(run):
    request = (
        b"POST /trailers HTTP/1.1\r\nHost: echo.test\r\nTransfer-Encoding: chunked\r\nTE: trailers\r\nTrailer: x-sum\r\n\r\n"
        b"3\r\nabc\r\n0\r\nx-sum: 6\r\n\r\n"
    )
    with socket.create_connection((run.gateway, GATEWAY_PORT), timeout=60) as stream:
        stream.sendall(request)
        answer = b""
        while b"\r\n\r\n" not in answer.partition(b"\r\n0\r\n")[2] and (part := stream.recv(65536)):
            answer += part
    assert b"x-checksum: 294" in answer.lower(), f"no response trailer: {answer!r}"
    assert b"x-sum: 6" in answer.lower().partition(b"\r\n0\r\n")[2], f"no request trailer: {answer!r}"


def test_expect_continue(run):
    out = run.curl("echo", "/sink", "--http1.1", "-H", "Expect: 100-continue", "-d", "x" * 5000, "-v")
    assert out == "5000\n", out


def test_head_and_statuses(run):
    assert run.curl("web", "/hello", "--head", "-o", "/dev/null", "-w", "%{http_code}") == "200", "HEAD"
    assert run.curl("web", "/hello", "--http2-prior-knowledge", "--head", "-o", "/dev/null", "-w", "%{http_code}") == "200", "HEAD"


def test_large_bodies(run):
    size = run.options.large
    before = {node: run.mesh.resident_bytes(node) for node in run.mesh.addresses}
    sparse = f"{run.mesh.directory}/www/large"
    with open(sparse, "wb") as file:
        file.truncate(size)
    count = run.curl("web", "/large", "-o", "/dev/null", "-w", "%{size_download}", timeout=3600)
    assert int(count) == size, f"{count} bytes came down"
    count = run.curl("echo", "/sink", "-T", sparse, timeout=3600)
    assert int(count) == size, f"{count} bytes went up"
    os.unlink(sparse)
    growth = {node: run.mesh.resident_bytes(node) - before[node] for node in before}
    assert all(bytes < 32 << 20 for bytes in growth.values()), f"memory grew: {growth}"
    print(f"{size / 1e9:.1f} GB down and up; memory grew by " + ", ".join(f"{b >> 10} KiB ({n})" for n, b in growth.items()))


def test_wrk(run):
    needs.programs("wrk")
    out = subprocess.run(
        ["wrk", "-t1", "-c64", "-d5s", "-H", "Host: web.test", f"http://{run.gateway}:{GATEWAY_PORT}/hello"],
        capture_output=True, text=True, timeout=60,
    ).stdout
    assert "Non-2xx" not in out and "Socket errors" not in out and "Requests/sec" in out, out
    print(next(line.split()[1] for line in out.splitlines() if line.startswith("Requests/sec")) + " requests a second, no error")


def test_h2load(run):
    needs.programs("h2load")
    total = 20000
    out = subprocess.run(
        ["h2load", "-n", str(total), "-c", "8", "-m", "32", "-H", ":authority: web.test",
         f"http://{run.gateway}:{GATEWAY_PORT}/hello"],
        capture_output=True, text=True, timeout=120,
    ).stdout
    assert f"{total} succeeded, 0 failed, 0 errored, 0 timeout" in out and f"{total} 2xx" in out, out
    print(next(line for line in out.splitlines() if line.startswith("finished")))


def test_grpc(run):
    calls = run.options.calls
    channel = grpc.insecure_channel(
        f"{run.gateway}:{GATEWAY_PORT}", options=[("grpc.default_authority", "grpc.test")])
    unary = channel.unary_unary("/test.Kinds/Unary")
    for number in range(calls):
        sent = b"%d-abc" % number
        assert unary(sent, timeout=60) == sent[::-1], f"unary call {number}"
    _, call = unary.with_call(b"xy", timeout=60)
    assert ("x-trailing", "yes") in [tuple(pair) for pair in call.trailing_metadata()], "trailing metadata is missing"
    try:
        unary(b"fail", timeout=60)
        pytest.fail("the application's status was lost")
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.FAILED_PRECONDITION and error.details() == "as asked", f"{error}"
    streams = max(1, calls // 10)
    for kind in range(streams):
        got = list(channel.unary_stream("/test.Kinds/ServerStream")(b"20", timeout=60))
        assert got == [b"%d" % n for n in range(20)], f"server stream {kind}: {got}"
        assert channel.stream_unary("/test.Kinds/ClientStream")(iter([b"1", b"2", b"39"]), timeout=60) == b"42", "client stream"
        got = list(channel.stream_stream("/test.Kinds/Both")(iter([b"a", b"b"]), timeout=60))
        assert got == [b"A", b"B"], f"both: {got}"
    channel.close()


def test_grpc_through_proxy(run):
    run.routed("by-proxy", "reviews:9006")


def test_grpc_through_forward(run):
    """The program heeds http_proxy for this address, too."""
    run.routed("by-port", f"{run.gateway}:{FORWARD_PORT}", ["--forward", f"{FORWARD_PORT}=reviews:9006"])


def test_websocket(run):
    async def talk():
        address = f"ws://websocket.test:{GATEWAY_PORT}/"
        async with websockets.connect(address, host=run.gateway, port=GATEWAY_PORT, max_size=None) as connection:
            for number in range(1000):
                await connection.send(f"message {number}")
                assert await connection.recv() == f"message {number}", "another message came back"
            await connection.send(b"\0" * (4 << 20))
            assert len(await connection.recv()) == 4 << 20, "a long message was cut"

    asyncio.run(talk())


def test_server_first(run, timed):
    """A server that speaks first is heard at once, through a gateway and a tunnel with mTLS (as MySQL, SMTP)."""
    waits = []
    for _ in range(50):
        began = time.monotonic()
        with socket.create_connection((run.gateway, BANNER_PORT), 10) as client:
            assert client.recv(64) == b"220 ready\r\n", "the greeting is another one"
            waits.append(time.monotonic() - began)
            client.sendall(b"HELO\r\n")
            assert client.recv(64) == b"250 HELO\r\n", "the answer is another one"
    # A node that waits for the client's first bytes delays every greeting.
    assert (max if timed else min)(waits) < 1, waits
    print(f"50 connections, the slowest greeting after {max(waits) * 1000:.1f} ms")
