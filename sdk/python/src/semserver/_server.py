import re
from contextlib import suppress
from typing import Any

import redis.asyncio
from redis.asyncio.connection import SSLConnection, parse_url

from ._connection import Connection
from ._lease import now

TLS_RELOAD_INTERVAL = 60  # loading certificates blocks the loop, so connections share them for this long


class Server:
    """One server and the connections to it. Each waiting acquire has its own, and all other commands share one."""

    def __init__(self, address: str, options: dict[str, Any]) -> None:
        try:
            url: dict[str, Any] = dict(parse_url(address if "://" in address else f"redis://{address}"))
            self._options = {"socket_keepalive": True, "port": 7360, **options, **url, "host": url["host"]}
        except (KeyError, ValueError):  # the original message can contain the password
            raise ValueError("invalid address (examples: host:7360, rediss://user:url-encoded-password@host)") from None
        # RESP3 starts with HELLO. In RESP2, redis-py ignores the first reply, which may be a rejection such as DENIED.
        self._options |= {"protocol": 3, "socket_timeout": None}
        default = SSLConnection if self._options.pop("ssl", False) else redis.asyncio.Connection
        self._connection_class: type[redis.asyncio.Connection] = self._options.pop("connection_class", default)
        if self._connection_class is SSLConnection:
            self._options.setdefault("ssl_check_hostname", True)  # off by default before redis-py 6
        if isinstance(probe := self._connection_class(**self._options), SSLConnection):  # bad options fail here
            self._load_certificates(probe)
        self.max_wait = 24 * 3600.0  # lowered when the server reports its --max-wait
        self._shared: list[Connection] = []
        self._waiting: list[Connection] = []

    def connection(self, waits: bool = False) -> Connection:
        """Return a connection that can take a command now. The caller limits the number of waiting acquires."""
        pool = self._waiting if waits else self._shared
        pool[:] = [connection for connection in pool if not connection.closed]
        for connection in pool:
            if not (waits and connection.pending):
                return connection
        pool.append(Connection(self._new_redis_connection()))
        return pool[-1]

    def learn_max_wait(self, error: Exception, wait: float) -> bool:
        """Record the limit and return True if `error` rejects a wait above --max-wait."""
        if limit := re.match(r"ERR WAIT .*?([1-9]\d*)\D*--max-wait", str(error)):
            self.max_wait = int(limit[1]) / 1000
        return bool(limit) and self.max_wait < wait

    def disconnect(self, only_waiters: bool = False) -> None:
        """Close connections, which fails their pending commands."""
        for connection in self._waiting if only_waiters else self._waiting + self._shared:
            connection.close()

    def _load_certificates(self, connection: SSLConnection) -> None:
        self._tls_expiry = now() + TLS_RELOAD_INTERVAL
        connection.ssl_context.get()
        self._tls = connection.ssl_context

    def _new_redis_connection(self) -> redis.asyncio.Connection:
        connection = self._connection_class(**self._options)
        if isinstance(connection, SSLConnection):
            if now() >= self._tls_expiry:
                with suppress(OSError):  # keep the old ones, because a bad file must not look like an outage
                    self._load_certificates(connection)
            connection.ssl_context = self._tls
        return connection
