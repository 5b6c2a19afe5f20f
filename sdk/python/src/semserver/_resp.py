"""The Redis protocol, version 2.

redis-py does not fit here. It strips the codes from errors, and cannot verify a host name while it connects to one
chosen IP address.
"""

from dataclasses import dataclass
from typing import Any

from ._errors import NoPermitError, OutOfMemoryError, QueueFullError, SemserverError, ServerError, UnavailableError

Command = tuple[str | int, ...]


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
        data = str(argument).encode(errors="surrogateescape")
        parts.append(b"$%d\r\n%b\r\n" % (len(data), data))
    return b"".join(parts)


def parse(data: bytes, start: int) -> tuple[Any, int]:
    """Return the reply that begins at `start`, and the offset after it.

    A reply is a str, an int, None, an ErrorReply or a list of these. Raises IncompleteReplyError, or ValueError if the
    data is in another protocol.
    """
    kind = data[start : start + 1]
    if kind not in b":*$+-":
        raise ValueError("unknown type of reply")

    line_end = data.find(b"\r\n", start)
    if line_end < 0:
        raise IncompleteReplyError
    line = data[start + 1 : line_end]
    offset = line_end + 2

    if kind == b":":
        return int(line), offset
    if kind == b"+":
        return _decode(line), offset
    if kind == b"-":
        return ErrorReply(_decode(line)), offset

    length = int(line)
    if length < 0:
        return None, offset
    if kind == b"$":
        end = offset + length
        if len(data) < end + 2:
            raise IncompleteReplyError
        return _decode(data[offset:end]), end + 2

    items = []
    for _ in range(length):
        item, offset = parse(data, offset)
        items.append(item)
    return items, offset


def to_fields(reply: list[Any]) -> dict[str, Any]:
    """Return the fields of a reply in which names and values alternate."""
    return dict(zip(reply[::2], reply[1::2], strict=True))


def _decode(data: bytes) -> str:
    return data.decode(errors="surrogateescape")  # other clients can choose IDs and labels that are not UTF-8
