import asyncio
import os
from typing import Any, Self, Unpack

from ._failover import Failover
from ._holder import Holder
from ._loop import per_process, submit
from ._options import AcquireOptions
from ._permit import Permit, PermitContext
from ._server import Server


class Client:
    """A client that threads, event loops and forked processes can share. It connects on first use.

    Args:
        addresses: `host`, `host:port` or `redis[s]://user:password@host`, or comma-separated lists of them.
            Default: $SEMSERVER_ADDR, or 127.0.0.1.
        retry_timeout: Seconds without a healthy server before requests raise UnavailableError.
        max_connections: Limit on connections that wait for a permit. Further requests wait in this process.
        options: Connection options of redis-py, such as `password` and `ssl_ca_certs`.
    """

    def __init__(self, *addresses: str, retry_timeout: float = 10, max_connections: int = 128, **options: Any) -> None:
        if not (retry_timeout >= 0 and max_connections >= 1):
            raise ValueError("retry_timeout must be at least 0, and max_connections at least 1")
        if "host" in options or "port" in options or not all(isinstance(address, str) for address in addresses):
            raise TypeError('pass each address as a string, as in Client("sem-1:7360", "sem-2:7360")')
        hosts = ",".join(addresses or [os.environ.get("SEMSERVER_ADDR") or "127.0.0.1"]).split(",")
        self._get_failover = per_process(
            lambda: Failover([Server(host.strip(), options) for host in hosts], retry_timeout, max_connections)
        )
        self._get_failover()  # validates the addresses and options

    def permit(self, name: str, **options: Unpack[AcquireOptions]) -> PermitContext:
        """Hold a permit for the duration of a `with` or `async with` block."""
        return PermitContext(Holder(self._get_failover(), name, options))

    def acquire(self, name: str, **options: Unpack[AcquireOptions]) -> Permit:
        """Wait for a permit, which the caller must release. Raises NoPermitError, UnavailableError or ServerError."""
        return Permit(Holder(self._get_failover(), name, options).acquire())

    async def aacquire(self, name: str, **options: Unpack[AcquireOptions]) -> Permit:
        """Like `acquire`. A canceled call leaves the queue, and releases a grant that was on its way."""
        return Permit(await Holder(self._get_failover(), name, options).aacquire())

    def pause(self, name: str, seconds: float) -> None:
        """Stop all grants of a semaphore for a time. 0 resumes them."""
        submit(self._get_failover().pause(name, seconds)).result()

    async def apause(self, name: str, seconds: float) -> None:
        """Like `pause`."""
        await asyncio.wrap_future(submit(self._get_failover().pause(name, seconds)))

    def close(self) -> None:
        """Fail pending acquires and disconnect. Held permits are lost, and expire on the server."""
        submit(self._get_failover().close()).result()

    async def aclose(self) -> None:
        """Like `close`."""
        await asyncio.shield(asyncio.wrap_future(submit(self._get_failover().close())))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.aclose()


_default_client = per_process(Client)


def permit(name: str, **options: Unpack[AcquireOptions]) -> PermitContext:
    """Hold a permit for the duration of a `with` or `async with` block. Uses the servers in $SEMSERVER_ADDR."""
    return _default_client().permit(name, **options)
