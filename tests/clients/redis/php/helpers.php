<?php
// Helpers for configuration, assertions and polling.

declare(strict_types=1);

const POLL_US = 20_000;
const POLL_TIMEOUT_S = 30; // generous, for slow machines

/** Returns a required environment variable. */
function variable(string $name): string
{
    $value = getenv($name);
    if ($value === false || $value === '') {
        throw new RuntimeException("$name is not set");
    }
    return $value;
}

/** Connects to the server named by the variable, with default settings. */
function connectTo(string $name, string $scheme = '', array $context = []): Redis
{
    [$host, $port] = explode(':', variable($name));
    $redis = new Redis();
    check("connect to $name", $redis->connect($scheme . $host, (int) $port, 0, null, 0, 0, $context), true);
    return $redis;
}

/** Fails the step unless the values are equal. */
function check(string $what, mixed $got, mixed $want): void
{
    if ($got !== $want) {
        throw new RuntimeException(sprintf('%s: got %s, want %s', $what, var_export($got, true), var_export($want, true)));
    }
}

/** Polls until the condition is true. */
function until(string $what, callable $holds): void
{
    $end = time() + POLL_TIMEOUT_S;
    while (!$holds()) {
        if (time() > $end) {
            throw new RuntimeException(sprintf('timed out after %d s: %s', POLL_TIMEOUT_S, $what));
        }
        usleep(POLL_US);
    }
}

/** SEM.INFO by name. */
function info(Redis $redis, string $key): array
{
    return fields($redis->rawCommand('SEM.INFO', $key));
}

/** Returns the fields of a reply in which names and values alternate. */
function fields(array $reply): array
{
    return array_column(array_chunk($reply, 2), 1, 0);
}

/** Returns the holder's row from SEM.HOLDERS or SEM.WAITERS, or null. */
function row(array $reply, string $holder): ?array
{
    foreach ($reply[1] as $row) {
        if ($row[0] === $holder) {
            return $row;
        }
    }
    return null;
}

/** Starts and returns a process that releases the permit of $owner once $waiter has waited long enough. */
function releaseLater(string $key, string $owner, string $waiter, int $ms)
{
    $process = proc_open([PHP_BINARY, __DIR__ . '/later.php', $key, $owner, $waiter, (string) $ms], [1 => STDERR, 2 => STDERR], $pipes);
    check('another process', is_resource($process), true);
    return $process;
}
