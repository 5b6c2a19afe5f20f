"""Usage: defaults.py PROXY_URL

One customer makes 20 streaming calls and then 20 others, 8 at a time, with the defaults of the official OpenAI client.
"""

import sys
from concurrent.futures import ThreadPoolExecutor

import openai

client = openai.OpenAI(base_url=sys.argv[1] + "/v1", api_key="none", default_headers={"X-Tenant": "acme"})
REQUEST = {"model": "any", "messages": [{"role": "user", "content": "Hi"}]}


def stream(_):
    return [chunk.choices[0] for chunk in client.chat.completions.create(**REQUEST, stream=True)]


def complete(_):
    return client.chat.completions.create(**REQUEST).choices


with ThreadPoolExecutor(8) as pool:
    for call in stream, complete:
        assert all(pool.map(call, range(20)))
