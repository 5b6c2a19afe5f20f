"""Checks that examples/llm/gateway.py keeps its promises, with the settings that the commands of limit-calls.md have made."""

import json
import os
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import patch

import openai
import semserver

calls = []  # the prompts that have reached the provider


class Provider(BaseHTTPRequestHandler):
    """Answers the prompt "down" with 503, and "busy VALUE" with 429 and that Retry-After."""

    def do_POST(self):
        prompt = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["messages"][0]["content"]
        calls.append(prompt)
        time.sleep(0.15)
        word, _, retry_after = prompt.partition(" ")
        self.send_response({"busy": 429, "down": 503}.get(word, 200))
        self.send_header("Content-Type", "application/json")
        if retry_after:
            self.send_header("Retry-After", retry_after)
        self.end_headers()
        self.wfile.write(b'{"usage": {"total_tokens": 100}}')

    def log_message(self, *_):
        pass


ThreadingHTTPServer.request_queue_size = 100
provider = ThreadingHTTPServer(("127.0.0.1", 0), Provider)
threading.Thread(target=provider.serve_forever, daemon=True).start()
os.environ.update(OPENAI_API_KEY="none", OPENAI_BASE_URL=f"http://127.0.0.1:{provider.server_port}")

import gateway  # creates its clients, so the variables must be set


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

    def test_failed_calls_are_free_and_not_repeated(self):
        for _ in range(3):
            with self.assertRaises(openai.InternalServerError):
                gateway.complete("unlucky", "down", max_tokens=49_000, wait=10)
        self.assertEqual(len(calls), 3)

    def test_429_pauses_all_customers(self):
        with self.assertRaises(openai.RateLimitError):
            gateway.complete("acme", "busy 600")
        with self.assertRaises(semserver.NoPermitError) as refusal:
            gateway.complete("other", "Hi", wait=0)
        self.assertTrue(30 < refusal.exception.retry_after <= 60)

    def test_429_pauses_whatever_its_retry_after(self):
        for prompt, seconds in {"busy": 5, "busy 0": 1, "busy 2.5": 2.5, "busy Fri, 31 Dec 2100 23:59:59 GMT": 5}.items():
            with self.subTest(prompt), patch.object(gateway.client, "pause") as pause:
                with self.assertRaises(openai.RateLimitError):
                    gateway.complete("acme", prompt)
                pause.assert_called_once_with("llm", seconds)


unittest.main()
