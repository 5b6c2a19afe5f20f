import asyncio
from contextlib import ExitStack


class Limiter(asyncio.Semaphore):
    """A FIFO semaphore within the process, which counts its waiters."""

    waiting = 0

    async def enter(self, stack: ExitStack, timeout: float) -> bool:
        """Hold the semaphore until `stack` closes. Return False if the timeout ends first."""
        self.waiting += 1
        try:
            async with asyncio.timeout(timeout):
                await self.acquire()
                stack.callback(self.release)
                return True
        except TimeoutError:
            return False
        finally:
            self.waiting -= 1
