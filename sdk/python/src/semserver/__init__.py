"""Distributed semaphores for threads and asyncio. All times are in seconds."""

from ._admin import CreateOptions, GroupSettings, HolderInfo, Rate, SemaphoreInfo, Settings, Usage, WaiterInfo
from ._client import Client, permit
from ._context import PermitContext
from ._errors import (
    NoPermitError,
    OutOfMemoryError,
    PermitLostError,
    QueueFullError,
    SemserverError,
    ServerError,
    UnavailableError,
)
from ._options import AcquireOptions
from ._permit import Permit

__all__ = [
    "AcquireOptions",
    "Client",
    "CreateOptions",
    "GroupSettings",
    "HolderInfo",
    "NoPermitError",
    "OutOfMemoryError",
    "Permit",
    "PermitContext",
    "PermitLostError",
    "QueueFullError",
    "Rate",
    "SemaphoreInfo",
    "SemserverError",
    "ServerError",
    "Settings",
    "UnavailableError",
    "Usage",
    "WaiterInfo",
    "permit",
]
