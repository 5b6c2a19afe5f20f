"""The application of test_fastapi.py."""

import gc
import itertools
import time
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


@app.get("/decorated-generator")
def decorated_generator(name: str):
    return StreamingResponse(semserver.permit(name, wait=30)(chunks)())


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
