"""A job that holds a permit of "restart" until the file "finish" exists, with the example for redis-py on the PYTHONPATH."""

import asyncio
import inspect
import os
import uuid

import permits
import redis.asyncio

permits.RETRY_SECONDS = 60  # for a slow restart


async def result(value):
    return await value if inspect.isawaitable(value) else value


async def main():
    module = redis.asyncio if inspect.iscoroutinefunction(permits.renew) else redis
    client = module.Redis(host="127.0.0.1", port=7360, retry=None)
    holder = uuid.uuid4().hex

    token, _, _ = await result(permits.acquire_waiting("127.0.0.1", 7360, "restart", holder, 300_000))
    while not os.path.exists("finish"):
        assert await result(permits.renew(client, "restart", holder, token)) > 0
        await asyncio.sleep(0.1)
    assert await result(permits.release(client, "restart", holder, token)) == 1


asyncio.run(main())
