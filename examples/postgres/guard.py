"""End a transaction in PostgreSQL when its permit is lost, or its process is killed.

Copy this file together with database.py, database_sqlalchemy.py or database_asyncio.py.
docs/guides/protect-a-database.md explains them.
"""

import os
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import semserver

# Every connection needs these settings. Behind PgBouncer, set them with ALTER ROLE instead.
OPTIONS = " ".join(
    [
        # Ends the query of a client that has disconnected. It needs PostgreSQL 14 or later, on Linux.
        # The library reports a loss 150 ms before a lease of 10 seconds expires, so the interval is well below that.
        "-c client_connection_check_interval=50ms",
        # These end the work of a machine that has lost its power or its network, and so never disconnects.
        # They also end a live query, or a pause in a transaction. Raise them if your work takes longer.
        "-c statement_timeout=60s",
        "-c idle_in_transaction_session_timeout=60s",
    ]
)

STOP_TIMEOUT = 5.0  # the seconds that a block waits after a loss, for PostgreSQL to end its query


@contextmanager
def disconnect_on_loss(permit: semserver.Permit, fileno: int, discard: Callable[[], object]) -> Iterator[None]:
    """Disconnect from PostgreSQL if the permit is lost during the block, and then raise PermitLostError.

    That ends the running query, rejects all further ones, and rolls the transaction back. A cancel request would not
    be enough, because it has no effect between two queries.

    `fileno` is the connection's socket. `discard` must keep the pool from using that connection again.
    """
    link = socket.socket(fileno=os.dup(fileno))
    lock = threading.Lock()  # once `link` is closed, another socket can get its number
    ended = threading.Event()

    def shut_down(direction: int) -> None:
        with lock, suppress(OSError):  # the block has ended already
            link.shutdown(direction)

    def disconnect(_: semserver.PermitLostError) -> None:
        # Close only our direction. The block then waits until PostgreSQL has ended the query and closed the other one.
        # Otherwise it would release the permit at once, and the next holder's query would run beside this one.
        shut_down(socket.SHUT_WR)

        if not ended.wait(STOP_TIMEOUT):  # we may be cut off from PostgreSQL too
            shut_down(socket.SHUT_RDWR)

    try:
        permit.on_lost(disconnect)
        permit.check()  # the wait for a connection may have been long
        yield
    except Exception:
        # After a loss, the driver's error would blame the database for our own disconnect.
        try:
            permit.check()
        except semserver.PermitLostError as loss:
            raise loss from None
        raise
    finally:
        ended.set()
        with lock:
            link.close()
        if permit.lost:  # the driver may not have noticed the disconnect
            discard()
