"""Starting threads, with and without gevent.

gevent's monkey patches turn threads into greenlets. Ours must remain real threads: asyncio keeps the running loop per
thread, so all greenlets would see ours, and Django would refuse to use its ORM.
"""

import _thread
import functools
import logging
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

logger = logging.getLogger("semserver")


def active_gevent() -> ModuleType | None:
    """Return the gevent module if the application runs on its monkey patches."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey is not None and monkey.is_anything_patched():
        return sys.modules["gevent"]
    return None


def unpatched(module: ModuleType, name: str) -> Any:
    """Return a function of the standard library as it was before gevent's monkey patches."""
    gevent = active_gevent()
    if gevent is None:
        return getattr(module, name)
    return gevent.monkey.get_original(module.__name__, name)


def start_thread(function: Callable[..., object], *args: object) -> None:
    """Start a real daemon thread. Unlike `threading.Thread`, this takes no lock and does not wait for the thread."""
    unpatched(_thread, "start_new_thread")(function, args)


def run_aside(function: Callable[..., object], *args: object) -> None:
    """Call a function that may block, such as a lookup or the application's code, on a thread of its own."""
    try:
        start_thread(function, *args)
    except RuntimeError:  # the interpreter is finalizing, or the system has no more threads
        function(*args)


def warn(message: str, *args: object) -> None:
    """Log a warning without waiting for the application's handlers and their locks."""
    run_aside(logger.warning, message, *args)


def callback_runner() -> Callable[..., None]:
    """Return a function like `run_aside` for the caller's callbacks. With gevent, they run in the caller's thread."""
    gevent = active_gevent()
    if gevent is None:
        return run_aside
    return functools.partial(gevent.get_hub().loop.run_callback_threadsafe, gevent.spawn)


def in_gevent_hub() -> bool:
    """Return whether gevent's scheduler is the caller. It runs finalizers and signal handlers, and must not block."""
    gevent = active_gevent()
    return gevent is not None and gevent.getcurrent() is gevent.get_hub()
