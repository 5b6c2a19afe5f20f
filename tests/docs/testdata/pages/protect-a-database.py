"""Usage: protect-a-database.py FUNCTION [ARGUMENT...]

The jobs of protect-a-database.sh. They use the files in examples/postgres.
"""

import asyncio
import os
import subprocess
import sys
import time
import traceback
import unittest
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from unittest.mock import patch

import guard
import psycopg

import semserver

# A step of a transaction is a statement, or a function that blocks between two statements.
type Step = str | Callable[[], None]
type Transact = Callable[[list[Step]], None]

INSERT = "INSERT INTO sales VALUES (current_setting('application_name'), pg_backend_pid())"
LONG_QUERY = "SELECT pg_sleep(3600)"

# Those of guard.py would end a transaction that the loss of its permit has failed to end.
NO_TIMEOUTS = "SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = 0"

expect = unittest.TestCase()


def wait_until(condition: Callable[[], object]) -> None:
    give_up = time.monotonic() + 120
    while not condition():
        expect.assertLess(time.monotonic(), give_up)
        time.sleep(0.05)


# Each of the next three functions runs transactions with one example. It imports that late, because SQLAlchemy is slow
# to load, and because database.py connects.


@contextmanager
def with_threads(label: str) -> Iterator[Transact]:
    import database  # noqa: PLC0415

    def transact(steps: list[Step]) -> None:
        with database.transaction(label) as db:
            for step in steps:
                if isinstance(step, str):
                    db.execute(step)
                else:
                    step()

    yield transact


@contextmanager
def with_sqlalchemy(label: str) -> Iterator[Transact]:
    import database_sqlalchemy  # noqa: PLC0415
    from sqlalchemy import text  # noqa: PLC0415

    def transact(steps: list[Step]) -> None:
        with database_sqlalchemy.transaction(label) as session:
            for step in steps:
                if isinstance(step, str):
                    session.execute(text(step))
                else:
                    step()

    yield transact


@contextmanager
def with_asyncio(label: str) -> Iterator[Transact]:
    import database_asyncio  # noqa: PLC0415

    async def transact(steps: list[Step]) -> None:
        async with database_asyncio.transaction(label) as db:
            for step in steps:
                if isinstance(step, str):
                    await db.execute(step)
                else:
                    await asyncio.to_thread(step)

    with asyncio.Runner() as runner:
        runner.run(database_asyncio.pool.open())
        try:
            yield lambda steps: runner.run(transact(steps))
        finally:
            runner.run(database_asyncio.pool.close())


def check_example(name: str) -> None:
    """Run transactions that succeed, fail and lose their permits. The name marks their permits, sessions and rows."""
    os.environ["PGAPPNAME"] = name
    example = {"threads": with_threads, "sqlalchemy": with_sqlalchemy, "asyncio": with_asyncio}[name]
    monitor = psycopg.connect(autocommit=True, application_name="monitor")

    def count(query: str) -> int:
        [(number,)] = monitor.execute(query, (name,)).fetchall()
        return int(number)

    def sales() -> int:
        return count("SELECT count(*) FROM sales WHERE example = %s")

    def sessions(condition: str) -> int:
        return count(f"SELECT count(*) FROM pg_stat_activity WHERE application_name = %s AND {condition}")

    def long_queries() -> int:
        return sessions(f"state = 'active' AND query = '{LONG_QUERY}'")

    def revoke() -> None:
        with semserver.Client() as client:
            [holder] = [grant.holder for grant in client.holders("db") if grant.label == name]
        subprocess.run(["semctl", "release", "db", holder], check=True)

    def revoke_during_the_query() -> None:
        wait_until(long_queries)
        revoke()

    def revoke_and_await_the_rollback() -> None:
        revoke()
        wait_until(lambda: sessions("xact_start IS NOT NULL") == 0)

    def expect_loss(transact: Transact, steps: list[Step]) -> None:
        earlier_sales = sales()
        with expect.assertRaisesRegex(semserver.PermitLostError, "lost the permit of 'db'") as caught:
            transact([NO_TIMEOUTS, INSERT, *steps])

        # The block has released its permit, so the next holder's query can be running by now.
        expect.assertEqual(long_queries(), 0)
        expect.assertNotIn("OperationalError", "".join(traceback.format_exception(caught.exception)))

        # The transaction is rolled back, and the next one gets a connection that works.
        transact([INSERT])
        expect.assertEqual(sales(), earlier_sales + 1)

    with monitor, example(name) as transact, ThreadPoolExecutor() as operator:
        # Transactions commit, and reuse their connections.
        for _ in range(10):
            transact([INSERT])
        expect.assertEqual(sales(), 10)
        expect.assertLess(count("SELECT count(DISTINCT backend) FROM sales WHERE example = %s"), 10)

        # The database's own errors stay what they are.
        with expect.assertRaisesRegex(Exception, "division by zero"):
            transact([INSERT, "SELECT 1 / 0"])
        expect.assertEqual(sales(), 10)

        # The permit is lost during a query, before a further one, and before the commit.
        # PostgreSQL notices the first loss late, which shows whether the block waits for that.
        revocation = operator.submit(revoke_during_the_query)
        expect_loss(transact, ["SET LOCAL client_connection_check_interval = '1s'", LONG_QUERY])
        revocation.result()
        expect_loss(transact, [revoke_and_await_the_rollback, LONG_QUERY])
        expect_loss(transact, [revoke_and_await_the_rollback])

        # The block ends even if PostgreSQL does not react to the disconnect. One example is enough for guard.py.
        if name == "threads":
            revocation = operator.submit(revoke_during_the_query)
            with patch.object(guard, "STOP_TIMEOUT", 0.1), expect.assertRaises(semserver.PermitLostError):
                transact([NO_TIMEOUTS, "SET LOCAL client_connection_check_interval = 0", LONG_QUERY])
            revocation.result()
            expect.assertEqual(long_queries(), 1)
            count("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name = %s")


def lose_after_the_commit() -> None:
    """No statement follows the loss, so the driver cannot tell that its connection is broken."""
    with semserver.Client() as client, psycopg.connect() as db:
        permit = client.acquire("late", capacity=1)
        with guard.disconnect_on_loss(permit, db.fileno(), discard=db.close):
            client.close()
        expect.assertTrue(db.closed)


def serve() -> None:
    """Be a web service on port 8000, which runs the statement of each request."""
    import database  # noqa: PLC0415
    import fastapi  # noqa: PLC0415
    import uvicorn  # noqa: PLC0415

    def query(statement: str) -> str:
        with database.transaction("request") as db:
            db.execute(statement)
        return "served"

    app = fastapi.FastAPI()
    app.add_api_route("/", query)
    uvicorn.run(app)


def lock() -> None:
    """Nine transactions try the page's advisory locks. The ninth gets a place only when the first has ended."""
    statement = Path("advisory.sql").read_text()
    with ExitStack() as stack:
        connections = [stack.enter_context(psycopg.connect()) for _ in range(9)]
        places = [db.execute(statement).fetchone() for db in connections]
        expect.assertEqual(places, [(place,) for place in range(1, 9)] + [None])

        connections[0].commit()
        expect.assertEqual(connections[8].execute(statement).fetchone(), (1,))


globals()[sys.argv[1]](*sys.argv[2:])
