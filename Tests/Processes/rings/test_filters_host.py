"""Filters: Envoy's own functions, loops, and network plug-ins in front of HTTP."""

import contextlib
import hashlib
import http.client
import os
import pathlib
import select
import socket
import ssl
import struct
import subprocess
import zlib
from concurrent import futures

import needs
import pytest

needs.xds_packages()

import grpc
from filter_servers import BODIES
from filter_site import GATEWAY, HTTP_PORT, lua, populated_site, resource, same
from mesh import eventually
from objects import stream

pytestmark = pytest.mark.grpc

# The plug-in answers with 210 plus the status of proxy-wasm.
OK, NOT_FOUND, BAD_ARGUMENT, SERIALIZATION_FAILURE, INTERNAL_FAILURE = 210, 211, 212, 213, 220


@pytest.fixture(scope="module")
def site(mesh_node):
    with populated_site(mesh_node) as site:
        yield site


def message(fields):
    """Protobuf, of byte fields by number."""
    def varint(number):
        return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)
    return b"".join(varint(number << 3 | 2) + varint(len(value)) + value for number, value in fields.items())


def openssl(site, command, data=None):
    return subprocess.run(["openssl", *command.split()], input=data, cwd=site.directory, capture_output=True, check=True).stdout


def foreign(site, function, arguments):
    return site.ask("/near", arguments, x_function=function)[:2]


def test_foreign_functions_compress_and_keep_filter_state(site):
    text = os.urandom(1000) * 300
    with site.applied(site.plugin("envoy", GATEWAY)):
        status, packed = foreign(site, "compress", text)
        same((status, zlib.decompress(packed)), (OK, text))
        same(foreign(site, "uncompress", zlib.compress(text)), (OK, text))
        for damaged in [packed[:-1], b"text", zlib.compress(bytes((8 << 20) + 1))]:
            same(foreign(site, "uncompress", damaged), (SERIALIZATION_FAILURE, b""))
        same(foreign(site, "set_envoy_filter_state", message({1: b"test.key", 2: b"value"})), (OK, b"value"))
        same(foreign(site, "set_envoy_filter_state", message({1: b"envoy.tcp_proxy.cluster", 2: b"a"})), (NOT_FOUND, b""))
        same(foreign(site, "set_envoy_filter_state", b"\xff"), (BAD_ARGUMENT, b""))
        same(foreign(site, "unknown", b"a"), (NOT_FOUND, b""))


def test_foreign_functions_sign_and_verify_like_openssl(site):
    valid, text = b"\x08\x01", b"signed text"
    with site.applied(site.plugin("envoy", GATEWAY)):
        for algorithm, digest in [("RSA -pkeyopt rsa_keygen_bits:2048", "sha256"), ("EC -pkeyopt ec_paramgen_curve:P-384", "sha384")]:
            openssl(site, f"genpkey -algorithm {algorithm} -out key.pem")
            signature, common = openssl(site, f"dgst -{digest} -sign key.pem", text), {1: digest.encode()}
            for form, public, private in [("DER", 2, 2), ("PEM", 5, 4)]:
                arguments = {**common, public: openssl(site, f"pkey -in key.pem -pubout -outform {form}"), 3: signature, 4: text}
                same(foreign(site, "verify_signature", message(arguments)), (OK, valid))
                for change in [{4: b"other text"}, {3: signature[:-1]}, {1: b"md5"}]:
                    status, result = foreign(site, "verify_signature", message({**arguments, **change}))
                    same((status, result[:1]), (OK, b"\x12"))
                key = openssl(site, f"pkcs8 -topk8 -nocrypt -in key.pem -outform {form}")
                status, result = foreign(site, "sign", message({**common, private: key, 3: text}))
                same((status, result[:3]), (OK, valid + b"\x12"))
                pathlib.Path(site.directory, "signature").write_bytes(result[4 if result[3] < 128 else 5:])
                openssl(site, f"dgst -{digest} -prverify key.pem -signature signature", text)
        for keys in [{}, {2: key, 4: key}]:
            same(foreign(site, "sign", message({**common, **keys, 3: text}))[0], BAD_ARGUMENT)
        for keys in [{2: b"no key"}, {4: openssl(site, "pkey -in key.pem -aes128 -passout pass:secret")}]:
            status, result = foreign(site, "sign", message({**common, **keys, 3: text}))
            same((status, result[:1]), (OK, b"\x1a"))


