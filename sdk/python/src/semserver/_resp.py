"""The Redis protocol, version 2.

redis-py does not fit here. It strips the codes from errors, and cannot verify a host name while it connects to one
chosen IP address.
"""

from dataclasses import dataclass
from typing import Any

from ._errors import NoPermitError, OutOfMemoryError, QueueFullError, SemserverError, ServerError, UnavailableError

Command = tuple[str | int, ...]

# The first byte of a reply.
_KINDS = b"$:*+-"
_BULK, _INTEGER, _ARRAY, _STATUS, _ERROR = _KINDS

_KEEP_BYTES = "surrogateescape"  # other clients can choose IDs and labels that are not UTF-8


@dataclass(frozen=True)
class ErrorReply:
    """An error as the server sent it."""

    text: str

    @property
    def code(self) -> str:
        return self.text.partition(" ")[0]

    def to_exception(self, server: str) -> SemserverError:
        """Translate the error. Those that are worth a retry become an UnavailableError."""
        message = f"{self.text} (server {server})"
        match self.code:
            case "CLUSTERDOWN" | "UNCERTAIN" | "SHUTDOWN" | "SUPERSEDED":
                return UnavailableError(message)
            case "QUEUEFULL":
                return QueueFullError(message)
            case "UNBLOCKED":
                return NoPermitError(message)
            case "OOM":
                return OutOfMemoryError(message)
            case _:
                return ServerError(message)


class IncompleteReplyError(Exception):
    """The rest of the reply has not arrived yet."""


def encode(command: Command) -> bytes:
    """Return a command as it goes on the wire."""
    parts = [b"*%d\r\n" % len(command)]
    for argument in command:
        data = str(argument).encode("utf-8", _KEEP_BYTES)
        parts.append(b"$%d\r\n%b\r\n" % (len(data), data))
    return b"".join(parts)


def parse(data: bytes, start: int) -> tuple[Any, int]:
    """Return the reply that begins at `start`, and the offset after it.

    A reply is a str, an int, None, an ErrorReply or a list of these. Raises IncompleteReplyError, or ValueError if the
    data is in another protocol.
    """
    (reply,), offset = _parse_values(data, start, 1)
    return reply, offset


def _parse_values(data: bytes, offset: int, count: int) -> tuple[list[Any], int]:
    """Return `count` values, and the offset after them. A call for each value would slow down every acquire."""
    values: list[Any] = []
    for _ in range(count):
        line_end = data.find(b"\r\n", offset)
        if line_end < 0:
            if data[offset : offset + 1] not in _KINDS:  # another protocol may never send a line end
                raise ValueError("unknown type of reply")
            raise IncompleteReplyError

        kind = data[offset]
        line = data[offset + 1 : line_end]
        offset = line_end + 2

        if kind == _INTEGER:
            values.append(int(line))
        elif kind == _STATUS:
            values.append(line.decode("utf-8", _KEEP_BYTES))
        elif kind == _ERROR:
            values.append(ErrorReply(line.decode("utf-8", _KEEP_BYTES)))
        elif kind not in _KINDS:
            raise ValueError("unknown type of reply")
        elif (length := int(line)) < 0:
            values.append(None)
        elif kind == _ARRAY:
            items, offset = _parse_values(data, offset, length)
            values.append(items)
        else:
            end = offset + length
            if len(data) < end + 2:
                raise IncompleteReplyError
            values.append(data[offset:end].decode("utf-8", _KEEP_BYTES))
            offset = end + 2
    return values, offset


def to_fields(reply: list[Any]) -> dict[str, Any]:
    """Return the fields of a reply in which names and values alternate."""
    return dict(zip(reply[::2], reply[1::2], strict=True))
