"""The typed results of administrative calls."""

import asyncio

import pytest
from conftest import eventually

from semserver import Rate, ServerError, Usage


def test_settings_come_back_in_seconds(client, sem):
    name = sem.name + "-new"
    client.create(name, 3, lease=1.5, max_hold=60, group_limit=2, rate=Rate(10, 0.5, 2), min_token=10**6)
    info = client.info(name)
    assert (info.name, info.lease, info.max_hold, info.group_limit, info.rate) == (name, 1.5, 60, 2, Rate(10, 0.5, 2))
    assert (info.max_lease, info.max_waiters, info.next_expiry, info.paused) == (None, None, None, 0)

    with client.permit(name, permits=2) as permit:
        assert permit.token > 10**6
        assert permit.slots == ((0, 1),)
        assert client.resize(name, 5, rate=(0, 0)) == Usage(capacity=5, in_use=2, available=3)
    assert client.info(name).rate is None


def test_create_reports_a_conflict(client, sem):
    with pytest.raises(ServerError, match="CONFLICT"):
        client.create(sem.name, 2)
    client.create(sem.name, 2, if_absent=True)


@pytest.mark.parametrize(
    "settings", [{"lease": -1}, {"rate": 5}, {"budget": (1, 1, 0.5)}, {"maxhold": 1}, {"group_limit": 1.5}]
)
def test_bad_setting_is_named(client, sem, settings):
    with pytest.raises((TypeError, ValueError), match=next(iter(settings))):
        client.resize(sem.name, 1, **settings)


@pytest.mark.anyio
async def test_listings_have_all_pages(client, sem):
    async with client.permit(sem.name, label="report", group="acme") as permit:
        tasks = [asyncio.create_task(client.aacquire(sem.name, label=str(i), wait=600)) for i in range(1100)]
        await asyncio.to_thread(eventually, lambda: sem.state() == (1, 1100))

        [holder] = await client.aholders(sem.name)
        waiters = await client.awaiters(sem.name)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)

    assert (holder.holder, holder.token, holder.label, holder.group) == (permit.holder, permit.token, "report", "acme")
    assert holder.held < 100 < holder.remaining <= 600
    assert [waiter.label for waiter in waiters] == [str(i) for i in range(1100)]
    assert waiters[0].waited < 100 < waiters[0].remaining <= 600
