import math
from collections.abc import Mapping
from typing import Any, TypedDict, get_type_hints


class AcquireOptions(TypedDict, total=False):
    """The keyword arguments of `permit` and `acquire`. Times are in seconds, and None selects the default."""

    capacity: int | None  # creates the semaphore if it does not exist
    wait: float | None  # no limit by default; 0 tries once
    lease: float | None  # how long the permit outlives a crashed process
    permits: int | None  # acquires this many, all or none
    group: str | None  # the tenant
    priority: float | None  # queues the request as if it had arrived this much earlier
    max_waiters: int | None  # raises QueueFullError if this many are already waiting
    label: str | None  # appears in listings
    fail_open: bool | None  # runs without a permit instead of raising UnavailableError


OPTION_TYPES = get_type_hints(AcquireOptions)
SECONDS = {"wait": (0, math.inf), "priority": (0, 24 * 3600), "lease": (0.2, math.inf)}  # the valid ranges


def encode(options: Mapping[str, Any]) -> list[str | int]:
    """Validate the options, and return the arguments that all attempts share."""
    args: list[str | int] = []
    for key, value in options.items():
        if key not in OPTION_TYPES:
            raise TypeError(f"unknown option {key!r} (options: {', '.join(OPTION_TYPES)})")
        if value is None:
            continue
        if key in SECONDS:
            low, high = SECONDS[key]
            if isinstance(value, bool) or not (isinstance(value, int | float) and low <= value <= high):
                raise ValueError(f"{key} must be a number of seconds from {low} to {high}, not {value!r}")
        elif not isinstance(value, OPTION_TYPES[key]):
            raise TypeError(f"{key} must be {OPTION_TYPES[key]}, not {value!r}")
        if key not in ("wait", "fail_open"):
            args += [key.replace("_", "").upper(), round(value * 1000) if key in SECONDS else value]
    return args
