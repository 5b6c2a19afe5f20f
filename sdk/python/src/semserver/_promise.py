"""Results that cross threads."""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress


class Promise[T]:
    """A value or an error that is set once, and that threads, greenlets and tasks of any event loop can wait for.

    Unlike `concurrent.futures.Future`, it has no lock. A finalizer or a signal handler can interrupt any of its methods
    and call another one. It relies on single operations of lists and deques being atomic.
    """

    def __init__(self) -> None:
        self._outcomes: list[T | BaseException] = []  # only the first counts
        self._callbacks: deque[Callable[[], object]] = deque()  # whoever removes one calls it

    @property
    def done(self) -> bool:
        return bool(self._outcomes)

    def set(self, outcome: T | BaseException) -> bool:
        """Set the value or the error. Return False if another one came first."""
        self._outcomes.append(outcome)
        self._run_callbacks()
        return self._outcomes[0] is outcome

    def result(self) -> T:
        """Return the value, or raise the error. The promise must be done."""
        outcome = self._outcomes[0]
        if isinstance(outcome, BaseException):
            raise outcome
        return outcome

    def subscribe(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the promise is done. It runs on any thread, and must not block or raise."""
        self._callbacks.append(callback)
        if self.done:
            self._run_callbacks()

    def unsubscribe(self, callback: Callable[[], object]) -> None:
        """Remove a callback, unless it has been called."""
        with suppress(ValueError, IndexError):  # IndexError: another thread is just running the callbacks
            self._callbacks.remove(callback)

    def _run_callbacks(self) -> None:
        while self._callbacks:
            try:
                callback = self._callbacks.popleft()
            except IndexError:  # another thread took the last one
                return
            callback()


def call_in_loop(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *args: object) -> None:
    """Schedule a call on one of the application's event loops, unless that loop has been closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(function, *args)


def wake(future: asyncio.Future[None]) -> None:
    """Complete a future, unless it is done or canceled."""
    if not future.done():
        future.set_result(None)
