"""What the Gateway API's suite has behind and beside its Gateways: certificates, and the echo applications of its Deployments."""

import concurrent.futures
import functools
import json
import re
import socket
import socketserver
import ssl
import struct
import subprocess
import threading
import time
import urllib.parse

from http2_peer import HTTP2Peer
from server import RawServer, Server, tls_context

INFRA = "gateway-conformance-infra"

# Certificates


class Certificates:
    """What the suite generates, made with openssl."""

    def __init__(self, directory):
        self.directory = directory
        self.objects = []
        # Names of the files behind Secrets, by `namespace/name`.
        self.pairs = {}
        self.ca = ca = self.authority("tls-checks-ca")
        self.config_map(INFRA, "tls-checks-ca-certificate", ca)
        self.backend = self.signed("tls-checks", ca, "DNS:abc.example.com,DNS:other.example.com,URI:spiffe://abc.example.com/test-identity")
        self.secret(INFRA, "tls-checks-certificate", self.backend)
        self.secret(INFRA, "tls-checks-client-certificate", self.signed("client", ca, "DNS:client"))
        for namespace in (INFRA, "gateway-conformance-app-backend"):
            self.secret(namespace, "tls-passthrough-checks-certificate", self.signed("pass", ca, "DNS:abc.example.com"))
        self.terminate = self.signed("terminate", ca, "DNS:tls.example.com")
        self.secret(INFRA, "tls-terminate-checks-certificate", self.terminate)
        self.config_map(INFRA, "mismatch-ca-certificate", self.authority("mismatch"))
        self.config_map("gateway-conformance-web-backend", "web-backend-cm", self.authority("web"))
        wildcard = self.signed("validity", ca, "DNS:*,DNS:*.org,DNS:*.wildcard.org")
        self.secret(INFRA, "tls-validity-checks-certificate", wildcard)
        self.secret("gateway-conformance-web-backend", "certificate", wildcard)
        for prefix in ("tls-validity-checks", "tls-validity-checks-per-port"):
            clients = self.authority(f"{prefix}-ca")
            self.config_map(INFRA, f"{prefix}-ca-certificate", clients)
            self.secret(INFRA, f"{prefix}-client-certificate", self.signed(f"{prefix}-client", clients, "DNS:client"))

    def openssl(self, *arguments):
        subprocess.run(["openssl", *arguments], check=True, capture_output=True, cwd=self.directory)

    def authority(self, name):
        self.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30",
                     "-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", f"/O=Acme Co/CN={name}",
                     "-addext", "basicConstraints=critical,CA:TRUE", "-addext", "keyUsage=critical,keyCertSign")
        return name

    def signed(self, name, ca, names):
        with open(f"{self.directory}/{name}.ext", "w") as out:
            out.write(f"subjectAltName={names}\nbasicConstraints=CA:FALSE\n")
        self.openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key",
                     "-out", f"{name}.csr", "-subj", "/O=Acme Co/CN=default")
        self.openssl("x509", "-req", "-in", f"{name}.csr", "-CA", f"{ca}.crt", "-CAkey", f"{ca}.key", "-CAcreateserial",
                     "-days", "30", "-out", f"{name}.crt", "-extfile", f"{name}.ext")
        return name

    def client_context(self, secret=None):
        """Trusts what the suite has signed, and shows the certificate of a Secret."""
        context = ssl.create_default_context(cafile=f"{self.directory}/{self.ca}.crt")
        # Names such as *.org are fine for the suite: the runner compares them itself. So are certificates without key identifiers.
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if secret:
            pair = f"{self.directory}/{self.pairs[secret]}"
            context.load_cert_chain(f"{pair}.crt", f"{pair}.key")
        return context

    def read(self, name):
        with open(f"{self.directory}/{name}") as file:
            return file.read()

    def secret(self, namespace, name, pair):
        self.pairs[f"{namespace}/{name}"] = pair
        self.objects.append({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace, "name": name},
                             "type": "kubernetes.io/tls",
                             "stringData": {"tls.crt": self.read(f"{pair}.crt"), "tls.key": self.read(f"{pair}.key")}})

    def config_map(self, namespace, name, ca):
        self.objects.append({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": namespace, "name": name},
                             "data": {"ca.crt": self.read(f"{ca}.crt")}})


# Backends


class Pod:
    def __init__(self, deployment, namespace, labels, environment, address):
        self.deployment, self.namespace, self.labels, self.address = deployment, namespace, labels, address
        self.environment = environment
        self.name = f"{deployment}-5d4f9c-x2x7k"
        self.seen = []
        self.lock = threading.Lock()
        self.servers = []

    def retry(self, parameters):
        """The status of a request that fails at first: as often as it says itself, whichever pod it comes to."""
        key, limit = parameters.get("uuid"), parameters.get("succeedAfter")
        if not key or limit is None:
            return 400
        with self.shared_lock:
            self.shared_failures[key] = self.shared_failures.get(key, 0) + 1
            fails = self.shared_failures[key] <= int(limit)
        if not fails:
            return 200
        if "delayRetry" in parameters:
            time.sleep(seconds(parameters["delayRetry"]))
        if "responseCode" not in parameters:
            raise Reset()
        return int(parameters["responseCode"])


