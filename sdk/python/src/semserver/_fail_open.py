"""The bounds on work that runs without a permit."""

from ._arguments import Plan
from ._errors import SemserverError, may_fail_open
from ._failover import Failover, jitter
from ._lease import now


class FailOpen:
    """Counts the work that one client runs without a permit. It runs on the loop."""

    def __init__(self, failover: Failover) -> None:
        self._failover = failover
        self._running: dict[str, set[str]] = {}  # holder IDs by semaphore. Invariant: no set is empty.
        self._started_any = False  # in this outage

        failover.listeners.append(self._follow_failover)

    def count(self, name: str) -> int:
        """Return how many holders run without a permit of this semaphore."""
        return len(self._running.get(name, ()))

    def add(self, name: str, holder_id: str) -> None:
        """Count a holder's work, whatever its limit."""
        self._running.setdefault(name, set()).add(holder_id)

    def leave(self, name: str, holder_id: str) -> None:
        """Stop counting a holder's work, if it is counted."""
        running = self._running.get(name)
        if running is None:
            return

        running.discard(holder_id)
        if not running:
            del self._running[name]

    def note_start(self) -> bool:
        """Record that work starts without a permit. Return whether it is the first in this outage."""
        is_first = not self._started_any
        self._started_any = True
        return is_first

    def _follow_failover(self) -> None:
        if self._failover.connection is not None:
            self._started_any = False


class Fallback:
    """Applies `fail_open_delay` and `fail_open_limit` to one request. It runs on the loop."""

    def __init__(self, fail_open: FailOpen, plan: Plan, holder_id: str, deadline: float) -> None:
        self.admitted = False  # the work may start, and counts until `FailOpen.leave`

        self._fail_open = fail_open
        self._plan = plan
        self._holder_id = holder_id
        self._deadline = deadline
        self._delay_ends_at: float | None = None  # None until the delay begins

    def handle(self, error: SemserverError) -> bool:
        """Admit the request instead of failing it with `error`, if possible. Return whether it must keep trying."""
        if self.admitted or not may_fail_open(error):
            return False

        time = now()
        if self._delay_ends_at is None:
            self._delay_ends_at = time + jitter.uniform(0, self._plan.fail_open_delay)
        if time < self._delay_ends_at:
            return True
        if self._fail_open.count(self._plan.name) >= self._plan.fail_open_limit:
            return time < self._deadline

        self._fail_open.add(self._plan.name, self._holder_id)
        self.admitted = True
        return False

    def reset_delay(self) -> None:
        """Give the next outage its own delay, because a server has queued the request."""
        self._delay_ends_at = None
