"""Tests the limits per minute in four LiteLLM processes. Run `make test-litellm`."""

import os
import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

APIS = {"chat/completions": "metered", "messages": "metered-claude", "responses": "metered"}  # with their models
TOKENS = 300  # what the provider reports for each call
CALL_SECONDS = 1


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("api", APIS)
def test_call_settles_with_the_providers_usage(fleet, api, stream):
    before = fleet.total("cost_total")
    assert fleet.call("quick", api=api, model=APIS[api], stream=stream)[0] == 200
    fleet.expect()
    assert fleet.total("cost_total") - before == TOKENS


def test_caller_cannot_hide_the_usage_of_a_stream(fleet):
    before = fleet.total("cost_total")
    options = {"max_tokens": 1, "stream": True, "stream_options": {"include_usage": False}}
    assert fleet.call("quick", model="metered", **options)[0] == 200
    fleet.expect()
    assert fleet.total("cost_total") - before == TOKENS


def test_stream_that_breaks_off_keeps_its_estimate(fleet):
    before = fleet.total("cost_total")
    connection = fleet.send("stall-after-chunk", api="messages", model="metered-claude", stream=True, max_tokens=2000)
    assert any(b"Hello" in line for line in connection.getresponse())
    connection.close()
    fleet.expect()
    assert 2000 < fleet.total("cost_total") - before < 2100


def test_estimate_is_bounded_and_leaves_out_images(fleet):
    image = {"type": "image_url", "image_url": {"url": "data:image/png;base64," + "A" * 100_000}}
    before = fleet.total("cost_total")
    fleet.send([{"type": "text", "text": "stall-at-start"}, image], model="metered", max_tokens=10**9)
    fleet.expect(calls=1, permits=1)
    assert 32_768 < fleet.total("cost_total") - before < 33_000
    fleet.sem("RESIZE", "metered", 5, "BUDGET", 0, 0)  # refills it for the next test
    fleet.sem("RESIZE", "metered", 5, "BUDGET", 1_000_000, 60_000)


def test_request_above_the_budget_gets_400(fleet):
    status, text = fleet.call("quick", model="tiny", max_tokens=500)
    assert status == 400 and "exceeds the limit" in text
    info = fleet.sem("INFO", *fleet.names("tiny:*"))
    assert (info["rate"], info["budget"], info["idle_ms"]) == (60, 100, 24 * 3600 * 1000)


@pytest.mark.parametrize("stream", [False, True])
def test_429_pauses_all_replicas(fleet, stream):
    before = fleet.total("cost_total")
    try:
        assert fleet.call("busy", model="metered", stream=stream, num_retries=0, port=fleet.ports[0])[0] == 429
        response = fleet.send("quick", model="metered", key="secret-b", port=fleet.ports[1]).getresponse()
        assert response.status == 429
        assert 0 < int(response.headers["retry-after"]) <= 60
        fleet.expect()
        assert (fleet.stats()["calls"], fleet.total("cost_total")) == (1, before)
    finally:
        fleet.sem("PAUSE", "metered", 0)


def test_flood_shares_the_budget_with_quiet_tenants(fleet):
    """One tenant floods the example's model "mini" while two make a call now and then.

    The figures depend on the machine, so they are only printed, unless FLOOD_SECONDS sets the length of the run.
    """
    strict = "FLOOD_SECONDS" in os.environ
    seconds = float(os.environ.get("FLOOD_SECONDS", 2))
    stop = threading.Event()

    def run_caller(key, mean_pause):
        """Call until the run ends. Return the waits, which include the time that LiteLLM itself takes."""
        waits = []
        while not stop.is_set():
            start = time.monotonic()
            stream = random.random() < 0.5
            port = random.choice(fleet.ports)
            # With the prompt, the estimate is three times the real cost.
            options = {"max_tokens": 3 * TOKENS - 10, "num_retries": 0}
            status, text = fleet.call("Hi", model="mini", key=key, stream=stream, port=port, **options)
            assert status == 200 or (status == 429 and not strict), text
            waits.append(time.monotonic() - start - CALL_SECONDS)
            stop.wait(random.uniform(0, 2 * mean_pause))
        return waits

    # A replica's first calls are slow, so they would reach the provider long after their grants, and all at once.
    if strict:
        for port in fleet.ports:
            for stream in (False, True):
                assert fleet.call("quick", model="mini", stream=stream, port=port)[0] == 200
        fleet.expect()
        fleet.stats("DELETE")

    charged_before = fleet.total("cost_total")
    with ThreadPoolExecutor(42) as pool:
        flood = [pool.submit(run_caller, "flood", 0) for _ in range(40 if strict else 12)]
        quiet = [pool.submit(run_caller, key, 1) for key in ("quiet-a", "quiet-b")]
        try:
            time.sleep(seconds / 4)  # The full bucket at the start must not flatter the result.
            start = time.monotonic()
            tokens_before = fleet.stats()["tokens"]
            time.sleep(seconds * 3 / 4)
            tokens_per_minute = (fleet.stats()["tokens"] - tokens_before) / (time.monotonic() - start) * 60
        finally:
            stop.set()
    fleet.expect()

    stats = fleet.stats()
    fleet.stats("DELETE")  # The fixture accepts no 429.
    used = tokens_per_minute / fleet.sem("INFO", "litellm:mini")["budget"]
    flood_wait = statistics.median(wait for caller in flood for wait in caller.result())
    quiet_waits = [statistics.median(caller.result()) for caller in quiet]
    print(f"provider: {stats}; budget used: {used:.1%}")
    print(f"median waits: flood {flood_wait:.2f} s, quiet {quiet_waits[0]:.2f} s and {quiet_waits[1]:.2f} s")

    assert fleet.total("cost_total") - charged_before == stats["tokens"]
    if strict:
        assert stats["rejected"] == 0
        assert used >= 0.85
        assert max(quiet_waits) < 1
