"""The checks of all arguments, and the checked form of an acquire."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ._resp import Command

MAX_SECONDS = 100 * 365 * 24 * 3600  # the longest time that the server accepts
MAX_COST = 10**12  # the largest budget
MAX_TEXT_LENGTH = 64 * 1024  # far more than the server allows for a name, and far less than for a command


@dataclass(frozen=True, slots=True)
class Plan:
    """A semaphore's name and the options of an acquire, checked and with their defaults."""

    name: str
    arguments: Command  # for SEM.ACQUIRE
    capacity: int | None
    group: str | None
    wait: float
    fail_open: bool
    fail_open_limit: float
    fail_open_delay: float
    inside: object  # None or, unless the caller is mistaken, a Permit; checked when the acquire starts


def text(name: str, value: object) -> str:
    """Check an argument that must be a string."""
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a str, not {value!r}")

    # Both must fail here, because they would break the connection that all requests share.
    if len(value) > MAX_TEXT_LENGTH:
        raise ValueError(f"{name} is too long: {len(value)} characters")
    value.encode(errors="surrogateescape")

    return str.__str__(value)  # the value of an enum, and not its name


def integer(name: str, value: object, minimum: float = -math.inf) -> int:
    """Check an argument that must be an integer. Most ranges are left to the server."""
    if not isinstance(value, int) or isinstance(value, bool):
        raise TypeError(f"{name} must be an int, not {value!r}")
    if value < minimum:
        raise ValueError(f"{name} must be at least {minimum}, not {value!r}")
    return int(value)


def seconds(name: str, value: object, minimum: float = 0, maximum: float = MAX_SECONDS) -> float:
    """Check an argument that must be a time."""
    if not isinstance(value, int | float) or isinstance(value, bool):
        raise TypeError(f"{name} must be a number of seconds, not {value!r}")
    if not minimum <= value <= maximum:
        raise ValueError(f"{name} must be from {minimum} to {maximum} seconds, not {value!r}")
    return value


def milliseconds(name: str, value: object, minimum: float = 0, maximum: float = MAX_SECONDS) -> int:
    """Check a time in seconds, and convert it for the server. It never rounds to 0, which often means "off"."""
    checked = seconds(name, value, minimum, maximum)
    return max(round(checked * 1000), 1) if checked > 0 else 0


def without_none(options: Mapping[str, Any], known: Mapping[str, object]) -> dict[str, Any]:
    """Return the keyword arguments that are set. Raises TypeError for an unknown one."""
    for name in options:
        if name not in known:
            raise TypeError(f"unknown option {name!r} (options: {', '.join(known)})")
    return {name: value for name, value in options.items() if value is not None}
