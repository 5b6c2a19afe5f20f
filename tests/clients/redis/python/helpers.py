"""Helpers for configuration, assertions and polling."""

import os
import threading
import time

POLL = 0.02
POLL_TIMEOUT = 60  # seconds; generous, for slow machines


def variable(name):
    """Returns a required environment variable."""
    value = os.environ.get(name)
    if not value:
        raise SystemExit(f"{name} is not set")
    return value


def address(name):
    """Returns the host and port in an environment variable."""
    host, port = variable(name).rsplit(":", 1)
    return host, int(port)


def check(what, got, want):
    """Fails the step unless the values are equal."""
    if got != want:
        raise AssertionError(f"{what}: got {got!r}, want {want!r}")


def until(what, holds):
    """Polls until the condition is true."""
    end = time.monotonic() + POLL_TIMEOUT
    while not holds():
        if time.monotonic() > end:
            raise AssertionError(f"timed out after {POLL_TIMEOUT} s: {what}")
        time.sleep(POLL)


class Background:
    """Runs a call in a thread."""

    def __init__(self, call, *args):
        self._result = self._error = None
        self._thread = threading.Thread(target=self._run, args=(call, *args), daemon=True)
        self._thread.start()

    def _run(self, call, *args):
        try:
            self._result = call(*args)
        except Exception as error:  # result() raises it
            self._error = error

    def result(self):
        self._thread.join(POLL_TIMEOUT)
        check("still running", self._thread.is_alive(), False)
        if self._error:
            raise self._error
        return self._result


def info_fields(client, key):
    """Returns the fields of SEM.INFO by name."""
    return fields(client.send("SEM.INFO", key))


def fields(reply):
    """Returns a map as a dict, in RESP2 and RESP3."""
    pairs = reply.items() if isinstance(reply, dict) else zip(reply[::2], reply[1::2])
    return {name.decode(): value for name, value in pairs}


def row(reply, holder):
    """Returns the holder's row from SEM.HOLDERS or SEM.WAITERS, or None."""
    return next((r for r in reply[1] if r[0] == holder), None)


def waited(client, key, holder):
    """Returns how many milliseconds a holder has been queued, or None."""
    found = row(client.send("SEM.WAITERS", key), holder)
    return None if found is None else found[2]
