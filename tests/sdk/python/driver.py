"""Calls the Python library on command, from threads or from asyncio. The protocol is in ../doc.go."""

import asyncio
import sys
import threading
import time
from contextlib import contextmanager

import semserver

KEYWORDS = {
    "ca": "ssl_ca_certs",
    "connections": "max_connections",
    "failopen": "fail_open",
    "maxwaiters": "max_waiters",
    "retry": "retry_timeout",
}
clients = {}
tasks = {}
output = threading.Lock()


def parse(key, value):
    if key in ("retry", "wait", "lease", "priority", "for"):
        return int(value) / 1000
    if key == "failopen":
        return True
    return int(value) if key in ("capacity", "connections", "permits", "maxwaiters") else value


class Task:
    def __init__(self, task_id, options):
        self.id = task_id
        self.client = clients[options.pop("client")]
        self.works = options.pop("work", False)
        self.options = options
        self.canceled = False

    def report(self, event, *fields):
        with output:
            print(event, self.id, *fields, flush=True)

    @contextmanager
    def reporting_end(self):
        try:
            yield
        except asyncio.CancelledError:
            self.report("ended", "Canceled")
        except semserver.ServerError as error:
            self.report("ended", f"ServerError:{error.code}", error)
        except Exception as error:
            self.report("ended", type(error).__name__.removesuffix("Error"), error)
        else:
            self.report("ended", "OK")

    def enter(self, permit):
        self.permit = permit
        permit.on_lost(lambda _: self.report("lost"))
        self.report("entered", *([permit.holder, permit.token, permit.slot] if permit.granted else []))
        while self.works:
            before = time.time_ns() // 1_000_000
            permit.check()
            self.report("worked", before)
            time.sleep(0.005)

    def inspect(self):
        try:
            token = self.permit.token
        except semserver.PermitLostError:
            token = "-"
        self.report("state", str(self.permit.lost).lower(), int(min(self.permit.remaining, 1e9) * 1000), token)

    def finish(self):
        self.finished.set()


class ThreadTask(Task):
    def spawn(self, verb):
        self.finished = threading.Event()
        threading.Thread(target=self.run, args=[verb], daemon=True).start()

    def run(self, verb):
        with self.reporting_end():
            if verb == "pause":
                self.client.pause(self.options["name"], self.options["for"])
            elif verb == "close":
                self.client.close()
            else:
                with self.client.permit(**self.options) as permit:
                    self.enter(permit)
                    self.finished.wait()
                    if self.canceled:
                        raise asyncio.CancelledError

    def cancel(self):
        """Python cannot interrupt a thread, so only the body reacts."""
        self.canceled = True
        self.finished.set()


class AsyncTask(Task):
    def spawn(self, verb):
        self.finished = asyncio.Event()
        self.task = asyncio.create_task(self.run(verb))
        self.task.add_done_callback(self.report_end)

    def report_end(self, task):
        with self.reporting_end():
            task.result()

    async def run(self, verb):
        if verb == "pause":
            await self.client.apause(self.options["name"], self.options["for"])
        elif verb == "close":
            await self.client.aclose()
        else:
            async with self.client.permit(**self.options) as permit:
                self.enter(permit)
                try:
                    await self.finished.wait()
                finally:
                    if permit.lost and not self.canceled:  # the story inspects a lost permit inside the block
                        await self.finished.wait()

    def cancel(self):
        self.canceled = True
        self.task.cancel()


def dispatch(line, task_class):
    verb, task_id, *pairs = line.split()
    options = {KEYWORDS.get(key, key): parse(key, value) for key, value in (pair.split("=", 1) for pair in pairs)}
    if verb == "client":
        addresses = options.pop("addrs").split(",") if "addrs" in options else []
        clients[task_id] = semserver.Client(*addresses, **options)
    elif verb in ("start", "pause", "close"):
        tasks[task_id] = task_class(task_id, options)
        tasks[task_id].spawn(verb)
    else:
        getattr(tasks[task_id], verb)()


async def main():
    while line := await asyncio.to_thread(sys.stdin.readline):
        dispatch(line, AsyncTask)


if sys.argv[1] == "asyncio":
    asyncio.run(main())
else:
    for line in sys.stdin:
        dispatch(line, ThreadTask)
