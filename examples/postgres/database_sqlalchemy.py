"""At most 8 transactions at once across all processes, with threads and SQLAlchemy.

It needs guard.py, our Python library and `pip install sqlalchemy 'psycopg[binary]'`, and finds PostgreSQL through
PGHOST and its relatives. docs/guides/protect-a-database.md explains the numbers.

    with transaction("sales report") as session:
        session.execute(text("SELECT 1"))

- Each process has its own pool, and a busy one can hold all permits. So the pool can grow to the capacity, and
  PostgreSQL's `max_connections` must allow that many connections for each process.
- Objects keep their loaded values after the block, but cannot load more, because that query would have no permit.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from guard import OPTIONS, disconnect_on_loss
from sqlalchemy import create_engine
from sqlalchemy.orm import Session

import semserver

engine = create_engine("postgresql+psycopg://", pool_size=8, max_overflow=0, connect_args={"options": OPTIONS})


@contextmanager
def transaction(label: str) -> Iterator[Session]:
    """Commit at the end of the block, and roll back after an error. A lost permit raises PermitLostError."""
    with (
        semserver.permit("db", capacity=8, lease=10, wait=15, label=label) as permit,
        engine.connect() as connection,
        disconnect_on_loss(permit, connection.connection.fileno(), discard=connection.invalidate),
        Session(connection, expire_on_commit=False) as session,
        session.begin(),
    ):
        yield session
        session.flush()
        permit.check()  # before the commit
