"""FastAPI under uvicorn, with callers that hang up in the middle of a stream."""

import os
import sys
from pathlib import Path
from urllib.parse import quote
from urllib.request import urlopen

import pytest
from conftest import accepts_connections, eventually, free_port, running


@pytest.fixture(scope="module")
def get(port):
    """Starts the application, and returns a function that sends it a request."""
    http_port = free_port()
    command = [sys.executable, "-m", "uvicorn", "fastapi_app:app", "--port", str(http_port), "--log-level", "warning"]
    with running(command, cwd=Path(__file__).parent, env={**os.environ, "SEMSERVER_ADDR": f"127.0.0.1:{port}"}):
        eventually(lambda: accepts_connections(http_port))
        yield lambda path: urlopen(f"http://127.0.0.1:{http_port}{path}", timeout=30)


def hang_up(get, path):
    with get(path) as response:
        assert response.readline() == b"0\n"


def test_abandoned_generators_can_be_collected_on_our_thread(get, sem):
    def collected():
        get("/collect").close()
        return sem.state() == (0, 0)

    sem.send("SEM.RESIZE", 5)
    for _ in range(2):
        for _ in range(5):
            hang_up(get, f"/generator?name={sem.name}")
        eventually(collected)


@pytest.mark.parametrize("path", ["/dependency", "/closed-generator", "/closed-async-generator"])
def test_dependency_releases_without_the_garbage_collector(get, sem, path):
    hang_up(get, f"{path}?name={quote(sem.name)}")
    sem.expect(holders=0, waiters=0)


def test_decorated_endpoint_keeps_its_parameters(get):
    with get("/decorated?number=7") as response:
        assert response.read() == b"7"
