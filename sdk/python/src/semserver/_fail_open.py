"""The bounds on work that runs without a permit."""

import asyncio
import math
from collections import OrderedDict
from contextlib import suppress
from dataclasses import dataclass, field

from ._errors import may_fail_open
from ._failover import Failover, jitter
from ._lease import now
from ._options import Plan
from ._promise import wake


@dataclass
class Gate:
    """The holder IDs that run without a permit of one semaphore, and those that wait to. None is in both."""

    running: set[str] = field(default_factory=set)  # includes those that sleep before their start
    waiting: OrderedDict[str, tuple[float, asyncio.Future[None]]] = field(default_factory=OrderedDict)  # with limits


class FailOpen:
    """Applies `fail_open_limit` and `fail_open_delay` for one client. It runs on the loop."""

    def __init__(self, failover: Failover) -> None:
        self._failover = failover
        self._gates: dict[str, Gate] = {}  # by semaphore; none is empty
        self._sleepers: dict[asyncio.Future[None], None] = {}  # all that the end of the outage wakes
        self._recoveries = 0  # how often an outage may have ended
        self._warned = False  # in this outage

        failover.listeners.append(self._follow_failover)

    async def admit(self, plan: Plan, holder_id: str, deadline: float) -> bool:
        """Wait until a request may start without a permit. Call `leave` in the end, whatever the outcome.

        Returns False if the request should ask a server again. Raises TimeoutError if the limit leaves it no room
        before its deadline.
        """
        if not may_fail_open(self._failover.failure) and now() < deadline:
            return False
        recoveries = self._recoveries

        gate = self._gates.setdefault(plan.name, Gate())
        if len(gate.running) < plan.fail_open_limit:
            gate.running.add(holder_id)
        else:
            turn = asyncio.get_running_loop().create_future()
            gate.waiting[holder_id] = (plan.fail_open_limit, turn)
            await self._sleep(turn, deadline - now())

        if self._recoveries == recoveries and holder_id not in gate.running:
            raise TimeoutError
        if self._recoveries == recoveries and plan.fail_open_delay > 0:
            await self._sleep(asyncio.get_running_loop().create_future(), jitter.uniform(0, plan.fail_open_delay))

        if self._recoveries != recoveries:
            self.leave(plan.name, holder_id)
            return False
        return True

    def add(self, name: str, holder_id: str) -> None:
        """Count work that goes on after its permit has run out. This can exceed the limit."""
        self._gates.setdefault(name, Gate()).running.add(holder_id)

    def leave(self, name: str, holder_id: str) -> None:
        """Forget a holder, if it is known, and give its place to the first waiter whose limit allows it."""
        gate = self._gates.get(name)
        if gate is None:
            return

        gate.waiting.pop(holder_id, None)
        if holder_id in gate.running:
            gate.running.remove(holder_id)
            self._admit_next(gate)
        if not gate.running and not gate.waiting:
            del self._gates[name]

    def should_warn(self) -> bool:
        """Return True once per outage."""
        warned = self._warned
        self._warned = True
        return not warned

    def _admit_next(self, gate: Gate) -> None:
        for holder_id, (limit, turn) in gate.waiting.items():
            if len(gate.running) < limit:
                del gate.waiting[holder_id]
                gate.running.add(holder_id)
                wake(turn)
                return

    async def _sleep(self, future: asyncio.Future[None], timeout: float) -> None:
        """Wait until the future is done, the timeout has passed, or the outage has ended."""
        self._sleepers[future] = None
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(None if timeout == math.inf else timeout):
                    await future
        finally:
            del self._sleepers[future]

    def _follow_failover(self) -> None:
        # A server that rejects us or is full also ends the time in which requests may fail open.
        if may_fail_open(self._failover.failure):
            return
        self._recoveries += 1
        self._warned = False
        for future in self._sleepers:
            wake(future)
