"""A detached permit as a string. sdk/README.md specifies the format for all libraries."""

import re
from typing import NamedTuple
from urllib.parse import quote_plus, unquote_plus

from ._arguments import text

_TEXT = r"(?:[^:%]|%[0-9A-Fa-f]{2})+"
_RANGE = r"[0-9]{1,16}-[0-9]{1,16}"
_PATTERN = re.compile(rf"semserver:({_TEXT}):({_TEXT}):([0-9]{{1,16}}):({_RANGE}(?:,{_RANGE})*)?")


class Handle(NamedTuple):
    """What another process needs to know about a grant."""

    name: str
    holder: str
    token: int  # 0 for work that has failed open
    slots: tuple[tuple[int, int], ...]

    def format(self) -> str:
        name = quote_plus(self.name, errors="surrogateescape")
        holder = quote_plus(self.holder, errors="surrogateescape")
        slots = ",".join(f"{first}-{last}" for first, last in self.slots)
        return f"semserver:{name}:{holder}:{self.token}:{slots}"


def parse_handle(handle: str) -> Handle:
    """Undo `Handle.format`. Raises TypeError or ValueError."""
    match = _PATTERN.fullmatch(text("handle", handle))
    if match is None:
        raise ValueError(f"{handle[:100]!r} is not the handle of a detached permit")

    name, holder, token, slots = match.groups(default="")
    return Handle(
        name=unquote_plus(name, errors="surrogateescape"),
        holder=unquote_plus(holder, errors="surrogateescape"),
        token=int(token),
        slots=tuple((int(first), int(last)) for first, last in re.findall(r"(\d+)-(\d+)", slots)),
    )
