"""Tests that get the server of conftest.py as a fixture."""

from collections.abc import Callable

import pytest

import semserver
from semserver.testing import TestServer


@semserver.permit("exports", group="acme", wait=600)
def export(write: Callable[[], object]) -> None:  # your code
    write()


def test_export_holds_a_permit(server: TestServer) -> None:
    def write() -> None:
        assert server.client.info("exports").in_use == 1

    export(write)


def test_refusal(server: TestServer) -> None:
    server.refuse("exports")
    with pytest.raises(semserver.NoPermitError):
        export(print)


def test_lost_permit(server: TestServer) -> None:
    with pytest.raises(semserver.PermitLostError):
        export(lambda: server.revoke("exports"))
