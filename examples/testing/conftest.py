"""Starts the server before the tests import your code. It stops when pytest exits.

`semserver.permit` then uses it, and so does every Client() without an address. But pytest-django loads your models
before this file, so a Client() that they import misses the test server. Use `semserver.permit` there.
"""

from collections.abc import Iterator

import pytest

from semserver.testing import TestServer

test_server = TestServer()


@pytest.fixture(autouse=True)
def server() -> Iterator[TestServer]:
    test_server.client.create("exports", 50, group_limit=5)  # your semaphores, as in production
    yield test_server
    test_server.reset()
