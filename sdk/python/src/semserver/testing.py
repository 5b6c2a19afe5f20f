"""A real server for your tests. It needs the program `semserver`, on the PATH or in $SEMSERVER_BIN."""

import atexit
import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Self

from . import _client
from ._client import Client
from ._engine import Engine
from ._errors import SemserverError
from ._loop import PerProcess

__all__ = ["TestServer"]

_START_TIMEOUT = 60
_POLL_INTERVAL = 0.02
_READY = re.compile(r"msg=ready listen=(\S+)")
_CLIENT_VARIABLES = ("SEMSERVER_ADDR", "SEMSERVER_USER", "SEMSERVER_PASSWORD", "SEMSERVER_PASSWORD_FILE")


class TestServer:
    """An empty server on a free loopback port. It runs until `close`, the end of a `with` block, or the process's exit.

    Meanwhile, `semserver.permit` uses it, also as a decorator that was applied earlier. $SEMSERVER_ADDR names it for
    new clients and child processes, and the variables of a login are unset.

    Args:
        flags: Further flags of the server, such as "--default-lease=1s".

    Attributes:
        address: The server's host:port.
        client: A client of this server, to prepare and inspect semaphores.

    Raises:
        SemserverError: The program is missing, or has failed to start.
    """

    __test__ = False  # despite its name, pytest must not collect it

    def __init__(self, *flags: str) -> None:
        self._pid = os.getpid()
        self._refusing = ExitStack()  # stops the threads of `refuse`

        with ExitStack() as running:
            self._process, self.address = _start_server(flags, running)
            running.enter_context(_point_environment_at(self.address))
            self.client = running.enter_context(Client(self.address))
            running.enter_context(_use_as_default(self.client))
            running.callback(self._refusing.close)
            self._running = running.pop_all()
        atexit.register(self.close)

    def refuse(self, name: str) -> None:
        """Make every acquire of a semaphore raise NoPermitError until `reset`, however long it is willing to wait.

        This sets the capacity to 0 and cancels each waiter, as an operator could.
        """
        self.client.create(name, 0, if_absent=True)
        self.client.resize(name, 0)

        stopped = threading.Event()

        def cancel_waiters() -> None:
            while not stopped.wait(_POLL_INTERVAL):
                for waiter in self.client.waiters(name):
                    self._send("SEM.CANCEL", name, waiter.holder)

        thread = threading.Thread(target=cancel_waiters, name="semserver-refuse", daemon=True)
        thread.start()
        self._refusing.callback(thread.join)
        self._refusing.callback(stopped.set)  # callbacks run in reverse order

    def revoke(self, name: str, holder: str | None = None) -> None:
        """Take away all permits of a semaphore, or those of one holder. Raises SemserverError if there are none.

        As in production, a holder learns of the loss at its next renewal, or when its block ends.
        """
        holders = [grant.holder for grant in self.client.holders(name)] if holder is None else [holder]
        released = [self._send("SEM.RELEASE", name, each, "FORCE") for each in holders]
        if not any(released):
            raise SemserverError(f"there is no permit of {name!r} to revoke")

    def reset(self) -> None:
        """Delete all semaphores and end `refuse`, so that the next test finds an empty server."""
        self._refusing.close()

        cursor = "0"
        while True:
            cursor, names = self._send("SEM.SCAN", cursor)
            for name in names:
                self._send("SEM.DELETE", name, "FORCE")
            if cursor == "0":
                return

    def close(self) -> None:
        """Stop the server, and restore the environment and the default client. Idempotent."""
        if os.getpid() != self._pid:
            # A forked child is exiting, and its parent still needs the server. Popen would warn that it is still
            # running, unless it finds out that the server is no child of this process.
            self._process.poll()
            return

        atexit.unregister(self.close)
        self._running.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def _send(self, *command: str) -> Any:
        return self.client._run(Engine.call, command)


def _start_server(flags: tuple[str, ...], cleanup: ExitStack) -> tuple[subprocess.Popen[bytes], str]:
    """Start the program, and return its process and address once it is ready. Closing `cleanup` stops it.

    This is no generator, because the exit of a forked child would finalize that, and stop the parent's server.
    """
    program = os.environ.get("SEMSERVER_BIN") or "semserver"
    if shutil.which(program) is None:
        raise SemserverError(f"cannot find the program {program!r}; put semserver on the PATH, or set SEMSERVER_BIN")

    # The server reads its settings from these variables too, and they may be meant for another one.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SEMSERVER_")}

    # A TemporaryDirectory would also be removed by the exit of a forked child.
    directory = Path(tempfile.mkdtemp(prefix="semserver-"))
    cleanup.callback(shutil.rmtree, directory)

    log = directory / "log"
    command = [program, "--listen=127.0.0.1:0", "--http=", f"--data-dir={directory / 'data'}", *flags]
    with log.open("w") as output:
        process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)

    return process, _await_address(process, log)


def _await_address(process: subprocess.Popen[bytes], log: Path) -> str:
    """Return the address from the server's log. The system has chosen the port, so parallel tests cannot collide."""
    deadline = time.monotonic() + _START_TIMEOUT
    while True:
        gave_up = process.poll() is not None or time.monotonic() > deadline  # first, so that the log is complete
        text = log.read_text(errors="replace")
        if gave_up:
            last_line = text.strip().rpartition("\n")[2]
            raise SemserverError(f"the test server has not started: {last_line}")

        ready = _READY.search(text)
        if ready is not None:
            return ready[1]
        time.sleep(_POLL_INTERVAL)


@contextmanager
def _point_environment_at(address: str) -> Iterator[None]:
    previous = {name: os.environ.pop(name) for name in _CLIENT_VARIABLES if name in os.environ}
    os.environ["SEMSERVER_ADDR"] = address
    try:
        yield
    finally:
        os.environ.pop("SEMSERVER_ADDR", None)
        os.environ.update(previous)


@contextmanager
def _use_as_default(client: Client) -> Iterator[None]:
    previous = _client._default_client
    _client._default_client = PerProcess(lambda: client)
    try:
        yield
    finally:
        _client._default_client = previous
