import asyncio
import re
import ssl
from collections import deque
from typing import Any

import redis.asyncio
from redis import exceptions

from ._errors import NoPermitError, QueueFullError, SemserverError, ServerError, UnavailableError

REPLY_TIMEOUT = 6  # longer than the 5 seconds for which a server holds a request while it has no leader
IDLE_TIMEOUT = 30  # load balancers drop idle connections without notice


class Connection:
    """One socket that pipelines concurrent calls, which redis-py's client cannot do. It never reconnects or resends."""

    def __init__(self, redis_connection: redis.asyncio.Connection) -> None:
        self.closed = False
        self.pending: deque[tuple[asyncio.Future[Any], asyncio.TimerHandle]] = deque()
        self._redis = redis_connection
        self._unsent: asyncio.Queue[list[bytes]] = asyncio.Queue()
        self._reader = asyncio.create_task(self._read())

    def call(self, *command: str | int, timeout: float = REPLY_TIMEOUT) -> asyncio.Future[Any]:
        """Send a command. A timeout closes the connection, because later replies would queue behind the missing one."""
        loop = asyncio.get_running_loop()
        self._unsent.put_nowait(self._redis.pack_command(*command))
        reply, timer = loop.create_future(), loop.call_later(timeout, self.close, TimeoutError("no reply"))
        self.pending.append((reply, timer))
        return reply

    def close(self, error: Exception | None = None) -> None:
        """Disconnect, and fail the pending calls."""
        self.closed = True
        self._reader.cancel()
        while self.pending:
            self._deliver(error or ConnectionError("connection closed"))

    def _deliver(self, value: object) -> None:
        reply, timer = self.pending.popleft()
        timer.cancel()
        if reply.cancelled():
            return
        if isinstance(value, Exception):
            reply.set_exception(translate(value, f"{self._redis.host}:{self._redis.port}"))
        else:
            reply.set_result(value)

    async def _read(self) -> None:
        try:
            await self._redis.connect()
            writer = asyncio.create_task(self._write())
            self._reader.add_done_callback(lambda _: writer.cancel())
            while not self.closed:
                try:
                    self._deliver(await self._redis.read_response())
                except exceptions.ResponseError as error:
                    self._deliver(error)
        except Exception as error:
            self.close(error)
        finally:
            await self._redis.disconnect(nowait=True)

    async def _write(self) -> None:
        while not self.closed:
            try:
                async with asyncio.timeout(IDLE_TIMEOUT):
                    command = await self._unsent.get()
                await self._redis.send_packed_command(command, check_health=False)
            except TimeoutError:
                if not self.pending:
                    self.close()
            except exceptions.RedisError as error:
                self.close(error)


def translate(error: Exception, address: str) -> SemserverError:
    """Restore the code that redis-py strips. Every failure that is worth a retry becomes an UnavailableError."""
    text = f"{error} (server {address})"
    if isinstance(error, exceptions.AuthenticationError):
        return ServerError(f"WRONGPASS {text}" if "invalid" in str(error) else f"NOAUTH {address} requires a password")
    if isinstance(error, exceptions.NoPermissionError):
        return ServerError(f"NOPERM {text}")
    if isinstance(error, exceptions.InvalidResponse) or text.startswith("unknown command"):
        return SemserverError(f"{address} does not use semserver's protocol; check the port")
    if type(error.__context__) in (ssl.SSLError, ssl.SSLCertVerificationError):  # other subclasses are disconnects
        return SemserverError(f"TLS handshake with {address} failed: {error.__context__}")
    is_reply = isinstance(error, exceptions.ResponseError) and not isinstance(error, exceptions.ClusterDownError)
    if not is_reply or re.match("CLUSTERDOWN|UNCERTAIN|SHUTDOWN|SUPERSEDED|MAXCLIENTS", text):
        return UnavailableError(text)
    if text.startswith(("QUEUEFULL", "UNBLOCKED")):
        return QueueFullError(text) if text.startswith("QUEUEFULL") else NoPermitError(text)
    return ServerError(text if re.match("BACKEND|CONFLICT|DENIED|NOSEM|TOOMANY|WRONGTYPE", text) else f"ERR {text}")
