"""A LiteLLM plug-in that enforces `model_info.semaphore` across all replicas. See README.md.

LiteLLM skips its success and failure callbacks on some paths, and a forgotten permit would be renewed forever.
So a hook acquires the permit, and an ASGI middleware releases it when the request ends.
"""

import asyncio
import hashlib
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


@dataclass
class RequestState:
    """The permits and provider streams of one request to the proxy."""

    key_hash: str = "anonymous"
    permits: list[semserver.Permit] = field(default_factory=list)
    streams: list[httpx.Response] = field(default_factory=list)
    cancel_scope: anyio.CancelScope = field(default_factory=anyio.CancelScope)
    ended: bool = False


client = semserver.Client()  # Reads SEMSERVER_ADDR.
current_request: ContextVar[RequestState | None] = ContextVar("request", default=None)


class Rejection(HTTPException):
    """An error that the router does not retry, and does not blame on the provider."""

    num_retries = 0

    def __init__(self, status, message):
        super().__init__(status, message)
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


class Limiter(CustomLogger):
    async def async_pre_call_hook(self, user_api_key_dict, cache, data, call_type):
        """Record the caller's key. LiteLLM calls this after authentication."""
        if "," in str(data.get("model")):  # "a,a,a" would make three parallel calls with one permit.
            raise Rejection(400, "comma-separated models are not supported; send one request per model")
        if (request := current_request.get()) and user_api_key_dict.api_key:
            # LiteLLM has hashed its own keys, but not all keys from custom authentication.
            request.key_hash = hashlib.sha256(user_api_key_dict.api_key.encode()).hexdigest()[:16]

    async def async_pre_call_check(self, deployment, parent_otel_span):
        """Acquire a permit. The router calls this before each attempt, with the model_list entry that it chose."""
        if not (settings := deployment["model_info"].get("semaphore")):
            return
        request = active_request()
        try:
            key = request.key_hash
            options = {k: v.format(key=key) if isinstance(v, str) else v for k, v in dict(settings).items()}
            if any(permit.name == options["name"] for permit in request.permits):
                return  # A retry keeps its permit.
            if request.permits:
                options["wait"] = 0  # Two models that fall back to each other must not deadlock.
            permit = await client.aacquire(**options)
        except semserver.NoPermitError as error:
            raise Rejection(429, "too many parallel requests; try again later") from error
        except semserver.ServerError as error:  # Send only the code, because the message has internal addresses.
            raise Rejection(500, f"the concurrency limiter rejected the request with {error.code}") from error
        except semserver.SemserverError as error:
            raise Rejection(503, "the concurrency limiter is unavailable") from error
        except (LookupError, TypeError, ValueError) as error:
            raise Rejection(500, f"invalid model_info.semaphore of {deployment['model_name']}: {error!r}") from error
        if request.ended:
            await permit.arelease()
            raise Rejection(400, "the request ended while its call waited for a permit")
        request.permits.append(permit)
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
                permits, request.permits = request.permits, []
                # Without the shield, a cancellation could end the tasks before they start to release.
                await asyncio.shield(asyncio.gather(*(permit.arelease() for permit in permits)))

    return middleware


def record_streams(inner):
    """Wrap LiteLLM's HTTP transport. LiteLLM leaves some streams open, and the provider would still count them."""

    async def handle(transport, http_request):
        response = await inner(transport, http_request)
        request = current_request.get()
        if request and request.permits and "stream" in response.headers.get("content-type", ""):
            request.streams.append(response)
        return response

    return handle


# LiteLLM loads plug-ins during startup, which is too late for app.add_middleware.
app.router.middleware_stack = release_permits(app.router.middleware_stack)
LiteLLMAiohttpTransport.handle_async_request = record_streams(LiteLLMAiohttpTransport.handle_async_request)
limiter = Limiter()
