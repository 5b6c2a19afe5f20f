import asyncio
import copy
import itertools
import logging
import random
from collections import deque
from collections.abc import Coroutine
from contextlib import ExitStack, suppress
from typing import Any, NamedTuple
from weakref import WeakValueDictionary

from ._errors import SemserverError, ServerError, UnavailableError
from ._lease import now
from ._loop import CLEANUP_TIMEOUT
from ._server import COMMAND_TIMEOUT, Server

CHECK_INTERVAL = 1
RECHECK_TIME = 0.1
RETRY_DELAY = 0.02
PAUSE_THRESHOLD = 0.5  # a timeout that fires this late means that the process was paused or overloaded


def backoff(failures: int) -> float:
    return min(RETRY_DELAY * failures**2, CHECK_INTERVAL) * random.uniform(0.5, 1)


class Limit(asyncio.Semaphore):
    waiting = 0

    async def enter(self, stack: ExitStack, timeout: float) -> bool:
        """Hold the semaphore until `stack` closes. Return False if the timeout ends first."""
        self.waiting += 1
        try:
            async with asyncio.timeout(timeout):
                await self.acquire()
                stack.callback(self.release)
                return True
        except TimeoutError:
            return False
        finally:
            self.waiting -= 1


class Reply(NamedTuple):
    value: int
    sent: float
    retried: bool


class Session:
    """A client's state in one process: health check, failover and limits. It runs on the background loop."""

    def __init__(self, servers: list[Server], retry_timeout: float, max_connections: int) -> None:
        self.retry_timeout = retry_timeout
        self.wait_limit = Limit(max_connections)
        self._servers = deque(servers)  # the first is the current one
        self._queue_share = max(max_connections // 4, 1)
        self._queues: WeakValueDictionary[object, Limit] = WeakValueDictionary()
        self._tasks: dict[asyncio.Task[None], asyncio.Event] = {}
        self._health_check: asyncio.Task[None] | None = None
        self._check_requested = asyncio.Event()
        self._settled = asyncio.Event()  # healthy or in an outage, as opposed to failing over
        self._outage: SemserverError | None = None
        self._closed = self._warned = False

    def spawn(self, coroutine: Coroutine[Any, Any, None], stop: asyncio.Event) -> None:
        """Start a task. `close` sets its stop event and waits for it."""
        task = asyncio.create_task(coroutine)
        self._tasks[task] = stop
        task.add_done_callback(self._tasks.pop)

    def queue_limit(self, *queue: object) -> Limit:
        """Return one queue's share of `wait_limit`."""
        return self._queues.setdefault(queue, Limit(self._queue_share))

    def log_fail_open(self, error: UnavailableError) -> None:
        if not self._warned:
            self._warned = True
            logging.getLogger("semserver").warning("running without permits: %s", error)

    def check_soon(self) -> None:
        self._check_requested.set()

    async def start_request(self) -> None:
        """Wait for a healthy server. In an outage, give the health check a moment to find one."""
        if self._closed:
            raise SemserverError("the client is closed")
        self._health_check = self._health_check or asyncio.create_task(self._check_health())
        if self._outage:
            self.check_soon()
            await asyncio.sleep(RECHECK_TIME)
        await self.healthy_server()

    async def healthy_server(self) -> Server:
        """Wait for the end of a failover, and raise if it ends in an outage."""
        await self._settled.wait()
        if self._outage:
            raise copy.copy(self._outage)  # each caller needs its own traceback
        return self._servers[0]

    async def call(self, *command: str | int, within: float | None = None) -> Reply:
        """Send an idempotent command to each server in turn, until one answers or `within` seconds have passed."""
        within = max(self.retry_timeout, COMMAND_TIMEOUT) if within is None else within
        deadline = now() + within
        servers, failures = itertools.cycle(list(self._servers)), 0
        while True:
            sent = now()
            try:
                value = await next(servers).call(*command, timeout=min(COMMAND_TIMEOUT, within / 2, deadline - sent))
                return Reply(value, sent, retried=failures > 0)
            except SemserverError as error:
                if isinstance(error, ServerError) and failures == 0:  # only trust the current server's rejection
                    raise
                failures += 1
                self.check_soon()
                await asyncio.sleep(min(backoff(failures), deadline - now()))
                if now() >= deadline:
                    raise

    async def pause(self, name: str, seconds: float) -> None:
        await self.start_request()
        await self.call("SEM.PAUSE", name, round(float(seconds) * 1000))

    async def close(self) -> None:
        self._closed = True
        for stop in self._tasks.values():
            stop.set()
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.gather(*self._tasks, return_exceptions=True), CLEANUP_TIMEOUT)
        if self._health_check:
            self._health_check.cancel()
            await asyncio.wait([self._health_check])
        self._settle(SemserverError("the client is closed"))
        for server in self._servers:
            server.disconnect()

    def _settle(self, outage: SemserverError | None) -> None:
        self._outage = outage
        self._settled.set()

    async def _check_health(self) -> None:
        while True:
            await self._find_server()
            self._settle(outage=None)
            self._warned = False
            await self._rest(CHECK_INTERVAL)

    async def _find_server(self) -> None:
        """Ping the servers in turn until one is ready. Declare an outage if that takes too long."""
        errors: dict[Server, SemserverError] = {}
        for attempt in itertools.count(1):
            server, sent = self._servers[0], now()
            try:
                await server.call("SEM.PING")
                return
            except SemserverError as error:
                if now() - sent > COMMAND_TIMEOUT + PAUSE_THRESHOLD:
                    continue
                if not errors:
                    deadline = now() + self.retry_timeout
                    self._settled.clear()
                errors[server] = error
            rejections = [error for error in errors.values() if isinstance(error, ServerError)]
            if len(errors) == len(self._servers) and (now() >= deadline or len(rejections) == len(errors)):
                unavailable = UnavailableError(f"no server is available: {'; '.join(map(str, errors.values()))}")
                self._settle(rejections[0] if rejections else unavailable)  # a rejection must not fail open
            self._servers.rotate(-1)
            server.disconnect()
            if attempt % len(self._servers) == 0:
                await self._rest(CHECK_INTERVAL if self._outage else RECHECK_TIME)

    async def _rest(self, seconds: float) -> None:
        """Sleep until the next health check, which `check_soon` brings forward."""
        self._check_requested.clear()
        await asyncio.sleep(RETRY_DELAY)
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):  # in Python 3.11, wait_for can swallow a cancellation
                await self._check_requested.wait()
