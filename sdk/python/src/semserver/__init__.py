"""Distributed semaphores for threads and asyncio. All times are in seconds."""

from ._client import Client, permit
from ._errors import NoPermitError, PermitLostError, QueueFullError, SemserverError, ServerError, UnavailableError
from ._options import AcquireOptions
from ._permit import Permit, PermitContext

__all__ = [
    "AcquireOptions",
    "Client",
    "NoPermitError",
    "Permit",
    "PermitContext",
    "PermitLostError",
    "QueueFullError",
    "SemserverError",
    "ServerError",
    "UnavailableError",
    "permit",
]
