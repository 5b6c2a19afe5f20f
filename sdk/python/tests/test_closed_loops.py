"""A permit ends if its task can never run again, and stays while other code can still use it."""

import asyncio
import gc
import queue
import weakref
from contextlib import AsyncExitStack, closing

import pytest
from conftest import eventually

LEASE = 3  # a third of it passes before the library looks at the loop


@pytest.fixture
def loop():
    with closing(asyncio.new_event_loop()) as loop:
        yield loop
    gc.collect()  # asyncio reports a dead task in this test's log, and not in a later one


def leave_task(loop, coroutine, until):
    """Run a coroutine until a condition is true, and stop the loop. Return a weak reference to the unfinished task."""
    task = loop.create_task(coroutine)
    loop.run_until_complete(asyncio.to_thread(eventually, until))
    return weakref.ref(task)


def collect(task):
    def is_collected():
        gc.collect()
        return task() is None

    eventually(is_collected)


def expect_renewals(sem, permit):
    before = sem.send("SEM.INFO")["renewals"]
    eventually(lambda: sem.send("SEM.INFO")["renewals"] >= before + 2)  # the first may have been on its way
    assert not permit.lost


async def hold(context, permits):
    async with context as permit:
        permits.append(permit)
        await asyncio.sleep(600)


def test_held_permit_is_lost_and_expires(client, sem, loop, caplog):
    permits = []
    task = leave_task(loop, hold(client.permit(sem.name, lease=LEASE), permits), until=lambda: permits)
    losses = queue.SimpleQueue()
    permits.pop().on_lost(losses.put)

    loop.close()
    assert "event loop" in str(losses.get(timeout=30))
    eventually(lambda: "left to expire" in caplog.text)

    collect(task)  # ends the block, while a thread of the task may still be working
    sem.expect(holders=0, waiters=0)
    assert sem.send("SEM.INFO")["expirations"] == 1


def test_permit_of_a_decorated_generator_expires(client, sem, loop):
    started = asyncio.Event()

    @client.permit(sem.name, lease=LEASE)
    async def items():
        started.set()
        yield await asyncio.sleep(600)

    async def consume():
        await anext(items())

    leave_task(loop, consume(), until=started.is_set)
    loop.close()
    sem.expect(holders=0, waiters=0)


def test_grant_of_a_waiter_is_released(client, sem, loop):
    with client.permit(sem.name):
        task = leave_task(loop, client.aacquire(sem.name), until=lambda: sem.state() == (1, 1))
        uncollectable = task()
        loop.close()
    sem.expect(holders=0, waiters=0)
    assert not uncollectable.done()


def test_collection_frees_the_grant_of_a_waiter_on_a_stopped_loop(client, sem):
    loop = asyncio.new_event_loop()
    with pytest.warns(ResourceWarning):  # nobody closes the loop
        with client.permit(sem.name):
            task = leave_task(loop, client.aacquire(sem.name), until=lambda: sem.state() == (1, 1))
            del loop
        collect(task)
    sem.expect(holders=0, waiters=0)


def test_permit_for_plain_code_stays(client, sem):
    with asyncio.run(client.aacquire(sem.name, lease=LEASE)) as permit:
        expect_renewals(sem, permit)


def test_permit_that_an_unfinished_task_has_passed_on_stays(client, sem, loop):
    permits = []

    async def pass_on():
        permits.append(await client.aacquire(sem.name, lease=LEASE))
        await asyncio.sleep(600)

    task = leave_task(loop, pass_on(), until=lambda: permits)
    uncollectable = task()
    loop.close()
    with permits.pop() as permit:
        expect_renewals(sem, permit)
    assert not uncollectable.done()


def test_permit_of_a_block_that_outlives_its_task_stays(client, sem):
    stack = AsyncExitStack()
    permit = asyncio.run(stack.enter_async_context(client.permit(sem.name, lease=LEASE)))
    expect_renewals(sem, permit)

    asyncio.run(stack.aclose())
    assert sem.state() == (0, 0)


def test_permit_on_a_stopped_loop_stays(client, sem, loop):
    permits = []
    task = leave_task(loop, hold(client.permit(sem.name, lease=LEASE), permits), until=lambda: permits)
    expect_renewals(sem, permits[0])

    task().cancel()
    with pytest.raises(asyncio.CancelledError):
        loop.run_until_complete(task())
    assert sem.state() == (0, 0)
