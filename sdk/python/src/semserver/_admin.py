"""Administration: the settings, the typed results, and the commands behind them. The coroutines run on the loop."""

import asyncio
from dataclasses import dataclass
from typing import Any, NamedTuple, TypedDict

from ._arguments import integer, milliseconds, text, without_none
from ._engine import Engine
from ._errors import ServerError
from ._failover import RETRY_DELAY, jitter
from ._lease import now
from ._resp import Command, to_fields

PAGE_SIZE = 1000  # the most that the server lists at once


class Rate(NamedTuple):
    """A token bucket that gains `amount` tokens evenly over `period` seconds. `Rate(0, 0)` switches it off.

    As a `rate` it counts grants, and as a `budget` it counts their costs. The bucket holds at most `burst` tokens: by
    default 1 for a rate, a twentieth of `amount` for the budget of a semaphore, and `amount` for that of a group.
    A change without `burst` keeps one that differs from the default.
    """

    amount: int
    period: float
    burst: int | None = None


RateLike = Rate | tuple[int, float] | tuple[int, float, int]


class Settings(TypedDict, total=False):
    """The settings of `create` and `resize`. Times are in seconds, and None leaves a setting as it is."""

    lease: float | None  # for requests that name none
    max_lease: float | None  # the longest lease that a request may ask for
    max_hold: float | None  # ends a grant at this age, even if it is renewed
    quarantine: float | None  # keeps a permit out of circulation after its lease has expired
    idle: float | None  # deletes the semaphore after this long without holders or waiters
    group_limit: int | None  # the permits that one group can hold
    max_waiters: int | None  # the waiters that one group can have
    rate: RateLike | None  # each grant takes one token
    budget: RateLike | None  # each grant takes as many tokens as its cost
    group_rate: RateLike | None  # a rate for each group
    group_budget: RateLike | None  # a budget for each group


class GroupSettings(TypedDict, total=False):
    """The settings of `set_group`. None leaves a setting as it is."""

    limit: int | None  # replaces the semaphore's `group_limit`
    weight: int | None  # the group's share, relative to the default of 1
    rate: RateLike | None  # replaces the semaphore's `group_rate`, and applies in addition to its `rate`
    budget: RateLike | None  # replaces the semaphore's `group_budget`, and applies in addition to its `budget`


class CreateOptions(Settings, total=False):
    """The keyword arguments of `create`."""

    min_token: int | None  # later fencing tokens exceed this one
    if_absent: bool  # accepts an existing semaphore, whatever its capacity and settings


@dataclass(frozen=True, kw_only=True)
class Usage:
    """The permits of a semaphore. After it has shrunk, `in_use` can exceed `capacity`."""

    capacity: int
    in_use: int
    available: int


@dataclass(frozen=True, kw_only=True)
class SemaphoreInfo:
    """The state and the settings of a semaphore. Times are in seconds, and a setting that is not set is None."""

    name: str
    capacity: int
    in_use: int
    available: int
    quarantined: int
    holders: int
    waiters: int
    last_token: int
    revision: int  # rises with each change of the settings, of a group, or of a pause
    oldest_wait: float  # how long the oldest waiter has waited; negative if unknown
    next_expiry: float | None  # until the next lease expires
    next_start: float  # until the pause, the rate and the budget allow the next grant
    paused: float  # until the pause ends
    wait_reason: str  # as in NoPermitError; "none" without waiters
    budget_available: int  # negative in debt, and 0 without a budget

    lease: float | None
    max_lease: float | None
    max_hold: float | None
    quarantine: float | None
    idle: float | None
    group_limit: int | None
    max_waiters: int | None
    rate: Rate | None
    budget: Rate | None
    group_rate: Rate | None
    group_budget: Rate | None


@dataclass(frozen=True, kw_only=True)
class HolderInfo:
    """One grant. Times are in seconds."""

    holder: str
    token: int
    slot: int
    permits: int
    remaining: float | None  # of the lease; None without one
    held: float  # since the grant; unknown if token is 0, as for a raw client in Redis mode
    label: str
    group: str
    cost: int  # the estimate


