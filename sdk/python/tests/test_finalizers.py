"""The garbage collector calls the library on any thread, and at any point."""

import asyncio
import gc
import logging
import queue

import pytest
from conftest import eventually

from semserver._loop import background


@pytest.fixture
def collect_on_our_thread():
    """Switches automatic collection off, and returns a function that collects on the library's thread."""
    gc.disable()
    yield lambda: background.get().call(gc.collect)
    gc.enable()


def abandon(value):
    """Leave a value in a reference cycle."""
    cycle = [value]
    cycle.append(cycle)


class Finalizer:
    def __init__(self, function):
        self.function = function

    def __del__(self):
        self.function()


def test_generator_is_closed_on_our_thread(client, sem, collect_on_our_thread):
    def stream():
        with client.permit(sem.name):
            yield

    generator = stream()
    next(generator)
    abandon(generator)
    del generator
    collect_on_our_thread()
    sem.expect(holders=0, waiters=0)


def test_finalizer_on_our_thread_can_release_and_close(client, sem, collect_on_our_thread):
    abandon(Finalizer(client.acquire(sem.name).release))
    collect_on_our_thread()
    client.acquire(sem.name, wait=5).release()

    permit = client.acquire(sem.name)
    abandon(Finalizer(client.close))
    collect_on_our_thread()
    eventually(lambda: permit.lost)


@pytest.mark.parametrize("method", ["acquire", "info"])
def test_finalizer_on_our_thread_gets_an_error_instead_of_waiting(client, sem, collect_on_our_thread, method):
    errors = queue.SimpleQueue()

    def call():
        try:
            getattr(client, method)(sem.name)
        except RuntimeError as error:
            errors.put(error)

    abandon(Finalizer(call))
    collect_on_our_thread()
    assert "finalizer" in str(errors.get(timeout=30))


def test_our_thread_does_not_need_the_lock_of_a_log_handler(client, sem, caplog):
    """A finalizer can call the library while its thread is in the middle of logging."""
    waiting = queue.SimpleQueue()

    def announce(record):
        waiting.put(record)
        return True

    logger = logging.getLogger("semserver")
    logger.addFilter(announce)
    try:
        with caplog.handler.lock:
            client.acquire(sem.name + "-leaked", capacity=1)
            waiting.get(timeout=30)  # the warning about the leak now waits for the lock

            asyncio.run(asyncio.wait_for(client.ainfo(sem.name), 30))
    finally:
        logger.removeFilter(announce)
    eventually(lambda: "-leaked" in caplog.text)
