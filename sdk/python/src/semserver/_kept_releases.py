"""The releases that no server has answered in time."""

import asyncio
from collections import deque
from functools import partial
from typing import Any

from ._connection import WINDOW, Connection
from ._errors import UnavailableError
from ._failover import Failover
from ._resp import Command, ErrorReply

# The bounds of the pause after a batch in which no release was answered.
MIN_PAUSE = 1
MAX_PAUSE = 60

Release = tuple[Command, ...]  # a SEM.RELEASE, and the SEM.CANCEL before it if there is one


class KeptReleases:
    """Sends releases when a server is ready again, one window at a time, so that no renewal queues behind more.

    It runs on the loop. Closing the client and exiting the process do not wait for it.
    """

    def __init__(self, failover: Failover) -> None:
        self._failover = failover
        self._queue: deque[Release] = deque()
        self._busy = False  # a batch is on its way, or the pause after it has not passed

        # The pause after the next batch that loses its connection. It grows, because the batch may be the cause: a
        # ready server can stay silent about one semaphore, as when no master serves its hash slot.
        self._backoff = 0

        failover.listeners.append(self._send_batch)

    def add(self, *commands: Command) -> None:
        """Keep the commands of one release. They must not apply to any later work, however late they arrive."""
        self._queue.append(commands)
        self._send_batch()

    def _send_batch(self) -> None:
        connection = self._failover.connection
        if connection is None or self._busy or not self._queue:
            return

        self._busy = True
        batch = [self._queue.popleft() for _ in range(min(len(self._queue), WINDOW))]
        attempts = []
        for release in batch:
            calls = [connection.call(command, urgent=True) for command in release]
            attempts.append(asyncio.gather(*calls, return_exceptions=True))
        asyncio.gather(*attempts).add_done_callback(partial(self._end_batch, batch, connection))

    def _end_batch(self, batch: list[Release], connection: Connection, attempts: asyncio.Future[Any]) -> None:
        def is_temporary(reply: Any) -> bool:
            error = reply.to_exception(connection.server) if isinstance(reply, ErrorReply) else reply
            return isinstance(error, UnavailableError)

        # The unanswered ones go last, because the error may concern only their semaphores.
        results = zip(batch, attempts.result(), strict=True)
        unanswered = [release for release, replies in results if any(map(is_temporary, replies))]
        self._queue.extend(unanswered)

        if len(unanswered) < len(batch):
            pause = 0
            self._backoff = 0
        elif not connection.closed.done():
            pause = MIN_PAUSE
        else:
            pause = self._backoff
            self._backoff = min(max(4 * self._backoff, MIN_PAUSE), MAX_PAUSE)
        asyncio.get_running_loop().call_later(pause, self._end_pause)

    def _end_pause(self) -> None:
        self._busy = False
        self._send_batch()
