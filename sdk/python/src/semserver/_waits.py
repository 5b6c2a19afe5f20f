"""Many waiting acquires on one connection, with `SEM.ACQUIRE ... ASYNC tag` and `SEM.POLL`."""

import asyncio
import copy
import heapq
import itertools
import math
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from ._arguments import MAX_SECONDS
from ._connection import Connection
from ._errors import SemserverError, UnavailableError
from ._fail_open import Fallback
from ._failover import Failover
from ._lease import now
from ._resp import Command, ErrorReply, to_fields

WINDOW = 128  # unanswered acquires, so that a flood of them cannot delay a renewal
RETRY_DELAY = 0.1  # after an error such as CLUSTERDOWN on a connection that stays open, and during an outage
POLL = ("SEM.POLL", 1000)


class Refusal(NamedTuple):
    """The reply to a SEM.ACQUIRE that got no permit."""

    retry_after_ms: int = 0  # 0 if the server does not know
    wait_reason: str = "none"


@dataclass(eq=False, slots=True)
class Request:
    """One SEM.ACQUIRE, through all its attempts."""

    name: str
    command: Command  # without WAIT and ASYNC
    deadline: float
    sequence: int  # requests are sent, and sent again, in this order
    fallback: Fallback | None = None  # None without `fail_open`

    # Gets the fields of a grant, or a Refusal. A request whose answer is done or canceled is not sent.
    answer: asyncio.Future[Any] = field(init=False)

    sent_at: float = 0  # before the latest attempt
    wait_ms: int = 0  # of the latest attempt
    unrefused_attempts: int = 0  # each may have left a grant or a queue position on the server
    failing_since: float | None = None  # the first failure since the server last queued or answered the request


