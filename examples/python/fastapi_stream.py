"""Stream a generator that holds a permit. It needs FastAPI 0.118 or later.

Run it with `uvicorn fastapi_stream:app`, and try `curl 'localhost:8000/stream?prompt=Hi'`.

FastAPI abandons the generator of a `StreamingResponse` when the caller hangs up. Its permit would stay held until the
next garbage collection, which never comes if all requests wait for such permits. So a dependency closes the generator.

The generator acquires after the response has started, so it cannot answer with 429, as fastapi_route.py does.
It is async, because plain generators that wait use up FastAPI's threads.
"""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from typing import Annotated

from fastapi import Depends, FastAPI
from fastapi.responses import StreamingResponse

import semserver

app = FastAPI()


async def stream_model(prompt: str) -> AsyncIterator[str]:
    """Stands for your own work."""
    yield f"An answer to {prompt}\n"


@semserver.permit("llm", capacity=5, wait=60)
async def answer(prompt: str) -> AsyncGenerator[str]:
    async for chunk in stream_model(prompt):
        yield chunk


async def open_answer(prompt: str) -> AsyncIterator[AsyncIterator[str]]:
    async with aclosing(answer(prompt)) as chunks:
        yield chunks


@app.get("/stream")
def stream(chunks: Annotated[AsyncIterator[str], Depends(open_answer)]) -> StreamingResponse:
    return StreamingResponse(chunks)
