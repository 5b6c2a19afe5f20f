import asyncio
import math
import random
from contextlib import ExitStack, nullcontext, suppress
from typing import Any

from ._connection import REPLY_TIMEOUT
from ._errors import NoPermitError, QueueFullError, SemserverError, ServerError, UnavailableError
from ._failover import Failover
from ._lease import Lease, minus_margin, now
from ._options import AcquireOptions, encode
from ._server import Server

POLL_INTERVAL = 1  # for a request that has no connection to wait on
CANCEL_DELAYS = (0.02, 0.2, 1, 2)

Grant = tuple[int, int, Lease]  # token, slot and lease


class Acquisition:
    """The attempts to acquire a permit. They use the same holder, so a retry never takes a second permit."""

    def __init__(self, failover: Failover, name: str, holder: str, options: AcquireOptions) -> None:
        self._failover, self._name, self._holder, self._options = failover, name, holder, options
        self._command = ["SEM.ACQUIRE", name, "HOLDER", holder, *encode(options)]
        self._failures = 0
        self._needs_cleanup = False  # whether an attempt may have left a grant or a queue position on the server

    async def run(self) -> Grant:
        """Return a grant with a fresh lease. After any exception, call `withdraw`."""
        wait, max_waiters = self._options.get("wait"), self._options.get("max_waiters") or math.inf
        deadline = math.inf if wait is None else now() + wait
        await self._failover.wait_until_ready()
        queue = self._failover.queue(self._name, self._options.get("group"), self._options.get("priority"))
        if wait == 0 or queue.waiting >= max_waiters:
            grant = await self._request(deadline, may_wait=False)  # a burst can fill the queue while permits are free
            if not grant and wait != 0:
                raise QueueFullError(f"too many requests wait for {self._name!r} in this process")
        else:
            with ExitStack() as stack:
                await queue.enter(stack, deadline - now())  # after a timeout, the request still tries once
                grant = await self._poll(stack, deadline)
        if grant:
            return grant
        raise NoPermitError(f"no permit of {self._name!r} was free within {wait} s")

    async def withdraw(self) -> None:
        """Leave the queue, and release a grant that never reached the caller."""
        if self._needs_cleanup:
            await self._send_quietly("SEM.CANCEL")
            await self._send_quietly("SEM.RELEASE")

    async def _poll(self, stack: ExitStack, deadline: float) -> Grant | None:
        """Try once a second until a connection is free, and then wait on the server."""
        limiter = self._failover.connection_limiter
        may_wait = await limiter.enter(stack, timeout=0)
        while not (grant := await self._request(deadline, may_wait)) and now() < deadline:
            may_wait = may_wait or await limiter.enter(stack, min(deadline - now(), POLL_INTERVAL))
        return grant

    async def _request(self, deadline: float, may_wait: bool) -> Grant | None:
        """Repeat an attempt until a server answers."""
        failover, overdue = self._failover, False
        async with nullcontext() if may_wait and now() < deadline else failover.try_limiter:
            # This request is overdue, and the ones before it have failed. Retrying each in turn would take minutes.
            if failover.gave_up_at > deadline + failover.retry_timeout:
                raise UnavailableError("no server answered SEM.ACQUIRE")
            while True:
                server = await failover.healthy_server()
                wait = min(max(deadline - now(), 0), server.max_wait) if may_wait else 0
                try:
                    return await self._attempt(server, wait)
                except ServerError as error:
                    if error.code == "NOSEM":
                        raise ServerError(f"NOSEM no such semaphore {self._name!r}; pass a capacity") from None
                    if not server.learn_max_wait(error, wait):
                        raise
                except UnavailableError as error:
                    self._needs_cleanup = True
                    failover.check_requested.set()
                    if overdue:
                        failover.gave_up_at = now()
                        raise
                    # One more attempt follows, because a process that was paused may only have a stale connection.
                    overdue = now() > deadline + failover.retry_timeout
                    may_wait &= "max number of clients" not in str(error)  # the shared connection still works
                    self._failures += 1
                    await asyncio.sleep(min(0.05 * self._failures, 0.5) * random.uniform(1, 2))

    async def _attempt(self, server: Server, wait: float) -> Grant | None:
        """Send one SEM.ACQUIRE. Return None if the wait ran out, or the grant expired before it arrived."""
        sent = now()
        if (reply := await self._send_acquire(server, wait)) is None:
            if now() - sent < minus_margin(wait):
                raise NoPermitError(f"the wait for {self._name!r} was canceled on the server")
            return None
        self._needs_cleanup = True
        _, token, slot, lease_ms, replayed = reply
        if replayed or now() - sent > lease_ms / 1000 / 10:  # the lease started at an unknown time, so restart it
            sent = now()
            lease_ms = await server.connection().call("SEM.RENEW", self._name, self._holder, "TOKEN", token)
        return (token, slot, Lease(sent, lease_ms)) if lease_ms else None

    async def _send_acquire(self, server: Server, wait: float) -> Any:
        """If canceled, repeat SEM.CANCEL until the request is answered, because it can overtake the request."""
        connection = server.connection(waits=wait > 0)
        reply = connection.call(*self._command, "WAIT", math.ceil(wait * 1000), timeout=wait + REPLY_TIMEOUT)
        try:
            await asyncio.wait([reply])
        except asyncio.CancelledError:
            self._needs_cleanup = True
            for delay in CANCEL_DELAYS:
                if not reply.done():
                    await self._send_quietly("SEM.CANCEL")
                    await asyncio.wait([reply], timeout=delay)
            if reply.cancel() and wait > 0:  # still unanswered
                connection.close()
            raise
        return reply.result()

    async def _send_quietly(self, verb: str) -> None:
        with suppress(SemserverError):  # waits and leases expire anyway
            await self._failover.send(verb, self._name, self._holder, within=self._failover.retry_window())
