"""The recipe that docs/guides/migrate.md replaces. It talks to Redis itself, without semserver."""

import time
import uuid

import redis

RELEASE = """
if redis.call('ZREM', KEYS[2], ARGV[1]) == 1 then
  redis.call('RPUSH', KEYS[1], 'permit')
end"""
r = redis.Redis()
free = "sem:db:permits"
held = "sem:db:holders"
holder = uuid.uuid4().hex

if not r.brpop(free, timeout=3):
    raise TimeoutError
r.zadd(held, {holder: int(time.time() + 30) * 1000})  # a crash before this line loses the permit
try:
    print("do the work here")
finally:
    r.eval(RELEASE, 2, free, held, holder)
