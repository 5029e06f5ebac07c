"""Applications whose manner can change, and callers that keep a steady rate and note what they get."""

from __future__ import annotations

import collections
import dataclasses
import http.client
import itertools
import socket
import ssl
import threading
import time
from collections.abc import Callable

from fault_lab import FaultyServer
from load import HANGING_CALLS, Load
from mesh import eventually

# The results of a call besides a status. A good query of a database counts as 200.
GAVE_UP, CLOSED, UNTRUSTED = -1, -2, -3
# Only ends a wait for calls that would never come.
WAIT_SECONDS: int = 240
# Gives the status for a path, or None to give no answer.
Manner = Callable[[str], "int | None"]
# Has the id of the request that the thread serves, if its application passes that on.
SERVING: threading.local = threading.local()


def share(percent: float) -> Callable[[], bool]:
    """Is true in this share of its turns, evenly spread."""
    turns = itertools.count(1)
    return lambda: next(turns) * percent % 100 < percent


def answers(status: int, percent: float = 100) -> Manner:
    is_due = share(percent)
    return lambda _: status if is_due() else 200


def takes(seconds: float) -> Manner:
    return lambda _: time.sleep(seconds) or 200


def hangs(_: str) -> None:
    return None


class App(FaultyServer):
    def __init__(self, name: str, host: str) -> None:
        self.name: str = name
        self.manner: Manner = answers(200)
        self.health: Manner = answers(200)
        self.body: bytes = b"ok"
        self.keeps_alive: bool = True
        self.passes_id: bool = True
        self.tls: ssl.SSLContext | None = None
        # The statuses that it has given, without those of health checks.
        self.served: list[int | None] = []
        super().__init__((host, 0), lambda _: None)
        self.takes_over = self.converse

    def converse(self, plain: socket.socket) -> None:
        with self.tls.wrap_socket(plain.dup(), server_side=True) if self.tls else plain.dup() as connection, connection.makefile("rb") as lines:
            while request := lines.readline().decode("latin-1").split():
                # A health check that gets no answer tries TLS.
                if request[0] != "GET":
                    break
                fields = dict(line.decode("latin-1").lower().partition(": ")[::2] for line in iter(lambda: lines.readline().strip(), b""))
                SERVING.id = fields.get("x-request-id") if self.passes_id else None
                if status := self.status_of(request[1]):
                    closing = "" if self.keeps_alive else "connection: close\r\n"
                    connection.sendall(f"HTTP/1.1 {status} -\r\n{closing}content-length: {len(self.body)}\r\n\r\n".encode() + self.body)
        plain.shutdown(socket.SHUT_RDWR)

    def status_of(self, path: str) -> int | None:
        if path == "/health":
            return self.health(path)
        status = self.manner(path)
        self.served.append(status)
        return status


def outcome(call: Callable[[], int]) -> int:
    try:
        return call()
    except socket.timeout:
        return GAVE_UP
    except ssl.SSLCertVerificationError:
        return UNTRUSTED
    except (OSError, http.client.HTTPException):
        return CLOSED


def query(connection: socket.socket) -> int:
    connection.sendall(b"?")
    return 200 if connection.recv(1) else CLOSED


@dataclasses.dataclass(frozen=True)
class Result:
    status: int
    seconds: float


class Calls(Load):
    """A call does not wait for the one before, so the number of calls is a scene's clock."""

    def __init__(self, call: Callable[[], int], rate: float, host: str) -> None:
        self.call: Callable[[], int] = call
        self.rate: float = rate
        self.host: str = host
        self.begun: int = 0
        super().__init__(self.make_one, pause=1 / rate, at_once=HANGING_CALLS)

    def __str__(self) -> str:
        names = {GAVE_UP: "gave up", CLOSED: "closed", UNTRUSTED: "untrusted"}
        counts = collections.Counter(result.status for result in list(self.results))
        return ", ".join(f"{count} × {names.get(status, status)}" for status, count in counts.items())

    def start(self) -> None:
        """The first call does not wait for a pause, which may be 20 s."""
        threading.Thread(target=self._call, args=(self.make_one,), daemon=True).start()
        super().start()

    def make_one(self) -> Result:
        self.begun += 1
        began = time.monotonic()
        status = outcome(self.call)
        return Result(status, time.monotonic() - began)

    def expect(self, count: float, *statuses: int, slower_than: float = 0) -> None:
        """Waits for so many further results of this kind."""
        def seen() -> int:
            return sum(result.status in statuses and result.seconds >= slower_than for result in self.results[first:])

        first = len(self.results)
        until(lambda: seen() >= count, f"{count:.0f} calls end with one of {statuses}")

    def go_on(self, seconds: float) -> None:
        last = self.begun + seconds * self.rate
        until(lambda: self.begun >= last, f"the calls of {seconds} s have begun")

    def assert_only(self, *statuses: int) -> None:
        assert {result.status for result in list(self.results)} == set(statuses), f"the caller got {self}"


def until(condition: Callable[[], object], what: str) -> None:
    """Asks rarely, since dozens of scenes wait at once."""
    eventually(lambda: condition() or time.sleep(0.5), what, WAIT_SECONDS)
