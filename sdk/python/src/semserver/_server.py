import re
from contextlib import suppress
from typing import Any, Literal

import redis.asyncio
from redis.asyncio.connection import SSLConnection, parse_url

from ._connection import Connection
from ._lease import now

PING_TIMEOUT = 2
TLS_RELOAD_INTERVAL = 60  # loading certificates blocks the loop, so connections share them for this long

# Each waiting acquire has its own connection. Acquires that do not wait share one, and all other commands share
# another, so a flood of acquires cannot delay a renewal.
Purpose = Literal["wait", "try", "control"]


class Server:
    """One server and the connections to it."""

    def __init__(self, address: str, options: dict[str, Any]) -> None:
        try:
            url: dict[str, Any] = dict(parse_url(address if "://" in address else f"redis://{address}"))
            self._options = {"socket_keepalive": True, "port": 7360, **options, **url, "host": url["host"]}
        except (KeyError, ValueError):  # the original message can contain the password
            raise ValueError("invalid address (examples: host:7360, rediss://user:url-encoded-password@host)") from None
        # RESP3 starts with HELLO. In RESP2, redis-py ignores the first reply, which may be a rejection such as DENIED.
        self._options |= {"protocol": 3, "socket_timeout": None}
        default = SSLConnection if self._options.pop("ssl", False) else redis.asyncio.Connection
        self._socket_class: type[redis.asyncio.Connection] = self._options.pop("connection_class", default)
        if self._socket_class is SSLConnection:
            self._options.setdefault("ssl_check_hostname", True)  # off by default before redis-py 6
        if isinstance(probe := self._socket_class(**self._options), SSLConnection):  # bad options fail here
            self._load_certificates(probe)
        self.max_wait = 24 * 3600.0  # lowered when the server reports its --max-wait
        self._pools: dict[Purpose, list[Connection]] = {"wait": [], "try": [], "control": []}

    def connection(self, purpose: Purpose) -> Connection:
        """Return a connection that can take a command now. The caller limits the number of waiting acquires."""
        pool = self._pools[purpose] = [connection for connection in self._pools[purpose] if not connection.closed]
        for connection in pool:
            if not (purpose == "wait" and connection.pending):
                return connection
        pool.append(Connection(self._new_socket()))
        return pool[-1]

    async def ping(self) -> None:
        """Check that the server is ready. Keep both shared connections open, in case it reaches --max-clients."""
        await self.connection("control").call("SEM.PING", timeout=PING_TIMEOUT)
        self.connection("try").call("SEM.PING").cancel()  # ignores the reply

    def learn_max_wait(self, error: Exception, wait: float) -> bool:
        """Record the limit and return True if `error` rejects a wait above --max-wait."""
        if limit := re.match(r"ERR WAIT .*?([1-9]\d*)\D*--max-wait", str(error)):
            self.max_wait = int(limit[1]) / 1000
        return bool(limit) and self.max_wait < wait

    def disconnect(self, *purposes: Purpose) -> None:
        """Close connections, which fails their pending commands."""
        for purpose in purposes:
            for connection in self._pools[purpose]:
                connection.close()

    def _load_certificates(self, socket: SSLConnection) -> None:
        self._tls_expiry = now() + TLS_RELOAD_INTERVAL
        socket.ssl_context.get()
        self._tls = socket.ssl_context

    def _new_socket(self) -> redis.asyncio.Connection:
        socket = self._socket_class(**self._options)
        if isinstance(socket, SSLConnection):
            if now() >= self._tls_expiry:
                with suppress(OSError):  # keep the old ones, because a bad file must not look like an outage
                    self._load_certificates(socket)
            socket.ssl_context = self._tls
        return socket