class Waits:
    """Sends acquires in order, fetches their results, and resends them after a failure. It runs on the loop."""

    def __init__(self, failover: Failover) -> None:
        self._failover = failover
        self._tags = itertools.count()

        # Invariant: a request without an answer is in exactly one of these.
        self._unsent: list[tuple[int, Request]] = []  # a heap by sequence
        self._sent: dict[str, Request] = {}  # by the tag of the latest attempt
        self._delayed: dict[str, list[Request]] = {}  # by semaphore, until RETRY_DELAY has passed

        self._outage_timer: asyncio.TimerHandle | None = None  # set while requests keep trying during an outage

        self._connection: Connection | None = None
        self._unanswered_acquires = 0
        self._unanswered_polls = 0
        self._unfetched = 0  # includes canceled waits, because the server disconnects if a result is left lying

        failover.listeners.append(self._follow_failover)

    def submit(self, request: Request) -> asyncio.Future[Any]:
        """Queue a request, and return its answer. Canceling that does not undo what was already sent."""
        request.answer = asyncio.get_running_loop().create_future()
        self._enqueue(request)
        self._apply_outage()
        return request.answer

    def _enqueue(self, request: Request) -> None:
        if request.answer.done():
            return
        heapq.heappush(self._unsent, (request.sequence, request))
        if self._connection is not None:
            self._connection.write_soon()

    def _fill_write(self, connection: Connection) -> None:
        """Add acquires to the connection's next write as far as the window allows, and end it with a poll."""
        while self._unsent and self._unanswered_acquires < WINDOW:
            _, request = heapq.heappop(self._unsent)
            if request.answer.done():
                continue
            if request.name in self._delayed:  # it must not overtake the requests that have failed
                self._delay(request, UnavailableError(f"{connection.server} cannot serve {request.name!r}"))
            else:
                self._send(connection, request)

        # Any later command ends the previous poll, so each write needs a new one.
        if self._unfetched > 0:
            self._unanswered_polls += 1
            connection.send(POLL, partial(self._on_poll_reply, connection))

    def _send(self, connection: Connection, request: Request) -> None:
        request.sent_at = now()
        remaining = max(request.deadline - request.sent_at, 0)
        request.wait_ms = math.ceil(min(remaining, MAX_SECONDS) * 1000)
        request.unrefused_attempts += 1

        tag = str(next(self._tags))
        self._sent[tag] = request
        self._unanswered_acquires += 1
        command = (*request.command, "WAIT", request.wait_ms, "ASYNC", tag)
        connection.send(command, partial(self._on_acquire_reply, connection, tag))

    def _on_acquire_reply(self, connection: Connection, tag: str, reply: Any) -> None:
        self._unanswered_acquires -= 1
        if isinstance(reply, str):  # the only status is "WAITING ms"
            self._unfetched += 1
            request = self._sent[tag]
            request.failing_since = None
            if request.fallback is not None:
                request.fallback.reset_delay()
        else:
            self._on_result(connection, tag, reply)
        self._write_if_needed(connection)

    def _on_poll_reply(self, connection: Connection, reply: Any) -> None:
        self._unanswered_polls -= 1
        if isinstance(reply, ErrorReply):
            connection.close(reply.to_exception(connection.server))
            return

        left, results = reply
        self._unfetched = left
        for tag, result in results:
            is_error = isinstance(result, str)
            self._on_result(connection, tag, ErrorReply(result) if is_error else result)
        self._write_if_needed(connection)

    def _write_if_needed(self, connection: Connection) -> None:
        can_send = bool(self._unsent) and self._unanswered_acquires < WINDOW
        must_poll = self._unfetched > 0 and self._unanswered_polls == 0
        if can_send or must_poll:
            connection.write_soon()

    def _on_result(self, connection: Connection, tag: str, result: Any) -> None:
        request = self._sent.pop(tag)
        if request.answer.done():
            return

        error = result.to_exception(connection.server) if isinstance(result, ErrorReply) else None
        if isinstance(error, UnavailableError):
            if result.code == "CLUSTERDOWN":  # after the others, the attempt may have been applied nevertheless
                request.unrefused_attempts -= 1
            self._delay(request, error)
            return

        request.failing_since = None
        if error is not None:
            request.unrefused_attempts -= 1
            request.answer.set_exception(error)
            return

        fields = to_fields(result)
        if "token" in fields:
            request.answer.set_result(fields)
        else:
            request.unrefused_attempts -= 1
            request.answer.set_result(Refusal(fields["retry_after_ms"], fields["wait_reason"]))

    def _delay(self, request: Request, error: SemserverError) -> None:
        """Retry a request after a short time, together with the others of its semaphore."""
        self._note_failure(request, error)
        if request.answer.done():
            return

        if request.name not in self._delayed:
            self._delayed[request.name] = []
            asyncio.get_running_loop().call_later(RETRY_DELAY, self._end_delay, request.name)
        self._delayed[request.name].append(request)

    def _end_delay(self, name: str) -> None:
        for request in self._delayed.pop(name):
            self._enqueue(request)

    def _note_failure(self, request: Request, error: SemserverError) -> None:
        """End an overdue request that keeps failing. No outage ends it if the server passes its health checks."""
        if request.failing_since is None:
            # It always gets another attempt, because a process that was paused may only have a stale connection.
            request.failing_since = now()
        elif now() >= max(request.deadline, request.failing_since + self._failover.retry_timeout):
            _fail(request, error)

    def _follow_failover(self) -> None:
        connection = self._failover.connection
        if connection is not self._connection:
            self._connection = connection
            if connection is None:
                self._on_disconnect()
            else:
                connection.before_write = partial(self._fill_write, connection)
                connection.write_soon()

        self._apply_outage()

    def _apply_outage(self) -> None:
        """During an outage, end the requests. For those that keep trying, repeat that once per RETRY_DELAY."""
        outage = self._failover.outage
        if outage is None or self._outage_timer is not None:
            return

        self._unsent.sort()  # a sorted list is a heap too
        for _, request in self._unsent:
            _fail(request, outage)
        self._unsent = [entry for entry in self._unsent if not entry[1].answer.done()]

        if self._unsent:
            self._outage_timer = asyncio.get_running_loop().call_later(RETRY_DELAY, self._on_outage_timer)

    def _on_outage_timer(self) -> None:
        self._outage_timer = None
        self._apply_outage()

    def _on_disconnect(self) -> None:
        self._unanswered_acquires = 0
        self._unanswered_polls = 0
        self._unfetched = 0

        for tag in list(self._sent):
            self._enqueue(self._sent.pop(tag))
        for requests in self._delayed.values():
            while requests:
                self._enqueue(requests.pop())

        assert self._failover.failure is not None
        for _, request in self._unsent:
            self._note_failure(request, self._failover.failure)


def _fail(request: Request, error: SemserverError) -> None:
    """End a request with an error, unless it keeps trying until it can fail open."""
    if request.answer.done():
        return

    retry = request.fallback is not None and request.fallback.handle(error)
    if not retry:
        request.answer.set_exception(copy.copy(error))  # each caller needs its own traceback
