"""Connecting to one address: the lookup, TCP, TLS and the handshake."""

import asyncio
import math
import os
import socket
import ssl
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, NamedTuple
from weakref import WeakSet

from ._address import Address, Login
from ._connection import Connection, io_failure, wrong_protocol
from ._errors import OverloadedError, SemserverError, UnavailableError
from ._lease import now
from ._loop import background
from ._promise import Promise
from ._resp import Command, ErrorReply
from ._threads import run_aside, unpatched

HANDSHAKE_TIMEOUT = 2  # for one IP address, from the start of TCP to the reply to SEM.PING
LOOKUP_TIMEOUT = 2
STALL_THRESHOLD = 0.5  # a timeout that fires this late means that our process was paused or overloaded
HANDSHAKE_ATTEMPTS = 2  # the second is only for a timeout of that kind
KEEPALIVE_INTERVAL = 15

_sockets: WeakSet[socket.socket] = WeakSet()  # a forked child closes them


class Endpoint(NamedTuple):
    """One IP address and port, or the path of a Unix socket."""

    family: int
    address: Any


class Lookup(NamedTuple):
    """What a new connection needs, and only a blocking call can provide."""

    endpoints: list[Endpoint]
    tls: ssl.SSLContext | None


class Server:
    """One entry of the address list. Its name can stand for several IP addresses, and each for several servers."""

    def __init__(self, address: Address, login: Login | None, get_tls: Callable[[], ssl.SSLContext] | None) -> None:
        self._address = address
        self._login = login
        self._get_tls = get_tls
        self._lookup: Promise[Lookup] | None = None  # outlives an attempt that it was too slow for
        self._tried_at: dict[Endpoint, float] = {}

    async def connect(self) -> Connection:
        """Return a connection to a server that is ready, or raise the most telling error of all IP addresses."""
        lookup = await self._look_up()

        # The endpoint that was tried last has failed since, so it goes to the end. A new one goes first.
        self._tried_at = {endpoint: self._tried_at.get(endpoint, -math.inf) for endpoint in lookup.endpoints}
        errors = []
        for endpoint in sorted(self._tried_at, key=lambda endpoint: self._tried_at[endpoint]):
            self._tried_at[endpoint] = now()
            try:
                return await self._connect_in_time(endpoint, lookup.tls)
            except SemserverError as error:
                errors.append(error)
        raise most_telling(errors)

    async def _look_up(self) -> Lookup:
        if self._lookup is None:
            self._lookup = Promise()
            run_aside(self._run_lookup, self._lookup)

        lookup = self._lookup
        with suppress(TimeoutError):
            async with asyncio.timeout(LOOKUP_TIMEOUT):
                await background.get().await_done(lookup)
        if not lookup.done:
            raise UnavailableError(f"{self._address}: the name was not resolved within {LOOKUP_TIMEOUT} s")

        self._lookup = None
        return lookup.result()

    def _run_lookup(self, promise: Promise[Lookup]) -> None:
        """Resolve the name, and read the password and the certificates again. It blocks."""
        try:
            if self._login is not None:
                with suppress(OSError):  # keep the old password, because a bad file must not look like an outage
                    self._login.reload()
            tls = self._get_tls() if self._get_tls else None
        except Exception as error:  # without a result, the lookup would time out, which looks like an outage
            promise.set(SemserverError(f"{self._address}: unexpected error: {error!r}"))
            return

        if self._address.path:
            promise.set(Lookup([Endpoint(socket.AF_UNIX, self._address.path)], tls))
            return
        try:
            rows = unpatched(socket, "getaddrinfo")(self._address.host, self._address.port, type=socket.SOCK_STREAM)
        except Exception as error:
            promise.set(io_failure(str(self._address), _socket_error() or error))
        else:
            promise.set(Lookup([Endpoint(family, address) for family, *_, address in rows], tls))

    async def _connect_in_time(self, endpoint: Endpoint, tls: ssl.SSLContext | None) -> Connection:
        for _ in range(HANDSHAKE_ATTEMPTS):
            started = now()
            try:
                async with asyncio.timeout(HANDSHAKE_TIMEOUT):
                    return await self._connect(endpoint, tls)
            except TimeoutError:
                # If our own process stood still, the server is not to blame and gets a second attempt.
                stalled = now() - started >= HANDSHAKE_TIMEOUT + STALL_THRESHOLD
                if not stalled:
                    break
            except OSError as error:
                # On TCP, some container networks return this error for a service that has no servers.
                if self._address.path and isinstance(error, PermissionError):
                    raise SemserverError(f"{self._address}: permission denied for the Unix socket") from None
                raise io_failure(str(self._address), error) from None
            except ValueError as error:  # its text can quote the password
                message = f"{self._address}: the login or the TLS settings are invalid ({type(error).__name__})"
                raise SemserverError(message) from None
        raise UnavailableError(f"{self._address}: no reply within {HANDSHAKE_TIMEOUT} s")

    async def _connect(self, endpoint: Endpoint, tls: ssl.SSLContext | None) -> Connection:
        connection = Connection(str(self._address))

        # The first command is queued before the socket opens, because a server can send a rejection unasked.
        first_reply = connection.call(self._auth_command() or ("SEM.PING",), urgent=True)
        try:
            await self._open_transport(connection, endpoint, tls)
            if self._login is None:
                await _expect(connection, first_reply, "PONG")
            else:
                await _expect(connection, first_reply, "OK")
                await _expect(connection, connection.call(("SEM.PING",), urgent=True), "PONG")
        except BaseException:
            first_reply.cancel()
            connection.close(UnavailableError("the handshake failed"))
            raise
        return connection

    async def _open_transport(self, connection: Connection, endpoint: Endpoint, tls: ssl.SSLContext | None) -> None:
        name = self._address.host.removesuffix(".")  # TLS does not allow the final dot of an absolute DNS name
        sock = await _open_socket(endpoint)
        try:
            await asyncio.get_running_loop().create_connection(
                lambda: connection, sock=sock, ssl=tls, server_hostname=name if tls else None
            )
        except Exception:
            sock.close()  # asyncio leaves it open if the TLS context raises before there is a transport
            raise

    def _auth_command(self) -> Command | None:
        if self._login is None:
            return None
        # A server that has no password yet accepts AUTH only with a user.
        return ("AUTH", self._login.username or "default", self._login.password)


