"""Usage: clients.py FUNCTION [ARGUMENT...]

The jobs of clients.sh. They use examples/redis-py/permits.py.
"""

import itertools
import os
import signal
import socket
import sys
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from unittest.mock import patch

import permits
import redis

import semserver

signal.signal(signal.SIGTERM, signal.default_int_handler)  # as the example advises
expect = unittest.TestCase()


def wait_until(condition: Callable[[], object]) -> None:
    give_up = time.monotonic() + 240
    while not condition():
        expect.assertLess(time.monotonic(), give_up)
        time.sleep(0.05)


def is_held(name: str) -> bool:
    with semserver.Client() as client:
        return client.info(name).in_use == 1


def renew_now(permit: permits.Permit) -> None:
    deadline = permit.deadline
    permit.renew_at = 0
    wait_until(lambda: permit.deadline > deadline)


def fail() -> None:
    with permits.hold("ends", 1, "test"):
        raise RuntimeError("broken")


def wait(seconds: str) -> None:
    with permits.hold("ends", 1, "test", wait=float(seconds)):
        print("granted")


def share() -> None:
    @permits.hold("shared", 2, "test")
    def job() -> None:
        wait_until(Path("finish-shared").exists)

    with ThreadPoolExecutor(8) as pool:
        for future in [pool.submit(job) for _ in range(8)]:
            future.result()


def write(name: str, seconds: str = "") -> None:
    """Hold the only permit of "job", and append the name to work.log until the time is over or on_lost stops it."""
    steps = range(int(seconds) * 100) if seconds else itertools.count()
    stopped = threading.Event()
    with permits.hold("job", 1, name, lease=10, wait=120) as permit:
        permit.on_lost(stopped.set)
        for _ in steps:
            if stopped.wait(0.01):
                break
            with open("work.log", "a") as log:
                print(name, file=log)


def survive_restarts() -> None:
    """Its lease outlasts a slow restart. It renews all the time, so that some renewals meet the outage."""
    with permits.hold("restart", 8, "test", lease=120, wait=300) as permit:
        while not Path("finish").exists():
            permit.renew_at = 0
            time.sleep(0.1)


def interrupt() -> None:
    """Stop blocks in several ways. It prints only what goes wrong."""
    # SIGTERM arrives in the middle of the work. The clean-up must still have the permit.
    with expect.assertRaises(KeyboardInterrupt), permits.hold("stop", 1, "test"):
        try:
            with suppress(Exception):
                os.kill(os.getpid(), signal.SIGTERM)
                time.sleep(60)
        finally:
            expect.assertTrue(is_held("stop"))
    expect.assertFalse(is_held("stop"))

    # The interrupt arrives between the grant and the block.
    with (
        patch.object(threading.Thread, "start", side_effect=KeyboardInterrupt),
        expect.assertRaises(KeyboardInterrupt),
        permits.hold("stop", 1, "test"),
    ):
        expect.fail("the block has started")
    expect.assertFalse(is_held("stop"))

    # The main thread ends first. The block must keep its renewals, and release afterwards.
    working = threading.Event()

    def outlive_the_main_thread() -> None:
        with permits.hold("stop", 1, "test") as permit:
            working.set()
            threading.main_thread().join()
            renew_now(permit)

    threading.Thread(target=outlive_the_main_thread).start()
    working.wait()


def fail_over() -> None:
    """Skip an address that refuses connections and one that never answers, to acquire, to renew and to release."""
    with socket.create_server(("127.0.0.1", 7001)):
        permits.URLS = ["redis://127.0.0.1:7000", "redis://127.0.0.1:7001", "redis://127.0.0.1:7360"]
        for seconds in (0, 3600):
            with permits.hold("addresses", 1, "test", wait=seconds) as permit:
                permit.urls.rotate(-1)
                renew_now(permit)
                permit.urls.rotate(-1)
            expect.assertFalse(is_held("addresses"))


def log_in() -> None:
    url = "rediss://app:{}@sem-1:7360?ssl_ca_certs=ca.pem"
    permits.URLS = [url.format("password")]
    with permits.hold("login", 1, "test"):
        pass

    permits.URLS = [url.format("wrong")]
    with expect.assertRaises(redis.AuthenticationError), permits.hold("login", 1, "test", wait=3600):
        pass


globals()[sys.argv[1]](*sys.argv[2:])
