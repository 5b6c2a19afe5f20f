"""Calls the Python library on command, from threads or from asyncio. The protocol is in ../doc.go."""

import asyncio
import queue
import sys
import threading
import time
from contextlib import contextmanager

import semserver

KEYWORDS = {
    "ca": "ssl_ca_certs",
    "failopen": "fail_open",
    "failopendelay": "fail_open_delay",
    "failopenlimit": "fail_open_limit",
    "for": "seconds",
    "grouplimit": "group_limit",
    "grouprate": "group_rate",
    "groupbudget": "group_budget",
    "ifabsent": "if_absent",
    "maxhold": "max_hold",
    "maxlease": "max_lease",
    "maxwaiters": "max_waiters",
    "passwordfile": "password_file",
    "retry": "retry_timeout",
    "user": "username",
}
TIMES = {"failopendelay", "for", "idle", "lease", "maxhold", "maxlease", "priority", "quarantine"}
TIMES |= {"budgetperiod", "groupbudgetperiod", "grouprateperiod", "rateperiod", "retry", "wait"}
COUNTS = {"capacity", "cost", "failopenlimit", "grouplimit", "limit", "maxwaiters", "permits", "weight"}
COUNTS |= {"budget", "budgetburst", "rate", "rateburst"}
COUNTS |= {"groupbudget", "groupbudgetburst", "grouprate", "grouprateburst"}
FLAGS = {"async", "failopen", "ifabsent", "reset", "work"}

clients = {}
tasks = {}
events = queue.SimpleQueue()  # one thread prints them, because thousands that share a lock are slow


def parse_options(pairs):
    options = {}
    for pair in pairs:
        key, value = pair.split("=", 1)
        if key in TIMES:
            value = int(value) / 1000
        elif key in COUNTS:
            value = int(value)
        elif key in FLAGS:
            value = value == "1"
        options[KEYWORDS.get(key, key)] = value

    options.pop("async", None)
    for key in ("rate", "budget", "grouprate", "groupbudget"):
        name = KEYWORDS.get(key, key)
        if name in options:
            period = options.pop(key + "period", 0)
            burst = options.pop(key + "burst", None)
            options[name] = semserver.Rate(options[name], period, burst)
    return options


def report(*fields):
    events.put(" ".join(map(str, fields)))


def print_events():
    for line in iter(events.get, None):
        print(line, flush=events.empty())
    sys.stdout.flush()


def ms(seconds):
    return -1 if seconds is None else round(seconds * 1000)


def describe_error(error):
    match error:
        case semserver.OutOfMemoryError():
            return "OutOfMemory"
        case semserver.ServerError():
            return f"ServerError:{error.code}"
        case semserver.QueueFullError():
            return "QueueFull"
        case semserver.NoPermitError():
            return f"NoPermit:{error.wait_reason}:{ms(error.retry_after or 0)}"
        case semserver.UnavailableError():
            return "Unavailable"
        case ValueError() | TypeError():
            return "Invalid"
        case _:
            return type(error).__name__.removesuffix("Error")


def describe_rate(key, rate):
    if rate is None:
        return {key: -1, key + "period": -1, key + "burst": -1}
    return {key: rate.amount, key + "period": ms(rate.period), key + "burst": rate.burst}


def describe_result(result):
    match result:
        case semserver.Usage():
            return {"capacity": result.capacity, "in_use": result.in_use, "available": result.available}
        case semserver.SemaphoreInfo():
            return {
                "capacity": result.capacity,
                "in_use": result.in_use,
                "available": result.available,
                "holders": result.holders,
                "waiters": result.waiters,
                "revision": result.revision,
                "paused": ms(result.paused),
                "lease": ms(result.lease),
                "maxlease": ms(result.max_lease),
                "maxhold": ms(result.max_hold),
                "quarantine": ms(result.quarantine),
                "idle": ms(result.idle),
                "grouplimit": -1 if result.group_limit is None else result.group_limit,
                "maxwaiters": -1 if result.max_waiters is None else result.max_waiters,
                **describe_rate("rate", result.rate),
                **describe_rate("budget", result.budget),
                **describe_rate("grouprate", result.group_rate),
                **describe_rate("groupbudget", result.group_budget),
                "wait_reason": result.wait_reason,
                "budget_available": result.budget_available,
            }
        case [semserver.HolderInfo() as first, *_]:
            return {"count": len(result), "first": first.holder, "cost": first.cost}
        case [semserver.WaiterInfo() as first, *_]:
            return {"count": len(result), "first": first.holder, "priority": ms(first.priority), "cost": first.cost}
        case []:
            return {"count": 0, "first": "-"}
        case _:
            return {}


