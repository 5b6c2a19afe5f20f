"""The parts of a client that belong to one process."""

import asyncio
import itertools
import os
import socket
from collections.abc import Callable, Coroutine
from typing import Any

from ._alarms import Alarms
from ._errors import SemserverError
from ._fail_open import FailOpen
from ._failover import Failover
from ._kept_releases import KeptReleases
from ._lease import now
from ._loop import CLEANUP_TIMEOUT, background
from ._resp import Command
from ._server import Server
from ._waits import Waits


class Engine:
    """A client's connection and all that depends on it. Any thread can create one, but its methods run on the loop."""

    def __init__(self, servers: list[Server], retry_timeout: float) -> None:
        self.pid = os.getpid()
        self.holder_prefix = f"{socket.gethostname()}-{self.pid}-"
        self.loop = background.get()
        self.sequence = itertools.count()  # numbers the acquires

        self.failover = Failover(servers, retry_timeout)
        self.kept_releases = KeptReleases(self.failover)
        self.waits = Waits(self.failover)
        self.fail_open = FailOpen(self.failover)
        self.alarms = Alarms()

        self.overruled: set[tuple[int, int]] = set()  # the pairs of capacities that were logged

        self.closing = False
        self.on_close: dict[str, Callable[[], None]] = {}  # by holder ID, for each one that waits or holds
        self._cleanups: set[asyncio.Task[None]] = set()

    async def call(self, command: Command, *, deadline: float | None = None) -> Any:
        """Send an administrative command, which must be idempotent, and return its reply.

        Its retries end at `deadline`, or by default after the retry window.
        """
        if self.closing:
            raise SemserverError("the client is closed")
        await self.failover.ready()

        within = self.failover.retry_window() if deadline is None else deadline - now()
        reply = await self.failover.call(command, within=within)
        return reply.value

    def clean_up(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Start a release or a withdrawal. Closing the client and exiting the process wait for it."""
        task = self.loop.spawn_cleanup(coroutine)
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)

    async def close(self) -> None:
        """End all acquires and permits, give them a short time to clean up, and disconnect."""
        self.closing = True
        for callback in list(self.on_close.values()):
            callback()

        if self._cleanups:
            await asyncio.wait(self._cleanups, timeout=CLEANUP_TIMEOUT)
        self.failover.close()
