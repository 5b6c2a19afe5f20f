"""The bounds on work that runs without a permit."""

import asyncio
import math
from collections import OrderedDict
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from ._arguments import Plan
from ._errors import may_fail_open
from ._failover import Failover
from ._lease import now
from ._promise import wake


class OutageEndedError(Exception):
    """Ends the sleep of a request that should ask a server again."""


class Waiter(NamedTuple):
    """A request for which `fail_open_limit` has no room yet."""

    limit: float
    turn: asyncio.Future[None]


@dataclass
class Gate:
    """The holder IDs that run without a permit of one semaphore, and the queue for that. Invariant: none is in both."""

    running: set[str] = field(default_factory=set)  # includes those that sleep before their start
    waiting: OrderedDict[str, Waiter] = field(default_factory=OrderedDict)

    def advance(self) -> None:
        """Admit the waiters in order, as far as their limits allow."""
        while self.waiting:
            holder_id, waiter = next(iter(self.waiting.items()))
            if len(self.running) >= waiter.limit:
                return
            del self.waiting[holder_id]
            self.running.add(holder_id)
            wake(waiter.turn)


class FailOpen:
    """Applies `fail_open_limit` and `fail_open_delay` for one client. It runs on the loop."""

    def __init__(self, failover: Failover) -> None:
        self._failover = failover
        self._gates: dict[str, Gate] = {}  # by semaphore. Invariant: none is empty.
        self._sleepers: dict[asyncio.Future[None], None] = {}  # an ordered set; the end of the outage wakes them
        self._recoveries = 0  # how often an outage may have ended
        self._started_any = False  # in this outage

        failover.listeners.append(self._follow_failover)

    async def admit(self, plan: Plan, holder_id: str, deadline: float, delay: float) -> bool:
        """Wait for room within the limit, and then for `delay`. Call `leave` in the end, whatever the outcome.

        Returns False if the request should ask a server again. Raises TimeoutError if the limit leaves it no room
        before its deadline.
        """
        # An overdue request does not go back. Its server passes the health checks, but has never answered it.
        in_outage = may_fail_open(self._failover.failure)
        if not in_outage and now() < deadline:
            return False

        try:
            await self._wait_for_turn(plan, holder_id, deadline)
            if delay > 0:
                await self._sleep(asyncio.get_running_loop().create_future(), delay)
        except OutageEndedError:
            self.leave(plan.name, holder_id)
            return False
        return True

    def add(self, name: str, holder_id: str) -> None:
        """Count work that goes on after its permit has run out. This can exceed the limit."""
        self._gates.setdefault(name, Gate()).running.add(holder_id)

    def leave(self, name: str, holder_id: str) -> None:
        """Forget a holder, if it is known, and admit the waiters for which that makes room."""
        gate = self._gates.get(name)
        if gate is None:
            return

        gate.waiting.pop(holder_id, None)
        gate.running.discard(holder_id)
        gate.advance()
        if not gate.running and not gate.waiting:
            del self._gates[name]

    def note_start(self) -> bool:
        """Record that work starts without a permit. Return whether it is the first in this outage."""
        is_first = not self._started_any
        self._started_any = True
        return is_first

    async def _wait_for_turn(self, plan: Plan, holder_id: str, deadline: float) -> None:
        gate = self._gates.setdefault(plan.name, Gate())
        if len(gate.running) < plan.fail_open_limit:
            gate.running.add(holder_id)
            return

        turn = asyncio.get_running_loop().create_future()
        gate.waiting[holder_id] = Waiter(plan.fail_open_limit, turn)
        await self._sleep(turn, deadline - now())
        if holder_id not in gate.running:
            raise TimeoutError

    async def _sleep(self, future: asyncio.Future[None], timeout: float) -> None:
        """Wait until the future is done or the timeout has passed. Raises OutageEndedError."""
        recoveries = self._recoveries
        self._sleepers[future] = None
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(None if timeout == math.inf else timeout):
                    await future
        finally:
            del self._sleepers[future]

        if self._recoveries != recoveries:
            raise OutageEndedError

    def _follow_failover(self) -> None:
        # A server that rejects us or is full also ends the time in which requests may fail open.
        if may_fail_open(self._failover.failure):
            return
        self._recoveries += 1
        self._started_any = False
        for future in self._sleepers:
            wake(future)
