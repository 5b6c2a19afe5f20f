import math
import sys
import time
from dataclasses import dataclass

MIN_LEASE = 0.2


def now() -> float:
    """Read a monotonic clock that keeps running while the machine is suspended."""
    if sys.platform == "win32":
        return time.monotonic()
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


@dataclass(frozen=True)
class Lease:
    """The client's conservative view of a lease."""

    start: float  # read before the request was sent, so never later than on the server
    millis: int  # as in the reply: 0 if the permit is not held, -1 if it never expires

    @property
    def length(self) -> float:
        return math.inf if self.millis < 0 else self.millis / 1000

    @property
    def remaining(self) -> float:
        """The time left, less 1% for clock drift and 50 ms for the work to react."""
        return max(self.start + self.length * 0.99 - 0.05 - now(), 0)

    @property
    def attempt_timeout(self) -> float:
        return min(max(self.length / 6, 0.05), 6)
