"""A LiteLLM plug-in that enforces `model_info.semaphore` across all replicas. See README.md.

LiteLLM skips its success and failure callbacks on some paths, and a forgotten permit would be renewed forever.
So a hook acquires the permit, and an ASGI middleware releases it when the request ends. The callbacks can also run
after that, too late to settle, so the usage is read from the provider's response in the HTTP transport.
"""

import asyncio
import hashlib
import json
import math
import re
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field

import anyio
import httpx
import semserver
from fastapi import HTTPException
from litellm.integrations.custom_logger import CustomLogger
from litellm.llms.custom_httpx.aiohttp_transport import LiteLLMAiohttpTransport
from litellm.proxy.proxy_server import app
from litellm.router_utils.cooldown_handlers import mark_advisor_orchestration_failure

BYTES_PER_TOKEN = 4
DEFAULT_OUTPUT_TOKENS = 1024  # for a request that names no maximum
MAX_OUTPUT_TOKENS = 32_768  # The caller chooses the maximum, and a huge estimate would delay all other callers.
BASE64 = re.compile(r"(?<![A-Za-z0-9+/])[A-Za-z0-9+/]{1000,}")  # The size of an image says little about its tokens.

MIN_PAUSE = 1  # seconds; a pause of 0 would end one that is in force
MAX_PAUSE = 60
KEY_IDLE = 24 * 3600  # seconds until the unused semaphore of an API key is deleted


@dataclass
class Call:
    """One attempt to call a provider. Each has its own permit, because the provider counts each."""

    permit: semserver.Permit
    task: asyncio.Task  # makes the attempt, and any retry or fallback after it
    response: httpx.Response | None = None

    def is_over(self):
        """Tell whether the permit is no longer needed, at a time when the current task starts another call."""
        if self.task is asyncio.current_task():
            return True
        streaming = self.response is not None and not self.response.is_closed
        return self.task.done() and not streaming


@dataclass
class RequestState:
    """The provider calls and streams of one request to the proxy."""

    key_hash: str = "anonymous"
    estimate: int = DEFAULT_OUTPUT_TOKENS
    calls: list[Call] = field(default_factory=list)  # Invariant: every unreleased permit is here.
    streams: list[httpx.Response] = field(default_factory=list)
    cancel_scope: anyio.CancelScope = field(default_factory=anyio.CancelScope)
    ended: bool = False

    async def release_finished_calls(self):
        for call in [call for call in self.calls if call.is_over()]:
            if call.response is not None:
                await call.response.aclose()
            await call.permit.arelease()
            self.calls = [other for other in self.calls if other is not call]

    def current_call(self):
        return next((call for call in self.calls if call.task is asyncio.current_task()), None)


client = semserver.Client()  # Reads SEMSERVER_ADDR.
current_request: ContextVar[RequestState | None] = ContextVar("request", default=None)


class Rejection(HTTPException):
    """An error that the router does not retry, and does not blame on the provider."""

    num_retries = 0

    def __init__(self, status, message, retry_after=None):
        headers = {"retry-after": str(math.ceil(retry_after))} if retry_after else None
        super().__init__(status, message, headers)
        # This is LiteLLM's marker for errors that must not start a cooldown, which would affect all keys.
        mark_advisor_orchestration_failure(self)


def active_request():
    """Return the current request. Reject a call outside of one, because nothing would release its permit."""
    request = current_request.get()
    if request is None or request.ended:
        raise Rejection(400, "a model with a semaphore cannot be called in the background")
    return request


def cancel_on_loss(request, permit):
    """Abort the request if it loses the permit, unless `fail_open` lets it go on during an outage."""
    loop = asyncio.get_running_loop()
    cancel_scope = request.cancel_scope

    def on_lost(error):
        if not error.failed_open:
            loop.call_soon_threadsafe(cancel_scope.cancel)

    permit.on_lost(on_lost)


