"""The healthy service's calls, which begin by a timetable whatever the answers do.

mesh-load has no timetable for new connections, and takes the close of an idle connection for a failed call.
"""

from __future__ import annotations

import asyncio
import collections
import gc
import math
import re
import select
import selectors
import time
from typing import NamedTuple

Address = tuple[str, int]
RATE: int = 400
KEPT_CONNECTIONS: int = 16
PATIENCE_SECONDS: int = 3


def request(method: str, host: str, path: str = "/bytes/1024") -> bytes:
    body = "x" * 256 if method == "POST" else ""
    length = f"content-length: {len(body)}\r\n" if body else ""
    return f"{method} {path} HTTP/1.1\r\nhost: {host}\r\n{length}\r\n{body}".encode()


class Client:
    """Keeps one connection, replaces it if the proxy has closed it, and never repeats a call."""

    def __init__(self, address: Address) -> None:
        self.address = address
        self.writer: asyncio.StreamWriter | None = None

    async def call(self, message: bytes) -> str | None:
        """Why the call failed, or None."""
        try:
            if not self.writer or self.writer.is_closing() or self.reader.at_eof():
                self.close()
                self.reader, self.writer = await asyncio.open_connection(*self.address)
            self.writer.write(message)
            head = (await self.reader.readuntil(b"\r\n\r\n")).lower()
            if (status := head[9:12].decode()) == "200":
                await self.reader.readexactly(int(re.search(rb"content-length: *(\d+)", head)[1]))
        except (OSError, asyncio.IncompleteReadError):
            self.close()
            return "connection lost"
        except asyncio.CancelledError:
            self.close()
            raise
        if status != "200" or b"connection: close" in head:
            self.close()
        return None if status == "200" else f"status {status}"

    def close(self) -> None:
        if self.writer:
            self.writer.close()
        self.writer = None


async def call_once(address: Address, message: bytes) -> str | None:
    client = Client(address)
    failure = await client.call(message)
    client.close()
    return failure


class Call(NamedTuple):
    is_new: bool
    seconds: float
    failure: str | None


def p99(calls: list[Call]) -> float | None:
    """In milliseconds. A quick refusal must not improve it, so failed calls are the slowest. None if it falls on one of them."""
    seconds = sorted(math.inf if call.failure else call.seconds for call in calls)[math.ceil(0.99 * len(calls)) - 1]
    return None if seconds == math.inf else round(1000 * seconds, 2)


def summary(calls: list[Call]) -> dict:
    failures = collections.Counter(call.failure for call in calls if call.failure)
    return {"calls": len(calls), "failed": sum(failures.values()), "failures": dict(failures), "p99Milliseconds": p99(calls),
            "p99OpenMilliseconds": p99([call for call in calls if not call.is_new]),
            "p99NewMilliseconds": p99([call for call in calls if call.is_new])}


class PunctualSelector(selectors.EpollSelector):
    """epoll rounds a timeout up to milliseconds, which is more than a call takes. select does not."""

    def select(self, timeout: float | None = None) -> list:
        select.select([self], [], [], timeout)
        return super().select(0)


class Caller:
    def __init__(self, address: Address, host: str) -> None:
        self.address = address
        self.messages = [request("GET", host), request("POST", host)]
        self.loop = asyncio.SelectorEventLoop(PunctualSelector())
        self.clients = [Client(address) for _ in range(KEPT_CONNECTIONS)]

    def connect(self) -> None:
        for client in self.clients:
            if failure := self.loop.run_until_complete(asyncio.wait_for(client.call(self.messages[0]), 30)):
                raise RuntimeError(f"a call failed before the neighbour fell sick: {failure}")

    def measure(self, seconds: float) -> dict:
        gc.disable()
        try:
            return summary(self.loop.run_until_complete(self.follow_timetable(seconds)))
        finally:
            gc.enable()

    def close(self) -> None:
        for client in self.clients:
            client.close()
        self.loop.run_until_complete(asyncio.sleep(0))
        self.loop.close()

    async def follow_timetable(self, seconds: float) -> list[Call]:
        self.free: asyncio.Queue[Client] = asyncio.Queue()
        for client in self.clients:
            self.free.put_nowait(client)
        began, calls = time.monotonic(), []
        for number in range(int(RATE * seconds)):
            due = began + number / RATE
            await asyncio.sleep(due - time.monotonic())
            calls.append(asyncio.create_task(self.timed(due, number % 2 == 1, self.messages[number // 2 % 2])))
        return [await call for call in calls]

    async def timed(self, due: float, is_new: bool, message: bytes) -> Call:
        try:
            failure = await asyncio.wait_for(call_once(self.address, message) if is_new else self.call_on_kept(message), PATIENCE_SECONDS)
        except asyncio.TimeoutError:
            failure = "no answer"
        return Call(is_new, time.monotonic() - due, failure)

    async def call_on_kept(self, message: bytes) -> str | None:
        client = await self.free.get()
        try:
            return await client.call(message)
        finally:
            self.free.put_nowait(client)
