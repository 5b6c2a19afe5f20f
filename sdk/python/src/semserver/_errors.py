class SemserverError(Exception):
    """The base of this package's errors. A closed client, another protocol and a TLS failure raise it directly."""


class NoPermitError(SemserverError):
    """The wait timed out, or an operator canceled it."""


class QueueFullError(NoPermitError):
    """The queue has no room for another waiter."""


class UnavailableError(SemserverError):
    """No server was able to answer within the retry timeout."""


class PermitLostError(SemserverError):
    """The permit is no longer held, so its work must stop."""


class ServerError(SemserverError):
    """The server rejected the request or the login."""

    @property
    def code(self) -> str:
        """The first word of the message, such as CONFLICT or WRONGPASS."""
        return str(self).partition(" ")[0]