def test_a_plugin_evaluates_expressions_and_resolves_names(site):
    with site.applied(site.plugin("envoy", GATEWAY)), site.connect() as connection:
        for expression, expected in [
            ("request.headers['x-plugins'] + request.url_path", (OK, b"envoy/near")), ("1 + 2", (OK, struct.pack("<q", 3))),
            ("request.path.matches('a=[0-9]') && source.port > 0", (OK, b"\1")), ("request.headers['absent']", (INTERNAL_FAILURE, b"")),
            ("1 +", (BAD_ARGUMENT, b"")),
        ]:
            same(site.ask("/near?a=1", x_expression=expression)[:2], expected)
        same([site.ask("/near", over=connection, x_expression="1", x_keep="yes").status for _ in range(257)], [OK] * 256 + [INTERNAL_FAILURE])
        answer = site.ask("/near", x_resolve="localhost").body
        [count] = struct.unpack_from("<I", answer)
        addresses = answer[4 + 4 * count:].split(b"\0")
        assert len(addresses) == count + 1 and {b"127.0.0.1:0", b"[::1]:0"} & set(addresses), answer


@contextlib.contextmanager
def on_each_worker(site):
    """Connections go to the worker that has the fewest."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(site.connect()) for _ in range(8)]
        same({site.ask("/near", over=connection).status for connection in connections}, {200})
        yield connections


FAULTY_SCRIPT = """function envoy_on_request(h)
  for i = 1, ({work = 5e6, loop = 1e15})[h:headers():get("x-fault")] or 0 do end
  h:headers():add("x-plugins", "script")