def estimate_tokens(data):
    """Guess the tokens of a request. It need not be exact, because the release settles the difference."""
    parts = [data[name] for name in ("messages", "input", "prompt", "system", "instructions", "tools") if name in data]
    text = BASE64.sub("", json.dumps(parts, ensure_ascii=False, default=str))
    prompt = math.ceil(len(text.encode(errors="replace")) / BYTES_PER_TOKEN)

    output = data.get("max_completion_tokens") or data.get("max_output_tokens") or data.get("max_tokens")
    if not isinstance(output, int) or output < 1:
        output = DEFAULT_OUTPUT_TOKENS
    return prompt + min(output, MAX_OUTPUT_TOKENS)


async def acquire(settings, request):
    """Wait for a permit of the semaphore that `model_info.semaphore` describes, and create it if necessary."""
    options = {k: v.format(key=request.key_hash) if isinstance(v, str) else v for k, v in settings.items()}
    options["cost"] = request.estimate
    if request.calls:
        options["wait"] = 0  # Requests that wait while they hold a permit could deadlock.

    limits = {}
    if "rpm" in options:
        limits["rate"] = semserver.Rate(options.pop("rpm"), 60)
    if "tpm" in options:
        limits["budget"] = semserver.Rate(options.pop("tpm"), 60)
    if not limits:
        return await client.aacquire(**options)

    # An acquire with a capacity would create the semaphore without its limits.
    capacity = options.pop("capacity")
    try:
        return await client.aacquire(**options)
    except semserver.ServerError as error:
        if error.code != "NOSEM":
            raise

    idle = KEY_IDLE if "{key}" in settings["name"] else None
    with suppress(semserver.UnavailableError):  # The acquire decides whether to fail open.
        await client.acreate(options["name"], capacity, if_absent=True, idle=idle, **limits)
    return await client.aacquire(**options)


class Limiter(CustomLogger):
    async def async_pre_call_hook(self, user_api_key_dict, cache, data, call_type):
        """Record the caller's key and the estimate. LiteLLM calls this after authentication."""
        if "," in str(data.get("model")):  # "a,a,a" would make parallel calls, of which only the first may wait.
            raise Rejection(400, "comma-separated models are not supported; send one request per model")
        request = current_request.get()
        if request is None:
            return

        request.estimate = estimate_tokens(data)
        if user_api_key_dict.api_key:
            # LiteLLM has hashed its own keys, but not all keys from custom authentication.
            request.key_hash = hashlib.sha256(user_api_key_dict.api_key.encode()).hexdigest()[:16]

    async def async_pre_call_check(self, deployment, parent_otel_span):
        """Acquire a permit. The router calls this before each attempt, with the model_list entry that it chose."""
        if request := current_request.get():
            await request.release_finished_calls()
        if not (settings := deployment["model_info"].get("semaphore")):
            return

        request = active_request()
        try:
            permit = await acquire(dict(settings), request)
        except semserver.NoPermitError as error:
            raise Rejection(429, "too many requests; try again later", error.retry_after) from error
        except semserver.ServerError as error:  # Send only the code, because the message has internal addresses.
            if error.code == "TOOMANY":
                raise Rejection(400, f"a request of about {request.estimate} tokens exceeds the limit") from error
            raise Rejection(500, f"the limiter rejected the request with {error.code}") from error
        except semserver.SemserverError as error:
            raise Rejection(503, "the limiter is unavailable") from error
        except (LookupError, TypeError, ValueError) as error:
            raise Rejection(500, f"invalid model_info.semaphore of {deployment['model_name']}: {error!r}") from error

        if request.ended:
            permit.settle(0)
            await permit.arelease()
            raise Rejection(400, "the request ended while its call waited for a permit")
        request.calls.append(Call(permit, asyncio.current_task()))
        cancel_on_loss(request, permit)


