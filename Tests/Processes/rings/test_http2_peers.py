"""HTTP/2 as Go, Node.js, Java, nginx, grpcio and httpx speak it: directly, through Envoy, and through two nodes.

All ways have to give the same result. A case leaves out a way that is known to fail, and says so.
The bystander is a response that is under way on the same connection, and has to arrive whole.
"""

import collections
import contextlib
import json
import os
import signal
import socket
import ssl
import time
from concurrent import futures

import needs
import pytest
from http2_lab import DIRECT, ENVOY, MESH, PATIENCE, Client, Lab, Peers, Place, on_each, running, slow_lines
from mesh import eventually

pytestmark = [pytest.mark.long, pytest.mark.grpc]
MESH_PORT = 15008
# Longer than the silence after which a proxy might doubt a connection.
SILENCE = 12
MEMORY_MEGABYTES = 200


@pytest.fixture(scope="module")
def peers(tmp_path_factory):
    needs.programs("go", "node", "javac", "unpacked-nginx", "openssl")
    needs.go_libraries()
    needs.xds_packages()
    needs.httpx()
    return Peers(tmp_path_factory.mktemp("peers"))


@contextlib.contextmanager
def started(program, **limits):
    with Lab(program, **limits) as lab:
        lab.start()
        yield lab


@pytest.fixture(scope="module")
def lab(mesh_node, peers):
    with started(mesh_node) as lab:
        yield lab


@pytest.fixture
def own_lab(mesh_node, peers):
    """For the cases that disturb a node."""
    with started(mesh_node) as lab:
        yield lab


@pytest.fixture
def small_lab(mesh_node, peers):
    with started(mesh_node, memoryMegabytes=MEMORY_MEGABYTES) as lab:
        yield lab


def expect(outcome, results):
    assert results == dict.fromkeys(results, {"outcome": outcome, "bystander": "whole"})


def with_httpx(scene, certificate=None):
    def beside_a_response(way):
        import httpx

        url = f"{'https' if certificate else 'http'}://{way.entrance}"
        trust = ssl.create_default_context(cafile=certificate)
        with httpx.Client(base_url=url, http1=False, http2=True, verify=trust, timeout=PATIENCE, trust_env=False) as client:
            with client.stream("GET", "/hold") as bystander:
                outcome = scene(client)
                client.get("/release")
                return {"outcome": outcome, "bystander": "whole" if bystander.read() == b"end" else "cut"}

    return beside_a_response


def with_grpcio(scene):
    """The scene gets a function that makes a call, and gives its messages, its status and the status's text."""
    def beside_a_watch(way):
        import grpc

        def begin(method, request="", timeout=PATIENCE, **options):
            return channel.unary_stream(f"/peer/{method}", str.encode, bytes.decode)(request, timeout=timeout, **options)

        def finish(stream):
            messages = []
            with contextlib.suppress(grpc.RpcError):
                messages.extend(stream)
            return messages, stream.code().name, stream.details()

        # By default, grpcio refuses some of the metadata above 8 KiB, at random.
        with grpc.insecure_channel(str(way.entrance), [("grpc.enable_http_proxy", 0), ("grpc.max_metadata_size", 65536)]) as channel:
            bystander = begin("Watch")
            next(bystander)
            outcome = scene(lambda *arguments, **options: finish(begin(*arguments, **options)))
            finish(begin("Release"))
            rest = finish(bystander)
            return {"outcome": outcome, "bystander": "whole" if rest[:2] == (["end"], "OK") else rest}

    return beside_a_watch


def downloading(client, meanwhile=lambda way: None):
    """The application sends the body only after the disturbance."""
    def scene(way):
        with Client(client(way.entrance)) as program:
            assert program.says() == "begun"
            meanwhile(way)
            way.application.request("GET", "/release")
            return program.says()

    return scene


# The ends of connections


@pytest.fixture
def line(own_network):
    needs.skip_if(own_network)
    return lambda senders: slow_lines(senders, 2_000_000)


