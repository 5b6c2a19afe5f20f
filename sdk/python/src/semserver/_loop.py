"""All I/O runs on one background event loop, so a blocked application loop cannot delay a renewal."""

import asyncio
import atexit
import functools
import os
import socket
import threading
from collections.abc import Callable, Coroutine
from concurrent import futures
from typing import Any, TypeVar

T = TypeVar("T")
CLEANUP_TIMEOUT = 5


def per_process(create: Callable[[], T]) -> Callable[[], T]:
    """Cache a value for each process. A forked child also keeps the parent's, whose finalizers must not run."""
    value_of = functools.cache(lambda pid: create())
    locks: dict[int, threading.RLock] = {}  # a child can inherit a lock that is held

    def get() -> T:
        with locks.setdefault(os.getpid(), threading.RLock()):  # reentrant for signal handlers
            return value_of(os.getpid())

    return get


class BackgroundLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        super().__init__()
        threading.Thread(target=self.run_forever, name="semserver", daemon=True).start()

    async def getaddrinfo(self, *args: Any, **kwargs: Any) -> Any:
        try:
            return await super().getaddrinfo(*args, **kwargs)
        except RuntimeError:  # executors stop with the main thread, while other threads may still hold permits
            return socket.getaddrinfo(*args, **kwargs)


background_loop = per_process(BackgroundLoop)
_cleanups = per_process(set[futures.Future[None]])
atexit.register(lambda: futures.wait(_cleanups().copy(), CLEANUP_TIMEOUT))


def submit(coroutine: Coroutine[Any, Any, T]) -> futures.Future[T]:
    return asyncio.run_coroutine_threadsafe(coroutine, background_loop())


def finish_before_exit(cleanup: futures.Future[None]) -> None:
    _cleanups().add(cleanup)
    cleanup.add_done_callback(_cleanups().discard)
