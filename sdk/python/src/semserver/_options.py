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
SECONDS = {"wait": (0, math.inf), "priority": (0, 24 * 3600), "lease": (0.2, 100 * 365 * 24 * 3600)}  # valid ranges


def encode(options: Mapping[str, Any]) -> list[str | int]:
    """Validate the options, and return the arguments that all attempts share."""
    args: list[str | int] = []
    for key, value in options.items():
        if key not in OPTION_TYPES:
            raise TypeError(f"unknown option {key!r} (options: {', '.join(OPTION_TYPES)})")
        if value is None:
            continue
        expected = int | float if key in SECONDS else OPTION_TYPES[key]
        if not isinstance(value, expected) or (isinstance(value, bool) and key != "fail_open"):
            raise TypeError(f"{key} must be {expected}, not {value!r}")
        if key in SECONDS and not SECONDS[key][0] <= value <= SECONDS[key][1]:
            raise ValueError(f"{key} must be from {SECONDS[key][0]} to {SECONDS[key][1]} seconds, not {value!r}")
        if key not in ("wait", "fail_open"):
            args += [key.replace("_", "").upper(), round(value * 1000) if key in SECONDS else value]
    return args