@dataclass(frozen=True, kw_only=True)
class WaiterInfo:
    """One request in the queue. Times are in seconds."""

    holder: str
    permits: int
    waited: float
    remaining: float | None  # of the wait on the server
    label: str
    group: str
    priority: float
    cost: int  # the estimate


async def create(engine: Engine, name: str, capacity: int, options: CreateOptions) -> None:
    given = without_none(options, CreateOptions.__annotations__)
    min_token = given.pop("min_token", None)
    if_absent = given.pop("if_absent", False)

    command = ["SEM.CREATE", text("name", name), integer("capacity", capacity), *_encode_settings(given)]
    if min_token is not None:
        command += ["MINTOKEN", integer("min_token", min_token)]
    if if_absent:
        command.append("IFABSENT")
    await engine.call(tuple(command))


async def resize(engine: Engine, name: str, capacity: int, settings: Settings) -> Usage:
    given = without_none(settings, Settings.__annotations__)
    command = ("SEM.RESIZE", text("name", name), integer("capacity", capacity), *_encode_settings(given))
    capacity, in_use, available, *_ = await _change(engine, name, command)
    return Usage(capacity=capacity, in_use=in_use, available=available)


async def set_group(engine: Engine, name: str, group: str, reset: bool, settings: GroupSettings) -> None:
    given = without_none(settings, GroupSettings.__annotations__)
    command = ["SEM.GROUP", text("name", name), text("group", group), *_encode_settings(given)]
    if reset:
        command.append("RESET")
    await _change(engine, name, tuple(command))


async def pause(engine: Engine, name: str, seconds: float, group: str | None) -> None:
    command: list[str | int] = ["SEM.PAUSE", text("name", name), milliseconds("seconds", seconds)]
    if group is not None:
        command += ["GROUP", text("group", group)]

    if seconds == 0:
        await _change(engine, name, tuple(command))
    else:
        await engine.call(tuple(command))  # it names no revision, because many processes pause at once


async def _change(engine: Engine, name: str, command: Command) -> Any:
    """Send a change with the semaphore's current revision, and return its reply.

    An attempt that we have given up can still reach the server. The revision keeps it from undoing a later change.
    """
    deadline = now() + engine.failover.retry_window()
    while True:
        condition = await _revision_condition(engine, name, deadline)
        try:
            return await engine.call((*command, *condition), deadline=deadline)
        except ServerError as error:
            if error.code != "CONFLICT":
                raise

        if now() >= deadline:
            raise ServerError(f"CONFLICT {name!r} kept changing until the retry timeout; check it, and try again")
        await asyncio.sleep(jitter.uniform(0, RETRY_DELAY))  # so that the losers do not collide again


async def _revision_condition(engine: Engine, name: str, deadline: float) -> Command:
    """Return the arguments that name the current revision, or none if the user may not read it."""
    try:
        reply = await engine.call(("SEM.INFO", text("name", name)), deadline=deadline)
    except ServerError as error:
        if error.code == "NOPERM":
            return ()
        raise
    return ("IFREVISION", _parse_info(reply).revision)


async def info(engine: Engine, name: str) -> SemaphoreInfo:
    return _parse_info(await engine.call(("SEM.INFO", text("name", name))))


def _parse_info(reply: list[Any]) -> SemaphoreInfo:
    fields = to_fields(reply)
    return SemaphoreInfo(
        name=fields["name"],
        capacity=fields["capacity"],
        in_use=fields["in_use"],
        available=fields["available"],
        quarantined=fields["quarantined"],
        holders=fields["holders"],
        waiters=fields["waiters"],
        last_token=fields["last_token"],
        revision=fields["revision"],
        oldest_wait=fields["oldest_wait_ms"] / 1000,
        next_expiry=_optional_seconds(fields["next_expiry_ms"]),
        next_start=fields["next_start_ms"] / 1000,
        paused=fields["paused_ms"] / 1000,
        wait_reason=fields["wait_reason"],
        budget_available=fields["budget_available"],
        lease=_optional_seconds(fields["lease_ms"]),
        max_lease=_optional_seconds(fields["max_lease_ms"]),
        max_hold=_optional_seconds(fields["max_hold_ms"]),
        quarantine=_optional_seconds(fields["quarantine_ms"]),
        idle=_optional_seconds(fields["idle_ms"]),
        group_limit=_optional_count(fields["group_limit"]),
        max_waiters=_optional_count(fields["max_waiters"]),
        rate=_optional_rate(fields, "rate"),
        budget=_optional_rate(fields, "budget"),
        group_rate=_optional_rate(fields, "group_rate"),
        group_budget=_optional_rate(fields, "group_budget"),
    )