def release_permits(inner):
    """Wrap an ASGI application, so that every request closes its provider streams and then releases its permits."""

    async def middleware(scope, receive, send):
        request = RequestState()
        context_token = current_request.set(request)
        try:
            with request.cancel_scope:
                await inner(scope, receive, send)
            if request.cancel_scope.cancelled_caught:
                raise Rejection(503, "the request lost its permit; try again")
        finally:
            request.ended = True
            current_request.reset(context_token)
            try:
                while request.streams:
                    await request.streams.pop().aclose()
            finally:
                calls, request.calls = request.calls, []
                # Without the shield, a cancellation could end the tasks before they start to release.
                await asyncio.shield(asyncio.gather(*(call.permit.arelease() for call in calls)))

    return middleware


class UsageReader:
    """Settles a permit with the usage in a response of OpenAI's or Anthropic's format, while LiteLLM reads it."""

    def __init__(self, permit, response):
        self.permit = permit
        self.is_stream = is_stream(response)
        self.inner = response.aiter_bytes  # It decompresses, and httpx's other ways to read a body call it.
        self.usage = {}

    async def aiter_bytes(self, chunk_size=None):
        unread = bytearray()
        async for chunk in self.inner(chunk_size):
            unread += chunk
            if self.is_stream and b"\n" in chunk:
                *lines, unread = unread.split(b"\n")
                for line in lines:
                    self.read(line.removeprefix(b"data:"))
            yield chunk
        self.read(unread.removeprefix(b"data:"))

    def read(self, text):
        """Read a whole body, or one event of a stream. Anything unexpected leaves the estimate in place."""
        if b'"usage"' not in text:
            return

        with suppress(LookupError, TypeError, ValueError):
            match json.loads(text):
                case {"type": "message_start", "message": {"usage": dict(usage)}}:
                    # Anthropic reports the input first. A stream that breaks off must not settle without its output.
                    self.usage = usage
                case {"usage": dict(usage)} | {"response": {"usage": dict(usage)}}:
                    self.usage |= {name: count for name, count in usage.items() if count is not None}
                    self.permit.settle(total_tokens(self.usage))


def total_tokens(usage):
    if "total_tokens" in usage:
        return usage["total_tokens"]
    # Anthropic's limits count tokens that are written to its cache, but not those that are read from it.
    return usage["input_tokens"] + (usage.get("cache_creation_input_tokens") or 0) + usage["output_tokens"]


def is_stream(response):
    return "stream" in response.headers.get("content-type", "")


async def pause_after_429(permit, response):
    """Stop all replicas for as long as the provider asks."""
    retry_after = response.headers.get("retry-after", "")
    seconds = int(retry_after) if retry_after.isdecimal() else MIN_PAUSE
    with suppress(semserver.SemserverError):  # The caller should see the provider's error, and not ours.
        await client.apause(permit.name, min(max(seconds, MIN_PAUSE), MAX_PAUSE))


def watch_responses(inner):
    """Wrap LiteLLM's HTTP transport, to see the provider's streams, usage and refusals."""

    async def handle(transport, http_request):
        response = await inner(transport, http_request)
        request = current_request.get()
        if request is None or not request.calls:
            return response

        if is_stream(response):  # LiteLLM leaves some streams open, and the provider would still count them.
            request.streams.append(response)

        # LiteLLM also GETs images from the caller's URLs. Their servers must not be able to settle or pause.
        call = request.current_call()
        if call is None or http_request.method != "POST":
            return response

        call.response = response
        if response.is_success:
            response.aiter_bytes = UsageReader(call.permit, response).aiter_bytes
        elif response.is_client_error:
            call.permit.settle(0)
        if response.status_code == 429 and call.permit.granted:
            await pause_after_429(call.permit, response)
        return response

    return handle


# LiteLLM loads plug-ins during startup, which is too late for app.add_middleware.
app.router.middleware_stack = release_permits(app.router.middleware_stack)
LiteLLMAiohttpTransport.handle_async_request = watch_responses(LiteLLMAiohttpTransport.handle_async_request)
limiter = Limiter()
