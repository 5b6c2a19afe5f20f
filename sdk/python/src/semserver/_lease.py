"""The clock, and the arithmetic of leases."""

import math
import sys
import time
from typing import Any

MAX_HOLD = "max_hold"  # the server's reason for a lease that ends, or has ended, at the grant's MAXHOLD

_CLOCK = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", 0))


def now() -> float:
    """Read a monotonic clock that keeps running while the machine is suspended."""
    if sys.platform == "win32":
        return time.monotonic()
    return time.clock_gettime(_CLOCK)


def minus_margin(seconds: float) -> float:
    """Shorten a time that the server measures, by 1% for clock drift and 50 ms to react."""
    return seconds * 0.99 - 0.05


def granted_lease(fields: dict[str, Any]) -> tuple[int, str]:
    """Return the milliseconds that a grant or a renewal got, and why they are fewer than requested, or "none"."""
    return fields["lease_ms"], fields.get("lease_reason", "none")


class Lease:
    """A lease that counts from before its request was sent, so it ends earlier here than on the server."""

    def __init__(self, sent_at: float, lease_ms: float, reason: str = "none") -> None:
        self.ends_at_max_hold = reason == MAX_HOLD  # no renewal can extend it
        self.length = math.inf if lease_ms < 0 else lease_ms / 1000
        self.renew_at = sent_at + self.length / 3
        self.expires_at = sent_at + minus_margin(self.length)

    @property
    def remaining(self) -> float:
        return max(self.expires_at - now(), 0)
