"""The server of the integration tests. It serves in threads from when it is made, in a test's process or in a program of this folder."""

from __future__ import annotations

import contextlib
import http.server
import socket
import socketserver
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator


class RawServer(socketserver.ThreadingTCPServer):
    """Calls `converse` with each connection. The address is a host and a port, or the path of a Unix socket."""

    allow_reuse_address = daemon_threads = True
    # With the default of 5, the kernel drops the SYNs of a burst.
    request_queue_size: int = 4096

    def __init__(self, address: tuple[str, int] | str, converse: Callable[[socket.socket], object], tls: ssl.SSLContext | None = None) -> None:
        self.address_family = socket.AF_UNIX if isinstance(address, str) else socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        self._converse = converse
        self._tls = tls
        super().__init__(address, None)
        self._thread = threading.Thread(target=self.serve_forever, daemon=True)
        self._thread.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def port(self) -> int:
        return self.server_address[1]

    def finish_request(self, connection: socket.socket, _: object) -> None:
        # Health checks and killed nodes reset their connections.
        with contextlib.suppress(OSError):
            with self._tls.wrap_socket(connection, server_side=True) if self._tls else contextlib.nullcontext(connection) as stream:
                self._converse(stream)

    def wait(self) -> None:
        self._thread.join()

    def stop(self) -> None:
        """Closes the port. Open connections go on."""
        # This wakes the accepting thread, which otherwise looks up only twice a second.
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.shutdown()
        self.server_close()


class Server(RawServer):
    """Calls `respond` with each HTTP request of one of the methods, and answers the others with 501. By default it answers an empty 200."""

    def __init__(self, address: tuple[str, int] | str, respond: Callable[[Request], object] = lambda request: request.answer(),
                 methods: str = "GET", version: str = "HTTP/1.1", tls: ssl.SSLContext | None = None) -> None:
        handler = type("Request", (Request,), {
            "protocol_version": version, "disable_nagle_algorithm": not isinstance(address, str),
            **{f"do_{method}": lambda request: respond(request) for method in methods.split()}})
        super().__init__(address, lambda connection: handler(connection, None, self), tls)


class Request(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass

    def parts(self) -> Iterator[bytes]:
        """Yields the body, and then sets `trailers`."""
        self.trailers: list[str] = []
        if self.headers.get("transfer-encoding", "").lower() == "chunked":
            while size := int(uncut(self.rfile.readline()).split(b";")[0], 16):
                yield self.rfile.read(size + 2)[:size]
            while line := self.rfile.readline().strip():
                self.trailers.append(line.decode())
            return
        left = int(self.headers["content-length"] or 0)
        while left > 0:
            part = uncut(self.rfile.read(min(left, 1 << 16)))
            left -= len(part)
            yield part

    def body(self) -> bytes:
        return b"".join(self.parts())

    def send(self, status: int, fields: Iterable[tuple[str, object]], body: bytes = b"") -> None:
        """Sends exactly these fields. It writes once, so that a killed server leaves no half response."""
        lines = [f"{self.protocol_version} {status} {self.responses.get(status, [''])[0]}", *(f"{name}: {value}" for name, value in fields)]
        self.wfile.write("\r\n".join([*lines, "", ""]).encode("latin-1") + (b"" if self.command == "HEAD" else body))

    def begin(self, status: int, fields: Iterable[tuple[str, object]] = (), body: bytes = b"") -> None:
        """Leaves the framing and the rest of the body to the caller."""
        self.send(status, [("Server", self.version_string()), ("Date", self.date_time_string()), *fields], body)

    def answer(self, status: int = 200, body: bytes | str = b"", fields: Iterable[tuple[str, object]] = ()) -> None:
        content = body.encode() if isinstance(body, str) else body
        self.begin(status, [*fields, ("Content-Length", len(content))], content)

    def chunk(self, data: bytes) -> None:
        self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))


def uncut(data: bytes) -> bytes:
    if not data:
        raise ConnectionError("the body was cut")
    return data


def echo(connection: socket.socket) -> None:
    while data := connection.recv(65536):
        connection.sendall(data)


def tls_context(certificate: str, key: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context