end"""


def test_other_requests_are_served_while_a_filter_loops(site):
    def rounds_beside(written, fault):
        with site.applied(written), on_each_worker(site) as (looping, *others):
            looping.request("GET", "/near", headers={"x-fault": fault})
            rounds = 0
            while not select.select([looping.sock], [], [], 0)[0]:
                same({site.ask("/direct", over=one).status for one in others}, {200})
                rounds += 1
            same(looping.getresponse().status, 503)
            return rounds

    plugin = site.plugin("faulty", "near")
    for written, fault in [(plugin, "loop"), (plugin, "slow"), (lua("faulty", "near", FAULTY_SCRIPT), "loop")]:
        # A worker that is kept by the loop ends the first round only after it, however often that is tried.
        eventually(lambda: rounds_beside(written, fault) > 2, f"three rounds of requests beside '{fault}'", 120)


def test_long_callbacks_of_several_filters_take_turns(site):
    def ask(number):
        body = b"%d" % number * 20_000
        answer = site.ask("/near", body, x_fault="work" if number % 3 else "none")
        return answer.status, answer.body == b"<<" + body + b">>", answer.seen["x-plugins"].replace(" ", "")

    filters = [site.plugin("faulty", "near", priority=3), site.plugin("wrap", "near", priority=2),
               lua("script", "near", FAULTY_SCRIPT, priority=1)]
    with site.applied(*filters), futures.ThreadPoolExecutor(8) as pool:
        same(set(pool.map(ask, range(24))), {(200, True, "faulty,wrap,script")})


def test_a_plugin_that_is_always_busy_shuts_out_neither_its_streams_nor_others(site):
    with site.applied(site.plugin("restless", "near", priority=2), site.plugin("faulty", "near", priority=1)):
        same({site.ask("/near", x_fault=fault).seen["x-plugins"].replace(" ", "") for fault in ["none", "work"] * 2}, {"restless,faulty"})


def test_a_stream_stands_still_during_a_long_callback(site):
    with site.applied(site.plugin("faulty", "near")):
        same(site.ask("/near", x_fault="early").seen.get("x-late"), "yes")


def test_a_long_callback_outlives_its_stream(site):
    with site.applied(site.plugin("faulty", "near")):
        same(site.ask("/near", x_note="answered").status, 200)
        eventually(lambda: ": answered" in site.log("n1"), "the plug-in has logged with the request's attributes")
        for _ in range(4):
            with site.connect() as connection:
                same(site.ask("/near", over=connection).status, 200)
                connection.request("GET", "/near", headers={"x-fault": "early"})
                same(site.ask("/direct").status, 200)
                connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        with on_each_worker(site):
            pass


def test_requests_wait_for_a_slow_start(site):
    spec = {"failStrategy": "FAIL_OPEN", "sha256": hashlib.sha256(site.module.read_bytes()).hexdigest()}
    with site.applied(site.plugin("faulty", "near", **spec)), site.connect() as connection:
        eventually(lambda: "x-plugins" in site.ask("/near", over=connection).seen, "the plug-in runs")
        site.apply(site.plugin("faulty", "near", pluginName="slow-start", **spec))
        same(site.ask("/near", over=connection).seen.get("x-plugins"), "slow-start")


def test_a_start_that_loops_is_not_repeated_like_one_that_traps(site):
    with site.applied(lua("endless", "near", "while true do end"), site.plugin("clock", "far", failStrategy="FAIL_RELOAD")):
        with site.connect() as connection:
            eventually(lambda: 'default/endless"} 2' in site.metrics("n1"), "the script has failed on both workers")
            same(site.ask("/far", over=connection, x_fault="trap").status, 503)
            eventually(lambda: site.ask("/far", over=connection).status == 200, "the usual pause has passed")
            same(site.ask("/near", over=connection).status, 503)
        assert 'default/endless"} 2' in site.metrics("n1")


def passes(site, path, connection):
    return site.ask(path, b"passes=0 ", over=connection).body


def is_closed_for(site, path, connection):
    try:
        site.ask(path, over=connection, x_word="forbidden")
    except (ConnectionError, ssl.SSLError):
        return not BODIES["/" + path.split("/", 3)[-1] if "://" in path else path]
    return False


def test_network_plugins_see_the_http_connections_of_a_gateway(site):
    openssl(site, "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -addext subjectAltName=DNS:a -keyout tls.key -out tls.crt")
    files = {name: pathlib.Path(site.directory, name).read_text() for name in ["tls.key", "tls.crt"]}
    secret = {**resource("Secret", "tls", type="kubernetes.io/tls", stringData=files), "metadata": {"name": "tls", "namespace": "istio-system"}}
    server = {"port": {"number": 8443, "name": "https", "protocol": "HTTPS"}, "hosts": ["*"], "tls": {"mode": "SIMPLE", "credentialName": "tls"}}
    routes = [{"match": [{"uri": {"prefix": prefix}}], "route": [{"destination": {"host": host}}]} for prefix, host in [("/near", "near"), ("/", "processor")]]
    trust = ssl.create_default_context(cadata=files["tls.crt"])
    trust.check_hostname = False
    with site.applied(
        secret, resource("Gateway", "secure", selector={"istio": "ingressgateway"}, servers=[server]),
        resource("VirtualService", "secure", hosts=["*"], gateways=["secure"], http=routes), site.plugin("inspect", GATEWAY, type="NETWORK"),
    ):
        for connection in [http.client.HTTPConnection(site.front, HTTP_PORT, timeout=30), http.client.HTTPSConnection(site.front, 8443, timeout=30, context=trust)]:
            with contextlib.closing(connection):
                large = os.urandom(3_000_000)
                same((passes(site, "/near", connection), site.ask("/near", large, over=connection).body), (b"passes=2 ", large))
                site.ask("/near", b"who am I?", over=connection)
                eventually(lambda: "%s:%d" % connection.sock.getsockname() in site.log("n1"), "the plug-in knows the client")
                assert is_closed_for(site, "/near/forbidden", connection)
        options = [("grpc.enable_http_proxy", 0), ("grpc.ssl_target_name_override", "a")]
        for channel in [grpc.insecure_channel(f"{site.front}:{HTTP_PORT}", options),
                        grpc.secure_channel(f"{site.front}:8443", grpc.ssl_channel_credentials(files["tls.crt"].encode()), options)]:
            with channel:
                same(list(channel.stream_stream("/test.Echo/Say")(iter([b"passes=0  "]), timeout=30)), [b"passes=2  "])
    with site.applied(site.plugin("misconfigured", GATEWAY, type="NETWORK")), site.connect() as connection:
        assert is_closed_for(site, "/near/unfiltered", connection)


def test_a_client_cannot_keep_a_filtered_connection_that_http_has_ended(site):
    def closings():
        return site.log("n1", 100_000).count("default/client-v1: connection closed")

    host, port = site.proxy.split(":")
    with site.applied(site.plugin("inspect", "client", type="NETWORK")), socket.create_connection((host, port), timeout=30) as connection:
        before = closings()
        connection.sendall(b"GET http://far:%d/ HTTP/1.1\r\nhost: far\r\nconnection: close\r\n\r\n" % site.ports["far"])
        with connection.makefile("rb") as answer:
            assert answer.read().startswith(b"HTTP/1.1 200")
        eventually(lambda: closings() > before, "the node closes the connection")


def test_network_plugins_see_the_own_http_connections_of_a_workload_once(site):
    far = f"far:{site.ports['far']}"
    with site.applied(site.plugin("inspect", "client", type="NETWORK", match=[{"mode": "CLIENT"}])):
        with site.connect(site.proxy) as connection:
            same(passes(site, f"http://{far}/", connection), b"passes=2 ")
            assert is_closed_for(site, f"http://{far}/forbidden", connection)
        with site.connect(site.proxy) as connection:
            connection.set_tunnel(far)
            same(passes(site, "/", connection), b"passes=2 ")
    ingress = {"port": {"number": 8085, "name": "http", "protocol": "HTTP"}, "bind": site.addresses["n2"],
               "defaultEndpoint": f"0.0.0.0:{site.ports['far']}"}
    server = {"port": {"number": 8084, "name": "tcp", "protocol": "TCP"}, "hosts": ["*"]}
    with site.applied(site.plugin("inspect", "far", type="NETWORK", match=[{"mode": "SERVER"}])):
        with site.applied(
            resource("Gateway", "bytes", selector={"istio": "ingressgateway"}, servers=[server]),
            resource("VirtualService", "bytes", hosts=["*"], gateways=["bytes"], tcp=[{"route": [{"destination": {"host": "far"}}]}]),
        ), site.connect(f"{site.front}:8084") as connection:
            same(passes(site, "/", connection), b"passes=2 ")
        with site.applied(resource("Sidecar", "own", workloadSelector={"labels": {"app": "far"}}, ingress=[ingress])):
            with site.connect(f"{site.addresses['n2']}:8085") as connection:
                same(passes(site, "/", connection), b"passes=2 ")


def test_apply_and_analyze_name_the_requests_that_a_network_plugin_misses(site):
    ports = [{"number": 80}]
    for match, missed in [
        ([], ["from the mesh"]), ([{"mode": "CLIENT"}], []), ([{"mode": "CLIENT", "ports": ports}], ["by http_proxy"]),
        ([{"ports": ports}], ["from the mesh", "by http_proxy"]),
    ]:
        with site.applied(plugin := site.plugin("inspect", "far", type="NETWORK", match=match)):
            for command in [["apply", "-f", "-"], ["analyze"]]:
                done = site.attempt(*command, stdin=stream(plugin))
                same([words for words in ["from the mesh", "by http_proxy"] if words in done.stdout + done.stderr], missed)
