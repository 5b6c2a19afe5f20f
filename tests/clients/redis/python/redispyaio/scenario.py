"""Runs the scenario with redis.asyncio, on one event loop in a background thread."""

import asyncio
import threading

import permits
import redis.asyncio
from helpers import address
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff
from runner import Scenario


class Loop:
    """An event loop that accepts work from any thread."""

    def __init__(self):
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def do(self, what):
        return asyncio.run_coroutine_threadsafe(what, self._loop).result()


class Client:
    def __init__(self, loop, client):
        self.loop, self.redis = loop, client

    def send(self, *words):
        return self.loop.do(self.redis.execute_command(*words))

    def pipeline(self, commands):
        return self._batch(self.redis.pipeline(transaction=False), commands)

    def transaction(self, commands):
        return self._batch(self.redis.pipeline(), commands)

    def _batch(self, batch, commands):
        for words in commands:
            batch.execute_command(*words)
        return self.loop.do(batch.execute())

    def close(self):
        self.loop.do(self.redis.aclose())


class Library:
    error = redis.ResponseError

    def __init__(self):
        self.loop = Loop()

    def open(self, name, **options):
        host, port = address(name)
        return Client(self.loop, redis.asyncio.Redis(host=host, port=port, **options))

    def open_impatient(self, name, timeout):
        return self.open(name, socket_timeout=timeout, retry=Retry(NoBackoff(), 1))

    def acquire(self, client, key, holder):
        return self.loop.do(permits.acquire(client.redis, key, holder))

    def acquire_waiting(self, key, holder, wait):
        return self.loop.do(permits.acquire_waiting(*address("SEMSERVER_ADDR"), key, holder, wait))

    def renew(self, client, key, holder, token):
        return self.loop.do(permits.renew(client.redis, key, holder, token))

    def release(self, client, key, holder, token):
        return self.loop.do(permits.release(client.redis, key, holder, token))


Scenario(Library()).run_all()
