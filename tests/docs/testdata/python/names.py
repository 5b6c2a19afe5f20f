"""The names that stand for the reader's own code in a block of Python.

The imports have other names here, so that a block fails if its page lacks one.
"""

import itertools as _itertools
import os as _os
import signal as _signal
import subprocess as _subprocess
import time as _time
from types import SimpleNamespace as _Record

prompt = "Hi"

# These never end, so only the loss of its permit stops a block that uses them.
batches = _itertools.count()
command = ["sleep", "infinity"]


def work():
    _subprocess.run("work", check=True)


def call_api(_):
    work()


async def fetch(_):
    work()


async def hang():
    import asyncio

    await asyncio.Event().wait()


def run_batch() -> None:
    """Gets SIGTERM in the middle of its work."""
    work()
    _os.kill(_os.getpid(), _signal.SIGTERM)
    _time.sleep(3600)


async def arun_batch() -> None:
    work()
    _os.kill(_os.getpid(), _signal.SIGTERM)
    await hang()


def warm_cache():
    work()


def serve():
    print("serving")


def write(batch, token):
    _time.sleep(0.1)


def retry_in(seconds):
    print(f"retrying in {seconds / 3600:.0f} hours")


def ask_model(prompt):
    return _Record(usage=_Record(total_tokens=4500))


async def stream_model(prompt):
    yield "The first chunk.\n"
    yield _subprocess.check_output("work", text=True)


def print_stream(chunks):
    import asyncio

    async def read():
        async for chunk in chunks:
            print(chunk)

    asyncio.run(read())
