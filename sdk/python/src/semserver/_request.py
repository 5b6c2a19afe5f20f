"""The commands of one holder: acquire, renew, cancel and release."""

import asyncio
import math
import os
import random
import re
import secrets
import socket
from contextlib import ExitStack, nullcontext, suppress
from typing import Any, TypedDict

from ._errors import NoPermitError, QueueFullError, SemserverError, ServerError, UnavailableError
from ._lease import MIN_LEASE, Lease, now
from ._servers import COMMAND_TIMEOUT, Server, Servers

REPLY_TIMEOUT = 6
CANCEL_TIMEOUT = 3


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
    fail_open: bool  # runs without a permit instead of raising UnavailableError


class Request:
    def __init__(self, servers: Servers, name: str, options: AcquireOptions) -> None:
        self.servers, self.name, self.options = servers, name, options
        self.holder = f"{socket.gethostname()}-{os.getpid()}-{secrets.token_hex(8)}"
        self.token, self.slot = 0, -1
        self._args: list[str | int] = [name, "HOLDER", self.holder]
        self._deadline = math.inf
        self._unresolved = 0  # attempts that may have left a waiter or a grant on the server
        for key, value in dict[str, Any](options).items():
            if key not in AcquireOptions.__annotations__:
                raise TypeError(f"unexpected keyword argument {key!r}")
            if value is None or key == "fail_open":
                continue
            if (least := {"wait": 0, "priority": 0, "lease": MIN_LEASE}.get(key)) is not None and not value >= least:
                raise ValueError(f"{key} must be at least {least} seconds, not {value}")
            if key == "wait":
                self._deadline = now() + value
            else:
                self._args += [key.replace("_", "").upper(), value if least is None else round(value * 1000)]

    async def acquire(self) -> Lease:
        """Retry with the same holder until there is a grant with a fresh lease."""
        servers, options = self.servers, self.options
        await servers.healthy(recheck=True)
        with ExitStack() as slots:
            if not options.get("max_waiters"):  # otherwise the server has to count this waiter
                await self._take(slots, servers.queue(self.name, options.get("group"), options.get("priority")))
            can_wait, retried = await self._take(slots, servers.waiting, timeout=0), False
            while True:
                async with nullcontext() if can_wait else servers.trying:
                    server = await servers.healthy()
                    try:
                        if lease := await self._attempt(server, can_wait):
                            return lease
                    except UnavailableError:
                        servers.failed(server)
                        if retried and now() > self._deadline + servers.retry_timeout:
                            raise
                        retried = True
                        await asyncio.sleep(random.uniform(0.02, 0.1))
                can_wait = can_wait or await self._take(slots, servers.waiting, timeout=1)

    async def _take(self, slots: ExitStack, limit: asyncio.Semaphore, timeout: float = math.inf) -> bool:
        """Wait in this process for a slot. Return False if the timeout or the request's wait ends first."""
        if (left := self._deadline - now()) > 0:
            with suppress(TimeoutError):
                async with asyncio.timeout(min(timeout, left)):
                    await limit.acquire()
                    slots.callback(limit.release)
                    return True
        return False

    async def _attempt(self, server: Server, can_wait: bool) -> Lease | None:
        """Send one SEM.ACQUIRE. Return None if it has to be sent again."""
        sent = now()
        wanted = max(self._deadline - sent, 0)
        wait = min(wanted, server.max_wait) if can_wait else 0
        self._unresolved += 1
        try:
            grant = await self._send(server, wait)
        except (QueueFullError, ServerError) as error:
            self._unresolved -= 1
            limit = re.match(r"ERR WAIT .*?(\d+)\D*--max-wait", str(error))
            if not limit or not 0 < int(limit[1]) / 1000 < wait:
                raise
            server.max_wait = int(limit[1]) / 1000
            return None
        if grant is None:
            self._unresolved -= 1
            if now() - sent < wait * 0.99 - 0.05:
                raise NoPermitError(f"the wait for {self.name!r} was canceled on the server")
            if wait == wanted:
                raise NoPermitError(f"no permit of {self.name!r} was free within {self.options['wait']} s")
            return None
        _, token, slot, millis, replayed = grant[:5]
        lease = Lease(sent, millis)
        if replayed or now() - sent > lease.length / 10:
            lease = await self.renew(server, token, REPLY_TIMEOUT)
            if not lease.length:
                return None
        self.token, self.slot = token, slot
        return lease

    async def _send(self, server: Server, wait: float) -> Any:
        args = [*self._args, "WAIT", round(wait * 1000)] if wait else self._args
        reply = asyncio.create_task(server.call("SEM.ACQUIRE", *args, timeout=wait + REPLY_TIMEOUT))
        try:
            await asyncio.wait([reply])
        except asyncio.CancelledError:
            give_up = now() + CANCEL_TIMEOUT
            while not reply.done() and now() < give_up:  # SEM.CANCEL can overtake the SEM.ACQUIRE
                with suppress(SemserverError):
                    await server.call("SEM.CANCEL", self.name, self.holder)
                await asyncio.wait([reply], timeout=0.05)
            reply.cancel()
            await asyncio.gather(reply, return_exceptions=True)
            raise
        return reply.result()

    async def renew(self, server: Server, token: int, timeout: float) -> Lease:
        sent = now()
        return Lease(sent, await server.call("SEM.RENEW", self.name, self.holder, "TOKEN", token, timeout=timeout))

    async def release(self, lease: Lease) -> bool:
        """Release the grant, or anything that a failed acquire left behind. Return False if the grant was gone."""
        retry_for = self.servers.retry_timeout
        with suppress(SemserverError):  # the lease will expire
            if self.token:
                args = (self.name, self.holder, "TOKEN", self.token)
                retry_for = min(max(lease.remaining, 1), retry_for)
                timeout = min(lease.attempt_timeout, COMMAND_TIMEOUT)
                return bool(await self.servers.call("SEM.RELEASE", *args, retry_for=retry_for, timeout=timeout) != 0)
            if self._unresolved:
                with suppress(ServerError):  # an ACL may allow SEM.RELEASE but not SEM.CANCEL
                    await self.servers.call("SEM.CANCEL", self.name, self.holder, retry_for=retry_for)
                await self.servers.call("SEM.RELEASE", self.name, self.holder, retry_for=retry_for)
        self._unresolved = 0
        return True
