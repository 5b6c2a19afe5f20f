"""The errors that the library raises."""


class SemserverError(Exception):
    """The base of this package's errors. A closed client, another protocol and a TLS failure raise it directly."""


class NoPermitError(SemserverError):
    """The wait timed out, or an operator canceled it.

    Attributes:
        wait_reason: The limit that was in the way: capacity, group_limit, group_rate, group_budget, rate, budget
            or pause. It is "none" if the server has named none, as for a full queue.
        retry_after: The seconds for which a pause, a rate or a budget allows no grant, or None if there is none.
    """

    def __init__(self, *args: object, wait_reason: str = "none", retry_after: float | None = None) -> None:
        super().__init__(*args)
        self.wait_reason = wait_reason
        self.retry_after = retry_after


class QueueFullError(NoPermitError):
    """The queue has no room for another waiter."""


class UnavailableError(SemserverError):
    """No server was able to answer within the retry timeout."""


class OverloadedError(UnavailableError):
    """A server is at --max-clients, or this process is out of file descriptors. That is no reason to fail open."""


class PermitLostError(SemserverError):
    """The permit is no longer held.

    Attributes:
        failed_open: True if the lease ran out during an outage, and `fail_open` lets the work go on.
            Otherwise the work must stop.
    """

    def __init__(self, *args: object, failed_open: bool = False) -> None:
        super().__init__(*args)
        self.failed_open = failed_open


class ServerError(SemserverError):
    """The server rejected the request or the login."""

    @property
    def code(self) -> str:
        """The first word of the message, such as CONFLICT or WRONGPASS."""
        return str(self).partition(" ")[0]


class OutOfMemoryError(ServerError):
    """The server has no memory for a new holder, waiter or semaphore. This never fails open."""


def may_fail_open(error: BaseException | None) -> bool:
    """Return whether `error` means that no server could be reached, as opposed to a rejection or an overload."""
    return isinstance(error, UnavailableError) and not isinstance(error, OverloadedError)
