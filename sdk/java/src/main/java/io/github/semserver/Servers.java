package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.TimeoutOptions;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;

/** Selects the server to use. Its health check is what tells a dead server from a long queue. */
final class Servers {
    final long retryTimeout;
    private final RedisClient redis;
    private final List<Server> all;
    private final Thread checker = Semserver.DAEMONS.newThread(this::checkHealth);
    private final AtomicBoolean started = new AtomicBoolean();
    private final Semaphore wakeUps = new Semaphore(0);
    private volatile CompletableFuture<Server> healthy = new CompletableFuture<>(); // pending during a failover
    private volatile boolean shutDown;
    volatile Server current;

    Servers(RedisClient template, List<RedisURI> uris, long retryTimeout) {
        this.retryTimeout = retryTimeout;
        redis = template == null ? RedisClient.create() : RedisClient.create(template.getResources());
        redis.setOptions((template == null ? redis : template)
                .getOptions()
                .mutate()
                .autoReconnect(false)
                .disconnectedBehavior(ClientOptions.DisconnectedBehavior.REJECT_COMMANDS)
                .requestQueueSize(Integer.MAX_VALUE)
                .timeoutOptions(TimeoutOptions.create())
                .build());
        all = uris.stream().map(uri -> new Server(uri, () -> connect(uri))).toList();
        current = all.get(0);
    }

    private CompletableFuture<StatefulRedisConnection<String, String>> connect(RedisURI address) {
        RedisURI uri = RedisURI.builder(address).build();
        uri.setLibraryName(""); // otherwise Lettuce 6.3 fails if the user may not run CLIENT SETINFO
        uri.setLibraryVersion("");
        return shutDown
                ? CompletableFuture.failedFuture(new IOException(Semserver.CLOSED))
                : CompletableFuture.completedFuture(uri).thenCompose(u -> redis.connectAsync(StringCodec.UTF8, u));
    }

    Server after(Server server) {
        return all.get((all.indexOf(server) + 1) % all.size());
    }

    /** Admits a new request. During an outage, it first gives the health check a moment to find a server. */
    void admit() throws InterruptedException {
        if (started.compareAndSet(false, true)) {
            checker.start();
        } else if (healthy.isCompletedExceptionally()) {
            backOff();
        }
        awaitHealthy();
    }

    Server awaitHealthy() throws InterruptedException {
        return Connection.await(healthy);
    }

    void backOff() throws InterruptedException {
        wakeUps.release();
        Thread.sleep(ThreadLocalRandom.current().nextLong(70, 100));
    }

    private void checkHealth() {
        try {
            while (true) {
                findHealthy();
                pause(1000);
            }
        } catch (InterruptedException e) {
            current.down.completeExceptionally(e);
            fail(new IOException(Semserver.CLOSED));
        }
    }

    /** Pings the servers in turn until one is healthy. Only a failed ping starts an outage, never the clock alone. */
    private void findHealthy() throws InterruptedException {
        Map<String, String> errors = new LinkedHashMap<>();
        SemserverException rejection = null; // takes precedence, so that a wrong password never fails open
        long firstFailure = Long.MAX_VALUE;
        for (int attempt = 1; ; attempt++) {
            try {
                Connection.await(current.control.send(current, 2000, Command.PING));
                current.down = current.down.isDone() ? new CompletableFuture<>() : current.down;
                healthy.complete(current);
                healthy = CompletableFuture.completedFuture(current);
                return;
            } catch (SemserverException e) {
                if (attempt == 1) {
                    firstFailure = Lease.now();
                    healthy = healthy.isDone() ? new CompletableFuture<>() : healthy;
                }
                rejection = e instanceof UnavailableException ? rejection : e;
                errors.put(current.address, e.getMessage());
                current.down.completeExceptionally(new IOException(e.getMessage()));
                current.requests.disconnect();
                current = after(current);
            }
            if (attempt >= all.size() && (rejection != null || Lease.now() - firstFailure >= retryTimeout)) {
                fail(rejection != null ? rejection : new IOException("no server is available: " + errors));
            }
            if (attempt % all.size() == 0) {
                pause(200);
            }
        }
    }

    private void fail(Exception reason) {
        healthy.completeExceptionally(reason);
        healthy = CompletableFuture.failedFuture(reason);
    }

    private void pause(long millis) throws InterruptedException {
        Thread.sleep(20); // limits the rate at which requests can trigger checks
        wakeUps.tryAcquire(millis, MILLISECONDS);
        wakeUps.drainPermits();
    }

    /**
     * Sends a command to the servers in turn, until one answers or the deadline passes. It ignores interrupts.
     * It returns false if the first attempt got 0; a later 0 may be the effect of an earlier attempt.
     */
    boolean deliver(long deadline, long attemptTimeout, Command command, Object... args) {
        Server server = current;
        for (boolean retry = false; !shutDown && Lease.now() < deadline; retry = true) {
            long timeout = Math.min(attemptTimeout, deadline - Lease.now());
            try {
                return server.call(command, args)
                                        .orTimeout(timeout, MILLISECONDS)
                                        .join()
                                != 0
                        || retry;
            } catch (CompletionException e) {
                server = after(server);
                awaitQuietly(new CompletableFuture<>(), 50);
            }
        }
        return true;
    }

    /** Waits for a future, and ignores its outcome and interrupts. */
    static void awaitQuietly(CompletableFuture<?> future, long timeout) {
        future.copy().orTimeout(timeout, MILLISECONDS).exceptionally(e -> null).join();
    }

    /** Fails pending requests, and disconnects once they have cleaned up. */
    void close(CompletableFuture<?> cleanedUp) {
        checker.interrupt();
        awaitQuietly(cleanedUp, 2000);
        shutDown = true;
        awaitQuietly(redis.shutdownAsync(0, 2, SECONDS), 3000);
    }
}
