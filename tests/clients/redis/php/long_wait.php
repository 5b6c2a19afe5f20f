<?php
// Tests a WAIT that exceeds the client's timeout.

declare(strict_types=1);

const WAIT_MS = 120_000; // longer than any client timeout
const TIMEOUT_S = 1; // instead of PHP's default of 60 s

/** Returns a note for the report. */
function longWait(Redis $owner, string $key): string
{
    $owner->rawCommand('SEM.CREATE', $key, 1);
    acquire($owner, $key, 'owner');
    $usual = ini_set('default_socket_timeout', (string) TIMEOUT_S);
    try {
        [$thrown, $seconds] = giveUp($owner, $key);
        waitLonger($owner, $key);
    } finally {
        ini_set('default_socket_timeout', $usual);
    }
    return sprintf(
        'default_socket_timeout of %s s, here %d s: throws %s after %.1f s; the connection stays open and the waiter queued, '
        . 'until close(); Redis::OPT_READ_TIMEOUT beyond WAIT waits longer',
        $usual, TIMEOUT_S, $thrown, $seconds
    );
}

function giveUp(Redis $owner, string $key): array
{
    $impatient = connectTo('SEMSERVER_ADDR');
    $begin = microtime(true);
    try {
        $got = $impatient->rawCommand('SEM.ACQUIRE', $key, 'HOLDER', 'impatient', 'WAIT', WAIT_MS);
        throw new LogicException('a long WAIT: got ' . var_export($got, true) . ', want the client to give up');
    } catch (RedisException $e) {
        $seconds = microtime(true) - $begin;
    }
    check('waiters before close()', info($owner, $key)['waiters'], 1);
    $impatient->close();
    until('impatient has left the queue', static fn () => info($owner, $key)['waiters'] === 0);
    return [$e::class, $seconds];
}

function waitLonger(Redis $owner, string $key): void
{
    $later = releaseLater($key, 'owner', 'patient', 1000 * TIMEOUT_S + 1000);
    $grant = acquireWaiting(connectTo('SEMSERVER_ADDR'), $key, 'patient', WAIT_MS);
    check('the other process succeeds', proc_close($later), 0);
    check('a grant', count($grant), 3);
    check('released', $owner->rawCommand('SEM.RELEASE', $key, 'patient'), 1);
}
