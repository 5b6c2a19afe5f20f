<?php
// later.php KEY OWNER WAITER MS: releases the permit of OWNER once WAITER has waited for MS milliseconds.

declare(strict_types=1);

require __DIR__ . '/helpers.php';

[, $key, $owner, $waiter, $ms] = $argv;
$redis = connectTo('SEMSERVER_ADDR');
until("$waiter has waited", static function () use ($redis, $key, $waiter, $ms): bool {
    $row = row($redis->rawCommand('SEM.WAITERS', $key), $waiter);
    return $row !== null && $row[2] >= (int) $ms;
});
check('released', $redis->rawCommand('SEM.RELEASE', $key, $owner), 1);
