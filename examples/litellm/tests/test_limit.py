"""Tests the limit on parallel calls in four LiteLLM processes. Run `make test-litellm`."""

import http.client
import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from fleet import make_config, wait_for

LIMIT = 5
APIS = ["chat/completions", "messages", "responses"]
STALLS = ["stall-at-start", "stall-after-headers", "stall-after-chunk"]


def run_load(fleet, ports):
    """Send 120 requests from 20 callers. Half of them fail, time out or are canceled. Count the outcomes."""

    def request(i):
        rng = random.Random(i)
        kind = ["ok", "cancel", "ok", "timeout", "ok", "cancel", "ok", "fail"][i % 8]
        options = {"port": rng.choice(ports), "stream": rng.random() < 0.5, "num_retries": 0}
        if kind == "cancel":
            connection = fleet.send("stall-after-chunk", **options)
            if options["stream"]:
                connection.getresponse()
            time.sleep(rng.uniform(0, 0.2 if options["stream"] else 2))
            connection.close()
            return kind
        if kind == "timeout":
            return f"{kind} {fleet.call('stall-at-start', timeout=0.5, **options)[0]}"
        return f"{kind} {fleet.call('quick' if kind == 'ok' else kind, **options)[0]}"

    # Start with the provider at its limit, so that the result does not depend on this machine's speed.
    first = [fleet.send("stall-at-start", port=ports[i % len(ports)]) for i in range(LIMIT)]
    wait_for(lambda: fleet.stats()["active"], LIMIT)
    with ThreadPoolExecutor(20) as pool:
        results = pool.map(request, range(120))
        wait_for(lambda: fleet.total("waiters") + fleet.stats()["rejected"] > 0, True)
        for connection in first:
            connection.close()
        outcomes = Counter(results)
    fleet.expect()
    print("callers:", dict(outcomes), "provider:", fleet.stats())
    return outcomes


@pytest.mark.parametrize("api", APIS)
def test_stream_completes(fleet, api):
    status, text = fleet.call("quick", api=api, stream=True)
    assert status == 200 and "Hello" in text
    fleet.expect()


def test_load_stays_within_the_limit(fleet):
    assert run_load(fleet, fleet.ports) == {"ok 200": 60, "cancel": 30, "timeout 408": 15, "fail 500": 15}
    assert fleet.stats()["peak"] == LIMIT


def test_load_exceeds_the_limit_with_max_parallel_requests_instead(fleet):
    config = make_config(fleet.provider_port)
    del config["litellm_settings"]["callbacks"]
    config["model_list"][0]["litellm_params"]["max_parallel_requests"] = LIMIT
    run_load(fleet, list(fleet.start_replicas(4, config)))
    assert fleet.stats()["rejected"] > 0
    fleet.stats("DELETE")


@pytest.mark.parametrize(
    ("api", "prompt", "stream"), [(APIS[0], STALLS[0], False), *((a, s, True) for a in APIS for s in STALLS)]
)
def test_disconnect_closes_the_call_before_the_next_starts(fleet, api, prompt, stream):
    running = [fleet.send(prompt, api=api, stream=stream) for _ in range(LIMIT)]
    fleet.expect(calls=LIMIT, permits=LIMIT)
    if prompt == "stall-after-chunk":
        response = running[0].getresponse()
        assert any(b"Hello" in line for line in response)
    fleet.send(prompt, api=api, stream=stream)
    fleet.expect(calls=LIMIT, permits=LIMIT, waiters=1)
    running[0].close()
    wait_for(lambda: fleet.stats()["calls"], LIMIT + 1)


@pytest.mark.parametrize("stream", [False, True])
def test_disconnect_leaves_the_queue(fleet, stream):
    fleet.send("stall-at-start", model="shared")
    fleet.expect(calls=1, permits=1)
    timeouts = fleet.total("wait_timeouts")
    queued = fleet.send("quick", model="shared", key="secret-b", stream=stream)
    fleet.expect(calls=1, permits=1, waiters=1)
    queued.close()
    fleet.expect(calls=1, permits=1)
    assert fleet.total("wait_timeouts") == timeouts


def test_timeout_in_a_stream_releases_the_permit(fleet):
    assert "Timeout" in fleet.call("stall-after-chunk", stream=True, timeout=1, num_retries=0)[1]
    fleet.expect()


def test_retry_exchanges_its_permit_for_a_new_one(fleet):
    grants = fleet.total("grants_immediate")
    assert fleet.call("fail", model="shared", num_retries=1)[0] == 500  # Its capacity is 1.
    assert (fleet.stats()["calls"], fleet.total("grants_immediate")) == (2, grants + 2)


def test_fallback_exchanges_its_permit_for_a_new_one(fleet):
    fleet.send("stall-at-start", model="broken", fallbacks=["chat"], num_retries=0)
    fleet.expect(calls=1, permits=1)
    assert fleet.sem("INFO", *fleet.names("broken:*"))["in_use"] == 0


