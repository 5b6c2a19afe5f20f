import asyncio
import time

import anyio
import pytest
from conftest import unreceived_grant

from semserver import PermitLostError, SemserverError

pytestmark = pytest.mark.anyio


async def test_loss_cancels_the_block(client, sem):
    with pytest.raises(PermitLostError):
        async with client.permit(sem.name, lease=1.5) as permit:
            sem.send("SEM.RELEASE", permit.holder)
            await asyncio.sleep(30)
            pytest.fail("the block was not canceled")
    assert asyncio.current_task().cancelling() == 0


async def test_loss_found_by_the_release_does_not_cancel_later_code(client, sem):
    with pytest.raises(PermitLostError):
        async with client.permit(sem.name) as permit:
            sem.send("SEM.RELEASE", permit.holder)
    await asyncio.sleep(0.05)


async def test_loss_does_not_hide_a_timeout_in_the_block(client, sem):
    with pytest.raises(TimeoutError):
        async with client.permit(sem.name) as permit:
            sem.send("SEM.RELEASE", permit.holder)
            raise TimeoutError


async def test_blocked_loop_does_not_stop_renewals(client, sem):
    async with client.permit(sem.name, lease=2) as permit:
        time.sleep(2.2)
        assert sem.send("SEM.CHECK", permit.holder, permit.token) == 1


async def test_repeated_cancellation_does_not_stop_the_release(client, sem):
    with anyio.CancelScope() as scope:
        async with client.permit(sem.name):
            scope.cancel()
            await anyio.sleep_forever()
    sem.expect(holders=0, waiters=0)


async def test_cancellation_after_the_grant_releases_it(client, sem):
    task = await unreceived_grant(client, sem)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    sem.expect(holders=0, waiters=0)


async def test_blocking_call_warns(client, sem):
    with pytest.warns(RuntimeWarning, match="async with") as caught, client.permit(sem.name):
        pass
    assert caught[0].filename == __file__


async def test_close_releases_a_grant_that_the_caller_has_not_received(client, sem):
    task = await unreceived_grant(client, sem)
    time.sleep(0.1)  # lets the background thread receive it
    client.close()
    with pytest.raises(SemserverError, match="closed"):
        await task
    sem.expect(holders=0, waiters=0)


async def test_permit_outlives_the_loop_that_acquired_it(client, sem):
    permit = await asyncio.to_thread(asyncio.run, client.aacquire(sem.name))
    assert sem.state() == (1, 0)
    await permit.arelease()
    assert sem.state() == (0, 0)
