"""A stub LLM provider that enforces limits with 429. Usage: provider.py [PORT]

The model gpt-4o-mini allows 10 calls in any second, and 100,000 tokens in any minute. All others allow five
parallel calls. A call uses 300 tokens. It takes one second, unless its prompt contains one of these words:

    quick               answer after 0.1 seconds
    fail                return 500
    busy                return 429 with Retry-After: 60
    stall-at-start      never answer
    stall-after-headers start a stream, and send no chunk
    stall-after-chunk   start a stream, and send one chunk

GET /stats returns the counters, and DELETE /stats resets them.
"""

import asyncio
import json
import sys
import time
from collections import deque

from aiohttp import web

LIMIT = 5
METERED_MODEL = "gpt-4o-mini"
CALLS_PER_SECOND = 10
TOKENS_PER_MINUTE = 100_000

INPUT_TOKENS = 20
OUTPUT_TOKENS = 280
TOKENS = INPUT_TOKENS + OUTPUT_TOKENS

TEXT = {"role": "assistant", "content": "Hello"}
USAGE = {"input_tokens": INPUT_TOKENS, "output_tokens": OUTPUT_TOKENS}
CHAT_USAGE = {"prompt_tokens": INPUT_TOKENS, "completion_tokens": OUTPUT_TOKENS, "total_tokens": TOKENS}
COMPLETION = {"id": "1", "choices": [{"index": 0, "message": TEXT, "finish_reason": "stop"}], "usage": CHAT_USAGE}
MESSAGE = {"id": "1", "type": "message", "role": "assistant", "model": "stub", "content": [], "usage": USAGE}
RESPONSE = {"id": "1", "object": "response", "created_at": 1, "model": "stub", "output": []}
RESPONSE["usage"] = USAGE | {"total_tokens": TOKENS}

BODIES = {"/v1/chat/completions": COMPLETION, "/v1/messages": MESSAGE, "/v1/responses": RESPONSE}
FIRST_CHUNKS = {
    "/v1/chat/completions": [{"id": "1", "choices": [{"index": 0, "delta": TEXT}]}],
    "/v1/messages": [
        {"type": "message_start", "message": MESSAGE | {"usage": USAGE | {"output_tokens": 1}}},
        {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}},
        {"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": "Hello"}},
    ],
    "/v1/responses": [
        {"type": "response.output_text.delta", "item_id": "1", "output_index": 0, "content_index": 0, "delta": "Hello"},
    ],
}
LAST_CHUNKS = {
    "/v1/chat/completions": [{"id": "1", "choices": [{"index": 0, "delta": {}, "finish_reason": "stop"}]}],
    "/v1/messages": [
        {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": {"output_tokens": OUTPUT_TOKENS}},
        {"type": "message_stop"},
    ],
    "/v1/responses": [{"type": "response.completed", "response": RESPONSE}],
}
USAGE_CHUNK = {"id": "1", "choices": [], "usage": CHAT_USAGE}  # A chat stream ends with it only on request.

connections = set()
starts = deque()  # of the metered model's calls in the last minute
counters = {"calls": 0, "peak": 0, "rejected": 0, "tokens": 0}


def active():
    """Count the calls that are unanswered and still connected."""
    return sum(not connection.is_closing() for connection in connections)


def admit(model):
    """Return whether the model's limits allow another call, and count it if they do."""
    if model != METERED_MODEL:
        return active() <= LIMIT

    now = time.monotonic()
    while starts and starts[0] <= now - 60:
        starts.popleft()
    if sum(start > now - 1 for start in starts) >= CALLS_PER_SECOND:
        return False
    if (len(starts) + 1) * TOKENS > TOKENS_PER_MINUTE:
        return False
    starts.append(now)
    return True


def too_many_requests(retry_after):
    error = {"error": {"message": "the provider's limit is exceeded"}}
    return web.json_response(error, status=429, headers={"Retry-After": str(retry_after)})


def event(chunk):
    name = f"event: {chunk['type']}\n" if "type" in chunk else ""
    return f"{name}data: {json.dumps(chunk)}\n\n".encode()


async def answer(request, body):
    prompt = str(body.get("messages") or body.get("input"))
    duration = 3600 if "stall" in prompt else 0.1 if "quick" in prompt else 1
    if "fail" in prompt:
        return web.json_response({"error": {"message": "the provider failed"}}, status=500)
    if "busy" in prompt:
        return too_many_requests(retry_after=60)

    counters["tokens"] += TOKENS
    if not body.get("stream") or "stall-at-start" in prompt:
        await asyncio.sleep(duration)
        response = web.json_response(BODIES[request.path])
        response.enable_compression()
        return response

    response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
    await response.prepare(request)
    if "stall-after-headers" not in prompt:
        await response.write(b"".join(map(event, FIRST_CHUNKS[request.path])))
    await asyncio.sleep(duration)

    last = LAST_CHUNKS[request.path]
    if body.get("stream_options", {}).get("include_usage"):
        last = [*last, USAGE_CHUNK]
    await response.write_eof(b"".join(map(event, last)))
    return response


async def call(request):
    connection = request.transport
    body = await request.json()
    connections.add(connection)
    try:
        counters["calls"] += 1
        counters["peak"] = max(counters["peak"], active())
        if not admit(body["model"]):
            counters["rejected"] += 1
            return too_many_requests(retry_after=1)
        return await answer(request, body)
    finally:
        connections.remove(connection)


async def stats(request):
    if request.method == "DELETE":
        counters.update(calls=0, peak=0, rejected=0, tokens=0)
        starts.clear()
    return web.json_response({"active": active(), **counters})


if __name__ == "__main__":
    app = web.Application()
    app.add_routes([web.route("*", "/stats", stats), *(web.post(path, call) for path in BODIES)])
    web.run_app(app, host="127.0.0.1", port=int(sys.argv[1]) if sys.argv[1:] else 4100, handler_cancellation=True)
