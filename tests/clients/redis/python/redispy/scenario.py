"""Runs the scenario with redis-py."""

import permits
import redis
from helpers import address
from redis.backoff import NoBackoff
from redis.retry import Retry
from runner import Scenario


class Client:
    def __init__(self, client):
        self.redis = client

    def send(self, *words):
        return self.redis.execute_command(*words)

    def pipeline(self, commands):
        return self._batch(self.redis.pipeline(transaction=False), commands)

    def transaction(self, commands):
        return self._batch(self.redis.pipeline(), commands)

    def _batch(self, batch, commands):
        for words in commands:
            batch.execute_command(*words)
        return batch.execute()

    def close(self):
        self.redis.close()


class Library:
    error = redis.ResponseError

    def open(self, name, **options):
        host, port = address(name)
        return Client(redis.Redis(host=host, port=port, **options))

    def open_impatient(self, name, timeout):
        return self.open(name, socket_timeout=timeout, retry=Retry(NoBackoff(), 1))

    def acquire(self, client, key, holder):
        return permits.acquire(client.redis, key, holder)

    def acquire_waiting(self, key, holder, wait):
        return permits.acquire_waiting(*address("SEMSERVER_ADDR"), key, holder, wait)

    def renew(self, client, key, holder, token):
        return permits.renew(client.redis, key, holder, token)

    def release(self, client, key, holder, token):
        return permits.release(client.redis, key, holder, token)


Scenario(Library()).run_all()
