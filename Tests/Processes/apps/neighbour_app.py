"""The application of test_neighbours.py, healthy or sick. A request's path, or the first line over TCP, says how it is treated."""

from __future__ import annotations

import contextlib
import itertools
import select
import socket
import threading
import time
from collections.abc import Callable, Iterator

import h2.config
import h2.connection
import h2.events
import h2.exceptions
from server import RawServer, echo

ECHO, PROBE, HANG, DEAF, FLOOD, DROP, HANG_UP, METRICS = "/echo", "/probe", "/hang", "/deaf", "/flood", "/drop", "/hang-up", "/metrics"
ENDLESS: int = 1 << 40
BLOCK: bytes = bytes(1 << 14)
# A request that comes so shortly before the idle timeout crosses the server's close, and is lost.
CROSSING_SECONDS: float = 0.06
FAULTY_PAGES: tuple[bytes, ...] = (
    b'jobs{namespace="ops",exported_namespace="shop"} 1\n', b'jobs{queue="a",queue="b"} 1\n', b'jobs{queue:name="a"} 1\n',
    b'jobs{__name__="other"} 1\n', b'jobs{queue="a} 1\n', b"jobs many\n", b"\xff\xfe\x00\n",
    b"".join(b'jobs{number="%d"} 1\n' % number for number in range(5000)),
)


def read_head(connection: socket.socket, end: bytes = b"\r\n\r\n") -> bytes:
    """Leaves what follows in the socket."""
    head = b""
    while not head.endswith(end):
        if not (seen := connection.recv(4096, socket.MSG_PEEK)):
            raise ConnectionResetError("closed")
        place = (head + seen).find(end)
        head += connection.recv(len(seen) if place < 0 else place + len(end) - len(head))
    return head


def length_of(head: bytes) -> int:
    return int(head.lower().partition(b"\r\ncontent-length:")[2].partition(b"\r\n")[0] or 0)


class App:
    """Listens at a port for each of HTTP/1.1, HTTP/2 and TCP."""

    def __init__(self, address: str, ports: dict[str, int]) -> None:
        self.address: str = address
        self.ports: dict[str, int] = ports
        self.connections: set[socket.socket] = set()
        # One entry for each probe that was the first request of its connection.
        self.fresh_probes: list[None] = []
        self.reads_again = threading.Event()
        self.keepalive: float | None = None
        # For each idle timeout, the time from the last response until the node had closed its end too.
        self.noticed_timeouts: list[float] = []
        self.pages: Iterator[bytes] = itertools.repeat(b"jobs 1\n")
        self.start()

    def start(self) -> None:
        ways = {"http": self._serve_http1, "http2": self._serve_http2, "tcp": self._serve_tcp}
        self._servers: list[RawServer] = [RawServer((self.address, port), self._counted(ways[name])) for name, port in self.ports.items()]

    def stop(self) -> None:
        """Responses under way are still sent."""
        self.reads_again.set()
        for server in self._servers:
            server.stop()
        for connection in list(self.connections):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RD)

    def _counted(self, serve: Callable[[socket.socket], None]) -> Callable[[socket.socket], None]:
        def converse(connection: socket.socket) -> None:
            self.connections.add(connection)
            try:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                serve(connection)
            finally:
                self.connections.discard(connection)

        return converse

    def _serve_tcp(self, connection: socket.socket) -> None:
        self._serve_bytes(connection, read_head(connection, b"\n").decode().strip())

    def _serve_bytes(self, connection: socket.socket, path: str) -> None:
        if path == ECHO:
            echo(connection)
        elif path == HANG_UP:
            connection.sendall(connection.recv(4096))
        elif path == FLOOD:
            while True:
                connection.sendall(BLOCK)
        elif path != DROP:
            if path == DEAF:
                self.reads_again.wait()
            while connection.recv(1 << 16):
                pass

    def _serve_http1(self, connection: socket.socket) -> None:
        for number in itertools.count():
            head = read_head(connection)
            path = head.split()[1].decode()
            if b"\r\nupgrade:" in head.lower() and path != DROP:
                connection.sendall(b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n")
                return self._serve_bytes(connection, path)
            if path == FLOOD:
                connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n" % ENDLESS)
            if path in (HANG, DEAF, FLOOD, DROP):
                return self._serve_bytes(connection, path)
            if path == PROBE and number == 0:
                self.fresh_probes.append(None)
            body = next(self.pages) if path == METRICS else connection.recv(length_of(head), socket.MSG_WAITALL) if length_of(head) else b""
            answered = time.monotonic()
            connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body))
            if path == HANG_UP or (self.keepalive and self._times_out(connection, answered)):
                return

    def _times_out(self, connection: socket.socket, answered: float) -> bool:
        waiting = select.poll()
        waiting.register(connection, select.POLLIN)
        if waiting.poll(1000 * (self.keepalive - CROSSING_SECONDS)):
            return False
        if not waiting.poll(1000 * CROSSING_SECONDS):
            connection.shutdown(socket.SHUT_WR)
            with contextlib.suppress(OSError):
                connection.recv(1)
            self.noticed_timeouts.append(time.monotonic() - answered)
        return True

    def _serve_http2(self, connection: socket.socket) -> None:
        state = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False, header_encoding="utf-8"))
        state.initiate_connection()
        state.increment_flow_control_window(1 << 30)
        requests: dict[int, tuple[str, bytearray]] = {}
        with contextlib.suppress(h2.exceptions.ProtocolError):
            while data := connection.recv(1 << 16):
                for event in state.receive_data(data):
                    # The node may have reset the stream later in the same bytes.
                    with contextlib.suppress(h2.exceptions.StreamClosedError):
                        if not self._goes_on(state, requests, event):
                            return connection.sendall(state.data_to_send())
                for stream in [stream for stream, (path, _) in requests.items() if path == FLOOD]:
                    while room := min(state.local_flow_control_window(stream), len(BLOCK)):
                        state.send_data(stream, BLOCK[:room])
                connection.sendall(state.data_to_send())

    def _goes_on(self, state: h2.connection.H2Connection, requests: dict[int, tuple[str, bytearray]], event: h2.events.Event) -> bool:
        stream = getattr(event, "stream_id", 0)
        if isinstance(event, h2.events.RequestReceived):
            requests[stream] = (dict(event.headers)[":path"], bytearray())
        path, body = requests.get(stream, ("", bytearray()))
        if isinstance(event, h2.events.RequestReceived) and path == FLOOD:
            state.send_headers(stream, [(":status", "200")])
        elif isinstance(event, h2.events.DataReceived) and path != DEAF:
            body.extend(event.data)
            state.acknowledge_received_data(event.flow_controlled_length, stream)
        elif isinstance(event, h2.events.StreamReset):
            requests.pop(stream, None)
        elif isinstance(event, h2.events.StreamEnded) and path in (ECHO, HANG_UP):
            del requests[stream]
            state.send_headers(stream, [(":status", "200")])
            state.send_data(stream, bytes(body), end_stream=True)
            return path == ECHO
        return path != DROP
