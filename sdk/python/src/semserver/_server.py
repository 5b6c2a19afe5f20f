import asyncio
from collections import deque
from contextlib import suppress
from typing import Any

from redis import RedisError, ResponseError
from redis.asyncio.connection import Connection, SSLConnection, parse_url

from ._errors import translate
from ._lease import now

COMMAND_TIMEOUT = 2
IDLE_TIMEOUT = 30  # load balancers drop idle connections without notice
TLS_RELOAD_INTERVAL = 60  # loading certificates blocks the loop, so connections share them for this long


class Channel:
    """A connection that pipelines concurrent calls. redis-py's own client needs one connection for each call."""

    def __init__(self, connection: Connection) -> None:
        self.closed = False
        self.pending: deque[asyncio.Future[Any]] = deque()
        self._connection = connection
        self._unsent: asyncio.Queue[tuple[list[bytes], asyncio.Future[Any]]] = asyncio.Queue()
        self._reader = asyncio.create_task(self._read())

    def send(self, *command: str | int) -> asyncio.Future[Any]:
        """Return a future whose result is the reply or an exception."""
        reply = asyncio.get_running_loop().create_future()
        self._unsent.put_nowait((self._connection.pack_command(*command), reply))
        self.pending.append(reply)
        return reply

    def close(self, error: Exception | None = None) -> None:
        """Disconnect, and fail the pending calls."""
        self.closed = True
        self._reader.cancel()
        while self.pending:
            self._deliver(error or TimeoutError())

    def _deliver(self, value: object) -> None:
        if self.pending and not (reply := self.pending.popleft()).cancelled():
            reply.set_result(value)

    async def _read(self) -> None:
        try:
            await self._connection.connect()
            writer = asyncio.create_task(self._write())
            self._reader.add_done_callback(lambda _: writer.cancel())
            while not self.closed:
                try:
                    self._deliver(await self._connection.read_response())
                except ResponseError as error:
                    self._deliver(error)
        except RedisError as error:
            self.close(error)
        finally:
            self.close()
            await self._connection.disconnect(nowait=True)

    async def _write(self) -> None:
        while not self.closed:
            try:
                async with asyncio.timeout(IDLE_TIMEOUT):
                    command, reply = await self._unsent.get()
                if not reply.done():
                    await self._connection.send_packed_command(command, check_health=False)
                elif not self.closed:  # the call has timed out, and must not take effect later
                    self.pending.remove(reply)
            except TimeoutError:
                if all(reply.cancelled() for reply in self.pending):
                    self.close()
            except RedisError as error:
                self.close(error)


class Server:
    """The connections to one server. Each blocking call has its own, and all other calls share one."""

    def __init__(self, address: str, options: dict[str, Any]) -> None:
        try:
            url: dict[str, Any] = dict(parse_url(address if "://" in address else f"redis://{address}"))
            self.address = f"{url['host']}:{url.setdefault('port', 7360)}"
        except (KeyError, ValueError):  # the original message can contain the password
            raise ValueError("invalid address (examples: host:7360, rediss://user:url-encoded-password@host)") from None
        # RESP3 starts with HELLO. In RESP2, redis-py ignores the first reply, which may be a rejection such as DENIED.
        self._options = {"socket_keepalive": True, **options, **url, "protocol": 3, "socket_timeout": None}
        default = SSLConnection if self._options.pop("ssl", False) else Connection
        self._connection_class: type[Connection] = self._options.pop("connection_class", default)
        if self._connection_class is SSLConnection:
            self._options.setdefault("ssl_check_hostname", True)  # off by default before redis-py 6
        if isinstance(probe := self._connection_class(**self._options), SSLConnection):  # bad options fail here
            self._load_certificates(probe)
        self.max_wait = 24 * 3600.0  # lowered when the server reports its --max-wait
        self._shared: list[Channel] = []
        self._blocking: list[Channel] = []

    async def call(self, *command: str | int, timeout: float = COMMAND_TIMEOUT, blocking: bool = False) -> Any:
        """Send a command once. The caller limits the number of blocking calls."""
        channel = self._channel(blocking)
        reply = channel.send(*command)
        try:
            async with asyncio.timeout(timeout):
                value = await reply
        except TimeoutError as error:
            value = error
        finally:
            if blocking and reply.cancelled():
                channel.close()
        if isinstance(value, Exception):
            raise translate(value, self.address)
        return value

    def disconnect(self) -> None:
        for channel in self._shared + self._blocking:
            channel.close()

    def _channel(self, blocking: bool) -> Channel:
        pool = self._blocking if blocking else self._shared
        pool[:] = [channel for channel in pool if not channel.closed]
        for channel in pool:
            if not (blocking and channel.pending):
                return channel
        pool.append(Channel(self._new_connection()))
        return pool[-1]

    def _load_certificates(self, connection: SSLConnection) -> None:
        self._tls_expiry = now() + TLS_RELOAD_INTERVAL
        connection.ssl_context.get()
        self._tls = connection.ssl_context

    def _new_connection(self) -> Connection:
        connection = self._connection_class(**self._options)
        if isinstance(connection, SSLConnection):
            if now() >= self._tls_expiry:
                with suppress(OSError):  # keep the old ones, because a bad file must not look like an outage
                    self._load_certificates(connection)
            connection.ssl_context = self._tls
        return connection
