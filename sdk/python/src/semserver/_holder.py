import asyncio
import logging
import math
import os
import secrets
import socket
import threading
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import Future, InvalidStateError
from contextlib import contextmanager, suppress
from typing import Self

from ._acquisition import Acquisition
from ._errors import PermitLostError, SemserverError, UnavailableError
from ._failover import Failover, Reply
from ._lease import Lease, now
from ._loop import background_loop, finish_before_exit
from ._options import AcquireOptions

MAX_SLEEP = 1  # timers stop while the machine is suspended, so renewals poll the clock
NOTHING_TO_RELEASE: Future[None] = Future()
NOTHING_TO_RELEASE.set_result(None)


class Holder:
    """One holder ID, from its request to its release.

    Any thread can call the public methods. The work runs on the background loop, where callers cannot interrupt it.
    """

    def __init__(self, failover: Failover, name: str, options: AcquireOptions) -> None:
        self.name, self.id = name, f"{socket.gethostname()}-{os.getpid()}-{secrets.token_hex(8)}"
        self.token, self.slot, self.lease = 0, -1, Lease(now(), math.inf)
        self.granted = self.released = self._delivered = False
        self._failover, self._pid = failover, os.getpid()
        self._acquisition = Acquisition(failover, name, self.id, options)
        self._fail_open, self._may_wait = options.get("fail_open"), options.get("wait") != 0
        self._used = threading.Lock()  # an atomic flag, never released
        self._stop = asyncio.Event()  # set by a release, a failed request, or closing the client
        self._loss: Future[str] = Future()
        self._acquired: Future[None] = Future()
        self._finished: Future[None] = Future()
        self._acquired.set_running_or_notify_cancel()  # a task that awaits a running future cannot cancel it
        self._finished.set_running_or_notify_cancel()

    def acquire(self) -> Self:
        # Two tasks that block their loop can deadlock. With gevent, every greenlet sees the background loop.
        if self._may_wait and asyncio._get_running_loop() not in (None, background_loop()):
            warnings.warn("this blocks the event loop; use `async with` or aacquire", RuntimeWarning, stacklevel=3)
        with self._acquiring():
            self._acquired.result()
        return self

    async def aacquire(self) -> Self:
        with self._acquiring():
            await asyncio.wrap_future(self._acquired)
        return self

    @contextmanager
    def _acquiring(self) -> Iterator[None]:
        """Start the request, and undo it if the caller's wait fails or is interrupted."""
        if not self._used.acquire(blocking=False) or self._pid != os.getpid():
            raise RuntimeError("permit() is for one block in one process; call it again")
        try:
            background_loop().call_soon_threadsafe(self._failover.spawn, self._run(), self._stop)
            yield
            self._delivered = True
            self.raise_if_lost()
        except BaseException:
            self.release()
            raise

    def release(self) -> Future[None]:
        """Start the release or the withdrawal. The future is already done unless a grant is held."""
        if self._pid != os.getpid():  # the permit belongs to the parent process
            return NOTHING_TO_RELEASE
        self.detect_loss()
        self.released = True
        background_loop().call_soon_threadsafe(self._stop.set)
        finish_before_exit(self._finished)
        return self._finished if self.granted else NOTHING_TO_RELEASE

    def detect_loss(self) -> bool:
        """Compare the lease with the clock, and return whether the permit is lost."""
        if self.lease.remaining == 0 and not self.released:
            error = self._failover.last_error
            self._lose(f"its lease expired; last error: {error}" if error else "its lease expired")
        return self._loss.done()

    def raise_if_lost(self) -> None:
        if self.detect_loss():
            raise PermitLostError(self._loss.result())

    def on_lost(self, callback: Callable[[PermitLostError], object]) -> None:
        self._loss.add_done_callback(lambda loss: callback(PermitLostError(loss.result())))

    def _lose(self, reason: str) -> None:
        with suppress(InvalidStateError):  # the first reason counts
            self._loss.set_result(f"lost the permit of {self.name!r}: {reason}")

    async def _run(self) -> None:
        hold = asyncio.create_task(self._hold())
        try:
            await self._stop.wait()
            hold.cancel()
            if not self._acquired.done():  # only `Client.close` leaves a caller waiting here
                self._acquired.set_exception(SemserverError("the client is closed"))
            await asyncio.wait([hold])
            if self.granted and not self.released:
                self._lose("the client is closed")
            if not self.granted:
                await self._acquisition.withdraw()
            elif self.released or not self._delivered:  # otherwise the work may still run, so the lease must expire
                await self._send_release()
        finally:
            self._finished.set_result(None)

    async def _hold(self) -> None:
        try:
            self.token, self.slot, self.lease = await self._acquisition.run()
        except Exception as error:
            if self._fail_open and isinstance(error, UnavailableError):
                if not self._failover.warned:
                    self._failover.warned = True
                    logging.getLogger("semserver").warning("running without permits: %s", error)
                self._acquired.set_result(None)
            else:
                self._acquired.set_exception(error)
            self._stop.set()
            return
        self.granted = True
        self._acquired.set_result(None)
        while not self.released and not self.detect_loss():
            if now() >= self.lease.renew_at:
                await self._renew()
            else:
                await asyncio.sleep(min(self.lease.renew_at - now(), self.lease.remaining, MAX_SLEEP))

    async def _renew(self) -> None:
        try:
            reply = await self._send("SEM.RENEW", self.lease.remaining)
        except SemserverError:
            await asyncio.sleep(min(self.lease.remaining, MAX_SLEEP))
            return
        if reply.value == 0:
            self._lose("it expired or was revoked")
        elif not self.detect_loss():
            self.lease = Lease(reply.sent, reply.value)

    async def _send_release(self) -> None:
        with suppress(SemserverError):  # the lease will expire
            reply = await self._send("SEM.RELEASE", self._failover.retry_window(self.lease.remaining))
            if reply.value == 0 and not reply.retried:  # an earlier attempt may have released it
                self._lose("it expired or was revoked")

    async def _send(self, verb: str, within: float) -> Reply:
        return await self._failover.send(verb, self.name, self.id, "TOKEN", self.token, within=within)