@pytest.mark.parametrize("node", ["n1", "n2"], ids=["gateway", "application"])
def test_downloads_on_a_slow_line_outlast_a_reload(own_lab, peers, line, node):
    """Each body is a little more than half of a node's stream window, so that a WINDOW_UPDATE crosses its end."""
    with own_lab.serving(peers.go("http-server")) as ways:
        def reload(way):
            if way is ways[MESH]:
                own_lab.command("node", "reload", node=node)

        slow = ways[MESH].entrance if node == "n1" else Place(own_lab.addresses["n2"], MESH_PORT)
        with line([ways[DIRECT].entrance, ways[ENVOY].entrance, slow]):
            expect({"whole": 40}, on_each(ways, downloading(peers.go("download", 40, 132_000), reload)))


def test_a_download_on_a_slow_line_outlasts_the_graceful_close_of_node_js(lab, peers, line):
    with lab.serving(peers.go("http-server")) as ways, line([way.entrance for way in ways.values()]):
        expect("whole", on_each(ways, downloading(peers.node("closing_client.js", 6 << 20))))


def test_a_frozen_node_delivers_no_post_that_has_failed(own_lab, peers):
    with own_lab.serving(peers.go("http-server"), ways=(MESH,)) as ways, futures.ThreadPoolExecutor(3) as pool:
        def post(entry):
            return ways[MESH].entrance.request("POST", f"/record?{entry}", b"once").status

        own_lab.processes["n2"].send_signal(signal.SIGSTOP)
        try:
            os.waitid(os.P_PID, own_lab.pid("n2"), os.WSTOPPED)
            assert list(pool.map(post, ["first", "second", "third"])) == [503] * 3
        finally:
            own_lab.processes["n2"].send_signal(signal.SIGCONT)
        eventually(lambda: post("later") == 200, "n2 serves again", PATIENCE)
        assert json.loads(ways[MESH].application.request("GET", "/ledger").body) == ["later"]


# Early responses


def test_a_go_server_refuses_many_uploads_unread(lab, peers):
    with lab.serving(peers.go("http-server")) as ways:
        expect({"401": 300}, on_each(ways, running(peers.go("refused-uploads", 300, 300_000))))


@pytest.mark.parametrize("protocol", ["http", "http2"])
def test_httpx_gets_an_early_response(lab, peers, protocol):
    """Directly it hangs, since it waits for a window that Go's server does not open any more."""
    def upload(client):
        return [client.post("/refuse?status=413", content=bytes(size)).status_code for size in (600_000, 2_000_000, 5_000_000)]

    with lab.serving(peers.go("http-server"), protocol, ways=(ENVOY, MESH)) as ways:
        expect([413] * 3, on_each(ways, with_httpx(upload)))


@pytest.mark.parametrize("protocol", ["http", "http2"])
def test_java_gets_an_early_response(lab, peers, protocol):
    """Directly it hangs, as httpx does."""
    with lab.serving(peers.go("http-server"), protocol, ways=(ENVOY, MESH), tls=True) as ways:
        expect({"413": 3}, on_each(ways, running(peers.java(lab.certificate, "upload", 600_000, 2_000_000, 5_000_000))))


@pytest.mark.parametrize("protocol", ["http", "http2"])
def test_twelve_interim_responses_come_before_the_final_one(lab, peers, protocol):
    with lab.serving(peers.go("http-server"), protocol) as ways:
        expect(200, on_each(ways, with_httpx(lambda client: client.post("/processing", content=b"work").status_code)))


# Silent applications


@pytest.fixture(scope="module")
def silences(lab, peers):
    """The results of the scenes that mostly wait, which are played at once."""
    def post_after_a_silence(client):
        time.sleep(SILENCE)
        response = client.post("/busy")
        return response.status_code, response.text

    # grpc-go ends a connection at the fourth PING, and the last subscriber leaves it the time for that.
    subscribers = running(peers.go("subscribers", 5, SILENCE), 5 * SILENCE + PATIENCE)
    with lab.serving(peers.node("server.js")) as node, lab.serving(peers.go("grpc-server"), "grpc") as go, futures.ThreadPoolExecutor() as pool:
        busy = pool.submit(on_each, node, with_httpx(post_after_a_silence))
        return {"subscribers": on_each(go, subscribers), "busy": busy.result()}


def test_node_js_may_be_busy_for_seven_seconds_after_a_silence(lab, silences):
    expect((200, "1"), silences["busy"])


def test_grpc_go_keeps_subscribers_that_come_after_silences(lab, silences):
    expect({"whole": 5}, silences["subscribers"])


# Resets


