import os
import socket
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest
import redis

import semserver

BINARY = os.environ.get("SEMSERVER_BIN", Path(__file__).parents[3] / "bin" / "semserver")


def eventually(condition):
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        with suppress(redis.RedisError):
            if condition():
                return
        time.sleep(0.01)
    pytest.fail("the condition did not become true")


class Semaphore:
    """The server's view of a semaphore with one permit. Its leases outlast the test, so a leak cannot expire."""

    def __init__(self, connection, name):
        self.connection, self.name = connection, name
        eventually(lambda: self.send("SEM.CREATE", 1, "LEASE", 600_000))

    def send(self, command, *args):
        return self.connection.execute_command(command, self.name, *args)

    def state(self):
        info = self.send("SEM.INFO")
        return info["holders"], info["waiters"]

    def expect(self, holders, waiters):
        eventually(lambda: self.state() == (holders, waiters))


@pytest.fixture(scope="session")
def port(tmp_path_factory):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    command = [BINARY, "--listen", f"127.0.0.1:{port}", "--http", ""]
    with subprocess.Popen(command, cwd=tmp_path_factory.mktemp("server")) as server:
        yield port
        server.kill()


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
