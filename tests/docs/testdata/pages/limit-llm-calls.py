"""Checks that the code of limit-llm-calls.md keeps the page's promises, with the settings that its commands have made."""

import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import semserver

sys.path.insert(0, ".")  # the page's files
import gateway

calls = []  # the prompts that have reached the provider


class RateLimitError(Exception):
    """Like that of OpenAI's and Anthropic's libraries."""

    response = SimpleNamespace(headers={"retry-after": "600"})


def ask_model(prompt, max_tokens):
    if prompt == "busy":
        raise RateLimitError
    calls.append(prompt)
    time.sleep(0.15)
    choice = SimpleNamespace(message=SimpleNamespace(content="Hello"))
    return SimpleNamespace(choices=[choice], usage=SimpleNamespace(total_tokens=100))


gateway.ask_model = ask_model
gateway.RateLimitError = RateLimitError


class Guide(unittest.TestCase):
    def setUp(self):
        calls.clear()
        gateway.client.pause("llm", 0)

    def test_batch_does_not_block_a_quiet_customer(self):
        stop = threading.Event()

        def run_batch():
            while not stop.is_set():
                gateway.complete("acme", "batch")

        def overtaking_calls():
            """Make a quiet call, and count the batch's calls that start while it waits."""
            earlier = len(calls)
            gateway.complete("quiet", "quiet")
            return calls[earlier:].index("quiet")

        start = time.monotonic()
        with ThreadPoolExecutor(20) as pool:
            workers = [pool.submit(run_batch) for _ in range(20)]
            try:
                while gateway.client.info("llm").waiters < 10:
                    self.assertLess(time.monotonic() - start, 60, "the batch does not queue")
                    time.sleep(0.05)
                overtaken = [overtaking_calls() for _ in range(3)]
                self.assertLessEqual(len(calls), 2 + (time.monotonic() - start) * 950 / 60)
            finally:
                stop.set()
        for worker in workers:
            worker.result()

        # In order of arrival, at least 10 calls would go first. Take the best try, because a thread can start late.
        self.assertLessEqual(min(overtaken), 2)

    def test_calls_are_settled(self):
        for _ in range(2):  # the group's budget gains less than one token a second
            gateway.complete("trial", "Hi", max_tokens=49_000, wait=10)
        gateway.complete("trial", "Hi", max_tokens=1, wait=10)

        with self.assertRaisesRegex(semserver.ServerError, "TOOMANY"):
            gateway.complete("acme", "Hi", max_tokens=2_000_000)

    def test_429_pauses_all_customers(self):
        with self.assertRaises(RateLimitError):
            gateway.complete("acme", "busy")
        with self.assertRaises(semserver.NoPermitError) as refusal:
            gateway.complete("other", "Hi", wait=0)
        self.assertTrue(500 < refusal.exception.retry_after <= 600)


unittest.main()