@pytest.mark.parametrize(
    ("prompt", "stream"), [("stall-after-chunk reject-during", True), ("quick reject-after", False)]
)
def test_rejection_by_a_guardrail_releases_the_permit(fleet, prompt, stream):
    status, text = fleet.call(prompt, stream=stream, guardrails=["test"])
    assert status == 400 and "rejected by the guardrail" in text
    assert fleet.stats()["calls"] == 1
    fleet.expect()


def test_wait_ends_with_429_for_this_key_and_model_only(fleet):
    port = fleet.ports[1]
    fleet.send("stall-at-start", model="single")
    fleet.expect(calls=1, permits=1)
    for api in APIS:
        status, text = fleet.call("quick", api=api, model="single", port=port)
        assert status == 429 and "too many requests" in text
        assert fleet.call("quick", model="broken", fallbacks=["single"], num_retries=0, port=port)[0] != 200
    assert fleet.call("quick", model="single", key="secret-b", port=port)[0] == 200
    assert fleet.call("quick", model="chat", port=port)[0] == 200
    assert fleet.call("quick", model="single", fallbacks=["chat"], port=port)[0] == 200
    assert "secret" not in str(fleet.names())


def test_caller_cannot_dodge_the_limit_or_create_semaphores(fleet):
    response = fleet.send("stall-after-chunk", model="single", stream=True).getresponse()
    names = fleet.names()
    forged = {"semaphore": {"name": "forged", "capacity": 9}}
    for body, status in [
        ({"model": "alias"}, 429),
        ({"model": "any/made-up"}, 429),
        ({"model": response.headers["x-litellm-model-id"]}, 429),
        ({"model": "single", "model_info": forged}, 429),
        ({"model": "single", "user": "b", "metadata": {"user_api_key": "b", "model_info": forged}}, 429),
        ({"model": "single,single"}, 400),
        ({"model": "made-up"}, 400),
    ]:
        assert fleet.call("quick", **body)[0] == status, body
    assert (fleet.stats()["calls"], fleet.names()) == (1, names)


@pytest.mark.parametrize(("model", "cause"), [("typo", b"model_info.semaphore of typo"), ("no-capacity", b"NOSEM")])
def test_bad_settings_do_not_look_like_an_outage(fleet, model, cause):
    response = fleet.send("quick", model=model).getresponse()
    assert response.status == 500
    assert cause in response.read()


def test_lost_permit_aborts_the_call(fleet):
    plain = fleet.send("stall-at-start", model="short-lease")
    stream = fleet.send("stall-after-chunk", model="short-lease", stream=True).getresponse()
    fleet.expect(calls=2, permits=2)
    fleet.sem("DELETE", *fleet.names("short-lease:*"), "FORCE")
    assert plain.getresponse().status == 503
    with pytest.raises(http.client.IncompleteRead):
        stream.read()
    fleet.expect()


def test_permits_of_a_killed_replica_expire(fleet):
    [(port, replica)] = fleet.start_replicas(1, make_config(fleet.provider_port)).items()
    assert fleet.call("quick", port=port)[0] == 200  # The first call is slow.
    for _ in range(LIMIT):
        fleet.send("stall-at-start", model="short-lease", port=port)
    fleet.expect(calls=LIMIT, permits=LIMIT)
    replica.kill()
    assert fleet.call("quick", model="short-lease")[0] == 200
    wait_for(lambda: fleet.total("expirations"), LIMIT)


def test_fail_open_lets_a_running_call_go_on_and_counts_it(fleet):
    target = {"model": "bounded", "port": fleet.ports[0]}  # The limit is per process.
    running = fleet.send("stall-at-start", **target)
    fleet.expect(calls=1, permits=1)
    fleet.semserver.kill()
    fleet.semserver.wait()
    try:
        assert fleet.call("quick", **target)[0] == 503  # This takes 10 seconds, so the lease has run out.
        assert fleet.stats()["active"] == 1
        running.close()
        wait_for(lambda: fleet.call("quick", **target)[0], 200)
    finally:
        fleet.start_semserver()
    wait_for(lambda: [fleet.call("quick", port=port)[0] for port in fleet.ports], [200] * 4)


def test_outage_follows_the_operators_choice(fleet):
    fleet.semserver.kill()
    fleet.semserver.wait()
    try:
        closed = [fleet.send("quick", port=port) for port in fleet.ports]
        opened = [fleet.send("quick", model="fail-open", port=port) for port in fleet.ports]
        assert [c.getresponse().status for c in closed + opened] == [503] * 4 + [200] * 4
        assert fleet.stats()["calls"] == 4
    finally:
        fleet.start_semserver()
    wait_for(lambda: [fleet.call("quick", port=port)[0] for port in fleet.ports], [200] * 4)
    for _ in range(LIMIT + 3):
        fleet.send("stall-at-start", model="fail-open")
    fleet.expect(calls=LIMIT, permits=LIMIT, waiters=3)
