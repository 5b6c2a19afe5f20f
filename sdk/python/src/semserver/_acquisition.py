import asyncio
import math
import random
from contextlib import ExitStack, suppress
from typing import Any

from ._connection import REPLY_TIMEOUT, Connection
from ._errors import NoPermitError, QueueFullError, SemserverError, ServerError, UnavailableError
from ._failover import Failover
from ._lease import Lease, minus_margin, now
from ._options import AcquireOptions, encode

POLL_INTERVAL = 1  # for a request that has no connection to wait on
CANCEL_DELAYS = (0.02, 0.2, 1, 2)

Grant = tuple[int, int, Lease]  # token, slot and lease


class Acquisition:
    """The attempts to acquire a permit. They use the same holder, so a retry never takes a second permit."""

    def __init__(self, failover: Failover, name: str, holder: str, options: AcquireOptions) -> None:
        self._failover, self._name, self._holder, self._options = failover, name, holder, options
        self._command = ["SEM.ACQUIRE", name, "HOLDER", holder, *encode(options)]
        self._needs_cleanup = False  # whether an attempt may have left a grant or a queue position on the server

    async def run(self) -> Grant:
        """Return a grant with a fresh lease. After any exception, call `withdraw`."""
        wait, max_waiters = self._options.get("wait"), self._options.get("max_waiters") or math.inf
        deadline = math.inf if wait is None else now() + wait
        await self._failover.admit()
        queue = self._failover.queue(self._name, self._options.get("group"), self._options.get("priority"))
        with ExitStack() as stack:
            if wait != 0 and queue.waiting >= max_waiters:
                if grant := await self._request(stack, now()):  # a burst can fill the queue while permits are free
                    return grant
                raise QueueFullError(f"too many requests wait for {self._name!r} in this process")
            if wait != 0:
                await queue.enter(stack, deadline - now())
            if grant := await self._request(stack, deadline):
                return grant
        raise NoPermitError(f"no permit of {self._name!r} was free within {wait} s")

    async def withdraw(self) -> None:
        """Leave the queue, and release a grant that never reached the caller."""
        if self._needs_cleanup:
            await self._send("SEM.CANCEL")
            await self._send("SEM.RELEASE")

    async def _request(self, stack: ExitStack, deadline: float) -> Grant | None:
        """Poll until the pool has room, and then wait on the server."""
        failover, failures = self._failover, 0
        can_wait = now() < deadline and await failover.pool.enter(stack, timeout=0)
        while True:
            server = await failover.healthy_server()
            wait = min(max(deadline - now(), 0), server.max_wait) if can_wait else 0
            try:
                grant = await self._attempt(server.connection("wait" if wait else "try"), wait)
                if grant or now() >= deadline:
                    return grant
            except ServerError as error:
                if error.code == "NOSEM":
                    raise ServerError(f"NOSEM no such semaphore {self._name!r}; pass capacity to create it") from None
                if not server.learn_max_wait(error, wait):
                    raise
            except UnavailableError:
                self._needs_cleanup, failures = True, failures + 1
                failover.check_requested.set()
                # Always retry once: a process that was paused may only have a stale connection.
                if failures > 1 and now() > deadline + failover.retry_timeout:
                    raise
                await asyncio.sleep(min(0.05 * failures, 0.5) * random.uniform(1, 2))
            can_wait = can_wait or await failover.pool.enter(stack, min(deadline - now(), POLL_INTERVAL))

    async def _attempt(self, connection: Connection, wait: float) -> Grant | None:
        """Send one SEM.ACQUIRE. Return None if the wait ran out, or the grant expired before it arrived."""
        sent = now()
        reply = connection.call(*self._command, "WAIT", math.ceil(wait * 1000), timeout=wait + REPLY_TIMEOUT)
        try:
            await asyncio.wait([reply])
        except asyncio.CancelledError:
            await self._end_wait(connection, reply)
            raise
        if reply.result() is None:
            if now() - sent < minus_margin(wait):
                raise NoPermitError(f"the wait for {self._name!r} was canceled on the server")
            return None
        self._needs_cleanup = True
        _, token, slot, millis, replayed = reply.result()
        if replayed or now() - sent > Lease(sent, millis).length / 10:  # much of the lease may be gone
            sent = now()
            millis = await connection.call("SEM.RENEW", self._name, self._holder, "TOKEN", token)
        return (token, slot, Lease(sent, millis)) if millis else None

    async def _end_wait(self, connection: Connection, reply: asyncio.Future[Any]) -> None:
        """Repeat SEM.CANCEL until the request is answered, because it can overtake the request."""
        self._needs_cleanup = True
        for delay in CANCEL_DELAYS:
            if not reply.done():
                await self._send("SEM.CANCEL")
                await asyncio.wait([reply], timeout=delay)
        if reply.cancel():
            connection.close()

    async def _send(self, verb: str) -> None:
        with suppress(SemserverError):  # waits and leases expire anyway
            await self._failover.send(verb, self._name, self._holder, within=self._failover.retry_window())
