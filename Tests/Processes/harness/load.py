"""The load generator of the integration tests."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Any

from mesh import eventually

# For `at_once`: more calls than a test leaves hanging, so that its load keeps its rate.
HANGING_CALLS: int = 2048


class Load:
    """Calls each client after every pause while the block runs, and keeps what it returns in `results`.

    A client has up to `at_once` calls under way. With more than one, a slow call does not hold back the next.
    The calls run in the namespaces of the thread that starts the load.
    """

    def __init__(self, *clients: Callable[[], Any], pause: float, at_once: int = 1) -> None:
        self.results: list[Any] = []
        # Setting this ends the load without a wait for the calls under way.
        self.ended = threading.Event()
        # The beginning and the length of each finished call.
        self._times: list[tuple[float, float]] = []
        self._errors: list[Exception] = []
        self._threads = [threading.Thread(target=self._repeat, args=(client, pause, at_once), daemon=True) for client in clients]

    def __enter__(self) -> Load:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        """Waits for the calls under way, and raises the first exception of a client."""
        self.ended.set()
        for thread in self._threads:
            thread.join()
        self._raise_error()

    def advance(self, count: int) -> None:
        """Waits until so many further calls have begun and ended."""
        since = time.monotonic()
        eventually(lambda: self._errors or sum(began > since for began, _ in self._times) >= count, f"{count} further calls end", 120)
        self._raise_error()

    @property
    def slowest(self) -> float:
        return max(seconds for _, seconds in self._times)

    def _raise_error(self) -> None:
        if self._errors:
            raise self._errors[0]

    def _repeat(self, client: Callable[[], Any], pause: float, at_once: int) -> None:
        under_way: list[threading.Thread] = []
        while not self.ended.wait(pause):
            under_way = [thread for thread in under_way if thread.is_alive()]
            if at_once == 1:
                self._call(client)
            elif len(under_way) < at_once:
                under_way.append(threading.Thread(target=self._call, args=(client,), daemon=True))
                under_way[-1].start()
        for thread in under_way:
            thread.join()

    def _call(self, client: Callable[[], Any]) -> None:
        began = time.monotonic()
        try:
            self.results.append(client())
        except Exception as error:
            self._errors.append(error)
            raise
        self._times.append((began, time.monotonic() - began))
