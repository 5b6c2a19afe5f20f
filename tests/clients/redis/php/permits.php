<?php
// The example that docs/reference/clients.md links to.

declare(strict_types=1);

/** Acquires a permit, or returns an empty array. */
function acquire(Redis $redis, string $key, string $holder): array
{
    $grant = $redis->rawCommand('SEM.ACQUIRE', $key, 'HOLDER', $holder, 'CAPACITY', 8, 'LEASE', 30000);
    if (!$grant) {
        return []; // no permit is free, or an ERR reply: see $redis->getLastError()
    }
    [, $token, $slot, $lease] = $grant;
    return [$token, $slot, $lease];
}

/** Like acquire, but waits for up to the given number of milliseconds. */
function acquireWaiting(Redis $redis, string $key, string $holder, int $wait): array
{
    $redis->setOption(Redis::OPT_READ_TIMEOUT, $wait / 1000 + 5); // ends the wait if the connection dies silently
    try {
        $grant = $redis->rawCommand('SEM.ACQUIRE', $key, 'HOLDER', $holder, 'CAPACITY', 8, 'LEASE', 30000, 'WAIT', $wait);
    } catch (RedisException $e) {
        $redis->close(); // or the next command could read this one's late reply
        throw $e;
    }
    if (!$grant) {
        return []; // the wait timed out
    }
    [, $token, $slot, $lease] = $grant;
    return [$token, $slot, $lease];
}

/** Renews for 30 s. */
function renew(Redis $redis, string $key, string $holder, int $token): int
{
    $lease = $redis->rawCommand('SEM.RENEW', $key, $holder, 'LEASE', 30000, 'TOKEN', $token);
    return $lease;
}

/** Releases the permit. */
function release(Redis $redis, string $key, string $holder, int $token): int
{
    $released = $redis->rawCommand('SEM.RELEASE', $key, $holder, 'TOKEN', $token); // 0 if it was no longer held
    return $released;
}