class Reset(Exception):
    """The application closes the connection instead of answering."""


def respond(pod, method, target, headers, protocol, tls=None):
    """What the suite's application answers: status, pairs of headers, body. `headers` are pairs, too."""
    path, _, query = target.partition("?")
    path = re.sub("/+", "/", path)
    parameters = {name: values[0] for name, values in urllib.parse.parse_qs(query).items()}
    found = {}
    for name, value in headers:
        found.setdefault(name.lower(), []).append(value)
    with pod.lock:
        pod.seen.append(target)
    if "delay" in parameters:
        time.sleep(seconds(parameters["delay"]))
    status, body = 200, {}
    if path.startswith("/retry/"):
        status = pod.retry(parameters)
    elif re.fullmatch("/status/[0-9]{3}", path):
        status = int(path[-3:])
    if status == 200:
        names = {name.lower(): name for name, _ in headers}
        host = "".join(found.get("host", []))
        body = {"path": target, "host": host, "method": method, "proto": protocol, "namespace": pod.namespace, "pod": pod.name,
                "headers": {names[name]: values for name, values in found.items()}, "tls": tls}
    content = json.dumps(body).encode()
    answer = {}
    for pair in filter(None, "".join(found.get("x-echo-set-header", [])).split(",")):
        name, _, value = pair.partition(":")
        answer.setdefault(name.strip(), []).append(value.strip())
    return status, [("Content-Type", "application/json"), *((name, ",".join(values)) for name, values in answer.items())], content


def echo_http(pod, request):
    request.body()
    tls = request.connection.facts() if isinstance(request.connection, ssl.SSLSocket) else None
    try:
        status, headers, body = respond(pod, request.command, request.path, request.headers.items(), request.request_version, tls)
    except Reset:
        request.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        request.close_connection = True
        return request.connection.close()
    request.answer(status, body, headers)


def echo_h2c(pod, connection):
    """The same application for clients that know that it speaks HTTP/2, and for no others."""
    peer = HTTP2Peer(connection, is_client=False)
    for stream, headers, _ in peer.messages():
        asked = dict(headers)
        others = [("Host" if name == ":authority" else name, value) for name, value in headers
                  if name == ":authority" or not name.startswith(":")]
        status, fields, body = respond(pod, asked[":method"], asked[":path"], others, "HTTP/2.0")
        peer.send(stream, [(":status", str(status)), *fields], body)


class TLSConnection(ssl.SSLSocket):
    """Remembers the server name that the client asked for."""

    def facts(self):
        certificate = self.getpeercert(binary_form=True)
        return {"serverName": getattr(self, "asked", None) or "", "version": self.version(), "cipherSuite": self.cipher()[0],
                "negotiatedProtocol": self.selected_alpn_protocol() or "",
                "peerCertificates": [ssl.DER_cert_to_PEM_cert(certificate)] if certificate else []}


def seconds(text):
    number, unit = re.fullmatch(r"([0-9.]+)(ms|s|m)", text).groups()
    return float(number) * {"ms": 0.001, "s": 1, "m": 60}[unit]


def echo_tcp(pod, connection):
    is_tls = isinstance(connection, ssl.SSLSocket)
    connection.sendall(b"Gateway API Test TCP Server\n")
    file = connection.makefile("rb")
    for line in file:
        if line.strip() == b"PING":
            connection.sendall(b"PONG\n")
        elif line.strip() == b"IS_TLS":
            connection.sendall(b"true\n" if is_tls else b"false\n")
        elif line.strip() == b"TEST":
            answer = {"namespace": pod.namespace, "pod": pod.name, "isTLS": is_tls,
                      "tls": connection.facts() if is_tls else None}
            connection.sendall(json.dumps(answer).encode() + b"\n")


class UDPEcho(socketserver.BaseRequestHandler):
    pod = None

    def handle(self):
        datagram, server = self.request
        answer = {"request": datagram.decode(), "namespace": self.pod.namespace, "pod": self.pod.name,
                  "service": self.pod.environment.get("SERVICE_NAME", "")}
        server.sendto(json.dumps(answer).encode(), self.client_address)


def field(number, data):
    """A length-delimited field of a protocol buffer."""
    out, length = bytes([number << 3 | 2]), len(data)
    while length > 127:
        out, length = out + bytes([length & 127 | 128]), length >> 7
    return out + bytes([length]) + data


def fields(data):
    """Length-delimited fields of a protocol buffer."""
    at, found = 0, []
    while at < len(data):
        number, at, length, shift = data[at] >> 3, at + 1, 0, 0
        while True:
            byte = data[at]
            at, length, shift = at + 1, length | (byte & 127) << shift, shift + 7
            if byte < 128:
                break
        found.append((number, data[at:at + length]))
        at += length
    return found


