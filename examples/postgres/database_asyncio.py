"""At most 8 transactions at once across all processes, with asyncio and psycopg's pool.

It needs guard.py, our Python library and `pip install 'psycopg[binary,pool]'`, and finds PostgreSQL through PGHOST and
its relatives. docs/guides/protect-a-database.md explains the numbers.

    async with pool:  # once, for as long as your service runs
        async with transaction("sales report") as db:
            await db.execute("SELECT 1")

- After a loss, the library cancels the block. psycopg then cancels the query, and waits for its end.
- Each process has its own pool, and a busy one can hold all permits. So the pool is as large as the capacity, and
  PostgreSQL's `max_connections` must allow that many connections for each process.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from guard import OPTIONS
from psycopg import AsyncConnection
from psycopg_pool import AsyncConnectionPool

import semserver

pool = AsyncConnectionPool(min_size=1, max_size=8, kwargs={"options": OPTIONS}, open=False)


@asynccontextmanager
async def transaction(label: str) -> AsyncIterator[AsyncConnection]:
    """Commit at the end of the block, and roll back after an error. A lost permit raises PermitLostError."""
    async with (
        semserver.permit("db", capacity=8, lease=10, wait=15, label=label) as permit,
        pool.connection() as db,
        db.transaction(),
    ):
        yield db
        permit.check()  # before the commit