def most_telling(errors: Iterable[SemserverError]) -> SemserverError:
    """Prefer a rejection, such as a wrong password, to an overload, and that to a server that is down."""

    def rank(error: SemserverError) -> int:
        if not isinstance(error, UnavailableError):
            return 2
        return 1 if isinstance(error, OverloadedError) else 0

    return max(errors, key=rank)


async def _expect(connection: Connection, future: asyncio.Future[Any], expected: str) -> None:
    """Check one reply of the handshake."""
    try:
        reply = await future
    except UnavailableError:
        raise connection.closed.result() from None  # tells a TLS alert or another protocol from a disconnect

    if reply == expected:
        return
    if not isinstance(reply, ErrorReply):
        raise wrong_protocol(connection.server)
    if reply.code == "MAXCLIENTS":
        raise OverloadedError(f"{reply.text} (server {connection.server})")
    if reply.code in ("CLUSTERDOWN", "DENIED", "NOAUTH", "NOPERM", "WRONGPASS"):
        raise reply.to_exception(connection.server)

    # A server that does not know AUTH may quote its arguments, so only the error of SEM.PING is safe to show.
    detail = reply.text if expected == "PONG" else "it does not accept AUTH"
    raise wrong_protocol(connection.server, detail)


def _socket_error() -> OSError | None:
    """Return why this process cannot open a socket, if it cannot. The resolver's errors can hide that cause."""
    try:
        socket.socket().close()
    except OSError as error:
        return error
    return None


async def _open_socket(endpoint: Endpoint) -> socket.socket:
    sock = socket.socket(endpoint.family, socket.SOCK_STREAM)
    _sockets.add(sock)
    try:
        sock.setblocking(False)
        if endpoint.family in (socket.AF_INET, socket.AF_INET6):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option in ("TCP_KEEPIDLE", "TCP_KEEPINTVL"):
                if hasattr(socket, option):
                    sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), KEEPALIVE_INTERVAL)
        await asyncio.get_running_loop().sock_connect(sock, endpoint.address)
    except BaseException:
        sock.close()
        raise
    return sock


def _close_inherited_sockets() -> None:
    """Close a forked child's copies. They would hide the parent's death from the server, which then keeps its waits."""
    for sock in list(_sockets):
        sock.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited_sockets)