def test_grpc_go_cancels_a_hundred_answered_streams_a_second(lab, peers):
    with lab.serving(peers.go("grpc-server"), "grpc") as ways:
        expect({"first": 600}, on_each(ways, running(peers.go("cancellations", 600))))


def test_grpc_go_passes_a_hundred_deadlines_a_second(lab, peers):
    """Envoy takes these for a rapid-reset flood."""
    with lab.serving(peers.go("grpc-server"), "grpc", ways=(DIRECT, MESH)) as ways:
        expect({"DEADLINE_EXCEEDED": 600}, on_each(ways, running(peers.go("deadlines", 600))))


def test_many_clients_that_cancel_within_their_limits_end_no_shared_connection(lab, peers):
    with lab.serving(peers.go("http-server")) as ways:
        expect({"open": 60}, on_each(ways, running(peers.go("resets", 60, 100))))


def test_a_rapid_reset_flood_ends_only_its_own_connection(lab, peers):
    with lab.serving(peers.go("http-server"), ways=(MESH,)) as ways:
        expect("GOAWAY ENHANCE_YOUR_CALM", on_each(ways, running(peers.go("rapid-resets", 20_000))))


def test_a_deadline_of_grpcio_that_passes_in_a_stream_is_reported_as_such(lab, peers):
    def watch(call):
        with futures.ThreadPoolExecutor(3) as pool:
            return dict(collections.Counter(pool.map(lambda _: call("Watch", timeout=0.15)[1], range(60))))

    with lab.serving(peers.go("grpc-server"), "grpc") as ways:
        expect({"DEADLINE_EXCEEDED": 60}, on_each(ways, with_grpcio(watch)))


def test_the_timer_of_a_node_ends_a_grpc_stream_with_a_status(lab, peers):
    """The timer of a real caller often comes first, so this caller has none."""
    with lab.serving(peers.go("http-server"), ways=(MESH,)) as ways:
        expect("grpc-status 4", on_each(ways, running(peers.go("named-deadline"))))


def test_the_code_of_a_servers_reset_reaches_the_caller(lab, peers):
    """Envoy makes it INTERNAL_ERROR."""
    with lab.serving(peers.node("server.js"), ways=(DIRECT, MESH)) as ways:
        expect("stream error: stream ID 5; CANCEL; received from peer", on_each(ways, running(peers.go("call", "GET", "/cancel"))))


@pytest.mark.parametrize(("target", "code"), [("/reset", "PROTOCOL_ERROR"), ("/goaway", "ENHANCE_YOUR_CALM")], ids=["reset", "goaway"])
def test_explain_names_the_code_that_the_application_sent(lab, peers, target, code):
    with lab.serving(peers.node("server.js"), ways=(MESH,)) as ways:
        said = lab.explanation(ways[MESH].entrance.request("POST", target))
        assert code in said and "application" in said and "crashed" not in said, said


# Fields


@pytest.mark.parametrize("method", ["Fail", "FailLater"], ids=["head", "trailers"])
@pytest.mark.parametrize("text", ["no such user: ", "x" * 9000], ids=["blank", "long"])
def test_a_grpc_error_keeps_its_status(lab, peers, method, text):
    def fail(call):
        _, status, details = call(method, text)
        return status, details.strip()

    with lab.serving(peers.go("grpc-server"), "grpc") as ways:
        expect(("NOT_FOUND", text.strip()), on_each(ways, with_grpcio(fail)))


def test_an_empty_token_reaches_the_server_trimmed(lab, peers):
    with lab.serving(peers.go("grpc-server"), "grpc") as ways:
        results = on_each(ways, with_grpcio(lambda call: call("Token", metadata=[("authorization", "Bearer ")])[:2]))
    expect((["Bearer"], "OK"), {MESH: results.pop(MESH)})
    expect((["Bearer "], "OK"), results)


def test_nginx_takes_a_cookie_of_9000_bytes(lab, peers):
    cookie = "session=" + ("0123456789abcdef" * 600)[:8992]
    with lab.serving(peers.nginx) as ways:
        expect("200", on_each(ways, running(peers.go("call", "GET", "/", f"cookie={cookie}"))))


def test_the_scheme_of_an_https_gateway_reaches_a_plain_application(lab, peers):
    def schemes(client):
        headers = client.get("/headers").json()
        return headers[":scheme"], headers["x-forwarded-proto"]

    with lab.serving(peers.node("server.js"), ways=(ENVOY, MESH), tls=True) as ways:
        expect(("https", "https"), on_each(ways, with_httpx(schemes, lab.certificate)))


