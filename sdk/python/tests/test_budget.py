"""Costs, and their settlement."""

import asyncio

import pytest
from conftest import eventually, unreceived_grant

from semserver import NoPermitError, Rate

MONTH = 30 * 24 * 3600  # a budget with this period gains no token during a test


@pytest.fixture
def charged(client, sem):
    """Gives the semaphore a budget, and returns a function that reads the costs charged so far."""
    client.resize(sem.name, 1, budget=Rate(1000, MONTH, burst=1000))
    return lambda: sem.send("SEM.INFO")["cost_total"]


def test_release_sends_the_last_settlement(client, sem, charged):
    with client.permit(sem.name, cost=300) as permit:
        permit.settle(50)
        permit.settle(100)
        assert charged() == 300
    assert charged() == 100


def test_estimate_stands_without_a_settlement(client, sem, charged):
    job = client.permit(sem.name, cost=300)(lambda: None)
    job()
    job()
    assert charged() == 600


@pytest.mark.anyio
async def test_block_that_raises_still_settles(client, sem, charged):
    with pytest.raises(KeyError):
        async with client.permit(sem.name, cost=300) as permit:
            permit.settle(0)
            raise KeyError
    assert charged() == 0


def test_huge_cost_does_not_fail_the_release(client, sem, charged):
    with client.permit(sem.name) as permit:
        permit.settle(10**30)
    assert (sem.state(), charged()) == ((0, 0), 1000)


@pytest.mark.parametrize("cost", [-1, 1.5, None])
def test_bad_settlement_changes_nothing(client, sem, charged, cost):
    with client.permit(sem.name, cost=300) as permit, pytest.raises((TypeError, ValueError), match="cost"):
        permit.settle(cost)
    assert charged() == 300


@pytest.mark.anyio
async def test_grant_that_the_caller_never_got_is_refunded(client, sem, charged):
    task = await unreceived_grant(client, sem, cost=300)
    task.cancel()
    await asyncio.wait([task])
    eventually(lambda: charged() == 0)


@pytest.mark.anyio
async def test_debt_shows_in_the_listings(client, sem, charged):
    await client.aresize(sem.name, 2, budget=Rate(1000, MONTH, burst=50))
    async with client.permit(sem.name, cost=300):
        task = asyncio.create_task(client.aacquire(sem.name, cost=7, priority=1.5))
        await asyncio.to_thread(sem.expect, holders=1, waiters=1)

        info = await client.ainfo(sem.name)
        [holder] = await client.aholders(sem.name)
        [waiter] = await client.awaiters(sem.name)
        task.cancel()
        await asyncio.wait([task])

    assert (info.budget, info.wait_reason) == (Rate(1000, MONTH, 50), "budget")
    assert info.budget_available == pytest.approx(50 - 300, abs=1)
    assert (holder.cost, waiter.cost, waiter.priority) == (300, 7, 1.5)


@pytest.mark.parametrize("setting", ["rate", "budget"])
def test_limit_of_a_group_stops_only_that_group(client, sem, setting):
    client.set_group(sem.name, "free", **{setting: Rate(1, 3600)})
    client.acquire(sem.name, group="free").release()

    with pytest.raises(NoPermitError) as refusal:
        client.acquire(sem.name, group="free", wait=0)
    assert refusal.value.retry_after > 3000
    client.acquire(sem.name, group="paid", wait=0).release()


def test_pause_of_the_unnamed_group_stops_only_that_group(client, sem):
    client.pause(sem.name, 3600, group="")
    with pytest.raises(NoPermitError):
        client.acquire(sem.name, wait=0)
    client.acquire(sem.name, group="paid", wait=0).release()
