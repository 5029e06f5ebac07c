"""Sends the Gateway API's request cases to a running node, with echo backends of our own (test_gateway_api.py)."""

import concurrent.futures
import copy
import email.message
import functools
import http.client
import json
import os
import socket
import ssl
import tempfile
import time
import urllib.parse
import uuid

import grpc
import mesh as processes
import yaml
from gateway_backends import Backends, Certificates, echo_tcp, fields
from http2_peer import HTTP2Peer
from server import RawServer

CLASS, CONTROLLER = "istio", "istio.io/gateway-controller"
# Of no node, and reachable by nobody (RFC 5737).
UNUSABLE_ADDRESS = "192.0.2.9"


class Runner:
    def __init__(self, program, data, uses_envoy=False):
        self.client_options = ["--xds", "envoy"] if uses_envoy else []
        self.data = os.path.abspath(data)
        self.mesh = processes.Mesh(program, nodes=1, gateways=() if uses_envoy else ("n1",))
        self.network = self.mesh.addresses["n1"].rsplit(".", 1)[0]
        self.directory = tempfile.mkdtemp(dir=self.mesh.directory)
        self.certificates = Certificates(self.directory)
        self.backends = Backends(self.network, self.certificates)
        self.proxies = {}
        self.applied, self.prepared = [], None

    def read(self, path):
        documents = copy.deepcopy(parsed(f"{self.data}/{path}"))
        for document in documents:
            self.place(document)
        return documents

    def place(self, document):
        """Puts addresses where a Gateway asks for some that can be used, or cannot."""
        meant = {"PLACEHOLDER_USABLE_ADDRS": self.mesh.addresses["n1"], "PLACEHOLDER_UNUSABLE_ADDRS": UNUSABLE_ADDRESS}
        for address in document.get("spec", {}).get("addresses", []) if document["kind"] == "Gateway" else []:
            if address.get("value") in meant:
                address.update(type="IPAddress", value=meant[address["value"]])

    def command(self, *arguments):
        return self.mesh.command(*arguments)

    def use(self, documents):
        """Makes these documents all that is applied."""
        for document in documents:
            if document["kind"] == "Deployment":
                self.backends.start(document)
        services = [document for document in documents if document["kind"] == "Service"]
        slices = [document for document in documents if document["kind"] == "EndpointSlice"]
        documents = [d for d in documents if d["kind"] not in ("Deployment", "EndpointSlice")] + self.backends.slices(services, slices)
        named = {identity(document) for document in documents}
        gone = [document for document in self.applied if identity(document) not in named]
        if gone:
            self.file("gone", gone)
            self.command("delete", "--wait", "-f", f"{self.directory}/gone.json")
        self.file("now", documents)
        self.command("apply", "--wait", "-f", f"{self.directory}/now.json")
        self.applied = documents

    def file(self, name, documents):
        with open(f"{self.directory}/{name}.json", "w") as out:
            json.dump({"apiVersion": "v1", "kind": "List", "items": documents}, out)

    def proxy(self, namespace):
        """The outbound port of a workload in a namespace."""
        if namespace not in self.proxies:
            path = f"{self.directory}/proxy-{namespace}"
            address = f"{self.network}.19"
            port = 9000 + len(self.proxies)
            self.mesh.servers.append(RawServer((address, port), lambda connection: echo_tcp(None, connection)))
            self.mesh.run(f"client{len(self.proxies)}", port, ["sh", "-c", f'echo "$http_proxy" > {path}; exec sleep 100000'], node="n1",
                          options=["--namespace", namespace, "--address", address, *self.client_options])
            processes.eventually(lambda: os.path.exists(path) and os.path.getsize(path) > 0, "a client has its outbound port")
            with open(path) as file:
                self.proxies[namespace] = urllib.parse.urlparse(file.read().strip())
        return self.proxies[namespace].hostname, self.proxies[namespace].port

    # One case

    def check(self, case):
        """Three good answers in a row; the last problem otherwise. The bound only ends a case that would never pass."""
        good, problem = 0, None
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            try:
                self.attempt(case)
                good, problem = good + 1, None
                if good == 3:
                    return self.judge_mirror_shares(case)
            except Exception as error:
                good, problem = 0, error
                time.sleep(0.1)
        return problem

    def attempt(self, case):
        protocol, expect = case["protocol"], case.get("expect", "response")
        if expect == "rejected":
            return self.be_rejected(case)
        if expect == "failure":
            return self.fail(case)
        if protocol in ("http", "https"):
            self.judge(case, *self.http(case))
        elif protocol == "mesh":
            if case.get("Request", {}).get("Protocol") == "grpc":
                self.judge_grpc(case, *self.grpc(case))
            else:
                self.judge(case, *self.http(case))
        elif protocol == "grpc":
            self.judge_grpc(case, *self.grpc(case))
        elif protocol in ("tcp", "tls"):
            self.judge_connection(case, self.connection(case))
        elif protocol == "udp":
            self.judge_datagram(case)
        else:
            raise ValueError(f"unknown protocol {protocol}")

    def fail(self, case):
        """No answer by anybody behind the gateway; over TLS none at all, because the certificates do not fit."""
        try:
            status = self.grpc(case)[0] if case["protocol"] == "grpc" else self.http(case)[0]
        except (OSError, http.client.HTTPException):
            return self.judge_request_for_certificate(case)
        if case["protocol"] == "https":
            raise AssertionError(f"status {status}, where the handshake should fail")
        if status == (0 if case["protocol"] == "grpc" else 200):
            raise AssertionError("the request succeeded")

    def be_rejected(self, case):
        """The connection ends during the handshake: closed or reset, not refused by an alert."""
        context = self.certificates.client_context()
        with socket.create_connection((self.mesh.addresses["n1"], case["to"]["port"]), 10) as raw:
            try:
                context.wrap_socket(raw, server_hostname=case["tls"]["serverName"]).close()
            except (ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionError):
                return
        raise AssertionError("the handshake was completed")

    def secure(self, case, name, protocols=()):
        """A connection to the gateway by TLS, with the client's certificate where the case has one; the server's has to fit."""
        context = self.certificates.client_context((case.get("tls") or {}).get("clientCertificate"))
        if protocols:
            context.set_alpn_protocols(protocols)
        case["asked"] = False

        def note(_connection, direction, _version, _content, message, _data):
            case["asked"] |= direction == "read" and message == ssl._TLSMessageType.CERTIFICATE_REQUEST

        context._msg_callback = note
        raw = socket.create_connection((self.mesh.addresses["n1"], case["to"]["port"]), 10)
        secured = context.wrap_socket(raw, server_hostname=name)
        names = [value for kind, value in secured.getpeercert().get("subjectAltName", ()) if kind == "DNS"]
        if name not in names and f"*.{name.partition('.')[2]}" not in names:
            raise AssertionError(f"the certificate is for {names}, not for {name}")
        return secured

    def judge_request_for_certificate(self, case):
        if (case.get("tls") or {}).get("clientCertificate") and not case.get("asked"):
            raise AssertionError("the gateway did not ask for the client's certificate")

    def http(self, case):
        request = case.get("Request", {})
        path = request.get("Path") or "/"
        path = path.replace("{uuid}", str(uuid.uuid4()))
        if case.get("MirroredTo"):
            case["mark"] = case.get("batch") or self.mark()
            path += ("&" if "?" in path else "?") + case["mark"]
        headers = dict(request.get("Headers") or {})
        set_headers = case.get("BackendSetResponseHeaders") or {}
        headers["X-Echo-Set-Header"] = ",".join(f"{name}:{value}" for name, value in set_headers.items())
        if case["protocol"] == "mesh":
            address, port = self.proxy(case["from"]["namespace"])
            service = request.get("Host") or "echo"
            host = headers.get("Host") or service
            connection = http.client.HTTPConnection(address, port, timeout=10)
            if host == service:
                path = f"http://{host}{path}"
            else:
                # Who connects to one service and names another asks for a tunnel: the proxy believes the target of a plain request.
                connection.sock = self.tunnel(address, port, f"{service}:80")
        else:
            address, port = self.mesh.addresses["n1"], case["to"]["port"]
            host = request.get("Host") or f"{address}:{port}"
            speaks = {"H2": "https", "H2C_PRIOR_KNOWLEDGE": "http"}.get(request.get("Protocol"))
            raw = None
            if case["protocol"] == "https":
                raw = self.secure(case, (case.get("tls") or {}).get("serverName") or host, ["h2"] if speaks else [])
            if speaks:
                return self.http2(raw or socket.create_connection((address, port), 10), speaks, request, path, host, headers)
            connection = http.client.HTTPConnection(address, port, timeout=10)
            connection.sock = raw
        try:
            connection.putrequest(request.get("Method") or "GET", path, skip_host=True, skip_accept_encoding=True)
            connection.putheader("Host", host)
            for name, value in headers.items():
                if name.lower() != "host":
                    connection.putheader(name, value)
            connection.endheaders()
            response = connection.getresponse()
            body = response.read()
            return response.status, response.headers, body
        finally:
            connection.close()

    def tunnel(self, address, port, target):
        connection = socket.create_connection((address, port), 10)
        connection.sendall(f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n\r\n".encode())
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            head += connection.recv(1) or b"\r\n\r\n"
        if b" 200 " not in head.partition(b"\r\n")[0]:
            raise ConnectionError(f"no tunnel to {target}: {head}")
        return connection

    def http2(self, connection, scheme, request, path, host, headers):
        with connection:
            if scheme == "https" and connection.selected_alpn_protocol() != "h2":
                raise AssertionError("the gateway does not speak HTTP/2")
            peer = HTTP2Peer(connection, is_client=True)
            start = [(":method", request.get("Method") or "GET"), (":scheme", scheme), (":authority", host), (":path", path)]
            peer.send(1, start + [(name, value) for name, value in headers.items() if name.lower() != "host"])
            for _, pairs, body in peer.messages():
                answered = email.message.Message()
                for name, value in pairs:
                    answered[name] = value
                return int(answered[":status"]), answered, body
        raise ConnectionError("no answer")

    def judge(self, case, status, headers, body):
        wanted = case.get("Response") or {}
        codes = wanted.get("StatusCodes") or [wanted.get("StatusCode") or 200]
        if status in (408, 504):
            codes = codes + ([408, 504] if 408 in codes or 504 in codes else [])
        if status not in codes:
            raise AssertionError(f"status {status}, not {codes}")
        for name, value in (wanted.get("Headers") or {}).items():
            found = ",".join(headers.get_all(name) or [])
            if found != value:
                raise AssertionError(f"response header {name}: '{found}', not '{value}'")
        for name in wanted.get("AbsentHeaders") or []:
            if headers.get(name) is not None:
                raise AssertionError(f"response header {name} is there")
        if 300 <= status < 400 and case.get("RedirectRequest") is not None:
            self.judge_redirect(case, headers)
        if status not in (200, 204) or not body.startswith(b"{"):
            return
        echoed = json.loads(body)
        if "pod" not in echoed:
            return
        self.judge_echo(case, echoed)

    def judge_echo(self, case, echoed):
        expected = (case.get("ExpectedRequest") or {}).get("Request") or {}
        absent = (case.get("ExpectedRequest") or {}).get("AbsentHeaders") or []
        if case["protocol"] != "mesh":
            path = expected.get("Path") or case.get("Request", {}).get("Path") or "/"
            if case.get("mark"):
                path += ("&" if "?" in path else "?") + case["mark"]
            if "{uuid}" not in path and echoed["path"] != path:
                raise AssertionError(f"path {echoed['path']}, not {path}")
            host = expected.get("Host") or ""
            if host and echoed["host"] != host:
                raise AssertionError(f"host {echoed['host']}, not {host}")
            method = expected.get("Method") or case.get("Request", {}).get("Method") or "GET"
            if echoed["method"] != method:
                raise AssertionError(f"method {echoed['method']}")
        seen = {}
        for name, values in echoed["headers"].items():
            seen.setdefault(name.lower(), []).extend(values)
        for name, value in (expected.get("Headers") or {}).items():
            found = ",".join(seen.get(name.lower(), []))
            if found != value:
                raise AssertionError(f"backend saw {name}: '{found}', not '{value}'")
        for name in absent:
            if name.lower() in seen:
                raise AssertionError(f"backend saw {name}")
        if case.get("Backend") and not echoed["pod"].startswith(case["Backend"]):
            raise AssertionError(f"answered by {echoed['pod']}, not {case['Backend']}")
        if case.get("Backend") and case.get("Namespace") and echoed["namespace"] != case["Namespace"]:
            raise AssertionError(f"answered in {echoed['namespace']}")
        name = (expected if case.get("ExpectedRequest") else case.get("Request", {})).get("SNI")
        if name and (echoed.get("tls") or {}).get("serverName") != name:
            raise AssertionError(f"the backend was asked for {echoed.get('tls')}, not for {name}")
        self.judge_request_for_certificate(case)
        for mirror in case.get("MirroredTo") or []:
            if mirror.get("Percent") is None:
                processes.eventually(lambda: self.copies(case, mirror) > 0, f"a copy at {mirror['BackendRef']['Name']}", 30)

    def copies(self, case, mirror):
        pods = [pod for pod in self.backends.pods.values() if pod.deployment == mirror["BackendRef"]["Name"]]
        return sum(case["mark"] in path for pod in pods for path in pod.seen)

    def judge_mirror_shares(self, case):
        """Of 500 requests as many are copied as their share says, within three standard deviations in one of five tries."""
        shares = [(mirror, mirror["Percent"] / 100) for mirror in case.get("MirroredTo") or [] if mirror.get("Percent") is not None]
        problem = None
        for _ in range(5 if shares else 0):
            mark = self.mark()
            batch = {**case, "batch": mark, "mark": mark}
            with concurrent.futures.ThreadPoolExecutor(10) as pool:
                for answer in [pool.submit(self.attempt, dict(batch)) for _ in range(500)]:
                    answer.result()
            problem = None
            for mirror, share in shares:
                count = self.settled(lambda: self.copies(batch, mirror))
                if abs(count - 500 * share) > 3 * (500 * share * (1 - share)) ** 0.5:
                    problem = f"{count} of 500 requests were copied to {mirror['BackendRef']['Name']}, not {share:.0%}"
            if problem is None:
                return None
        return problem

    def settled(self, number):
        """A number once it has stayed the same for a second."""
        value, since = number(), time.monotonic()
        while time.monotonic() < since + 1:
            time.sleep(0.05)
            if number() != value:
                value, since = number(), time.monotonic()
        return value

    def mark(self):
        return f"gateway-api-conformance-request-id={uuid.uuid4()}"

    def judge_redirect(self, case, headers):
        wanted, location = case["RedirectRequest"] or {}, urllib.parse.urlparse(headers.get("Location") or "")
        scheme = wanted.get("Scheme") or ("https" if case["protocol"] == "https" else "http")
        if location.scheme != scheme:
            raise AssertionError(f"scheme of {headers.get('Location')}")
        if wanted.get("Host") and location.hostname != wanted["Host"]:
            raise AssertionError(f"host of {headers.get('Location')}")
        port = str(location.port or "")
        if wanted.get("Port"):
            if port != wanted["Port"]:
                raise AssertionError(f"port of {headers.get('Location')}, not {wanted['Port']}")
        elif port not in ("", "80" if scheme == "http" else "443"):
            raise AssertionError(f"port of {headers.get('Location')}")
        path = wanted.get("Path") or case.get("Request", {}).get("Path", "/").split("?")[0]
        if location.path != path:
            raise AssertionError(f"path of {headers.get('Location')}, not {path}")

    def grpc(self, case):
        metadata = case.get("RequestMetadata") or {}
        method = next((name[:-len("Request")] for name in ("EchoTwoRequest", "EchoThreeRequest", "EchoRequest") if name in case), "Echo")
        headers = list((metadata.get("Metadata") or {}).items())
        if case["protocol"] == "mesh":
            address, port = self.proxy(case["from"]["namespace"])
            authority = case["Request"].get("Host") or "echo:7070"
            headers += list((case["Request"].get("Headers") or {}).items())
        else:
            address, port = self.mesh.addresses["n1"], case["to"]["port"]
            authority = metadata.get("Authority") or f"{address}:{port}"
        with grpc.insecure_channel(f"{address}:{port}", options=[("grpc.default_authority", authority)]) as channel:
            call = channel.unary_unary(f"/gateway_api_conformance.echo_basic.grpcecho.GrpcEcho/{method}")
            try:
                answer = call(b"", timeout=5, metadata=[(name.lower(), value) for name, value in headers])
                return 0, answer
            except grpc.RpcError as error:
                return error.code().value[0], error.details().encode()

    def judge_grpc(self, case, code, answer):
        wanted = (case.get("Response") or {}).get("Code") or 0
        if case["protocol"] == "mesh":
            wanted = 0
        if code != wanted:
            raise AssertionError(f"gRPC status {code} ({answer[:80]}), not {wanted}")
        if code != 0:
            return
        facts = fields(dict(fields(answer)).get(1, b""))
        pod = dict(fields(dict(facts).get(4, b""))).get(4, b"").decode()
        if case.get("Backend") and not pod.startswith(case["Backend"]):
            raise AssertionError(f"answered by {pod}")
        case["answered"] = pod
        expected = (case.get("ExpectedRequest") or {}).get("Request") or {}
        seen = {}
        for number, data in facts:
            if number == 2:
                pair = dict(fields(data))
                seen.setdefault(pair.get(1, b"").decode(), []).append(pair.get(2, b"").decode(errors="replace"))
        for name, value in (expected.get("Headers") or {}).items():
            if ",".join(seen.get(name.lower(), [])) != value:
                raise AssertionError(f"backend saw {name}: {seen.get(name.lower())}")
        for name in (case.get("ExpectedRequest") or {}).get("AbsentHeaders") or []:
            if name.lower() in seen:
                raise AssertionError(f"backend saw {name}")

    def connection(self, case):
        raw = (self.secure(case, case["tls"]["serverName"]) if case["protocol"] == "tls"
               else socket.create_connection((self.mesh.addresses["n1"], case["to"]["port"]), 10))
        with raw:
            file = raw.makefile("rb")
            if b"Gateway API Test TCP Server" not in file.readline():
                raise AssertionError("no greeting")
            raw.sendall(b"PING\n")
            if file.readline().strip() != b"PONG":
                raise AssertionError("no PONG")
            raw.sendall(b"TEST\n")
            return json.loads(file.readline())

    def judge_connection(self, case, echoed):
        if case.get("Backend") and not echoed["pod"].startswith(case["Backend"]):
            raise AssertionError(f"answered by {echoed['pod']}")
        if case["protocol"] == "tls" and bool(case.get("BackendIsTLS")) != echoed["isTLS"]:
            raise AssertionError(f"backend saw TLS: {echoed['isTLS']}")
        if case.get("Hostname") and (echoed.get("tls") or {}).get("serverName") != case["Hostname"]:
            raise AssertionError(f"backend saw {echoed.get('tls')}")

    def judge_datagram(self, case):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.settimeout(5)
            client.connect((self.mesh.addresses["n1"], case["to"]["port"]))
            client.send(b"hello")
            echoed = json.loads(client.recv(65536))
        if (echoed["request"], echoed["service"], echoed["namespace"]) != ("hello", case["Service"], case["Namespace"]):
            raise AssertionError(f"the answer is {echoed}")

    def distribution(self, item):
        """Shares within 0.05 of the weights: after 500 answers, or after more where chance decides each of them."""
        counts, total, problem = {}, 0, None
        while total < 4000:
            for _ in range(500):
                try:
                    pod = self.answering_pod(item)
                except AssertionError as error:
                    return error
                name = pod.rsplit("-", 2)[0]
                counts[name] = counts.get(name, 0) + 1
            total += 500
            problem = self.judge_shares(item["weights"], {name: count / total for name, count in counts.items()})
            if problem is None:
                return None
        return problem

    def answering_pod(self, item):
        protocol = item["protocol"]
        if protocol == "tcp":
            return self.connection(item)["pod"]
        if protocol == "grpc" or item.get("Request", {}).get("Protocol") == "grpc":
            code, answer = self.grpc(item)
            if code:
                raise AssertionError(f"gRPC status {code}")
            return dict(fields(dict(fields(dict(fields(answer)).get(1, b""))).get(4, b""))).get(4, b"").decode()
        status, _, body = self.http(item)
        if status != 200:
            raise AssertionError(f"status {status}")
        return json.loads(body)["pod"]

    def judge_shares(self, weights, shares):
        for name, weight in weights.items():
            share = shares.get(name, 0)
            if abs(share - weight) > 0.05 or weight == 0 and share:
                return f"{name} got {share:.3f}, not {weight}"
        strangers = set(shares) - set(weights)
        return f"answers by {strangers}" if strangers else None

    def prepare(self, test, gateway):
        """Applies the manifests of a test with one Gateway alone, or with none for a case of the mesh."""
        if self.prepared == (test["test"], gateway):
            return
        self.prepared = None
        documents = self.read("base/manifests.yaml") + self.certificates.objects if gateway else self.read("mesh/manifests.yaml")
        documents += [document for path in test.get("manifests", []) for document in self.read(path)]
        self.use(unique([d for d in documents if d["kind"] != "Gateway" or f"{d['metadata'].get('namespace')}/{d['metadata']['name']}" == gateway]))
        self.prepared = (test["test"], gateway)

    def logs(self):
        return self.mesh.logs()


def filled(path):
    with open(path) as file:
        return file.read().replace("{GATEWAY_CLASS_NAME}", CLASS).replace("{GATEWAY_CONTROLLER_NAME}", CONTROLLER)


@functools.cache
def parsed(path):
    return [document for document in yaml.safe_load_all(filled(path)) if document]


def unique(documents):
    """The last of documents with one name."""
    found = {}
    for document in documents:
        found[identity(document)] = document
    return list(found.values())


def identity(document):
    metadata = document["metadata"]
    return document["apiVersion"], document["kind"], metadata.get("namespace"), metadata["name"]
