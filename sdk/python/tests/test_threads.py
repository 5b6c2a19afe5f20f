import math
import pickle
import queue
import traceback

import pytest

from semserver import Client, PermitLostError, SemserverError, ServerError


def test_callback_can_call_the_library(client, sem):
    permit, errors = client.acquire(sem.name, lease=1.5), queue.Queue()
    permit.on_lost(lambda error: (permit.release(), errors.put(error)))
    assert not permit.lost
    sem.send("SEM.RELEASE", permit.holder)
    assert isinstance(errors.get(timeout=30), PermitLostError)
    assert "lost=True" in repr(permit)


def test_early_release_is_not_a_loss(client, sem):
    with client.permit(sem.name) as permit:
        permit.release()
        assert sem.state() == (0, 0)
    assert not permit.lost
    with pytest.raises(PermitLostError, match="was released"):
        permit.check()


def test_acquired_permit_is_a_context_manager(client, sem):
    with client.acquire(sem.name):
        assert sem.state() == (1, 0)
    assert sem.state() == (0, 0)


def test_context_manager_cannot_be_shared(client, sem):
    context = client.permit(sem.name, wait=0)
    with context, pytest.raises(RuntimeError), context:
        pass
    assert sem.state() == (0, 0)


def test_fail_open_warns_once_and_is_never_lost(caplog):
    with Client("127.0.0.1:1", retry_timeout=0) as client:
        for _ in range(2):
            with client.permit("api", fail_open=True) as permit:
                assert (permit.granted, permit.token, permit.remaining) == (False, 0, math.inf)
                permit.check()
            with pytest.raises(PermitLostError, match="was released"):
                permit.check()
    assert len(caplog.records) == 1


@pytest.mark.parametrize(
    "options",
    [
        {"wait": -1},
        {"wait": float("nan")},
        {"lease": 0.1},
        {"timeout": None},
        {"wait": "5"},
        {"lease": math.inf},
        {"capacity": True},
        {"fail_open": "no"},
    ],
)
def test_bad_option_is_named(client, options):
    with pytest.raises((TypeError, ValueError), match=next(iter(options))):
        client.acquire("api", **options)


@pytest.mark.parametrize("address", ["", "redis://user:hunter2/@host", "http://:hunter2@host"])
def test_bad_address_does_not_show_the_password(address):
    with pytest.raises(ValueError, match="invalid address") as caught:
        Client(address)
    assert "hunter2" not in "".join(traceback.format_exception(caught.value))


def test_missing_ca_file_is_not_an_outage(tmp_path):
    with pytest.raises(FileNotFoundError):
        Client("rediss://host", ssl_ca_certs=str(tmp_path / "ca.pem"))


@pytest.mark.parametrize(("permits", "code"), [(2, "TOOMANY"), (-1, "ERR")])
def test_error_code_survives_pickling(client, sem, permits, code):
    with pytest.raises(ServerError) as caught:
        client.acquire(sem.name, permits=permits)
    assert pickle.loads(pickle.dumps(caught.value)).code == code


def test_closed_client_does_not_fail_open(client, sem):
    client.close()
    with pytest.raises(SemserverError, match="closed"):
        client.acquire(sem.name, fail_open=True)


def test_host_and_port_are_not_ignored():
    with pytest.raises(TypeError, match="address"):
        Client(host="sem-1", port=7360)


def test_unknown_semaphore_is_named(client):
    with pytest.raises(ServerError, match="'typo'; pass a capacity"):
        client.acquire("typo")
