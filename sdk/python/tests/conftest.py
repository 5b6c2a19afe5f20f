import asyncio
import os
import socket
import subprocess
import sys
import textwrap
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import redis

import semserver
from semserver.testing import TestServer

ROOT = Path(__file__).parents[3]
os.environ.setdefault("SEMSERVER_BIN", str(ROOT / "bin" / "semserver"))


def eventually(condition, ignore=redis.RedisError):
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        with suppress(ignore):
            if condition():
                return
        time.sleep(0.01)
    pytest.fail("the condition did not become true")


class Semaphore:
    """The server's view of a semaphore with one permit. Its leases outlast the test, so a leak cannot expire."""

    def __init__(self, connection, name):
        self.connection = connection
        self.name = name
        eventually(lambda: self.send("SEM.CREATE", 1, "LEASE", 600_000))

    def send(self, command, *args):
        return self.connection.execute_command(command, self.name, *args)

    def state(self):
        info = self.send("SEM.INFO")
        return info["holders"], info["waiters"]

    def expect(self, holders, waiters):
        eventually(lambda: self.state() == (holders, waiters))


async def unreceived_grant(client, sem, **options):
    """Return the task of an acquire that the server has granted. It cannot take the grant until the caller awaits."""
    sem.send("SEM.PAUSE", 3_600_000)  # or the grant could arrive before the task has begun to wait
    task = asyncio.create_task(client.aacquire(sem.name, **options))
    await asyncio.sleep(0)
    sem.send("SEM.PAUSE", 0)
    sem.expect(holders=1, waiters=0)
    return task


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextmanager
def running(command, **options):
    """Run a process, and kill it when the block ends."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def accepts_connections(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def port_of(address):
    return int(address.rpartition(":")[2])


@pytest.fixture(scope="session")
def port():
    with TestServer() as server:
        yield port_of(server.address)


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch):
    for name in ("SEMSERVER_ADDR", "SEMSERVER_USER", "SEMSERVER_PASSWORD", "SEMSERVER_PASSWORD_FILE"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def script(port, sem):
    """Runs code in a new interpreter, which must succeed and print no error. NAME is the test's semaphore."""

    @contextmanager
    def run(code, first=""):
        prelude = f"{first}\nimport asyncio, gc, os, sys, threading, time, semserver\nNAME = {sem.name!r}\n"
        warnings = ["-W", "default::ResourceWarning", "-W", "ignore:This process"]  # the latter is about fork
        command = [sys.executable, *warnings, "-c", prelude + textwrap.dedent(code)]
        env = {**os.environ, "SEMSERVER_ADDR": f"localhost:{port}"}
        with running(command, env=env, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            yield process
            assert process.communicate(timeout=60)[1] == ""
            assert process.returncode == 0

    return run


@pytest.fixture
def run_script(script):
    """Like `script`, and waits for its end."""

    def run(code, first=""):
        with script(code, first):
            pass

    return run


@pytest.fixture
def sem(port, request):
    with redis.Redis("127.0.0.1", port, protocol=3, decode_responses=True) as connection:
        yield Semaphore(connection, request.node.name)


@pytest.fixture
def client(port):
    with semserver.Client(f"127.0.0.1:{port}") as client:
        yield client


@pytest.fixture
def anyio_backend():
    return "asyncio"
