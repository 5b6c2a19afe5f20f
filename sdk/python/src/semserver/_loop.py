"""The background thread. All I/O runs on its event loop, so a blocked application cannot delay a renewal.

Finalizers and signal handlers call the library at any point of any thread, including this one. Three rules keep them
from deadlocking:

1. The library has no locks. Other threads hand it work through `BackgroundLoop.call`, and get results by a Promise.
2. The background thread runs no callback or log handler of the application, so it needs none of their locks.
3. Nothing waits for the background thread unless `BackgroundLoop.can_wait` allows it.
"""

import asyncio
import atexit
import contextvars
import math
import os
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

from ._blocking import Sleeper, TaskWaker, Waker, block_greenlet
from ._promise import Promise, call_in_loop, wake
from ._threads import active_gevent, in_gevent_hub, start_thread, warn

CLEANUP_TIMEOUT = 5  # how long an exit or a close waits for releases in progress
MAX_BLOCK = 24 * 3600  # locks do not accept an infinite timeout
CALLS_PER_TURN = 256  # so that a flood of calls leaves turns for I/O and renewals


class PerProcess[T]:
    """A value that each process creates on first use. If threads race, `create` runs twice and one value is dropped."""

    def __init__(self, create: Callable[[], T]) -> None:
        self._create = create
        # A forked child keeps the parent's value, because its finalizers would disturb the parent's sockets.
        self._values: dict[int, T] = {}

    def get(self) -> T:
        pid = os.getpid()
        if pid not in self._values:
            self._values.setdefault(pid, self._create())
        return self._values[pid]


class BackgroundLoop:
    """An event loop on a daemon thread, which starts with the first call."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._thread_ids: list[int] = []  # racing calls start several threads, and the first one runs the loop
        self._context = contextvars.Context()  # keeps the callers' context variables out of long-lived tasks

        self._calls: deque[Callable[[], object]] = deque()
        self._turn = 0  # how often `_run_calls` has started
        self._woken_in_turn = -1  # if equal to `_turn`, another run of `_run_calls` is scheduled

        self._waker = Waker()
        self._task_waker = TaskWaker()
        self._tasks: set[asyncio.Task[Any]] = set()  # the loop itself holds only weak references
        self._cleanups: set[asyncio.Task[Any]] = set()

    def call(self, function: Callable[[], object]) -> None:
        """Run a function on the loop, after those of earlier calls. It is safe anywhere, and never blocks."""
        self._calls.append(function)
        if self._loop is None:
            start_thread(self._run)  # the new loop begins with the calls that are queued
            return

        # One wake-up serves a burst of calls. It is recorded last, so an interruption can only cause an extra one.
        turn = self._turn
        if self._woken_in_turn != turn:
            self._loop.call_soon_threadsafe(self._run_calls, context=self._context)
            self._woken_in_turn = turn

    def submit[T](self, function: Callable[[], Coroutine[Any, Any, T]]) -> Promise[T]:
        """Like `call`, for a coroutine function."""
        promise: Promise[T] = Promise()

        async def run() -> None:
            try:
                promise.set(await function())
            except Exception as error:
                promise.set(error)

        self.call(lambda: self.spawn(run()))
        return promise

    def can_wait(self) -> bool:
        """Return whether the caller can block until the loop has done something."""
        if sys.is_finalizing():  # daemon threads no longer run
            return False
        if self._is_current_thread():  # inside the garbage collector
            return False
        return not in_gevent_hub()

    def require_can_wait(self) -> None:
        """Raise RuntimeError instead of letting the caller wait forever."""
        if not self.can_wait():
            raise RuntimeError("cannot wait for semserver in a finalizer or in gevent's hub; use another thread")

    def wait(self, promise: Promise[Any], timeout: float = math.inf) -> None:
        """Block the calling thread or greenlet until the promise is done or the timeout has passed."""
        gevent = active_gevent()
        remaining = timeout
        while remaining > 0 and not promise.done:
            step = min(remaining, MAX_BLOCK)
            if gevent is None:
                self._block_thread(promise, step)
            else:
                block_greenlet(gevent, promise, step)
            remaining -= step

    async def await_done(self, promise: Promise[Any]) -> None:
        """Suspend a task of any event loop until the promise is done. Canceling the task does not affect it."""
        if promise.done:
            return
        future = asyncio.get_running_loop().create_future()

        def wake_task() -> None:
            if self._is_current_thread():  # only the loop may use the waker
                self._task_waker.wake(future)
            else:
                call_in_loop(future.get_loop(), wake, future)

        promise.subscribe(wake_task)
        await future

    def spawn[T](self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Start a task. Only code on the loop may call this."""
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def spawn_cleanup[T](self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Like `spawn`, for a task that the process waits for when it exits."""
        task = asyncio.create_task(coroutine)
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)
        return task

    def finish_cleanups(self) -> None:
        """Block for a limited time, until the cleanups of all earlier calls have ended."""

        async def finish() -> None:
            if self._cleanups:
                await asyncio.wait(self._cleanups)

        if self._thread_ids:
            self.wait(self.submit(finish), CLEANUP_TIMEOUT)

    def _block_thread(self, promise: Promise[Any], timeout: float) -> None:
        sleeper = Sleeper()

        def wake_thread() -> None:
            if self._is_current_thread():  # only the loop may use the waker
                self._waker.wake(sleeper)
            else:
                sleeper.lock.release()

        try:
            promise.subscribe(wake_thread)
            sleeper.lock.acquire(timeout=timeout)
        finally:
            sleeper.resumed = True

    def _is_current_thread(self) -> bool:
        return bool(self._thread_ids) and self._thread_ids[0] == threading.get_native_id()

    def _run(self) -> None:
        # Appending is atomic, so it elects one thread without a lock.
        thread_id = threading.get_native_id()
        self._thread_ids.append(thread_id)
        if self._thread_ids[0] != thread_id:
            return

        # gevent ties a selector to the thread that creates it, so the callers cannot create the loop.
        while self._loop is None:
            try:
                self._loop = asyncio.SelectorEventLoop()
            except OSError as error:  # no file descriptor is free
                warn("cannot start the event loop, and will try again: %s", error)
                time.sleep(1)

        self._loop.call_soon(self._run_calls)
        self._loop.run_forever()

    def _run_calls(self) -> None:
        self._turn += 1
        try:
            for _ in range(min(len(self._calls), CALLS_PER_TURN)):
                function = self._calls.popleft()
                function()
        finally:
            if self._calls:
                asyncio.get_running_loop().call_soon(self._run_calls)


background = PerProcess(BackgroundLoop)
atexit.register(lambda: background.get().finish_cleanups())
