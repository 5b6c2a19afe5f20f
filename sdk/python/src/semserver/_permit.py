import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Self

from ._errors import PermitLostError
from ._holder import Holder


class Permit:
    """A permit whose lease is renewed until it is released or lost. Any thread or event loop can use it.

    As a context manager, it is released when the block ends, and raises PermitLostError if it was lost.
    In `async with`, a loss also cancels the block, as `asyncio.timeout` does.

    Attributes:
        name: The semaphore's name.
        holder: The generated ID under which the server lists the permit.
        slot: A number from 0 up that no other current holder has.
        granted: False if `fail_open` let the work run without a permit. The token is then 0, and the slot -1.
    """

    def __init__(self, holder: Holder) -> None:
        self.name, self.holder, self.slot, self.granted = holder.name, holder.id, holder.slot, holder.granted
        self._holder = holder

    def __repr__(self) -> str:
        return f"<Permit name={self.name!r} holder={self.holder!r} granted={self.granted} lost={self.lost}>"

    @property
    def token(self) -> int:
        """The fencing token. Raises PermitLostError if the permit is lost."""
        self._holder.raise_if_lost()
        return self._holder.token

    @property
    def remaining(self) -> float:
        """The seconds for which the permit is safe to use without another renewal."""
        return 0 if self.lost or self._holder.released else self._holder.lease.remaining

    @property
    def lost(self) -> bool:
        """Whether the permit is lost, which is final. Reads the clock, so it is correct right after a pause."""
        return self._holder.detect_loss()

    def check(self) -> None:
        """Raise PermitLostError if the permit is lost or released. Sends no request."""
        self._holder.raise_if_lost()
        if self._holder.released:
            raise PermitLostError(f"the permit of {self.name!r} was released")

    def on_lost(self, callback: Callable[[PermitLostError], object]) -> None:
        """Call `callback` on a new thread when the permit is lost, or now if it already is."""
        self._holder.on_lost(lambda error: threading.Thread(target=callback, args=[error], daemon=True).start())

    def release(self) -> None:
        """Release the permit. Idempotent, and never raises. If no server answers, the lease expires."""
        self._holder.release().result()

    async def arelease(self) -> None:
        """Like `release`. The release continues if the task is canceled."""
        await asyncio.wrap_future(self._holder.release())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, exc_type: type[BaseException] | None, *_: object) -> None:
        self._holder.release().result()
        if exc_type is None:
            self._holder.raise_if_lost()

    async def __aenter__(self) -> Self:
        self._scope = await asyncio.timeout(None).__aenter__()
        loop = asyncio.get_running_loop()
        self._holder.on_lost(lambda _: loop.call_soon_threadsafe(self._cancel_block))
        return self

    async def __aexit__(self, exc_type: type[BaseException] | None, *exc_info: Any) -> None:
        try:
            await self._scope.__aexit__(exc_type, *exc_info)
        except TimeoutError:  # the cancellation came from _cancel_block, and not from the caller
            exc_type = None
        await asyncio.wrap_future(self._holder.release())
        if exc_type is None:
            self._holder.raise_if_lost()

    def _cancel_block(self) -> None:
        with suppress(RuntimeError):  # the block has ended
            self._scope.reschedule(0)


class PermitContext:
    """A single-use context manager that acquires a Permit and enters it."""

    def __init__(self, holder: Holder) -> None:
        self._holder = holder

    def __enter__(self) -> Permit:
        self._permit = Permit(self._holder.acquire())
        return self._permit

    def __exit__(self, *exc_info: Any) -> None:
        self._permit.__exit__(*exc_info)

    async def __aenter__(self) -> Permit:
        self._permit = Permit(await self._holder.aacquire())
        return await self._permit.__aenter__()

    async def __aexit__(self, *exc_info: Any) -> None:
        await self._permit.__aexit__(*exc_info)
