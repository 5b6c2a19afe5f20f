"""One socket to one server."""

import asyncio
import errno
import socket
import ssl
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, cast

from ._errors import OverloadedError, SemserverError, UnavailableError
from ._resp import Command, ErrorReply, IncompleteReplyError, encode, parse

SILENCE_TIMEOUT = 2  # the connection has failed if a reply is due and nothing arrives for this long
TICK = 0.25  # how often the silence is checked
WINDOW = 128  # unanswered calls that are not urgent, so that a flood of releases cannot delay a renewal

# The errors that are known to mean that no server can be reached. All others never fail open.
_OUTAGE_TYPES = (
    ConnectionError,
    TimeoutError,
    socket.gaierror,
    ssl.SSLEOFError,  # this and the next two are disconnects, although TLS reports them
    ssl.SSLSyscallError,
    ssl.SSLZeroReturnError,
)
_OUTAGE_ERRNOS = {
    errno.EHOSTDOWN,
    errno.EHOSTUNREACH,
    errno.ENETDOWN,
    errno.ENETRESET,
    errno.ENETUNREACH,
    errno.ENOTCONN,
    errno.ENOENT,  # a server removes its Unix socket when it stops
    errno.EAGAIN,  # the backlog of a Unix socket is full, because its server accepts nothing
    errno.EADDRNOTAVAIL,  # this and the next come from an IPv6 address on a machine without IPv6
    errno.EAFNOSUPPORT,
    errno.EACCES,  # some container networks return this or the next for a service that has no servers
    errno.EPERM,
}


class Connection(asyncio.Protocol):
    """Pipelines commands, and hands out their replies in order. It never reconnects or resends.

    The commands of one turn of the event loop share one write. Commands can be sent before the socket is connected.
    """

    def __init__(self, server: str) -> None:
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None

        self.server = server  # for messages
        self.closed: asyncio.Future[SemserverError] = self._loop.create_future()  # its result is the reason
        self.before_write: Callable[[], None] = lambda: None  # the commands that it sends come last in the write

        self._output: list[bytes] = []
        self._write_scheduled = False
        self._input = b""  # the start of an incomplete reply
        self._handlers: deque[Callable[[Any], None]] = deque()  # one for each unanswered command, oldest first
        self._silent_ticks = 0  # for how long a reply has been due without a byte arriving

        self._calls: dict[asyncio.Future[Any], None] = {}  # an ordered set of the unanswered ones, with the backlog
        self._backlog: deque[tuple[Command, asyncio.Future[Any]]] = deque()  # calls that wait for the window
        self._in_window = 0  # Invariant: at most WINDOW.

    def send(self, command: Command, handler: Callable[[Any], None]) -> None:
        """Send a command, and pass its reply to `handler`. If the connection closes first, that never happens."""
        self._output.append(encode(command))
        self._handlers.append(handler)
        self.write_soon()

    def call(self, command: Command, *, urgent: bool = False) -> asyncio.Future[Any]:
        """Send a command. The future gets its reply, which can be an ErrorReply, or fails with UnavailableError."""
        future = self._loop.create_future()
        if self.closed.done():
            future.set_exception(UnavailableError(str(self.closed.result())))
            return future

        self._calls[future] = None
        if urgent:
            self.send(command, partial(self._answer, future))
        else:
            self._backlog.append((command, future))
            self.write_soon()
        return future

    def write_soon(self) -> None:
        """Schedule a write, and with it a call of `before_write`."""
        if not self._write_scheduled:
            self._write_scheduled = True
            self._loop.call_soon(self._write)

    def close(self, reason: SemserverError) -> None:
        """Disconnect, and fail the unanswered calls. Only the first reason counts."""
        if self.closed.done():
            return
        self.closed.set_result(reason)
        if self._transport is not None:
            self._transport.abort()

        for future in self._calls:
            if not future.done():
                future.set_exception(UnavailableError(str(reason)))
        self._calls.clear()
        self._backlog.clear()
        self._handlers.clear()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self.closed.done():
            self._transport.abort()
            return
        self.write_soon()
        self._loop.call_later(TICK, self._check_silence)

    def connection_lost(self, error: Exception | None) -> None:
        self.close(io_failure(self.server, error or ConnectionError("the server closed the connection")))

    def data_received(self, data: bytes) -> None:
        self._silent_ticks = 0
        data = self._input + data

        offset = 0
        while offset < len(data) and not self.closed.done():
            try:
                reply, offset = parse(data, offset)
            except IncompleteReplyError:
                break
            except ValueError:
                self.close(wrong_protocol(self.server))
                break
            self._dispatch(reply)
        self._input = data[offset:]

    def _dispatch(self, reply: Any) -> None:
        if isinstance(reply, ErrorReply) and reply.code == "SHUTDOWN":
            self.close(reply.to_exception(self.server))
        elif not self._handlers:
            self.close(wrong_protocol(self.server))
        else:
            handler = self._handlers.popleft()
            handler(reply)

    def _answer(self, future: asyncio.Future[Any], reply: Any) -> None:
        del self._calls[future]
        if not future.done():
            future.set_result(reply)

    def _answer_in_window(self, future: asyncio.Future[Any], reply: Any) -> None:
        self._in_window -= 1
        if self._backlog:
            self.write_soon()
        self._answer(future, reply)

    def _write(self) -> None:
        if self._transport is None or self.closed.done():
            self._write_scheduled = False
            return

        while self._backlog and self._in_window < WINDOW:
            command, future = self._backlog.popleft()
            self._in_window += 1
            self.send(command, partial(self._answer_in_window, future))
        self.before_write()

        data = b"".join(self._output)
        self._output.clear()
        self._write_scheduled = False
        self._transport.write(data)

    def _check_silence(self) -> None:
        # This counts ticks instead of reading the clock. A pause of our own process is then a single tick, and the
        # loop reads what has arrived before the next one.
        if self._handlers:
            self._silent_ticks += 1
        if self._silent_ticks * TICK > SILENCE_TIMEOUT:
            self.close(UnavailableError(f"{self.server}: no reply for {SILENCE_TIMEOUT} s"))
        if not self.closed.done():
            self._loop.call_later(TICK, self._check_silence)


def io_failure(server: str, error: Exception) -> SemserverError:
    """Translate an error of a socket. Only one that is known to mean an outage may fail open."""
    message = f"{server}: {str(error) or type(error).__name__}"
    if isinstance(error, _OUTAGE_TYPES):
        return UnavailableError(message)
    if isinstance(error, ssl.SSLError):  # its errno is OpenSSL's own
        return SemserverError(f"TLS with {server} failed: {error}")

    code = error.errno if isinstance(error, OSError) else None
    if code in _OUTAGE_ERRNOS:
        return UnavailableError(message)
    if code in (errno.EMFILE, errno.ENFILE):
        return OverloadedError(message)
    return SemserverError(message)


def wrong_protocol(server: str, detail: str = "") -> SemserverError:
    """Return the error for a peer that is not a semserver, or that is set up differently."""
    message = f"{server} does not use semserver's protocol as configured; check the port, TLS and the login"
    return SemserverError(f"{message} ({detail})" if detail else message)
