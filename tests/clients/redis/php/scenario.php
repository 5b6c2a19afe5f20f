<?php
// Runs the scenario with phpredis.

declare(strict_types=1);

require __DIR__ . '/helpers.php';
require __DIR__ . '/permits.php';
require __DIR__ . '/long_wait.php';

/** Marks a step that this client does not support. */
final class NotApplicable extends Exception {}

final class Scenario
{
    private Redis $redis; // with default settings
    private array $used = []; // semaphores for the final leak check
    private int $second = 0; // token granted to the waiter

    public function __construct(private string $key) {}

    public function runAll(): void
    {
        $this->step('connect2', $this->connect2(...));
        $this->step('connect3', static fn () => throw new NotApplicable('phpredis ' . phpversion('redis') . ' speaks RESP2 only'));
        $this->step('create', $this->create(...));
        $this->step('acquire', $this->acquire(...));
        $this->step('wait', $this->wait(...));
        $this->step('timeout', $this->timeOut(...));
        $this->step('renew', $this->renew(...));
        $this->step('release2', $this->releaseTwice(...));
        $this->step('pipeline', $this->pipeline(...));
        $this->step('transaction', $this->transaction(...));
        $this->step('binary', $this->binary(...));
        $this->step('errors', $this->errors(...));
        $this->step('blocking', fn () => longWait($this->redis, $this->name('longWait')));
        $this->step('restart', $this->restart(...));
        $this->step('password', $this->password(...));
        $this->step('tls', $this->tls(...));
        $this->step('clean', $this->clean(...));
    }

    private function step(string $name, callable $run): void
    {
        try {
            $line = "$name\tok\t" . $run();
        } catch (NotApplicable $e) {
            $line = "$name\tn/a\t" . $e->getMessage();
        } catch (Throwable $e) {
            $line = "$name\tfailed\t" . $e::class . ': ' . $e->getMessage();
        }
        echo str_replace("\n", ' ', $line), "\n";
    }

    /** Returns a semaphore key and registers it for the final leak check. */
    private function name(string $suffix): string
    {
        return $this->used[] = $this->key . $suffix;
    }

    private function connect2(): string
    {
        $this->redis = connectTo('SEMSERVER_ADDR');
        check('CLIENT INFO', str_contains($this->redis->rawCommand('CLIENT', 'INFO'), 'resp=2'), true);
        return '';
    }

    private function create(): string
    {
        check('CREATE', $this->redis->rawCommand('SEM.CREATE', $this->name('a'), 1), true);
        $key = $this->name('c');
        check('CREATE', $this->redis->rawCommand('SEM.CREATE', $key, 3), true);
        check('capacity', info($this->redis, $key)['capacity'], 3);
        return '';
    }

    private function acquire(): string
    {
        $key = $this->key . 'a';
        $grant = fields($this->redis->rawCommand('SEM.ACQUIRE', $key, 'HOLDER', 'slots', 'LEASE', 60000, 'DETAILS'));
        check('token is a positive integer', is_int($grant['token']) && $grant['token'] > 0, true);
        check('slots', $grant['slots'], [[0, 0]]);
        check('released', $this->redis->rawCommand('SEM.RELEASE', $key, 'slots'), 1);

        [$token, $slot, $lease] = acquire($this->redis, $key, 'first');
        check('token grows', $token > $grant['token'], true);
        check('slot and lease', [$slot, $lease], [0, 30000]);
        check('none left', acquire($this->redis, $key, 'nobody'), []);
        return '';
    }

    private function wait(): string
    {
        $key = $this->key . 'a';
        [$before] = acquire($this->redis, $key, 'first');
        $later = releaseLater($key, 'first', 'second', 0);
        $grant = acquireWaiting(connectTo('SEMSERVER_ADDR'), $key, 'second', 20_000);
        check('the other process succeeds', proc_close($later), 0);
        check('a grant', count($grant), 3);
        $this->second = $grant[0];
        check('its token is greater', $this->second > $before, true);
        return '';
    }

    private function timeOut(): string
    {
        check('reply after WAIT', acquireWaiting($this->redis, $this->key . 'a', 'third', 200), []);
        return '';
    }

    private function renew(): string
    {
        check('lease', renew($this->redis, $this->key . 'a', 'second', $this->second), 30000);
        check('lease with an old token', renew($this->redis, $this->key . 'a', 'second', $this->second - 1), 0);
        return '';
    }

    private function releaseTwice(): string
    {
        check('with an old token', release($this->redis, $this->key . 'a', 'second', $this->second - 1), 0);
        check('first time', release($this->redis, $this->key . 'a', 'second', $this->second), 1);
        check('second time', release($this->redis, $this->key . 'a', 'second', $this->second), 0);
        return '';
    }

    private function pipeline(): string
    {
        $key = $this->name('p');
        $this->redis->rawCommand('SEM.CREATE', $key, 1);
        $pipeline = $this->redis->pipeline();
        for ($i = 0; $i < 100; $i++) {
            $pipeline->rawCommand('SEM.ACQUIRE', $key, 'HOLDER', "h$i");
            $pipeline->rawCommand('SEM.RELEASE', $key, "h$i");
        }
        $replies = $pipeline->exec();
        check('replies', count($replies), 200);
        for ($i = 0; $i < 100; $i++) {
            check('holder', $replies[2 * $i][0], "h$i");
            check('released', $replies[2 * $i + 1], 1);
        }
        return '';
    }