@contextmanager
def reporting_end(task_id):
    """Report how the block ends. It can add fields to the dictionary that it gets."""
    fields = {}
    try:
        yield fields
    except asyncio.CancelledError:
        report("ended", task_id, "Canceled")
    except Exception as error:
        report("ended", task_id, describe_error(error), error)
    else:
        report("ended", task_id, "OK", *(f"{key}={value}" for key, value in fields.items()))


class Task:
    def __init__(self, task_id, verb, options):
        self.id = task_id
        self.method = "set_group" if verb == "setgroup" else verb
        self.client = clients[options.pop("client")]
        self.works = options.pop("work", False)
        self.handle = options.pop("handle", None)
        if "inside" in options:
            options["inside"] = tasks[options["inside"]].permit
        self.options = options
        self.canceled = False

    def enter(self, permit):
        self.permit = permit
        permit.on_lost(lambda _: report("lost", self.id))
        if permit.granted:
            slots = ",".join(f"{first}-{last}" for first, last in permit.slots)
            report("entered", self.id, permit.holder, permit.token, permit.slot, slots or "-")
        else:
            report("entered", self.id)

        while self.works:
            before = time.time_ns() // 1_000_000
            permit.check()
            report("worked", self.id, before)
            time.sleep(0.005)

    def inspect(self):
        try:
            token = self.permit.token
        except semserver.PermitLostError:
            token = "-"
        report("state", self.id, str(self.permit.lost).lower(), int(min(self.permit.remaining, 1e9) * 1000), token)

    def settle(self, cost):
        self.permit.settle(cost)

    def detach(self):
        try:
            report("detached", self.id, self.permit.detach())
        except semserver.PermitLostError:
            report("detached", self.id, "-")

    def finish(self):
        self.finished.set()


class ThreadTask(Task):
    def spawn(self):
        self.finished = threading.Event()
        self.awake = threading.Event()  # clear while the body waits for `finished`
        self.awake.set()
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        with reporting_end(self.id) as fields:
            if self.method == "start":
                self.hold()
            else:
                fields.update(describe_result(getattr(self.client, self.method)(**self.options)))

    def hold(self):
        block = self.client.resume(self.handle) if self.handle else self.client.permit(**self.options)
        with block as permit:
            self.enter(permit)
            self.awake.clear()
            self.finished.wait()
            self.awake.set()
            if self.canceled:
                raise asyncio.CancelledError

    def finish(self):
        """Wake one thread at a time. Thousands that compete for the GIL can stop any other thread for seconds."""
        super().finish()
        self.awake.wait()

    def cancel(self):
        """Python cannot interrupt a thread, so only the body reacts."""
        self.canceled = True
        self.finished.set()


class AsyncTask(Task):
    def spawn(self):
        self.finished = asyncio.Event()
        if self.method == "start":
            self.task = asyncio.create_task(self.hold())
        else:
            self.task = asyncio.create_task(getattr(self.client, "a" + self.method)(**self.options))
        self.task.add_done_callback(self.report_end)

    def report_end(self, task):
        with reporting_end(self.id) as fields:
            fields.update(describe_result(task.result()))

    async def hold(self):
        block = await self.client.aresume(self.handle) if self.handle else self.client.permit(**self.options)
        async with block as permit:
            self.enter(permit)
            try:
                await self.finished.wait()
            except asyncio.CancelledError:
                if not self.canceled:  # the tests inspect a lost permit inside the block
                    report("interrupted", self.id)
                    await self.finished.wait()
                raise

    def cancel(self):
        self.canceled = True
        self.task.cancel()


def dispatch(line, task_class):
    verb, task_id, *pairs = line.split()
    options = parse_options(pairs)
    if verb == "client":
        addresses = [options.pop("addrs")] if "addrs" in options else []
        with reporting_end(task_id):
            clients[task_id] = semserver.Client(*addresses, **options)
    elif verb in ("cancel", "detach", "finish", "inspect", "settle"):
        getattr(tasks[task_id], verb)(**options)
    else:
        tasks[task_id] = task_class(task_id, verb, options)
        tasks[task_id].spawn()


async def run_tasks():
    commands = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(commands), sys.stdin)
    async for line in commands:
        dispatch(line.decode(), AsyncTask)


def run_threads():
    threading.stack_size(512 * 1024)
    for line in sys.stdin:
        dispatch(line, ThreadTask)


def main():
    printer = threading.Thread(target=print_events, daemon=True)
    printer.start()
    if sys.argv[1] == "asyncio":
        asyncio.run(run_tasks())
    else:
        run_threads()
    events.put(None)
    printer.join()


if __name__ == "__main__":
    main()
