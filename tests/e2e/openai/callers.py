"""Usage: callers.py MODEL_URL PROXY_URL...

Streams completions through the proxies with the official OpenAI client, until stdin is closed. Some callers hang up.
The last proxy may be killed. Any failure at another one ends the script with an error.
"""

import asyncio
import collections
import random
import sys
import urllib.request
import uuid

import openai

MODEL_URL, *PROXY_URLS = sys.argv[1:]
CALLERS_PER_PROXY = 6
CHUNKS = 10

outcomes = collections.Counter()


async def tell_model(path):
    await asyncio.to_thread(lambda: urllib.request.urlopen(MODEL_URL + path, data=b"").close())


async def chunks(client, request_id):
    stream = await client.chat.completions.create(
        model="stub", messages=[{"role": "user", "content": "Hello"}], user=request_id, stream=True
    )
    async with stream:
        async for chunk in stream:
            yield chunk.choices[0].delta.content


async def check_first_chunk(client):
    """The model holds back the rest until we report the first chunk. With a buffering proxy, this would time out."""
    stream = chunks(client, "gated")
    await anext(stream)
    await tell_model("/first-chunk")
    assert len([chunk async for chunk in stream]) == CHUNKS - 1


async def call(client):
    request_id = uuid.uuid4().hex
    received = []

    async def receive():
        async for chunk in chunks(client, request_id):
            received.append(chunk)

    # A third of the callers give up at a random time: in the queue, or in the stream.
    patience = random.uniform(0, 1) if random.random() < 1 / 3 else None
    task = asyncio.create_task(receive())
    done, _ = await asyncio.wait([task], timeout=patience)
    if done:
        task.result()
        assert len(received) == CHUNKS, received
        return "completed"

    await tell_model("/leave/" + request_id)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    return "left the stream" if received else "left the queue"


async def caller(client, may_be_killed, stopped):
    while not stopped.done():
        try:
            outcomes[await call(client)] += 1
        except Exception as error:
            if not may_be_killed or isinstance(error, (openai.APIStatusError, AssertionError)):
                raise
            outcomes["lost the proxy"] += 1
            return


async def main():
    clients = [
        openai.AsyncOpenAI(
            base_url=url + "/v1", api_key="none", max_retries=0, timeout=60, default_headers={"X-Tenant": f"t{i % 2}"}
        )
        for i, url in enumerate(PROXY_URLS)
    ]
    await check_first_chunk(clients[0])

    stopped = asyncio.create_task(asyncio.to_thread(sys.stdin.read))
    await asyncio.gather(
        *(caller(client, client is clients[-1], stopped) for client in clients for _ in range(CALLERS_PER_PROXY))
    )
    print(dict(outcomes))
    assert outcomes["left the queue"] + outcomes["left the stream"] > 0


asyncio.run(main())