class Backends:
    """All Deployments of the suite, each as one pod."""

    def __init__(self, network, certificates):
        self.network, self.certificates, self.pods, self.next = network, certificates, {}, 20
        self.shared, self.lock = {}, threading.Lock()

    def start(self, deployment):
        namespace, name = deployment["metadata"].get("namespace", "default"), deployment["metadata"]["name"]
        if (namespace, name) in self.pods:
            return
        template = deployment["spec"]["template"]
        container = template["spec"]["containers"][0]
        environment = {item["name"]: item.get("value", "") for item in container.get("env", [])}
        pod = Pod(name, namespace, template["metadata"].get("labels", {}), environment, f"{self.network}.{self.next}")
        pod.shared_failures, pod.shared_lock = self.shared, self.lock
        self.next += 1
        self.pods[namespace, name] = pod
        if "echo-advanced" in container.get("image", ""):
            self.serve(pod, 8080, echo_http)
            self.serve_grpc(pod, 7070)
        elif "TCP_ECHO_SERVER" in environment:
            self.serve(pod, 3000, echo_tcp)
            self.serve(pod, 8443, echo_tcp, tls=True)
        elif "GRPC_ECHO_SERVER" in environment:
            self.serve_grpc(pod, 3000)
            if "TLS_SERVER_CERT" in environment:
                self.serve_grpc(pod, 8443, tls=True)
        elif "UDP_ECHO_SERVER" in environment:
            server = socketserver.UDPServer((pod.address, 8080), type("Handler", (UDPEcho,), {"pod": pod}))
            threading.Thread(target=server.serve_forever, daemon=True).start()
            pod.servers.append(server)
        elif "echo" in container.get("image", ""):
            self.serve(pod, 3000, echo_http)
            self.serve(pod, 3001, echo_h2c)
            if "TLS_SERVER_CERT" in environment:
                self.serve(pod, 8443, echo_http, tls=True)

    def serve(self, pod, port, echo, tls=False):
        kind = functools.partial(Server, methods="GET POST PUT DELETE PATCH HEAD OPTIONS") if echo is echo_http else RawServer
        pod.servers.append(kind((pod.address, port), functools.partial(echo, pod), tls=self.context() if tls else None))

    def context(self):
        files = self.certificates
        context = tls_context(f"{files.directory}/{files.backend}.crt", f"{files.directory}/{files.backend}.key")
        context.sslsocket_class = TLSConnection
        # A client's certificate is looked at where it shows one.
        context.verify_mode = ssl.CERT_OPTIONAL
        context.load_verify_locations(f"{files.directory}/{files.ca}.crt")
        context.sni_callback = lambda connection, name, _: setattr(connection, "asked", name or "")
        return context

    def serve_grpc(self, pod, port, tls=False):
        import grpc

        class Methods(grpc.GenericRpcHandler):
            def service(self, details):
                parts = details.method.split("/")
                if len(parts) != 3 or parts[2] not in ("Echo", "EchoTwo"):
                    return None
                headers = details.invocation_metadata

                def echo(_, context):
                    place = field(1, pod.namespace.encode()) + field(4, pod.name.encode())
                    facts = field(1, details.method.encode()) + field(4, place)
                    for key, value in headers:
                        value = value if isinstance(value, bytes) else value.encode()
                        facts += field(2, field(1, key.encode()) + field(2, value))
                    return field(1, facts)

                return grpc.unary_unary_rpc_method_handler(echo)

        server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
        server.add_generic_rpc_handlers((Methods(),))
        if tls:
            files = self.certificates
            pair = (files.read(f"{files.backend}.key").encode(), files.read(f"{files.backend}.crt").encode())
            server.add_secure_port(f"{pod.address}:{port}", grpc.ssl_server_credentials([pair]))
        else:
            server.add_insecure_port(f"{pod.address}:{port}")
        server.start()
        pod.servers.append(server)

    def slices(self, services, written):
        """Endpoints of Services by their selectors, and of slices that have to be filled by hand."""
        result = []
        for service in services:
            namespace, spec = service["metadata"].get("namespace", "default"), service["spec"]
            selector = spec.get("selector")
            if selector:
                pods = [pod for pod in self.pods.values() if pod.namespace == namespace
                        and all(pod.labels.get(key) == value for key, value in selector.items())]
            else:
                pods = [pod for pod in self.pods.values() if pod.deployment == "infra-backend-v1"]
            ports = [{"name": port.get("name", ""), "port": port.get("targetPort") or port["port"]} for port in spec.get("ports", [])]
            result.append({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                           "metadata": {"namespace": namespace, "name": f"{service['metadata']['name']}-runner",
                                        "labels": {"kubernetes.io/service-name": service["metadata"]["name"]}},
                           "ports": ports, "endpoints": [{"addresses": [pod.address]} for pod in pods]})
        return result
