"""The scenario for Python clients. A library provides error (its exception class), open(variable, **options) and
the functions of its example. A client provides send, pipeline, transaction and close."""

import sys
import uuid
from unittest import mock

import redis
from helpers import Background, check, fields, info_fields, row, until, variable, waited
from long_wait import long_wait

WAIT = 20_000  # never reached
PAIRS = 100


class Scenario:
    def __init__(self, library):
        self.library = library
        self.client = None  # with default settings
        self.used = []  # semaphores for the final leak check
        self.second = 0  # token granted to the waiter

    def run_all(self):
        steps = [
            ("connect2", self.connect2), ("connect3", self.connect3), ("create", self.create), ("acquire", self.acquire),
            ("wait", self.wait), ("timeout", self.time_out), ("renew", self.renew), ("release2", self.release_twice),
            ("pipeline", self.pipeline), ("transaction", self.transaction), ("binary", self.binary),
            ("errors", self.errors), ("blocking", self.blocking), ("restart", self.restart),
            ("password", self.password), ("tls", self.tls), ("clean", self.clean),
        ]
        for name, run in steps:
            try:
                outcome, detail = "ok", run() or ""
            except Exception as error:  # continue with the next step
                outcome, detail = "failed", f"{type(error).__name__}: {error}"
            print(name, outcome, " ".join(detail.split()), sep="\t", flush=True)

    def name(self, suffix):
        """Returns a semaphore key and registers it for the final leak check."""
        key = variable("SEMSERVER_KEY") + suffix
        self.used.append(key)
        return key

    def semaphore(self, suffix, capacity=1):
        key = self.name(suffix)
        check("CREATE", self.client.send("SEM.CREATE", key, capacity), b"OK")
        return key

    def connect2(self):
        self.speaks(2, self.library.open("SEMSERVER_ADDR", protocol=2))

    def connect3(self):
        self.client = self.library.open("SEMSERVER_ADDR")
        self.speaks(3, self.client)
        return "by default"

    def speaks(self, resp, client):
        said = client.send("CLIENT", "INFO")
        check("RESP", int(said["resp"] if isinstance(said, dict) else said.split(b"resp=")[1].split()[0]), resp)
        key = self.name(f"resp{resp}")
        check("acquire", self.library.acquire(client, key, "one")[2], 30_000)
        check("capacity", info_fields(client, key)["capacity"], 8)
        check("SEM.INFO is a map", isinstance(client.send("SEM.INFO", key), dict), resp == 3)
        check("released", client.send("SEM.RELEASE", key, "one"), 1)

    def create(self):
        self.a = self.semaphore("a")
        check("capacity", info_fields(self.client, self.semaphore("c", 3))["capacity"], 3)

    def acquire(self):
        key = self.a
        grant = fields(self.client.send("SEM.ACQUIRE", key, "HOLDER", "slots", "LEASE", 60_000, "DETAILS"))
        token = grant["token"]
        check("token is a positive integer", isinstance(token, int) and token > 0, True)
        check("slots", grant["slots"], [[0, 0]])
        check("released", self.client.send("SEM.RELEASE", key, "slots"), 1)
        after, slot, lease = self.library.acquire(self.client, key, "first")
        check("token grows", after > token, True)
        check("slot and lease", (slot, lease), (0, 30_000))
        check("none left", self.library.acquire(self.client, key, "nobody"), None)

    def wait(self):
        key = self.a
        before, _, _ = self.library.acquire(self.client, key, "first")
        waiter = Background(self.library.acquire_waiting, key, "second", WAIT)
        until("second is queued", lambda: waited(self.client, key, b"second") is not None)
        check("released", self.client.send("SEM.RELEASE", key, "first"), 1)
        self.second = waiter.result()[0]
        check("its token is greater", self.second > before, True)

    def time_out(self):
        check("reply after WAIT", self.library.acquire_waiting(self.a, "third", 200), None)

    def renew(self):
        check("lease", self.library.renew(self.client, self.a, "second", self.second), 30_000)
        check("lease with an old token", self.library.renew(self.client, self.a, "second", self.second - 1), 0)

        # A node that is cut off rejects the renewal, but keeps the connection open. Up to version 5, redis-py has no class for that reply.
        self.renew_after(redis.exceptions.ClusterDownError("no leader"))
        self.renew_after(redis.ResponseError("CLUSTERDOWN no leader"))

    def renew_after(self, error):
        """Lets the first attempt of a renewal fail, on a client whose pool has two idle connections."""
        name = uuid.uuid4().hex
        shared = self.library.open("SEMSERVER_ADDR", client_name=name)

        def connections():
            return {c["id"] for c in self.client.send("CLIENT LIST") if c["name"] == name}

        # While one connection waits, the pool opens a second one.
        waiter = Background(shared.send, "SEM.ACQUIRE", self.a, "HOLDER", "pooled", "WAIT", WAIT)
        until("pooled is queued", lambda: waited(shared, self.a, b"pooled") is not None)
        self.client.send("SEM.CANCEL", self.a, "pooled")
        waiter.result()
        before = connections()
        check("connections in the pool", len(before), 2)

        with mock.patch.object(shared.redis, "execute_command", wraps=shared.redis.execute_command, side_effect=[error, mock.DEFAULT]):
            check("lease after a retry", self.library.renew(shared, self.a, "second", self.second), 30_000)
        check("new connections after the retry", len(connections() - before), 1)
        until("the retry has closed a connection", lambda: not before <= connections())
        check("connections that the retry has left open", len(connections() & before), 1)
        shared.close()

    def release_twice(self):
        check("with an old token", self.library.release(self.client, self.a, "second", self.second - 1), 0)
        check("first time", self.library.release(self.client, self.a, "second", self.second), 1)
        check("second time", self.library.release(self.client, self.a, "second", self.second), 0)

    def pipeline(self):
        key = self.semaphore("p")
        commands = []
        for i in range(PAIRS):
            commands += [("SEM.ACQUIRE", key, "HOLDER", i), ("SEM.RELEASE", key, i)]
        replies = self.client.pipeline(commands)
        check("holders", [int(grant[0]) for grant in replies[::2]], list(range(PAIRS)))
        check("released", replies[1::2], [1] * PAIRS)
        return "pipeline(transaction=False)"

    def transaction(self):
        x, y = self.semaphore("x"), self.semaphore("y")
        both = self.client.transaction([("SEM.ACQUIRE", x, "HOLDER", "tx"), ("SEM.ACQUIRE", y, "HOLDER", "ty")])
        check("holders", [grant[0] for grant in both], [b"tx", b"ty"])
        check("x released", self.client.send("SEM.RELEASE", x, "tx"), 1)
        check("y released", self.client.send("SEM.RELEASE", y, "ty"), 1)
        return "pipeline(), which is a transaction by default"

    def binary(self):
        key, holder = self.semaphore("b"), bytes(range(256))
        check("holder in the grant", self.client.send("SEM.ACQUIRE", key, "HOLDER", holder)[0], holder)
        check("holder is listed", row(self.client.send("SEM.HOLDERS", key), holder) is not None, True)
        check("released", self.client.send("SEM.RELEASE", key, holder), 1)

    def errors(self):
        key = self.semaphore("e", 2)
        self.library.acquire(self.client, key, "e")
        self.refused("NOSEM ", "SEM.INFO", key + "nosuch")
        self.refused("CONFLICT ", "SEM.ACQUIRE", key, "HOLDER", "e", "PERMITS", 2)
        self.refused("LEASE ", "SEM.ACQUIRE", key, "LEASE", "x")
        self.refused("unknown command", "SEM.NOSUCH", key)
        self.client.send("SEM.RELEASE", key, "e")
        return "ResponseError, whose text begins with the code, except that ERR is stripped"

    def refused(self, prefix, *words):
        """Expects an error reply with the given prefix."""
        try:
            reply = self.client.send(*words)
        except self.library.error as error:
            check("error", str(error)[: len(prefix)], prefix)
            return
        raise AssertionError(f"{words}: got {reply!r}, want {prefix}")

    def blocking(self):
        return long_wait(self.library, self.client, self.name("impatient"), self.name("patient"))

    def restart(self):
        """Holds a permit across a server restart."""
        key = self.semaphore("r")
        token = self.client.send("SEM.ACQUIRE", key, "HOLDER", "before", "LEASE", 600_000)[1]
        print("restart", flush=True)
        check("the harness says", sys.stdin.readline(), "restarted\n")
        failures = []

        def works():
            try:
                return info_fields(self.client, key)["in_use"] == 1
            except Exception as error:  # the report names the exception type
                failures.append(type(error).__name__)
                return False

        until("a command works again, and the permit is held", works)
        check("released", self.client.send("SEM.RELEASE", key, "before", "TOKEN", token), 1)
        return f"{failures[0]} at first, then it works again" if failures else "the next command works: it reconnects"

    def password(self):
        user, word = variable("SEMSERVER_USER"), variable("SEMSERVER_PASSWORD")
        check("PING", self.library.open("SEMSERVER_AUTH_ADDR", username=user, password=word).send("PING"), True)
        seen = []
        for options in ({}, {"username": user, "password": "wrong"}):
            try:
                self.library.open("SEMSERVER_AUTH_ADDR", **options).send("PING")
            except Exception as error:  # the report names the exception type
                seen.append(type(error).__name__)
        check("refusals", len(seen), 2)
        return f"no password: {seen[0]}; wrong password: {seen[1]}"

    def tls(self):
        client = self.library.open("SEMSERVER_TLS_ADDR", ssl=True, ssl_ca_certs=variable("SEMSERVER_TLS_CA"))
        check("PING", client.send("PING"), True)

    def clean(self):
        for key in self.used:
            left = info_fields(self.client, key)
            check(f"{key}: in use, waiters", (left["in_use"], left["waiters"]), (0, 0))
        self.client.close()
