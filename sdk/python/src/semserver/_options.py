"""The options of an acquire, and the checks of all arguments."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypedDict

from ._resp import Command

if TYPE_CHECKING:
    from ._permit import Permit

MAX_SECONDS = 100 * 365 * 24 * 3600  # the longest time that the server accepts
MAX_PRIORITY = 24 * 3600
MAX_COST = 10**12  # the largest budget
MAX_TEXT_LENGTH = 64 * 1024  # far more than the server allows for a name, and far less than for a command
MIN_LEASE = 0.2  # a shorter one would be mostly margin


class AcquireOptions(TypedDict, total=False):
    """The keyword arguments of `permit` and `acquire`. Times are in seconds, and None selects the default."""

    capacity: int | None  # creates the semaphore if it does not exist
    wait: float | None  # no limit by default; 0 tries once
    lease: float | None  # how long the permit outlives a crashed process
    permits: int | None  # acquires this many, all or none
    cost: int | None  # the estimate that the grant takes from the budget; see Permit.settle
    group: str | None  # the tenant
    priority: float | None  # queues the request as if it had arrived this much earlier
    max_waiters: int | None  # raises QueueFullError if this many are already waiting
    label: str | None  # appears in listings
    inside: "Permit | None"  # the permit of an enclosing block, whose loss ends the wait with PermitLostError
    fail_open: bool | None  # runs without a permit instead of raising UnavailableError
    fail_open_limit: int | None  # how many may run without a permit at once, per client and semaphore
    fail_open_delay: float | None  # a start without a permit first sleeps for a random time up to this


@dataclass(frozen=True, slots=True)
class Plan:
    """A semaphore's name and the options of an acquire, checked and with their defaults."""

    name: str
    arguments: Command  # for SEM.ACQUIRE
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


# The options that go to the server: their keywords, and the functions that check and convert them.
_SERVER_OPTIONS: dict[str, tuple[str, Callable[[str, object], str | int]]] = {
    "capacity": ("CAPACITY", integer),
    "lease": ("LEASE", lambda name, value: milliseconds(name, value, minimum=MIN_LEASE)),
    "permits": ("PERMITS", integer),
    "cost": ("COST", lambda name, value: integer(name, value, minimum=1)),
    "group": ("GROUP", text),
    "priority": ("PRIORITY", lambda name, value: milliseconds(name, value, maximum=MAX_PRIORITY)),
    "max_waiters": ("MAXWAITERS", integer),
    "label": ("LABEL", text),
}


def make_plan(name: str, options: AcquireOptions) -> Plan:
    """Check the arguments of an acquire. Raises TypeError or ValueError."""
    given = without_none(options, AcquireOptions.__annotations__)

    arguments: list[str | int] = ["RETRYAFTER", "REASON"]
    for option, (keyword, convert) in _SERVER_OPTIONS.items():
        if option in given:
            arguments += [keyword, convert(option, given[option])]
    if given.get("permits", 1) > 1:
        arguments.append("SLOTS")

    fail_open = given.get("fail_open", False)
    if not isinstance(fail_open, bool):
        raise TypeError(f"fail_open must be a bool, not {fail_open!r}")
    for option in ("fail_open_limit", "fail_open_delay"):
        if option in given and not fail_open:
            raise ValueError(f"{option} requires fail_open=True")

    limit = math.inf
    if "fail_open_limit" in given:
        limit = integer("fail_open_limit", given["fail_open_limit"], minimum=1)

    return Plan(
        name=text("name", name),
        arguments=tuple(arguments),
        wait=seconds("wait", given.get("wait", math.inf), maximum=math.inf),
        fail_open=fail_open,
        fail_open_limit=limit,
        fail_open_delay=seconds("fail_open_delay", given.get("fail_open_delay", 0)),
        inside=given.get("inside"),
    )
