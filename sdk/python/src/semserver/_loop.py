"""All I/O runs on one background event loop, so a blocked application loop cannot delay a renewal."""

import asyncio
import atexit
import os
import socket
import threading
from collections.abc import Callable
from concurrent import futures
from typing import Any, Generic, TypeVar

T = TypeVar("T")
CLEANUP_TIMEOUT = 5


class PerProcess(Generic[T]):
    """A lazy value that a forked child creates anew. It keeps the parent's, whose finalizers must not run."""

    def __init__(self, create: Callable[[], T]) -> None:
        self._create = create
        self._locks: dict[int, threading.Lock] = {}
        self._values: dict[int, T] = {}

    def get(self) -> T:
        pid = os.getpid()
        with self._locks.setdefault(pid, threading.Lock()):
            if pid not in self._values:
                self._values[pid] = self._create()
            return self._values[pid]


class BackgroundLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        super().__init__()
        self.pid = os.getpid()
        self.cleanups: set[futures.Future[None]] = set()
        threading.Thread(target=self.run_forever, name="semserver", daemon=True).start()
        atexit.register(self._finish_cleanups)

    def _finish_cleanups(self) -> None:
        if os.getpid() == self.pid:
            futures.wait(self.cleanups.copy(), CLEANUP_TIMEOUT)

    async def getaddrinfo(self, *args: Any, **kwargs: Any) -> Any:
        try:
            return await super().getaddrinfo(*args, **kwargs)
        except RuntimeError:  # executors stop with the main thread, while other threads may still hold permits
            return socket.getaddrinfo(*args, **kwargs)


background = PerProcess(BackgroundLoop)
