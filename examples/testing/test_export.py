"""Tests that get the server of conftest.py as a fixture."""

import pytest
import semserver


@semserver.permit("exports", group="acme", wait=600)
def export(write):  # your code
    write()


def test_export_holds_a_permit(server):
    def write():
        assert server.client.info("exports").in_use == 1

    export(write)


def test_refusal(server):
    server.refuse("exports")
    with pytest.raises(semserver.NoPermitError):
        export(print)


def test_lost_permit(server):
    with pytest.raises(semserver.PermitLostError):
        export(lambda: server.revoke("exports"))
