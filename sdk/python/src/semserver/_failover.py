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
from ._server import PING_TIMEOUT, Server

CHECK_INTERVAL = 1
SEARCH_INTERVAL = 0.1
OUTAGE_WAIT = 0.1  # how long a new request waits for a health check during an outage
MIN_RETRY_WINDOW = 2
PAUSE_THRESHOLD = 0.5  # a timeout that fires this late means that the process was paused or overloaded


class Reply(NamedTuple):
    value: int
    sent: float
    retried: bool


class Failover:
    """Selects a healthy server and retries commands. It belongs to one process, and runs on the background loop."""

    def __init__(self, servers: list[Server], retry_timeout: float, max_connections: int) -> None:
        self.retry_timeout = retry_timeout
        self.pool = Limiter(max_connections)
        self.check_requested = asyncio.Event()  # brings the next health check forward
        self.last_error: SemserverError | None = None  # of the latest attempt of `send`, if it failed
        self.warned = False  # about failing open in this outage
        self._queue_limit = max(max_connections // 4, 1)  # so one busy queue cannot take the whole pool
        self._queues: WeakValueDictionary[object, Limiter] = WeakValueDictionary()
        self._servers = deque(servers)  # the first is the healthy server or, during a search, the next candidate
        self._errors: dict[Server, SemserverError] = {}  # since the last successful health check
        self._outage: SemserverError | None = None
        self._settled = asyncio.Event()  # healthy or in an outage, as opposed to failing over
        self._tasks: dict[asyncio.Task[None], asyncio.Event] = {}
        self._health_check: asyncio.Task[None] | None = None
        self._closed = self._disconnected = False

    def spawn(self, coroutine: Coroutine[Any, Any, None], stop: asyncio.Event) -> None:
        """Start a task. `close` sets its stop event and waits for it."""
        task = asyncio.create_task(coroutine)
        self._tasks[task] = stop
        task.add_done_callback(self._tasks.pop)

    def queue(self, *key: object) -> Limiter:
        """Return one queue's share of the pool."""
        return self._queues.setdefault(key, Limiter(self._queue_limit))

    async def admit(self) -> None:
        """Like `healthy_server`, for a new request. During an outage, give the health check a moment to find one."""
        if self._closed:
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
        """Send an idempotent command to each server in turn, until one answers or `within` seconds have passed."""
        deadline = now() + within
        for attempt, server in enumerate(itertools.cycle(list(self._servers))):
            if (sent := now()) >= deadline or self._disconnected:
                break
            try:
                async with asyncio.timeout(min(within / 2, deadline - sent)):
                    value, self.last_error = await server.connection("control").call(*command), None
                return Reply(value, sent, retried=attempt > 0)
            except TimeoutError:
                continue
            except SemserverError as error:
                self.last_error = error
                # A server that has not passed the health check may be misconfigured, so its rejection is not final.
                if not isinstance(error, UnavailableError) and not self._errors and server is self._servers[0]:
                    raise
            await asyncio.sleep(min(max(within / 40, 0.02), 1, deadline - now()))
        raise UnavailableError(f"no server answered {command[0]}") from self.last_error

    async def pause(self, name: str, seconds: float) -> None:
        await self.admit()
        await self.send("SEM.PAUSE", name, round(float(seconds) * 1000), within=self.retry_window())

    async def close(self) -> None:
        """End the pending requests, give them a short time to clean up, and disconnect."""
        self._closed = True
        for stop in self._tasks.values():
            stop.set()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=CLEANUP_TIMEOUT)
        if self._health_check:
            self._health_check.cancel()
        self._settle(SemserverError("the client is closed"))
        for server in self._servers:
            server.disconnect("wait", "try", "control")
        self._disconnected = True

    def _settle(self, outage: SemserverError | None) -> None:
        self._outage = outage
        self._settled.set()

    async def _check_health(self) -> None:
        """Ping the servers in turn until one is ready. This tells a dead server from a long queue."""
        while True:
            for server in list(self._servers):
                sent = now()
                try:
                    await server.ping()
                    self._errors, self.warned = {}, False
                    self._settle(outage=None)
                    break
                except SemserverError as error:
                    if now() - sent > PING_TIMEOUT + PAUSE_THRESHOLD:
                        break
                    self._fail_over(error)
            self.check_requested.clear()
            await asyncio.sleep(OUTAGE_WAIT / 5)  # limits the rate of checks that requests can trigger
            with suppress(TimeoutError):
                async with asyncio.timeout(CHECK_INTERVAL if self._settled.is_set() else SEARCH_INTERVAL):
                    await self.check_requested.wait()

    def _fail_over(self, error: SemserverError) -> None:
        if not self._errors:
            self._failing_since = now()
            self._settled.clear()
        self._errors[self._servers[0]] = error
        self._servers[0].disconnect("wait", "try")  # the acquires retry on the next server
        self._servers.rotate(-1)
        errors = self._errors.values()
        rejections = [error for error in errors if not isinstance(error, UnavailableError)]  # such as a wrong password
        overdue = now() - self._failing_since >= self.retry_timeout
        if len(errors) == len(self._servers) and (overdue or len(rejections) == len(errors)):
            unavailable = UnavailableError(f"no server is available: {'; '.join(map(str, errors))}")
            self._settle(rejections[0] if rejections else unavailable)  # a rejection must not fail open
