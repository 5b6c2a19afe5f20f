"""The options of an acquire, as the application passes them."""

import math
from collections.abc import Callable
from typing import TypedDict

from ._arguments import Plan, integer, milliseconds, seconds, text, without_none
from ._permit import Permit

MAX_PRIORITY = 24 * 3600
MIN_LEASE = 0.2  # a shorter one would be mostly margin


class AcquireOptions(TypedDict, total=False):
    """The keyword arguments of `permit` and `acquire`. Times are in seconds, and None selects the default."""

    capacity: int | None  # the most permits in use, unless an operator has set that; creates the semaphore
    wait: float | None  # no limit by default; 0 tries once
    lease: float | None  # how long the permit outlives a crashed process
    permits: int | None  # acquires this many, all or none
    cost: int | None  # the estimate that the grant takes from the budget; see Permit.settle
    group: str | None  # the tenant
    priority: float | None  # queues the request as if it had arrived this much earlier
    max_waiters: int | None  # raises QueueFullError if this many are already waiting
    label: str | None  # appears in listings
    inside: Permit | None  # the permit of an enclosing block, whose loss ends the wait; a refusal refunds its cost
    fail_open: bool | None  # runs without a permit instead of raising UnavailableError
    fail_open_limit: int | None  # how many may run without a permit at once, per client and semaphore
    fail_open_delay: float | None  # postpones a start without a permit by a random time up to this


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

    arguments: list[str | int] = ["DETAILS"]
    for option, (keyword, convert) in _SERVER_OPTIONS.items():
        if option in given:
            arguments += [keyword, convert(option, given[option])]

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
        capacity=given.get("capacity"),
        group=given.get("group"),
        wait=seconds("wait", given.get("wait", math.inf), maximum=math.inf),
        fail_open=fail_open,
        fail_open_limit=limit,
        fail_open_delay=seconds("fail_open_delay", given.get("fail_open_delay", 0)),
        inside=given.get("inside"),
    )
