import enum
import gc
import math
import pickle
import queue

import pytest
from conftest import eventually

from semserver import Client, NoPermitError, PermitLostError, SemserverError, ServerError


def test_callback_can_call_the_library(client, sem):
    permit = client.acquire(sem.name, lease=1.5)
    errors = queue.Queue()

    def replace(error):
        permit.release()
        client.acquire(sem.name).release()
        errors.put(error)

    permit.on_lost(replace)
    assert not permit.lost
    sem.send("SEM.RELEASE", permit.holder)
    assert isinstance(errors.get(timeout=30), PermitLostError)
    assert "lost=True" in repr(permit)


def test_acquire_inside_a_lost_permit_takes_nothing(client, sem):
    outer = client.acquire(sem.name, lease=1.5)
    sem.send("SEM.RELEASE", outer.holder)
    eventually(lambda: outer.lost)
    with pytest.raises(PermitLostError):
        client.acquire(sem.name, inside=outer)
    with pytest.raises(TypeError, match="inside must be a Permit"):
        client.acquire(sem.name, inside=sem.name)
    outer.release()
    assert sem.send("SEM.INFO")["grants_immediate"] == 1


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
        {"fail_open_limit": 1},
        {"fail_open_delay": 1},
        {"fail_open_limit": 0, "fail_open": True},
    ],
)
def test_bad_option_is_named(client, options):
    with pytest.raises((TypeError, ValueError), match=next(iter(options))):
        client.acquire("api", **options)


def test_name_can_be_an_enum(client, sem):
    name = enum.Enum("Name", {"API": sem.name}, type=str).API
    with client.permit(name):
        assert sem.state() == (1, 0)


def test_retry_after_survives_pickling(client, sem):
    client.pause(sem.name, 600)
    with pytest.raises(NoPermitError) as caught:
        client.acquire(sem.name, wait=0)
    assert 500 < pickle.loads(pickle.dumps(caught.value)).retry_after <= 600


def test_leaked_permit_warns_and_is_still_renewed(client, sem, caplog):
    client.acquire(sem.name, lease=3)
    eventually(lambda: caplog.records)
    assert sem.name in caplog.text
    assert "garbage-collected" in caplog.text

    renewals = sem.send("SEM.INFO")["renewals"]
    eventually(lambda: sem.send("SEM.INFO")["renewals"] > renewals)


def test_permit_that_is_collected_with_its_generator_does_not_warn(client, sem, caplog, monkeypatch):
    monkeypatch.setattr("semserver._holder.LEAK_WARNING_DELAY", 2)  # outlasts a stall between the two finalizers

    def stream(permit):
        try:
            yield
        finally:
            permit.release()

    cycle = [stream(client.acquire(sem.name))]  # the permit is older, so its finalizer runs first
    cycle.append(cycle)
    next(cycle[0])
    del cycle
    gc.collect()

    client.acquire(sem.name + "-leaked", capacity=1)  # its warning comes later than a wrong one would
    eventually(lambda: "-leaked" in caplog.text)
    assert len(caplog.records) == 1


@pytest.mark.parametrize(("permits", "code"), [(2, "TOOMANY"), (-1, "ERR")])
def test_error_code_survives_pickling(client, sem, permits, code):
    with pytest.raises(ServerError) as caught:
        client.acquire(sem.name, permits=permits)
    assert pickle.loads(pickle.dumps(caught.value)).code == code


def test_closed_client_does_not_fail_open(client, sem):
    client.close()
    with pytest.raises(SemserverError, match="closed"):
        client.acquire(sem.name, fail_open=True)


def test_unknown_semaphore_is_named(client):
    with pytest.raises(ServerError, match="'typo'; pass a capacity"):
        client.acquire("typo")
