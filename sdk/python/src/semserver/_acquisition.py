import asyncio
import math
import re
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from typing import Any, TypedDict, get_type_hints

from ._errors import NoPermitError, QueueFullError, SemserverError, ServerError, UnavailableError
from ._lease import Lease, minus_margin, now
from ._server import Server
from ._session import RETRY_DELAY, Session, backoff

REPLY_TIMEOUT = 6  # in addition to the wait
CANCEL_TIMEOUT = 3
POLL_INTERVAL = 1  # for a request that has no connection to wait on
RESOLUTION = 0.001  # of times on the server


class AcquireOptions(TypedDict, total=False):
    """The keyword arguments of `permit` and `acquire`. Times are in seconds, and None selects the default."""

    capacity: int | None  # creates the semaphore if it does not exist
    wait: float | None  # no limit by default; 0 tries once
    lease: float | None  # how long the permit outlives a crashed process
    permits: int | None  # acquires this many, all or none
    group: str | None  # the tenant
    priority: float | None  # queues the request as if it had arrived this much earlier
    max_waiters: int | None  # raises QueueFullError if this many are already waiting
    label: str | None  # appears in listings
    fail_open: bool | None  # runs without a permit instead of raising UnavailableError


OPTION_TYPES = get_type_hints(AcquireOptions)
SECONDS = {"wait": (0, math.inf), "priority": (0, 24 * 3600), "lease": (0.2, math.inf)}  # the valid ranges


def encode(options: Mapping[str, Any]) -> list[str | int]:
    """Validate the options, and return the arguments that all attempts share."""
    args: list[str | int] = []
    for key, value in options.items():
        if key not in OPTION_TYPES:
            raise TypeError(f"unknown option {key!r} (options: {', '.join(OPTION_TYPES)})")
        if value is None:
            continue
        if key in SECONDS:
            low, high = SECONDS[key]
            if isinstance(value, bool) or not (isinstance(value, int | float) and low <= value <= high):
                raise ValueError(f"{key} must be a number of seconds from {low} to {high}, not {value!r}")
        elif not isinstance(value, OPTION_TYPES[key]):
            raise TypeError(f"{key} must be {OPTION_TYPES[key]}, not {value!r}")
        if key not in ("wait", "fail_open"):
            args += [key.replace("_", "").upper(), round(value * 1000) if key in SECONDS else value]
    return args


class Request:
    """The attempts to acquire a permit. They share a holder ID, which makes them idempotent."""

    def __init__(self, session: Session, name: str, holder: str, options: AcquireOptions) -> None:
        self._session, self._name, self._holder, self._options = session, name, holder, options
        self._args = [name, "HOLDER", holder, *encode(options)]
        self._needs_cleanup = False  # whether the server may have a waiter or a grant

    async def acquire(self) -> tuple[int, int, Lease]:
        """Return the token, the slot and a fresh lease. After any exception, call `withdraw`."""
        session, options = self._session, self._options
        wait = options.get("wait")
        deadline = math.inf if wait is None else now() + wait
        await session.start_request()
        queue = session.queue_limit(self._name, options.get("group"), options.get("priority"))
        refusal = NoPermitError(f"no permit of {self._name!r} was free within {wait} s")
        if wait != 0 and queue.waiting >= (options.get("max_waiters") or math.inf):  # try once, without waiting
            deadline, refusal = now(), QueueFullError(f"too many requests wait for {self._name!r} in this process")
        with ExitStack() as held:
            if now() < deadline:
                await queue.enter(held, deadline - now())
            can_wait, failures = await session.wait_limit.enter(held, timeout=0), 0
            while True:
                server = await session.healthy_server()
                try:
                    if grant := await self._attempt(server, max(deadline - now(), 0) if can_wait else 0):
                        return grant
                    if now() >= deadline - RESOLUTION:
                        raise refusal
                except UnavailableError:
                    session.check_soon()
                    self._needs_cleanup = True
                    failures += 1
                    if failures > 1 and now() > deadline + session.retry_timeout:
                        raise
                    await asyncio.sleep(backoff(failures))
                can_wait = can_wait or await session.wait_limit.enter(held, min(deadline - now(), POLL_INTERVAL))

    async def withdraw(self) -> None:
        """Leave the queue, and release a grant that never reached the caller."""
        if self._needs_cleanup:
            for command in ("SEM.CANCEL", "SEM.RELEASE"):
                with suppress(SemserverError):  # waits and leases expire
                    await self._session.call(command, self._name, self._holder)

    async def _attempt(self, server: Server, wait: float) -> tuple[int, int, Lease] | None:
        """Send one SEM.ACQUIRE, and return its grant if there is one that has not expired."""
        sent, wait = now(), min(wait, server.max_wait)
        try:
            reply = await self._send(server, wait)
        except ServerError as error:
            if error.code == "NOSEM":
                raise ServerError(f"NOSEM no such semaphore {self._name!r}; pass capacity to create it") from None
            limit = re.match(r"ERR WAIT .*?(\d+)\D*--max-wait", str(error))
            if not limit or not 0 < int(limit[1]) / 1000 < wait:
                raise
            server.max_wait = int(limit[1]) / 1000
            return await self._attempt(server, wait)
        if reply is None:
            if now() - sent < minus_margin(wait):
                raise NoPermitError(f"the wait for {self._name!r} was canceled on the server")
            return None
        self._needs_cleanup = True
        _, token, slot, millis, replayed = reply[:5]
        if replayed or now() - sent > Lease(sent, millis).length / 10:  # much of the lease may be gone
            sent = now()
            millis = await server.call("SEM.RENEW", self._name, self._holder, "TOKEN", token, timeout=REPLY_TIMEOUT)
        return (token, slot, Lease(sent, millis)) if millis else None

    async def _send(self, server: Server, wait: float) -> Any:
        """If canceled, end the wait and read the reply, so that `withdraw` cannot overtake the request."""
        args = [*self._args, "WAIT", round(wait * 1000)] if wait else self._args
        reply = asyncio.create_task(server.call("SEM.ACQUIRE", *args, timeout=wait + REPLY_TIMEOUT, blocking=wait > 0))
        try:
            await asyncio.wait([reply])
        except asyncio.CancelledError:
            self._needs_cleanup = True
            asyncio.get_running_loop().call_later(CANCEL_TIMEOUT, reply.cancel)
            while not reply.done():  # SEM.CANCEL has no effect if it arrives first
                with suppress(SemserverError):
                    await server.call("SEM.CANCEL", self._name, self._holder)
                await asyncio.wait([reply], timeout=RETRY_DELAY)
            await asyncio.gather(reply, return_exceptions=True)
            raise
        return reply.result()
