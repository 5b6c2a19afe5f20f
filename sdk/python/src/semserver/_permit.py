import asyncio
import logging
import os
import threading
from collections.abc import Callable
from concurrent import futures
from contextlib import suppress

from ._errors import PermitLostError, SemserverError, UnavailableError
from ._lease import Lease, now
from ._loop import background
from ._request import Request

logger = logging.getLogger("semserver")


class Permit:
    """A permit whose lease is renewed until it is released or lost. Any thread or event loop can use it."""

    # A Permit exists before its grant, and release() also cancels the acquire. So a caller that is interrupted
    # does the same thing before, during and after the grant.
    def __init__(self, request: Request) -> None:
        self.name = request.name
        self.holder = request.holder
        self._request = request
        self._loop = background.get()
        self._lease = Lease(0, -1)
        self._last_failure = ""
        self._released = self._abandoned = False
        self._stop = asyncio.Event()
        self._acquired = futures.Future[None]()
        self._loss = futures.Future[str]()  # the message, or "" after a release
        self._finished = futures.Future[None]()
        self._acquired.set_running_or_notify_cancel()  # a task that awaits a running future cannot cancel it
        self._finished.set_running_or_notify_cancel()

    def __repr__(self) -> str:
        return f"<Permit name={self.name!r} holder={self.holder!r} granted={self.granted} lost={self.lost}>"

    @property
    def granted(self) -> bool:
        """False if `fail_open` let the work run without a permit. The token is then 0, and the slot -1."""
        return self._request.token != 0

    @property
    def token(self) -> int:
        """The fencing token. Raises PermitLostError if the permit is lost."""
        self._raise_if_lost()
        return self._request.token

    @property
    def slot(self) -> int:
        """A number from 0 up that no other current holder has."""
        return self._request.slot

    @property
    def remaining(self) -> float:
        """The seconds for which the permit is safe to use without another renewal."""
        return 0 if self.lost or self._released else self._lease.remaining

    @property
    def lost(self) -> bool:
        """Whether the permit is lost, which is final. Reads the clock, so it is correct right after a pause."""
        if not self._lease.remaining and not self._released:
            self._lose(f"its lease expired{self._last_failure}")
        return self._loss.done() and bool(self._loss.result())

    def check(self) -> None:
        """Raise PermitLostError if the permit is lost or released. Sends no request."""
        self._raise_if_lost()
        if self._released and self.granted:
            raise PermitLostError(f"the permit of {self.name!r} was released")

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Block until the permit is lost or released, or the timeout ends. Return `lost`."""
        futures.wait([self._loss], timeout)
        return self.lost

    def on_lost(self, callback: Callable[[PermitLostError], object]) -> None:
        """Call `callback` on a new thread when the permit is lost, or now if it already is."""
        self._notify(lambda error: threading.Thread(target=callback, args=[error], daemon=True).start())

    def release(self, *, wait: bool = True) -> None:
        """Release the permit. Idempotent, and never raises. With `wait=False`, it returns before the reply."""
        if os.getpid() != self._loop.pid:
            return  # the permit belongs to the parent process
        self._released = not self.lost
        self._loop.cleanups.add(self._finished)
        self._finished.add_done_callback(self._loop.cleanups.discard)
        self._loop.call_soon_threadsafe(self._stop.set)
        if wait and self.granted:
            self._finished.result()

    async def arelease(self) -> None:
        """Like `release`. The release continues if the task is canceled."""
        self.release(wait=False)
        if self.granted and os.getpid() == self._loop.pid:
            await asyncio.wrap_future(self._finished)

    def _raise_if_lost(self) -> None:
        if self.lost:
            raise PermitLostError(self._loss.result())

    def _notify(self, callback: Callable[[PermitLostError], object]) -> None:
        self._loss.add_done_callback(lambda loss: callback(PermitLostError(loss.result())) if loss.result() else None)

    def _lose(self, reason: str) -> None:
        with suppress(futures.InvalidStateError):  # the first reason counts
            self._loss.set_result(f"lost the permit of {self.name!r}: {reason}")

    def _close(self) -> None:
        if self.granted and not self._released and not self._stop.is_set():
            self._abandoned = True  # the work may still run, so the permit must not go to another holder yet
            self._lose("the client was closed")
        self._stop.set()

    async def _run(self) -> None:
        """Own the permit on the background loop, from the request to the release."""
        hold = asyncio.create_task(self._hold())
        try:
            await self._stop.wait()
            hold.cancel()
            if not self._acquired.done():
                self._acquired.set_exception(SemserverError("the client is closed"))
            await asyncio.wait([hold])
            if not self._abandoned and not await self._request.release(self._lease):
                self._lose("the server no longer has it")
        finally:
            with suppress(futures.InvalidStateError):
                self._loss.set_result("")
            self._finished.set_result(None)

    async def _hold(self) -> None:
        request, servers = self._request, self._request.servers
        try:
            self._lease = await request.acquire()
        except Exception as error:
            if isinstance(error, UnavailableError) and request.options.get("fail_open"):
                if not servers.outage_logged:
                    logger.warning("running without permits: %s", error)
                servers.outage_logged = True
                self._acquired.set_result(None)
                await request.release(self._lease)
            else:
                self._acquired.set_exception(error)
        else:
            self._acquired.set_result(None)
            await self._renew()

    async def _renew(self) -> None:
        request, server = self._request, None
        due = self._lease.start + self._lease.length / 3
        while not self.lost and not self._released:
            left = self._lease.remaining
            if now() < due:
                await asyncio.sleep(min(due - now(), left, 1))  # timers stop while the machine is suspended
                continue
            server = server or request.servers.current
            try:
                lease = await request.renew(server, request.token, min(self._lease.attempt_timeout, left))
            except SemserverError as error:
                server, self._last_failure = request.servers.failed(server), f" after a failed renewal: {error}"
                due = now() + min(max(self._lease.length / 50, 0.02), 1)
                continue
            if not lease.length:
                self._lose("the server no longer has it")
            elif not self.lost:
                self._lease, self._last_failure = lease, ""
                server, due = None, lease.start + lease.length / 3
