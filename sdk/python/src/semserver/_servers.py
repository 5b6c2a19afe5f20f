"""Connections, the health check and failover."""

import asyncio
import copy
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from typing import Any
from weakref import WeakValueDictionary

from redis import RedisError
from redis.asyncio.connection import Connection, SSLConnection, parse_url

from ._errors import SemserverError, ServerError, UnavailableError, translate

COMMAND_CONNECTIONS = 4
COMMAND_TIMEOUT = 2


class Server:
    """One server. Each command has its own connections, so that a flood of one cannot starve another."""

    def __init__(self, address: str, options: dict[str, Any]) -> None:
        try:
            url: dict[str, Any] = dict(parse_url(address if "://" in address else f"redis://{address}"))
            self.address = f"{url['host']}:{url.setdefault('port', 7360)}"
        except (KeyError, ValueError):  # the original message can contain the password
            raise ValueError("invalid address (examples: host, host:7360, rediss://user:password@host)") from None
        # RESP3 starts with HELLO. In RESP2, redis-py ignores the first reply, which may be a rejection such as DENIED.
        self._options = {"socket_keepalive": True, **options, **url, "protocol": 3, "socket_timeout": None}
        default = SSLConnection if self._options.pop("ssl", False) else Connection
        self._connection_class: type[Connection] = self._options.pop("connection_class", default)
        if self._connection_class is SSLConnection:
            self._options.setdefault("ssl_check_hostname", True)  # off by default before redis-py 6
        self._tls_expiry = 0.0
        if isinstance(probe := self._new_connection(), SSLConnection):
            probe.ssl_context.get()  # a bad option or file fails here, and does not look like an outage later
        self.max_wait = 86400.0
        self._limits = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(COMMAND_CONNECTIONS))
        self._idle = defaultdict[str, list[Connection]](list)
        self._calls: set[asyncio.Timeout] = set()

    async def call(self, command: str, *args: str | int, timeout: float = COMMAND_TIMEOUT) -> Any:
        """Send a command once. The caller limits the connections of SEM.ACQUIRE."""
        scope = asyncio.timeout(timeout)
        self._calls.add(scope)
        try:
            async with scope, nullcontext() if command == "SEM.ACQUIRE" else self._limits[command]:
                return await self._round_trip(self._idle[command], command, *args)
        except TimeoutError:
            raise UnavailableError(f"no reply (server {self.address})") from None
        except RedisError as error:
            raise translate(error, self.address) from None
        finally:
            self._calls.discard(scope)

    def _new_connection(self) -> Connection:
        connection = self._connection_class(**self._options)
        if isinstance(connection, SSLConnection):  # loading certificates blocks the loop, so do it once a minute
            if time.monotonic() >= self._tls_expiry:
                self._tls, self._tls_expiry = connection.ssl_context, time.monotonic() + 60
            connection.ssl_context = self._tls
        return connection

    async def _round_trip(self, idle: list[Connection], *args: str | int) -> Any:
        connection = idle.pop() if idle else self._new_connection()
        try:
            await connection.send_command(*args)
            return await connection.read_response()
        except RedisError:
            while idle and not connection.is_connected:  # the others are probably stale too
                await idle.pop().disconnect(nowait=True)
            raise
        finally:
            if connection.is_connected:  # redis-py disconnects unless it has read the reply
                idle.append(connection)

    async def disconnect(self) -> None:
        """Close all connections, and fail the calls in flight."""
        for scope in self._calls:
            if not scope.expired():
                scope.reschedule(0)
        while self._idle:
            for connection in self._idle.popitem()[1]:
                await connection.disconnect(nowait=True)


class Servers:
    """The servers of one client, and its limits on connections."""

    def __init__(self, servers: Sequence[Server], retry_timeout: float, max_connections: int) -> None:
        self.current = servers[0]
        self.retry_timeout = retry_timeout
        self.waiting = asyncio.Semaphore(max_connections)
        self.trying = asyncio.Semaphore(COMMAND_CONNECTIONS)
        self.outage_logged = False
        self._servers = servers
        self._queue_limit = max(max_connections // 4, 1)
        self._queues = WeakValueDictionary[object, asyncio.Semaphore]()
        self._outage: SemserverError | None = None
        self._healthy = asyncio.Event()
        self._settled = asyncio.Event()  # healthy or in an outage, as opposed to failing over
        self._check_now = asyncio.Event()
        self._health_check: asyncio.Task[None] | None = None

    def queue(self, *key: object) -> asyncio.Semaphore:
        """Return one queue's share of the waiting connections."""
        return self._queues.setdefault(key, asyncio.Semaphore(self._queue_limit))

    def failed(self, server: Server) -> Server:
        """Trigger a health check, and return the next server to try."""
        self._check_now.set()
        return self._servers[(self._servers.index(server) + 1) % len(self._servers)]

    async def healthy(self, *, recheck: bool = False) -> Server:
        """Wait for a healthy server. In an outage, raise at once or after a brief recheck."""
        self._health_check = self._health_check or asyncio.create_task(self._check_health())
        if self._outage and recheck:
            self._check_now.set()
            await wait_for_event(self._healthy, 0.1)
        await self._settled.wait()
        if self._outage:
            raise copy.copy(self._outage)
        return self.current

    async def call(self, command: str, *args: str | int, retry_for: float, timeout: float = COMMAND_TIMEOUT) -> Any:
        """Send an idempotent command to each server in turn. Return None if only a retry was answered."""
        server, deadline, first = self.current, time.monotonic() + retry_for, True
        while True:
            try:
                reply = await server.call(command, *args, timeout=timeout)
                return reply if first else None
            except UnavailableError:
                server, first = self.failed(server), False
                if time.monotonic() >= deadline:
                    raise
            await asyncio.sleep(0.05)

    async def close(self) -> None:
        self._outage = SemserverError("the client is closed")
        self._settled.set()
        if self._health_check:
            self._health_check.cancel()
            await asyncio.wait([self._health_check])
        for server in self._servers:
            await server.disconnect()

    async def _check_health(self) -> None:
        errors: dict[Server, SemserverError] = {}
        while True:
            for _ in self._servers:
                server, sent = self.current, time.monotonic()
                try:
                    await server.call("SEM.PING")
                except SemserverError as error:
                    if time.monotonic() - sent > COMMAND_TIMEOUT + 0.5:
                        continue  # the timeout fired late, so this process was paused or overloaded
                    if not errors:
                        deadline = time.monotonic() + self.retry_timeout
                        self._healthy.clear()
                        self._settled.clear()
                    errors[server], self.current = error, self.failed(server)
                    rejection = next((e for e in errors.values() if isinstance(e, ServerError)), None)
                    if len(errors) == len(self._servers) and (rejection or time.monotonic() >= deadline):
                        reasons = "; ".join(map(str, errors.values()))
                        self._outage = rejection or UnavailableError(f"no server is available: {reasons}")
                        self._settled.set()
                    await server.disconnect()
                else:
                    errors, self._outage, self.outage_logged = {}, None, False
                    self._healthy.set()
                    self._settled.set()
                    break
            self._check_now.clear()
            await asyncio.sleep(0.02)
            await wait_for_event(self._check_now, 1 if self._settled.is_set() else 0.1)


async def wait_for_event(event: asyncio.Event, timeout: float) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(timeout):  # in Python 3.11, wait_for can swallow a cancellation
            await event.wait()
