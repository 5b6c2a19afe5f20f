"""Calls an LLM within its customer's budget, without the proxy. docs/guides/limit-calls.md creates the semaphore.

It needs `pip install openai` and OPENAI_API_KEY. Change "my-model" to your model, or start model.py and set
OPENAI_BASE_URL=http://127.0.0.1:8000/v1.

A call that fails gives its estimate back to the budget. To retry it, call `complete` again. A 429 also pauses the calls
of all your processes, for at most a minute. A call that gets no permit in time raises NoPermitError.
"""

import openai
from openai.types.chat import ChatCompletion

import semserver

client = semserver.Client()
provider = openai.OpenAI(max_retries=0)  # its own retries would ignore the rate and the pause


def complete(customer: str, prompt: str, max_tokens: int = 4000, wait: float = 30) -> ChatCompletion:
    estimate = len(prompt) // 4 + max_tokens
    with client.permit("llm", group=customer, cost=estimate, wait=wait) as permit:
        try:
            reply = provider.chat.completions.create(
                model="my-model", messages=[{"role": "user", "content": prompt}], max_completion_tokens=max_tokens
            )
        except openai.APIError as error:
            permit.settle(0)
            if isinstance(error, openai.RateLimitError):
                client.pause("llm", seconds_to_pause(error))
            raise
        if reply.usage is not None:  # otherwise the estimate stands
            permit.settle(reply.usage.total_tokens)
        return reply


def seconds_to_pause(error: openai.RateLimitError) -> float:
    try:
        seconds = float(error.response.headers["retry-after"])
    except KeyError, ValueError:  # no header, or a date
        return 5
    return min(max(seconds, 1), 60)  # a pause of 0 would resume
