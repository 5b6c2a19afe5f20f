import asyncio
import os
from collections.abc import AsyncIterator, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, Self, Unpack

from ._errors import SemserverError
from ._loop import CLEANUP_TIMEOUT, PerProcess, background
from ._permit import Permit
from ._request import AcquireOptions, Request
from ._servers import Server, Servers


class Client:
    """A client that threads, event loops and forked processes can share. It connects on first use.

    Args:
        addresses: `host`, `host:port` or `redis[s]://user:password@host`. Default: $SEMSERVER_ADDR, or 127.0.0.1.
        retry_timeout: Seconds without a healthy server before requests raise UnavailableError.
        max_connections: Limit on connections that wait for a permit. Further requests wait in this process.
        options: Connection options of redis-py, such as `password` and `ssl_ca_certs`.
    """

    def __init__(self, *addresses: str, retry_timeout: float = 10, max_connections: int = 128, **options: Any) -> None:
        if not (retry_timeout >= 0 and max_connections >= 1):
            raise ValueError("retry_timeout must be at least 0, and max_connections at least 1")
        hosts = addresses or (os.environ.get("SEMSERVER_ADDR") or "127.0.0.1").split(",")
        self._servers = PerProcess(
            lambda: Servers([Server(host.strip(), options) for host in hosts], retry_timeout, max_connections)
        )
        self._servers.get()  # validates the addresses and options
        self._permits = PerProcess(dict[Permit, asyncio.Task[None]])
        self._closed = False

    def permit(self, name: str, **options: Unpack[AcquireOptions]) -> "PermitContext":
        """Hold a permit for the duration of a `with` or `async with` block."""
        return PermitContext(self, name, options)

    def acquire(self, name: str, **options: Unpack[AcquireOptions]) -> Permit:
        """Wait for a permit, which the caller must release. Raises NoPermitError, UnavailableError or ServerError."""
        with self._acquiring(name, options) as permit:
            permit._acquired.result()
        return permit

    async def aacquire(self, name: str, **options: Unpack[AcquireOptions]) -> Permit:
        """Like `acquire`. A canceled call leaves nothing behind."""
        with self._acquiring(name, options) as permit:
            await asyncio.wrap_future(permit._acquired)
        return permit

    def pause(self, name: str, seconds: float) -> None:
        """Stop all grants of a semaphore for a time. 0 resumes them."""
        _submit(self._pause(name, seconds)).result()

    async def apause(self, name: str, seconds: float) -> None:
        """Like `pause`."""
        await asyncio.wrap_future(_submit(self._pause(name, seconds)))

    def close(self) -> None:
        """Fail pending acquires and disconnect. Held permits are lost, and expire on the server."""
        _submit(self._close()).result()

    async def aclose(self) -> None:
        """Like `close`."""
        await asyncio.shield(asyncio.wrap_future(_submit(self._close())))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.aclose()

    @contextmanager
    def _acquiring(self, name: str, options: AcquireOptions) -> Iterator[Permit]:
        permit = Permit(Request(self._servers.get(), name, options))
        try:
            background.get().call_soon_threadsafe(self._start, permit)
            yield permit
            permit.check()
        except BaseException:
            permit.release(wait=False)
            raise

    def _start(self, permit: Permit) -> None:
        permits = self._permits.get()
        permits[permit] = asyncio.create_task(permit._run())
        permits[permit].add_done_callback(lambda _: permits.pop(permit))
        if self._closed:
            permit._close()

    async def _pause(self, name: str, seconds: float) -> None:
        if self._closed:
            raise SemserverError("the client is closed")
        servers = self._servers.get()
        await servers.healthy(recheck=True)
        await servers.call("SEM.PAUSE", name, round(seconds * 1000), retry_for=servers.retry_timeout)

    async def _close(self) -> None:
        self._closed = True
        permits = self._permits.get()
        for permit in permits:
            permit._close()
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.gather(*permits.values(), return_exceptions=True), CLEANUP_TIMEOUT)
        await self._servers.get().close()


class PermitContext:
    """A single-use context manager that raises PermitLostError if the permit was lost during the block.

    In `async with`, a loss also cancels the block, as `asyncio.timeout` does.
    """

    def __init__(self, client: Client, name: str, options: AcquireOptions) -> None:
        self._client, self._name, self._options = client, name, options
        self._entered = False

    def __enter__(self) -> Permit:
        self._enter_once()
        self._permit = self._client.acquire(self._name, **self._options)
        return self._permit

    def __exit__(self, exc_type: type[BaseException] | None, *_: object) -> None:
        self._permit.release()
        if exc_type is None:
            self._permit._raise_if_lost()

    async def __aenter__(self) -> Permit:
        self._enter_once()
        self._block = _cancel_on_loss(await self._client.aacquire(self._name, **self._options))
        return await self._block.__aenter__()

    async def __aexit__(self, *exc_info: Any) -> None:
        await self._block.__aexit__(*exc_info)

    def _enter_once(self) -> None:
        if self._entered:
            raise RuntimeError("call permit() again for each block")
        self._entered = True


@asynccontextmanager
async def _cancel_on_loss(permit: Permit) -> AsyncIterator[Permit]:
    def cancel() -> None:
        with suppress(RuntimeError):  # the block has ended
            scope.reschedule(0)

    def on_lost(_: Exception) -> None:
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(cancel)

    loop = asyncio.get_running_loop()
    try:
        async with asyncio.timeout(None) as scope:
            permit._notify(on_lost)
            yield permit
    except TimeoutError:
        if scope.expired():
            permit.check()
        raise
    finally:
        await permit.arelease()
    permit._raise_if_lost()


def _submit(coroutine: Coroutine[Any, Any, None]) -> Future[None]:
    return asyncio.run_coroutine_threadsafe(coroutine, background.get())


_default_client = PerProcess(Client)


def permit(name: str, **options: Unpack[AcquireOptions]) -> PermitContext:
    """Hold a permit for the duration of a `with` or `async with` block. Uses the servers in $SEMSERVER_ADDR."""
    return _default_client.get().permit(name, **options)
