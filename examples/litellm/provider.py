"""A stub LLM provider that returns 429 above five parallel calls. Usage: provider.py [PORT]

A call takes one second, unless its prompt contains one of these words:

    quick               answer after 0.1 seconds
    fail                return 500
    stall-at-start      never answer
    stall-after-headers start a stream, and send no chunk
    stall-after-chunk   start a stream, and send one chunk

GET /stats returns the counters, and DELETE /stats resets them.
"""

import asyncio
import json
import sys

from aiohttp import web

LIMIT = 5

TEXT = {"role": "assistant", "content": "Hello"}
COMPLETION = {"id": "1", "choices": [{"index": 0, "message": TEXT, "finish_reason": "stop"}]}
USAGE = {"input_tokens": 1, "output_tokens": 1}
RESPONSE = {"id": "1", "object": "response", "created_at": 1, "model": "stub", "output": []}
STREAMS = {  # The chunks of each API.
    "/v1/chat/completions": [
        {"id": "1", "choices": [{"index": 0, "delta": TEXT}]},
        {"id": "1", "choices": [{"index": 0, "delta": {}, "finish_reason": "stop"}]},
    ],
    "/v1/messages": [
        {"type": "message_start", "message": {"id": "1", "role": "assistant", "content": [], "usage": USAGE}},
        {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}},
        {"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": "Hello"}},
        {"type": "message_stop"},
    ],
    "/v1/responses": [
        {"type": "response.output_text.delta", "item_id": "1", "output_index": 0, "content_index": 0, "delta": "Hello"},
        {"type": "response.completed", "response": RESPONSE},
    ],
}

connections = set()
counters = {"calls": 0, "peak": 0, "rejected": 0}


def active():
    """Count the calls that are unanswered and still connected."""
    return sum(not connection.is_closing() for connection in connections)


def event(chunk):
    name = f"event: {chunk['type']}\n" if "type" in chunk else ""
    return f"{name}data: {json.dumps(chunk)}\n\n".encode()


async def answer(request, body):
    prompt = str(body.get("messages") or body.get("input"))
    duration = 3600 if "stall" in prompt else 0.1 if "quick" in prompt else 1
    if "fail" in prompt:
        return web.json_response({"error": {"message": "the provider failed"}}, status=500)
    if not body.get("stream") or "stall-at-start" in prompt:
        await asyncio.sleep(duration)
        return web.json_response(COMPLETION)
    response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
    await response.prepare(request)
    *first, last = map(event, STREAMS[request.path])
    if "stall-after-headers" not in prompt:
        await response.write(b"".join(first))
    await asyncio.sleep(duration)
    await response.write_eof(last)
    return response


async def call(request):
    connection = request.transport
    body = await request.json()
    connections.add(connection)
    try:
        counters["calls"] += 1
        counters["peak"] = max(counters["peak"], active())
        if active() > LIMIT:
            counters["rejected"] += 1
            return web.json_response({"error": {"message": "the provider's limit is exceeded"}}, status=429)
        return await answer(request, body)
    finally:
        connections.remove(connection)


async def stats(request):
    if request.method == "DELETE":
        counters.update(calls=0, peak=0, rejected=0)
    return web.json_response({"active": active(), **counters})


if __name__ == "__main__":
    app = web.Application()
    app.add_routes([web.route("*", "/stats", stats), *(web.post(path, call) for path in STREAMS)])
    web.run_app(app, host="127.0.0.1", port=int(sys.argv[1]) if sys.argv[1:] else 4100, handler_cancellation=True)
