"""The warning for a task that waits for permits that it holds itself."""

import inspect
from contextvars import ContextVar

from ._arguments import Plan
from ._engine import Engine
from ._holder import Holder
from ._threads import logger

# A block is tracked only if this many like it exhaust the semaphore. Tracking adds a tenth to the time of an acquire.
MAX_DEPTH = 4

# The holders whose blocks enclose the current code, each with its place. Some may have ended since.
_enclosing: ContextVar[tuple[tuple[Holder, str], ...]] = ContextVar("semserver_enclosing", default=())


def enter_block(holder: Holder) -> None:
    """Record that the current thread or task keeps a permit until its block ends."""
    if holder.permits * MAX_DEPTH < holder.limit:
        return

    still_held = (entry for entry in _enclosing.get() if not entry[0].released)
    _enclosing.set((*still_held, (holder, _caller())))


def warn_if_self_wait(engine: Engine, plan: Plan) -> None:
    """Warn, once for each place, if the enclosing blocks leave no room for a request that may wait."""
    if plan.wait == 0:
        return

    needed = plan.permits
    for holder, acquired_at in _enclosing.get():
        if holder.name != plan.name or not holder.is_held_by(engine):
            continue
        needed += holder.permits
        if needed <= holder.limit:
            continue

        waits_at = _caller()
        if waits_at not in engine.warned:
            engine.warned.add(waits_at)
            message = "%s waits for permits of %r that the same task holds itself, since %s"
            logger.warning(message, waits_at, plan.name, acquired_at)
        return


def _caller() -> str:
    """Return the innermost place outside this package."""
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    return f"{frame.f_code.co_filename}:{frame.f_lineno}" if frame else "an unknown place"
