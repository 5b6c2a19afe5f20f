"""Runs the Celery task of limit-each-customer.md on 8 workers, with Redis as the broker."""

import sys
import threading
import time
import unittest
from types import SimpleNamespace

import semserver
from celery import Celery, Task
from celery.contrib.testing.worker import start_worker

SPEEDUP = 10  # of the countdowns

started = []  # the customer and the report of each export
countdowns = []  # as the task has asked for them
may_finish = threading.Event()


def write_report(customer, report):
    started.append((customer, report))
    may_finish.wait()


class FastTask(Task):
    def retry(self, countdown):
        countdowns.append(countdown)
        return super().retry(countdown=countdown / SPEEDUP)


sys.modules["reports"] = SimpleNamespace(write_report=write_report)
sys.path.insert(0, ".")  # the page's files
import tasks

app = Celery(broker="redis://localhost", task_cls=FastTask)
client = semserver.Client()


class Recipe(unittest.TestCase):
    def setUp(self):
        started.clear()
        countdowns.clear()

    def wait_until(self, condition):
        deadline = time.monotonic() + 60
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"started: {started}")
            time.sleep(0.01)

    def test_backlog_does_not_block_another_customer(self):
        may_finish.clear()
        self.addCleanup(may_finish.set)
        jobs = [("busy", report) for report in range(30)] + [("quiet", 0)]
        for job in jobs:
            tasks.export.delay(*job)

        # No export ends meanwhile, so workers that wait for a permit would never get to the last job.
        self.wait_until(lambda: ("quiet", 0) in started)
        self.assertLessEqual(len(started), 5 + 1)

        may_finish.set()
        self.wait_until(lambda: len(started) >= len(jobs))
        self.assertCountEqual(started, jobs)

    def test_long_wait_does_not_outlast_the_visibility_timeout(self):
        with app.connection() as broker:
            visibility_timeout = broker.default_channel.visibility_timeout
        may_finish.set()
        client.pause("exports", 2 * visibility_timeout, group="paused")

        tasks.export.delay("paused", 0)
        self.wait_until(lambda: countdowns)
        self.assertLess(countdowns[0], visibility_timeout, "the broker would deliver the task twice")

        client.pause("exports", 0, group="paused")
        self.wait_until(lambda: started)
        self.assertEqual(started, [("paused", 0)])


with start_worker(app, pool="threads", concurrency=8, perform_ping_check=False, shutdown_timeout=60):
    unittest.main()
