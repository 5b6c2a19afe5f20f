"""At most 8 transactions at once across all processes, with threads and psycopg's pool.

It needs guard.py, our Python library and `pip install 'psycopg[binary,pool]'`, and finds PostgreSQL through PGHOST and
its relatives. docs/guides/protect-a-database.md explains the numbers.

    with transaction("sales report") as db:
        db.execute("SELECT 1")

- The block commits at its end, and rolls back after an error. A lost permit raises PermitLostError.
- Each process has its own pool, and a busy one can hold all permits. So the pool is as large as the capacity, and
  PostgreSQL's `max_connections` must allow that many connections for each process.
- A pool does not survive a fork. With gunicorn's `--preload` or with Celery, import this module in the worker.
"""

import atexit
from collections.abc import Iterator
from contextlib import contextmanager

from guard import OPTIONS, disconnect_on_loss
from psycopg import Connection
from psycopg_pool import ConnectionPool

import semserver

pool = ConnectionPool(min_size=1, max_size=8, kwargs={"options": OPTIONS}, open=True)
atexit.register(pool.close)


@contextmanager
def transaction(label: str) -> Iterator[Connection]:
    with (
        semserver.permit("db", capacity=8, lease=10, wait=15, label=label) as permit,
        pool.connection() as db,
        disconnect_on_loss(permit, db.fileno(), discard=db.close),
        db.transaction(),
    ):
        yield db
        permit.check()  # before the commit
