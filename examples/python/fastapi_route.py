"""Limit a FastAPI route across all workers and machines. It needs FastAPI 0.118 or later.

Run it with `uvicorn fastapi_route:app`, and try `curl 'localhost:8000/answer?prompt=Hi'`.

- A request waits without occupying a thread of FastAPI's pool. If it gets no permit, the answer is 429.
- The permit is held until the response has ended, even a streamed one. That includes the route's `BackgroundTasks`,
  unless the first of them is `permit.arelease`.
- A request that loses its permit is canceled, and answered with 503. If its response has started, that is cut off.
  Python cannot cancel the thread of a plain `def` route, so long work there must call `permit.check()`.
- During an outage, the answer is 503: after `retry_timeout` at first, and then almost at once.
- An earlier dependency, such as a login, must not keep a database connection during the wait.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress

import anyio
from fastapi import Depends, FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse, StreamingResponse

import semserver

app = FastAPI()
client = semserver.Client(retry_timeout=3)


async def stream_model(prompt: str) -> AsyncIterator[str]:
    """Stands for your own work."""
    yield f"An answer to {prompt}\n"


async def cancel_on_hang_up(request: Request, scope: anyio.CancelScope) -> None:
    """FastAPI does not cancel the request of a caller who has left, so that would take a permit for nothing."""
    while (await request.receive())["type"] != "http.disconnect":
        pass
    scope.cancel()


async def llm_permit(request: Request) -> AsyncIterator[semserver.Permit]:
    """Hold a permit during a request. A route that takes it as a parameter can settle or check it."""
    with suppress(RuntimeError):  # raised if FastAPI has read a form already
        await request.body()  # keeps the body for the route, or cancel_on_hang_up would consume it

    with anyio.CancelScope() as waiting:
        watcher = asyncio.create_task(cancel_on_hang_up(request, waiting))
        try:
            permit = await client.aacquire("llm", capacity=5, wait=5)
        finally:
            watcher.cancel()
    if waiting.cancelled_caught:
        raise HTTPException(499, "the caller has hung up")

    async with permit:
        yield permit


@app.exception_handler(semserver.NoPermitError)
async def too_many_requests(request: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"detail": "too many requests"}, status_code=429)


@app.exception_handler(semserver.PermitLostError)
@app.exception_handler(semserver.UnavailableError)
async def unavailable(request: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"detail": "try again later"}, status_code=503)


@app.get("/answer", dependencies=[Depends(llm_permit)])
def answer(prompt: str) -> StreamingResponse:
    return StreamingResponse(stream_model(prompt))
