"""A worker with the SQL for PostgreSQL of docs/guides/fencing.md.

It needs our Python library and `pip install 'psycopg[binary]'`, and finds PostgreSQL through PGHOST and its relatives.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg

import semserver


@contextmanager
def fenced_transaction(db: psycopg.Connection, permit: semserver.Permit) -> Iterator[None]:
    with db.transaction():
        db.execute("SET LOCAL idle_in_transaction_session_timeout = '3s'")
        db.execute("SELECT check_token(%s, %s, %s)", (permit.name, [permit.slot], permit.token))
        yield


try:
    with psycopg.connect(autocommit=True) as db, semserver.permit("report", capacity=3) as permit:
        with fenced_transaction(db, permit):
            [(items,)] = db.execute("SELECT items FROM report WHERE slot = %s", (permit.slot,)).fetchall()

        items.append(int(input("Next item: ")))  # stands for your work

        with fenced_transaction(db, permit):
            db.execute("UPDATE report SET items = %s WHERE slot = %s", (items, permit.slot))
        print("saved", items)
except semserver.PermitLostError:
    sys.exit("my permit is lost")
except psycopg.Error as error:
    if error.sqlstate != "SEM01":
        raise
    sys.exit("not saved, because another worker has my slot")