def test_explain_says_that_a_websocket_needs_extended_connect(lab, peers):
    upgrade = {"connection": "upgrade", "upgrade": "websocket", "sec-websocket-version": "13", "sec-websocket-key": "A" * 22 + "=="}
    with lab.serving(peers.node("server.js"), ways=(MESH,)) as ways:
        said = lab.explanation(ways[MESH].entrance.request("GET", "/headers", headers=upgrade))
        assert "extended CONNECT" in said, said


# Shared limits


def test_grpc_go_has_150_watches_through_a_forwarded_port(lab, peers):
    with lab.serving(peers.go("grpc-server"), "grpc") as ways:
        expect({"first": 150}, on_each({**ways, MESH: lab.forwarded(ways[MESH])}, running(peers.go("watches", 150))))


def test_java_has_150_slow_requests_at_a_gateway(lab, peers):
    with lab.serving(peers.go("http-server"), tls=True) as ways:
        expect({"200": 150}, on_each(ways, running(peers.java(lab.certificate, "slow", 150))))


def test_a_small_post_passes_the_unread_uploads_of_another_client(lab, peers):
    """Through Envoy it hangs."""
    with lab.serving(peers.go("http-server"), ways=(DIRECT, MESH)) as ways:
        expect("200", on_each(ways, running(peers.go("unread-uploads"))))


@pytest.mark.parametrize("protocol", ["http", "http2"])
def test_stalled_streams_are_reset_when_memory_is_short(small_lab, peers, protocol):
    """Only the nodes have a limit of memory."""
    with small_lab.serving(peers.go("http-server"), protocol, ways=(MESH,)) as ways, contextlib.ExitStack() as stack:
        def stall(way):
            said = stack.enter_context(Client(peers.go("stall")(way.entrance))).says()
            assert said == "reset", f"the stalled clients say {said}"
            eventually(lambda: "short of memory" in small_lab.command("top", "--once", check=False), "top names the memory", PATIENCE)

        def is_served():
            with contextlib.suppress(ConnectionError):
                response = ways[MESH].entrance.request("GET", "/bytes?zeros=1000000")
                return response.status == 200 and response.body == bytes(1_000_000) + b"end"

        expect({"whole": 1}, on_each(ways, downloading(peers.go("download", 1, 5_000_000), stall)))
        eventually(is_served, "a new client is served while the stalled ones stay", PATIENCE)


def test_a_tunnel_to_a_stalled_server_is_closed_when_memory_is_short(small_lab):
    entrance, application = small_lab.place("n1"), small_lab.place("n2")
    with socket.create_server((application.address, application.port), backlog=1024), contextlib.ExitStack() as stack:
        small_lab.run("sink", application.port, ["sleep", "infinity"], options=["--protocol", "tcp", "--health-exec", "true"])
        small_lab.run("caller", small_lab.place("n1").port, ["sleep", "infinity"], node="n1",
                      options=["--forward", f"{entrance.port}=sink:{application.port}", "--health-exec", "true"])

        def is_dropped():
            for _ in range(10):
                with contextlib.suppress(OSError):
                    stack.enter_context(socket.create_connection((entrance.address, entrance.port), 0.2)).sendall(bytes(20 << 20))
            return small_lab.metric("istio_tcp_connections_closed_total", node="n2", response_flags="OM")

        eventually(is_dropped, "the server's node counts a connection that it has closed for its memory", PATIENCE)


@contextlib.contextmanager
def unread_sockets(byte_count):
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        while byte_count > 0:
            sender = stack.enter_context(socket.create_connection(server.getsockname()))
            stack.enter_context(server.accept()[0])
            sender.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                while True:
                    byte_count -= sender.send(bytes(1 << 20))
        yield


def test_the_sockets_of_other_programs_are_not_the_nodes_memory(small_lab, peers):
    with small_lab.serving(peers.go("http-server"), ways=(MESH,)) as ways, unread_sockets(MEMORY_MEGABYTES << 20):
        # The node measures its memory from time to time, so one call could come too early to tell.
        end = time.monotonic() + 3
        while time.monotonic() < end:
            assert ways[MESH].entrance.request("GET", "/").status == 200
        assert "short of memory" not in small_lab.command("top", "--once", check=False)
