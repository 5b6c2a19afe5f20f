"""The public entry points."""

import math
from collections.abc import Callable, Coroutine
from ssl import SSLContext
from typing import Any, Self, Unpack

from . import _admin, _context
from ._address import Address, StrPath, find_login, parse_addresses
from ._admin import CreateOptions, GroupSettings, HolderInfo, SemaphoreInfo, Settings, Usage, WaiterInfo
from ._arguments import seconds
from ._context import PermitContext
from ._engine import Engine
from ._handle import parse_handle
from ._loop import PerProcess
from ._options import AcquireOptions, make_plan
from ._permit import Permit
from ._server import Server
from ._tls import Certificates


class Client:
    """A client that threads, event loops and forked processes can share. It opens one connection, on first use.

    Args:
        addresses: `host`, `host:port`, `redis[s]://user:password@host:port` or `/path/to/socket`, or comma-separated
            lists of them. Default: $SEMSERVER_ADDR, or 127.0.0.1.
        retry_timeout: Seconds without a healthy server before requests raise UnavailableError.
        username: The user for addresses without a login. If this and the next two are not given, the client reads
            $SEMSERVER_USER, and $SEMSERVER_PASSWORD or $SEMSERVER_PASSWORD_FILE.
        password: The user's password.
        password_file: A file with the password in its first line. Each new connection reads it again.
        ssl: True uses TLS for all TCP addresses, and not only for `rediss://`. So does an SSLContext, which then
            replaces the next three arguments.
        ssl_ca_certs: A PEM file with the authorities to trust. Default: those of the system.
        ssl_certfile: A PEM file with the client's certificate.
        ssl_keyfile: A PEM file with its key, unless that is in `ssl_certfile`.

    Raises:
        ValueError: An address or the login is invalid.
        OSError: A certificate cannot be loaded.
    """

    def __init__(
        self,
        *addresses: str,
        retry_timeout: float = 10,
        username: str | None = None,
        password: str | None = None,
        password_file: StrPath | None = None,
        ssl: bool | SSLContext = False,
        ssl_ca_certs: StrPath | None = None,
        ssl_certfile: StrPath | None = None,
        ssl_keyfile: StrPath | None = None,
    ) -> None:
        retry_timeout = seconds("retry_timeout", retry_timeout, maximum=math.inf)
        parsed = parse_addresses(addresses)

        login = None
        if any(address.login is None for address in parsed):
            login = find_login(username, password, password_file)

        def uses_tls(address: Address) -> bool:
            return address.tls or (bool(ssl) and not address.path)

        needs_tls = any(uses_tls(address) for address in parsed)
        get_tls = _tls_source(needs_tls, ssl, ssl_ca_certs, ssl_certfile, ssl_keyfile)

        def new_server(address: Address) -> Server:
            return Server(address, address.login or login, get_tls if uses_tls(address) else None)

        self._engine = PerProcess(lambda: Engine([new_server(address) for address in parsed], retry_timeout))

    def permit(self, name: str, **options: Unpack[AcquireOptions]) -> PermitContext:
        """Hold a permit during a `with` or `async with` block, or during each call of a decorated function."""
        return PermitContext(self._engine.get, make_plan(name, options))

    def acquire(self, name: str, **options: Unpack[AcquireOptions]) -> Permit:
        """Wait for a permit, which the caller must release. Raises NoPermitError, UnavailableError or ServerError."""
        return _context.acquire(self._engine.get(), make_plan(name, options))

    async def aacquire(self, name: str, **options: Unpack[AcquireOptions]) -> Permit:
        """Like `acquire`. A canceled call leaves the queue, and releases a grant that was on its way."""
        return await _context.aacquire(self._engine.get(), make_plan(name, options))

    def resume(self, handle: str) -> Permit:
        """Take over a permit from `Permit.detach` of any library. The caller must release it, or detach it again.

        It renews the lease, and never acquires. It raises PermitLostError if the permit has expired or was released.
        Any other error leaves the permit as it is, so you can try again.
        """
        resumed = parse_handle(handle)
        return _context.acquire(self._engine.get(), make_plan(resumed.name, {"wait": 0}), resumed)

    async def aresume(self, handle: str) -> Permit:
        """Like `resume`."""
        resumed = parse_handle(handle)
        return await _context.aacquire(self._engine.get(), make_plan(resumed.name, {"wait": 0}), resumed)

    def create(self, name: str, capacity: int, **options: Unpack[CreateOptions]) -> None:
        """Create a semaphore, or confirm that it exists with this capacity and these settings.

        If it differs, this raises a ServerError with the code CONFLICT, unless `if_absent` is set.
        """
        self._run(_admin.create, name, capacity, options)

    async def acreate(self, name: str, capacity: int, **options: Unpack[CreateOptions]) -> None:
        """Like `create`."""
        await self._arun(_admin.create, name, capacity, options)

    def resize(self, name: str, capacity: int, **settings: Unpack[Settings]) -> Usage:
        """Change the capacity of a semaphore, and the settings that are given. Shrinking it revokes nothing."""
        return self._run(_admin.resize, name, capacity, settings)

    async def aresize(self, name: str, capacity: int, **settings: Unpack[Settings]) -> Usage:
        """Like `resize`."""
        return await self._arun(_admin.resize, name, capacity, settings)

    def set_group(self, name: str, group: str, *, reset: bool = False, **settings: Unpack[GroupSettings]) -> None:
        """Give a group its own limit, weight, rate or budget. `reset` first removes those that it had."""
        self._run(_admin.set_group, name, group, reset, settings)

    async def aset_group(
        self, name: str, group: str, *, reset: bool = False, **settings: Unpack[GroupSettings]
    ) -> None:
        """Like `set_group`."""
        await self._arun(_admin.set_group, name, group, reset, settings)

    def pause(self, name: str, seconds: float, *, group: str | None = None) -> None:
        """Stop all grants of a semaphore, or those of one group, for a time. 0 resumes them."""
        self._run(_admin.pause, name, seconds, group)

    async def apause(self, name: str, seconds: float, *, group: str | None = None) -> None:
        """Like `pause`."""
        await self._arun(_admin.pause, name, seconds, group)

    def info(self, name: str) -> SemaphoreInfo:
        """Return the state and the settings of a semaphore."""
        return self._run(_admin.info, name)

    async def ainfo(self, name: str) -> SemaphoreInfo:
        """Like `info`."""
        return await self._arun(_admin.info, name)

    def holders(self, name: str) -> list[HolderInfo]:
        """List the grants of a semaphore. A list of more than 1,000 is not a snapshot of one moment."""
        return self._run(_admin.holders, name)

    async def aholders(self, name: str) -> list[HolderInfo]:
        """Like `holders`."""
        return await self._arun(_admin.holders, name)

    def waiters(self, name: str) -> list[WaiterInfo]:
        """List the waiters of a semaphore. Those of one group are in queue order."""
        return self._run(_admin.waiters, name)

    async def awaiters(self, name: str) -> list[WaiterInfo]:
        """Like `waiters`."""
        return await self._arun(_admin.waiters, name)

    def close(self) -> None:
        """Fail pending acquires and disconnect. Held permits are lost, and expire on the server."""
        engine = self._engine.get()
        closed = engine.loop.submit(engine.close)
        if engine.loop.can_wait():
            engine.loop.wait(closed)

    async def aclose(self) -> None:
        """Like `close`."""
        await self._arun(Engine.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.aclose()

    def _run[T](self, function: Callable[..., Coroutine[Any, Any, T]], *args: object) -> T:
        """Run `function(engine, *args)` on the background loop, and wait for its result."""
        engine = self._engine.get()
        engine.loop.require_can_wait()
        promise = engine.loop.submit(lambda: function(engine, *args))
        engine.loop.wait(promise)
        return promise.result()

    async def _arun[T](self, function: Callable[..., Coroutine[Any, Any, T]], *args: object) -> T:
        """Like `_run`. If the caller is canceled, the function goes on."""
        engine = self._engine.get()
        promise = engine.loop.submit(lambda: function(engine, *args))
        await engine.loop.await_done(promise)
        return promise.result()


def _tls_source(
    needed: bool, ssl: bool | SSLContext, ca_certs: StrPath | None, certfile: StrPath | None, keyfile: StrPath | None
) -> Callable[[], SSLContext] | None:
    """Check the TLS arguments, and return a function that provides the context for each new connection."""
    has_files = any(file is not None for file in (ca_certs, certfile, keyfile))
    if has_files and isinstance(ssl, SSLContext):
        raise ValueError("pass either an SSLContext or the files of certificates, but not both")
    if has_files and not needed:
        raise ValueError("certificates are given, but no address uses TLS; write rediss://host, or pass ssl=True")

    if isinstance(ssl, SSLContext):
        return lambda: ssl
    return Certificates(ca_certs, certfile, keyfile).context if needed else None


_default_client = PerProcess(Client)


def _default_engine() -> Engine:
    return _default_client.get()._engine.get()


def permit(name: str, **options: Unpack[AcquireOptions]) -> PermitContext:
    """Like `Client.permit`, with a client that reads $SEMSERVER_ADDR and the login from the environment."""
    return PermitContext(_default_engine, make_plan(name, options))
