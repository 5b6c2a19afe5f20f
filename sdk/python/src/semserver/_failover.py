import asyncio
import copy
import itertools
import math
from collections import deque
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any, NamedTuple
from weakref import WeakValueDictionary

from ._errors import SemserverError, UnavailableError
from ._lease import now
from ._limiter import Limiter
from ._loop import CLEANUP_TIMEOUT
from ._server import Server

PING_TIMEOUT = 2
CHECK_INTERVAL = 1
MIN_CHECK_INTERVAL = 0.02  # limits the rate of checks that requests can trigger
SEARCH_INTERVAL = 0.1
OUTAGE_WAIT = 0.1  # how long a new request waits for a health check during an outage
MIN_ATTEMPT = 0.05
MIN_RETRY_WINDOW = 2
STALL_THRESHOLD = 0.5  # a timeout that fires this late means that the process was paused or overloaded
MAX_TRIES = 128  # acquires in flight on the shared connection, so that a flood cannot delay a renewal


class Reply(NamedTuple):
    value: int
    sent: float
    retried: bool


class Failover:
    """Selects a healthy server and retries commands. It belongs to one process, and runs on the background loop."""

    def __init__(self, servers: list[Server], retry_timeout: float, max_connections: int) -> None:
        self.retry_timeout = retry_timeout
        self.connection_limiter, self.try_limiter = Limiter(max_connections), asyncio.Semaphore(MAX_TRIES)
        self.check_requested = asyncio.Event()  # brings the next health check forward
        self.last_error: BaseException | None = None  # of the latest attempt of `send`, if it failed
        self.gave_up_at = -math.inf  # when an acquire last ran out of retries
        self.warned = False  # about failing open in this outage
        self._queue_limit = max(max_connections // 4, 1)  # so one busy queue cannot take all connections
        self._queues: WeakValueDictionary[object, Limiter] = WeakValueDictionary()
        self._servers = deque(servers)  # the first is the healthy server or, during a search, the next candidate
        self._errors: dict[Server, SemserverError] = {}  # since the last successful health check
        self._failing_since = 0.0
        self._outage: SemserverError | None = None
        self._settled = asyncio.Event()  # healthy or in an outage, as opposed to failing over
        self._tasks: dict[asyncio.Task[None], asyncio.Event] = {}
        self._health_check: asyncio.Task[None] | None = None
        self._closing = self._closed = False

    def spawn(self, coroutine: Coroutine[Any, Any, None], stop: asyncio.Event) -> None:
        """Start a task. `close` sets its stop event and waits for it."""
        task = asyncio.create_task(coroutine)
        self._tasks[task] = stop
        task.add_done_callback(self._tasks.pop)

    def queue(self, *key: object) -> Limiter:
        """Return one queue's share of `connection_limiter`."""
        return self._queues.setdefault(key, Limiter(self._queue_limit))

    async def wait_until_ready(self) -> None:
        """Start the health check, and wait for a server. In an outage, the check gets a moment to find one."""
        if self._closing:
            raise SemserverError("the client is closed")
        self._health_check = self._health_check or asyncio.create_task(self._check_health())
        if self._outage:
            self.check_requested.set()
            await asyncio.sleep(OUTAGE_WAIT)
        await self.healthy_server()

    async def healthy_server(self) -> Server:
        """Wait for the end of a failover, and raise if it ends in an outage."""
        await self._settled.wait()
        if self._outage:
            raise copy.copy(self._outage)  # each caller needs its own traceback
        return self._servers[0]

    def retry_window(self, limit: float = math.inf) -> float:
        """Return how long to retry a command that is pointless after `limit` seconds."""
        return max(min(limit, self.retry_timeout), MIN_RETRY_WINDOW)

    async def send(self, *command: str | int, within: float) -> Reply:
        """Send an idempotent command to each server in turn, until one answers or `within` seconds have passed.

        A slow attempt overlaps with the next one, and the first reply counts.
        """
        deadline = now() + within
        pending: dict[asyncio.Future[int], tuple[Server, float]] = {}
        try:
            for attempt, server in enumerate(itertools.cycle(list(self._servers))):
                if self._closed or (sent := now()) >= deadline:
                    break
                pending[server.connection().call(*command)] = server, sent
                timeout = min(max(within / 4, MIN_ATTEMPT), deadline - sent)
                done, _ = await asyncio.wait(pending, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
                for reply in done:
                    replier, sent = pending.pop(reply)
                    self.last_error = reply.exception()
                    # A server that has not passed the health check may be misconfigured, so its rejection is not final.
                    healthy = not self._errors and replier is self._servers[0]
                    if not self.last_error or (healthy and not isinstance(self.last_error, UnavailableError)):
                        return Reply(reply.result(), sent, retried=attempt > 0)  # or raises the rejection
                if done:  # about 40 attempts per window
                    await asyncio.sleep(min(max(within / 40, 0.02), 1, deadline - now()))
        finally:
            for reply in pending:
                reply.cancel()
        raise UnavailableError(f"no server answered {command[0]}") from self.last_error

    async def pause(self, name: str, seconds: float) -> None:
        if not 0 <= seconds < math.inf:
            raise ValueError(f"seconds must be finite and at least 0, not {seconds!r}")
        await self.wait_until_ready()
        await self.send("SEM.PAUSE", name, round(seconds * 1000), within=self.retry_window())

    async def close(self) -> None:
        """End the pending requests, give them a short time to clean up, and disconnect."""
        self._closing = True
        for stop in self._tasks.values():
            stop.set()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=CLEANUP_TIMEOUT)
        if self._health_check:
            self._health_check.cancel()
        self._settle(SemserverError("the client is closed"))
        for server in self._servers:
            server.disconnect()
        self._closed = True

    def _settle(self, outage: SemserverError | None) -> None:
        self._outage = outage
        self._settled.set()

    async def _check_health(self) -> None:
        """Ping the servers in turn until one is ready. This tells a dead server from a long queue."""
        while True:
            for server in list(self._servers):
                sent = now()
                try:
                    await server.connection().call("SEM.PING", timeout=PING_TIMEOUT)
                    self._errors, self.warned = {}, False
                    self._settle(outage=None)
                    break
                except SemserverError as error:
                    if now() - sent > PING_TIMEOUT + STALL_THRESHOLD:
                        break  # do not blame the server
                    self._fail_over(error)
            self.check_requested.clear()
            await asyncio.sleep(MIN_CHECK_INTERVAL)
            with suppress(TimeoutError):
                async with asyncio.timeout(CHECK_INTERVAL if self._settled.is_set() else SEARCH_INTERVAL):
                    await self.check_requested.wait()

    def _fail_over(self, error: SemserverError) -> None:
        if not self._errors:
            self._failing_since = now()
            self._settled.clear()
        self._errors[self._servers[0]] = error
        self._servers[0].disconnect(only_waiters=True)  # they retry on the next server
        self._servers.rotate(-1)
        errors = self._errors.values()
        rejections = [e for e in errors if not isinstance(e, UnavailableError)]  # such as a wrong password
        overdue = now() - self._failing_since >= self.retry_timeout
        if len(errors) == len(self._servers) and (overdue or len(rejections) == len(errors)):
            unavailable = UnavailableError(f"no server is available: {'; '.join(map(str, errors))}")
            self._settle(rejections[0] if rejections else unavailable)  # a rejection must not fail open
