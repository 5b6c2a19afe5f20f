"""Tests a WAIT that exceeds the client's timeout."""

import time

from helpers import Background, check, info_fields, until, waited

WAIT = 120_000  # longer than any client timeout
LONGER = 6_000  # milliseconds; longer than the default socket_timeout
SHORT = 0.5  # seconds; exhausts the retries quickly


def long_wait(library, owner, one, other):
    """Queues one client with the default timeout and one with a long timeout."""
    for key in (one, other):
        check("CREATE", owner.send("SEM.CREATE", key, 1), b"OK")
        check("acquire", library.acquire(owner, key, "owner") is not None, True)
    impatient = Background(library.open("SEMSERVER_ADDR").send, "SEM.ACQUIRE", one, "HOLDER", "impatient", "WAIT", WAIT)
    until("the first client is queued", lambda: owner.send("SEM.POSITION", one, "impatient") == 1)
    patient = Background(library.acquire_waiting, one, "patient", WAIT)
    until("the default timeout has passed", lambda: (waited(owner, one, b"patient") or 0) > LONGER)
    until("the retry keeps its place", lambda: owner.send("SEM.POSITION", one, "impatient") == 1)
    owner.send("SEM.RELEASE", one, "owner")
    for holder, waiter in (("impatient", impatient), ("patient", patient)):
        check("a grant", waiter.result() is not None, True)
        check("released", owner.send("SEM.RELEASE", one, holder), 1)
    thrown, seconds = gives_up(library, owner, other)
    return (
        f"after socket_timeout (5 s) it reconnects, keeps its place and restarts "
        f"the WAIT, 10 times by default; with {SHORT} s and 1 retry: throws {thrown} after {seconds:.1f} s; "
        f"a longer socket_timeout waits"
    )


def gives_up(library, owner, key):
    library.acquire(owner, key, "owner")
    begin = time.monotonic()
    try:
        reply = library.open_impatient("SEMSERVER_ADDR", SHORT).send("SEM.ACQUIRE", key, "HOLDER", "impatient", "WAIT", WAIT)
    except Exception as error:  # the report names the exception type
        seconds = time.monotonic() - begin
        until("impatient has left the queue", lambda: info_fields(owner, key)["waiters"] == 0)
        check("released", owner.send("SEM.RELEASE", key, "owner"), 1)
        check("in use", info_fields(owner, key)["in_use"], 0)
        return type(error).__name__, seconds
    raise AssertionError(f"a long WAIT: got {reply!r}, want the client to give up")
