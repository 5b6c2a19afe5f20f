"""One acquire, from its first attempt to its grant or its cleanup."""

from typing import Any, NamedTuple

from ._arguments import Plan
from ._engine import Engine
from ._errors import NoPermitError, SemserverError, ServerError, UnavailableError, may_fail_open
from ._fail_open import Fallback
from ._lease import Lease, granted_lease, minus_margin, now
from ._resp import to_fields
from ._threads import warn
from ._waits import Refusal, Request


class Grant(NamedTuple):
    """The permits that a holder got."""

    token: int
    slot: int
    slots: tuple[tuple[int, int], ...]
    lease: Lease


class Placeholder(NamedTuple):
    """Lets the work start without a permit."""

    reason: str  # why no server is available


class Acquisition:
    """The attempts to acquire a permit. They use the same holder ID, so a retry never takes a second permit."""

    def __init__(self, engine: Engine, plan: Plan, holder_id: str) -> None:
        self._engine = engine
        self._plan = plan
        self._holder_id = holder_id
        self._request = Request(
            name=plan.name,
            command=("SEM.ACQUIRE", plan.name, "HOLDER", holder_id, *plan.arguments),
            deadline=now() + plan.wait,
            sequence=next(engine.sequence),
        )
        if plan.fail_open:
            self._request.fallback = Fallback(engine.fail_open, plan, holder_id, self._request.deadline)

    async def run(self) -> Grant | Placeholder:
        """Return a grant with a fresh lease, or a placeholder if the request fails open.

        Call `withdraw` unless the result is a grant, also after a cancellation.
        """
        fallback = self._request.fallback
        retrying = False
        while True:
            try:
                if not retrying:  # a retry stays in `Waits` during an outage, and causes no extra attempt to connect
                    await self._engine.failover.ready()
                return await self._wait_for_grant()
            except UnavailableError as error:
                if fallback is None or not may_fail_open(error):
                    raise

                retrying = fallback.handle(error)
                if fallback.admitted:
                    return Placeholder(str(error))
                if not retrying:
                    raise UnavailableError(f"fail_open_limit of {self._plan.name!r} is reached, and {error}") from None

    def withdraw(self) -> None:
        """Start to leave the queue, and to release a grant that was on its way. Idempotent."""
        if self._request.unrefused_attempts > 0:
            self._request.unrefused_attempts = 0
            self._engine.clean_up(self._cancel_and_release())

    async def _wait_for_grant(self) -> Grant:
        request = self._request
        while True:
            try:
                answer = await self._engine.waits.submit(request)
            except ServerError as error:
                if error.code == "NOSEM":
                    raise _no_semaphore(self._plan) from None
                raise

            # A timeout and a SEM.CANCEL get the same reply. Only its time tells them apart.
            ended_early = now() - request.sent_at < minus_margin(request.wait_ms / 1000)

            if not isinstance(answer, Refusal):
                grant = await self._accept(answer)
                if grant is not None:
                    return grant
                answer = Refusal()  # no limit was in the way, but the grant has expired
            elif ended_early:
                raise _no_permit(f"the wait for {request.name!r} was canceled on the server", answer)

            # There can be time left if the grant had expired.
            if now() >= request.deadline:
                raise _no_permit(f"no permit of {request.name!r} was granted within {self._plan.wait} s", answer)

    async def _accept(self, fields: dict[str, Any]) -> Grant | None:
        """Return the grant with a lease whose start is known, or None if it has already expired."""
        if "operator_capacity" in fields:
            self._warn_if_overruled(fields["operator_capacity"])

        token = fields["token"]
        lease_ms, reason = granted_lease(fields)
        lease = Lease(self._request.sent_at, lease_ms, reason)

        # After a long wait or a lost reply, the lease started at an unknown time. A renewal restarts it.
        waited_long = now() - self._request.sent_at > lease.length / 10
        if waited_long or fields["replayed"]:
            failover = self._engine.failover
            command = ("SEM.RENEW", self._plan.name, self._holder_id, "TOKEN", token, "DETAILS")
            renewal = await failover.call(command, within=failover.retry_window(), urgent=True)
            lease_ms, reason = granted_lease(to_fields(renewal.value))
            if lease_ms == 0:
                return None
            lease = Lease(renewal.sent_at, lease_ms, reason)

        slots = tuple(map(tuple, fields["slots"]))
        return Grant(token, fields["slot"], slots, lease)

    def _warn_if_overruled(self, actual: int) -> None:
        """Warn once for each pair of numbers, and not for each semaphore, because one resize can change thousands."""
        asked = self._plan.capacity
        if asked is None or actual == asked or (asked, actual) in self._engine.overruled:
            return
        self._engine.overruled.add((asked, actual))
        warn("an operator has set the capacity of %r to %d, so capacity=%d is ignored", self._plan.name, actual, asked)

    async def _cancel_and_release(self) -> None:
        # The token may be unknown. A late copy is harmless without it, because no request uses this holder ID again.
        failover = self._engine.failover
        cancel = ("SEM.CANCEL", self._plan.name, self._holder_id)
        release = ("SEM.RELEASE", self._plan.name, self._holder_id, "COST", 0)  # no work ran under this grant
        for command in (cancel, release):
            try:
                await failover.call(command, within=failover.retry_window())
            except SemserverError as error:
                if not failover.is_answer(error):  # a user who may not cancel may still release
                    self._engine.kept_releases.add(cancel, release)
                    return


def _no_semaphore(plan: Plan) -> ServerError:
    """Replace the advice of the server, which is worded for the Redis protocol."""
    if plan.capacity is not None:
        hint = "it was deleted during the wait"
    elif plan.group:
        hint = "create it first, with a total capacity and a group limit"
    else:
        hint = "pass a capacity to create it"
    return ServerError(f"NOSEM no such semaphore {plan.name!r}; {hint}")


def _no_permit(message: str, refusal: Refusal) -> NoPermitError:
    """Return an error with what the server has said, in its attributes and at the end of its message."""
    if refusal.wait_reason != "none":
        message += f"; reason: {refusal.wait_reason}"

    retry_after = None
    if refusal.retry_after_ms > 0:
        retry_after = refusal.retry_after_ms / 1000
        message += f"; retry in {retry_after} s"
    return NoPermitError(message, wait_reason=refusal.wait_reason, retry_after=retry_after)