    private function transaction(): string
    {
        [$x, $y] = [$this->name('x'), $this->name('y')];
        $this->redis->rawCommand('SEM.CREATE', $x, 1);
        $this->redis->rawCommand('SEM.CREATE', $y, 1);
        $both = $this->redis->multi()
            ->rawCommand('SEM.ACQUIRE', $x, 'HOLDER', 'tx')
            ->rawCommand('SEM.ACQUIRE', $y, 'HOLDER', 'ty')
            ->exec();
        check('holders', array_column($both, 0), ['tx', 'ty']);
        check('x released', $this->redis->rawCommand('SEM.RELEASE', $x, 'tx'), 1);
        check('y released', $this->redis->rawCommand('SEM.RELEASE', $y, 'ty'), 1);
        return '';
    }

    private function binary(): string
    {
        $key = $this->name('b');
        $holder = implode('', array_map('chr', range(0, 255)));
        $this->redis->rawCommand('SEM.CREATE', $key, 1);
        check('holder in the grant', $this->redis->rawCommand('SEM.ACQUIRE', $key, 'HOLDER', $holder)[0] === $holder, true);
        check('holder is listed', row($this->redis->rawCommand('SEM.HOLDERS', $key), $holder) !== null, true);
        check('released', $this->redis->rawCommand('SEM.RELEASE', $key, $holder), 1);
        return '';
    }

    private function errors(): string
    {
        $key = $this->name('e');
        $this->redis->rawCommand('SEM.CREATE', $key, 2);
        acquire($this->redis, $key, 'e');
        $this->refused('NOSEM ', true, 'SEM.INFO', $key . 'nosuch');
        $this->refused('CONFLICT ', true, 'SEM.ACQUIRE', $key, 'HOLDER', 'e', 'PERMITS', 2);
        $this->refused('ERR ', false, 'SEM.ACQUIRE', $key, 'LEASE', 'x');
        $this->refused('ERR unknown command', false, 'SEM.NOSUCH', $key);
        $this->redis->rawCommand('SEM.RELEASE', $key, 'e');
        return 'RedisException, whose message begins with the code; but ERR is false, with the message in getLastError()';
    }

    /** Expects an error reply with the given prefix, either thrown or returned. */
    private function refused(string $prefix, bool $thrown, mixed ...$words): void
    {
        $this->redis->clearLastError();
        try {
            check("$prefix: the reply", $this->redis->rawCommand(...$words), false);
            check("$prefix: returned", $thrown, false);
        } catch (RedisException $e) {
            check("$prefix: thrown", $thrown, true);
            check('message', $e->getMessage(), $this->redis->getLastError());
        }
        $said = (string) $this->redis->getLastError();
        check("$said begins with $prefix", str_starts_with($said, $prefix), true);
    }

    /** Holds a permit across a server restart. */
    private function restart(): string
    {
        $key = $this->name('r');
        $this->redis->rawCommand('SEM.CREATE', $key, 1);
        $token = $this->redis->rawCommand('SEM.ACQUIRE', $key, 'HOLDER', 'before', 'LEASE', 600000)[1];
        echo "restart\n";
        check('the harness says', trim((string) fgets(STDIN)), 'restarted');
        $failures = [];
        until('a command works again', function () use ($key, &$failures): bool {
            try {
                return info($this->redis, $key)['in_use'] === 1;
            } catch (RedisException $e) {
                $failures[] = $e::class;
                return false;
            }
        });
        check('released', $this->redis->rawCommand('SEM.RELEASE', $key, 'before', 'TOKEN', $token), 1);
        return $failures === []
            ? 'the next command works: it has reconnected'
            : $failures[0] . ' at first, then it has reconnected';
    }

    private function password(): string
    {
        $redis = connectTo('SEMSERVER_AUTH_ADDR');
        check('AUTH', $redis->auth([variable('SEMSERVER_USER'), variable('SEMSERVER_PASSWORD')]), true);
        check('PING', $redis->ping(), true);
        check('without one', $this->authError(), true);
        try {
            check('a wrong password', connectTo('SEMSERVER_AUTH_ADDR')->auth([variable('SEMSERVER_USER'), 'wrong']), false);
        } catch (RedisException $e) {
            return 'wrong password: ' . $e::class;
        }
        return 'wrong password: false';
    }

    /** Reports whether an unauthenticated client is rejected. */
    private function authError(): bool
    {
        $redis = connectTo('SEMSERVER_AUTH_ADDR');
        try {
            return $redis->ping() === false;
        } catch (RedisException $e) {
            return str_starts_with($e->getMessage(), 'NOAUTH ');
        }
    }

    private function tls(): string
    {
        $trust = ['stream' => ['cafile' => variable('SEMSERVER_TLS_CA')]];
        check('PING', connectTo('SEMSERVER_TLS_ADDR', 'tls://', $trust)->ping(), true);
        return '';
    }

    private function clean(): string
    {
        foreach ($this->used as $key) {
            $info = info($this->redis, $key);
            check("$key in use and waiters", [$info['in_use'], $info['waiters']], [0, 0]);
        }
        return '';
    }
}

(new Scenario(variable('SEMSERVER_KEY')))->runAll();
