import re
import ssl

from redis import exceptions


class SemserverError(Exception):
    """The base class of this package's errors."""


class NoPermitError(SemserverError):
    """The wait timed out, or an operator canceled it."""


class QueueFullError(NoPermitError):
    """The queue has no room for another waiter."""


class UnavailableError(SemserverError):
    """No server was able to answer within the retry timeout."""


class PermitLostError(SemserverError):
    """The permit is no longer held, so its work must stop."""


class ServerError(SemserverError):
    """The request or the connection was rejected. A retry would not help."""

    @property
    def code(self) -> str:
        """The first word of the message, such as CONFLICT, WRONGPASS or TLS."""
        return str(self).partition(" ")[0]


def translate(error: Exception, address: str) -> SemserverError:
    """Restore the code that redis-py strips. Every failure that is worth a retry becomes an UnavailableError."""
    text = f"{str(error) or 'no reply'} (server {address})"
    if isinstance(error, exceptions.AuthenticationError):
        return ServerError(f"WRONGPASS {text}" if "invalid" in str(error) else f"NOAUTH {address} requires a password")
    if isinstance(error, exceptions.NoPermissionError):
        return ServerError(f"NOPERM {text}")
    if type(error.__context__) in (ssl.SSLError, ssl.SSLCertVerificationError):  # other subclasses are disconnects
        return ServerError(f"TLS handshake with {address} failed: {error.__context__}")
    transient = (TimeoutError, exceptions.ConnectionError, exceptions.TimeoutError, exceptions.ClusterDownError)
    if isinstance(error, transient) or re.match("CLUSTERDOWN|UNCERTAIN|SHUTDOWN|SUPERSEDED", text):
        return UnavailableError(text)
    if text.startswith("QUEUEFULL"):
        return QueueFullError(text)
    has_code = re.match("BACKEND|CONFLICT|DENIED|NOSEM|TOOMANY|UNBLOCKED|WRONGTYPE", text)
    return ServerError(text if has_code else f"ERR {text}")
