"""LiteLLM hooks for the tests: API keys without a database, and a guardrail."""

import asyncio

from fastapi import HTTPException
from litellm.integrations.custom_guardrail import CustomGuardrail
from litellm.proxy._types import UserAPIKeyAuth


async def authenticate(request, api_key):
    return UserAPIKeyAuth(api_key=api_key)


class Guardrail(CustomGuardrail):
    async def async_moderation_hook(self, data, user_api_key_dict, call_type):
        if "reject-during" in str(data.get("messages")):
            while not data["litellm_logging_obj"].completion_start_time:  # Wait for the first chunk.
                await asyncio.sleep(0.01)
            raise HTTPException(400, "rejected by the guardrail")

    async def async_post_call_success_hook(self, data, user_api_key_dict, response):
        if "reject-after" in str(data.get("messages")):
            raise HTTPException(400, "rejected by the guardrail")
