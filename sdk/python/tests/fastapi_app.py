"""The application of test_fastapi.py."""

import asyncio
import gc
import itertools
import time
from collections.abc import AsyncGenerator, Generator
from contextlib import aclosing, closing
from typing import Annotated

from fastapi import Depends, FastAPI
from fastapi.responses import StreamingResponse

import semserver
from semserver._loop import background

app = FastAPI()
gc.set_threshold(0)  # like a process that allocates too little to start a collection


def chunks():
    for number in itertools.count():
        yield f"{number}\n"
        time.sleep(0.01)


@app.get("/generator")
def permit_in_generator(name: str):
    def body():
        with semserver.permit(name, wait=30):
            yield from chunks()

    return StreamingResponse(body())


async def async_chunks():
    for number in itertools.count():
        yield f"{number}\n"


def open_generator(name: str):
    limited = semserver.permit(name, wait=30)(chunks)
    with closing(limited()) as generator:
        yield generator


async def open_async_generator(name: str):
    limited = semserver.permit(name, wait=30)(async_chunks)
    async with aclosing(limited()) as generator:
        yield generator


@app.get("/closed-generator")
def closed_generator(generator: Annotated[Generator, Depends(open_generator)]):
    return StreamingResponse(generator)


@app.get("/closed-async-generator")
def closed_async_generator(generator: Annotated[AsyncGenerator, Depends(open_async_generator)]):
    # The hang-up must find the generator at its `yield`. A cancellation inside it would end it anyway.
    async def relay():
        async for chunk in generator:
            yield chunk
            await asyncio.sleep(0.01)

    return StreamingResponse(relay())


async def hold_permit(name: str):
    async with semserver.permit(name, wait=30) as permit:
        yield permit


@app.get("/dependency")
def permit_in_dependency(permit: Annotated[semserver.Permit, Depends(hold_permit)]):
    return StreamingResponse(chunks())


@app.get("/decorated")
@semserver.permit("decorated", capacity=1, wait=30)
def decorated(number: int):
    return number


@app.get("/collect")
def collect_on_the_librarys_thread():
    background.get().call(gc.collect)