async def holders(engine: Engine, name: str) -> list[HolderInfo]:
    return [_parse_holder(row) for row in await _list(engine, "SEM.HOLDERS", name)]


def _parse_holder(row: list[Any]) -> HolderInfo:
    holder, token, slot, permits, remaining_ms, held_ms, label, group, cost, *_ = row
    return HolderInfo(
        holder=holder,
        token=token,
        slot=slot,
        permits=permits,
        remaining=_optional_seconds(remaining_ms),
        held=held_ms / 1000,
        label=label,
        group=group,
        cost=cost,
    )


async def waiters(engine: Engine, name: str) -> list[WaiterInfo]:
    return [_parse_waiter(row) for row in await _list(engine, "SEM.WAITERS", name)]


def _parse_waiter(row: list[Any]) -> WaiterInfo:
    holder, permits, waited_ms, remaining_ms, label, group, priority_ms, cost, *_ = row
    return WaiterInfo(
        holder=holder,
        permits=permits,
        waited=waited_ms / 1000,
        remaining=_optional_seconds(remaining_ms),
        label=label,
        group=group,
        priority=priority_ms / 1000,
        cost=cost,
    )


async def _list(engine: Engine, verb: str, name: str) -> list[list[Any]]:
    """Fetch a listing page by page, so that renewals get through in between."""
    rows = []
    cursor = "0"
    while True:
        cursor, page = await engine.call((verb, text("name", name), "CURSOR", cursor, "COUNT", PAGE_SIZE))
        rows += page
        if str(cursor) == "0":
            return rows


_TIME_SETTINGS = {
    "lease": "LEASE",
    "max_lease": "MAXLEASE",
    "max_hold": "MAXHOLD",
    "quarantine": "QUARANTINE",
    "idle": "IDLE",
}
_COUNT_SETTINGS = {"group_limit": "GROUPLIMIT", "max_waiters": "MAXWAITERS", "limit": "LIMIT", "weight": "WEIGHT"}
_RATE_SETTINGS = {"rate": "RATE", "budget": "BUDGET", "group_rate": "GROUPRATE", "group_budget": "GROUPBUDGET"}


def _encode_settings(settings: dict[str, Any]) -> list[str | int]:
    arguments: list[str | int] = []
    for name, value in settings.items():
        if name in _TIME_SETTINGS:
            arguments += [_TIME_SETTINGS[name], milliseconds(name, value)]
        elif name in _COUNT_SETTINGS:
            arguments += [_COUNT_SETTINGS[name], integer(name, value)]
        elif name in _RATE_SETTINGS:
            arguments += [_RATE_SETTINGS[name], *_encode_rate(name, value)]
    return arguments


def _encode_rate(name: str, value: object) -> list[str | int]:
    if not isinstance(value, tuple) or len(value) not in (2, 3):
        raise TypeError(f"{name} must be a Rate(amount, period), not {value!r}")
    rate = Rate(*value)

    arguments: list[str | int] = [integer(f"{name}.amount", rate.amount), milliseconds(f"{name}.period", rate.period)]
    if rate.burst is not None:
        arguments += ["BURST", integer(f"{name}.burst", rate.burst)]
    return arguments


def _optional_rate(fields: dict[str, Any], name: str) -> Rate | None:
    if fields[name] < 0:
        return None
    return Rate(fields[name], fields[f"{name}_period_ms"] / 1000, fields[f"{name}_burst"])


def _optional_seconds(ms: int) -> float | None:
    return None if ms < 0 else ms / 1000


def _optional_count(count: int) -> int | None:
    return None if count < 0 else count
