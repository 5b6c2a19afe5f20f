"""A complete client on plain redis-py, and a model for other languages. Times are in seconds.

It follows "Rules for every client" in docs/reference/clients.md. It needs `pip install redis`.

    with hold("db", capacity=8, label="sales report") as permit:
        for batch in batches:
            permit.check()
            write(batch, permit.token)

- List your servers in SEMSERVER_URLS, with commas. A URL with TLS and a login is
  `rediss://app:PASSWORD@sem-1:7360?ssl_ca_certs=ca.pem`.
- Python cannot interrupt your thread. So call `permit.check()` between the steps of your work, or stop it in a callback
  of `permit.on_lost`. The work then has STOP_TIME to end, which is taken from the lease.
- SIGTERM skips the release, so the permit stays held for its lease, unless you call
  `signal.signal(signal.SIGTERM, signal.default_int_handler)`.
"""

import logging
import os
import random
import socket
import threading
import uuid
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from time import monotonic, sleep
from typing import Any

import redis

URLS = os.environ.get("SEMSERVER_URLS", "redis://127.0.0.1:7360").split(",")
STOP_TIME = 2  # how long the work may take to stop
RETRY_CODES = {"SHUTDOWN", "UNCERTAIN", "SUPERSEDED", "MAXCLIENTS", "BUSY"}
RETRY_ERRORS = (redis.ConnectionError, redis.TimeoutError, redis.exceptions.ClusterDownError)


class PermitError(Exception):
    """No permit was granted in time, or it is lost."""


class Permit:
    """One holder ID, from its request to its release. `hold` creates it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.holder = f"{socket.gethostname()}-{os.getpid()}-{uuid.uuid4().hex}"
        self.token: int | None = None
        self.urls = deque(URLS)
        self.deadline = 0.0  # when the work must stop; each renewal moves it
        self.renew_at = 0.0
        self.lost: Future[None] = Future()
        self.ended = threading.Event()

    def call(self, *command: object, timeout: float = 1) -> Any:
        """Uses a new connection. After a failure, the next call tries the next server."""
        try:
            with redis.from_url(self.urls[0], socket_connect_timeout=1, socket_timeout=timeout) as client:
                return client.execute_command(*command)
        except redis.RedisError:
            self.urls.rotate(-1)
            raise

    def acquire(self, options: list[object], give_up: float) -> None:
        self.call("SEM.PING")  # do not wait at a frozen server
        left = max(give_up - monotonic(), 0)
        command = ("SEM.ACQUIRE", self.name, "HOLDER", self.holder, "WAIT", round(left * 1000))
        grant = self.call(*command, *options, timeout=left + 5)
        if grant is None:
            raise PermitError(f"no permit of {self.name} was granted in time")
        self.token = grant[1]

    def renew(self, timeout: float = 1) -> None:
        sent = monotonic()
        lease = self.call("SEM.RENEW", self.name, self.holder, "TOKEN", self.token, timeout=timeout) / 1000
        self.deadline = sent + lease * 0.99 - STOP_TIME  # in the past if the reply is 0
        self.renew_at = sent + lease / 3

    def keep_renewing(self) -> None:
        while not self.ended.wait(0.1) and not self.lost.done():
            try:
                if monotonic() >= self.renew_at:
                    self.renew()
            except redis.RedisError as error:
                logging.warning("renewal failed: %s", error)

    def watch_deadline(self) -> None:
        """Has its own thread, because a renewal can hang."""
        while not self.ended.wait(0.1):
            if monotonic() >= self.deadline:
                self.lost.set_result(None)
                return

    def on_lost(self, callback: Callable[[], object]) -> None:
        self.lost.add_done_callback(lambda _: callback())

    def check(self) -> None:
        if self.lost.done() or monotonic() >= self.deadline:
            raise PermitError(f"the permit of {self.name} is lost")

    def release(self) -> None:
        if self.token is None:  # it may be queued, or just granted
            self.call("SEM.CANCEL", self.name, self.holder)
            self.call("SEM.RELEASE", self.name, self.holder)
        else:
            self.call("SEM.RELEASE", self.name, self.holder, "TOKEN", self.token)


def retry(seconds: float, attempt: Callable[[], None]) -> None:
    give_up = monotonic() + seconds
    while True:
        try:
            return attempt()
        except redis.AuthenticationError:
            raise
        except redis.RedisError as error:
            temporary = isinstance(error, RETRY_ERRORS) or str(error).split(" ")[0] in RETRY_CODES
            if not temporary or monotonic() >= give_up:
                raise
        sleep(random.uniform(0.1, 0.5))


@contextmanager
def hold(name: str, capacity: int, label: str, lease: int | None = None, wait: float = 60) -> Iterator[Permit]:
    """Hold a permit during a block.

    Raises PermitError if the wait times out or the permit is lost, and RedisError if the server rejects the request or
    stays down.
    """
    permit = Permit(name)
    options: list[object] = ["CAPACITY", capacity, "LABEL", label]
    if lease:  # the server's default suits its failovers
        options += ["LEASE", lease * 1000]
    give_up = monotonic() + wait
    try:
        retry(wait + 10, lambda: permit.acquire(options, give_up))
        retry(30, lambda: permit.renew(timeout=5))  # the lease began during the wait
        permit.check()
        threading.Thread(target=permit.keep_renewing, daemon=True).start()
        threading.Thread(target=permit.watch_deadline, daemon=True).start()
        yield permit
        permit.check()
    finally:
        permit.ended.set()
        try:
            retry(5, permit.release)
        except redis.RedisError as error:
            logging.warning("release failed, so the lease will expire: %s", error)
