package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.TimeoutOptions;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * A thread-safe client, which connects on first use. Share one in your application.
 *
 * <pre>{@code
 * try (Permit permit = semserver.semaphore("api").capacity(5).acquire(Duration.ofSeconds(60))) {
 *     callApi(permit.token());
 * }
 * }</pre>
 */
public final class Semserver implements AutoCloseable {
    private static final int MAX_TRIES = 128;
    private static final long SHUTDOWN_TIMEOUT_MS = 2000;

    private final RedisClient redis;
    private final Failover failover;
    private final Acquisition.Limiters limiters;

    private Semserver(Builder builder) {
        List<RedisURI> uris = builder.uris.isEmpty() ? Addresses.fromEnvironment() : builder.uris;
        redis = newRedisClient(builder.redisClient);
        failover = new Failover(uris.stream().map(uri -> new Server(redis, uri)).toList(), builder.retryTimeout);
        var queues = new Limiter(Math.max(builder.maxConnections / 4, 1));
        limiters = new Acquisition.Limiters(queues, new Limiter(builder.maxConnections), new Limiter(MAX_TRIES));
    }

    /** Creates a client with default settings for these {@linkplain Builder#addresses addresses}. */
    public static Semserver create(String... addresses) {
        return builder().addresses(addresses).build();
    }

    /** Returns a builder with default settings. */
    public static Builder builder() {
        return new Builder();
    }

    /** Returns the semaphore with this name, without contacting the server. */
    public DistributedSemaphore semaphore(String name) {
        return new DistributedSemaphore(this, Objects.requireNonNull(name, "name"), Map.of(), false);
    }

    /** Stops a semaphore's grants for a time, and returns the time until they resume. Zero resumes them now. */
    public Duration pause(String name, Duration duration) throws InterruptedException {
        long millis = Millis.requireAtLeast(0, duration, "duration");
        failover.awaitReady();
        var reply = failover.send(failover.retryWindow(), Command.PAUSE, name, millis);
        return Duration.ofMillis(Background.await(reply).value());
    }

    /**
     * Fails pending acquires with {@link IllegalStateException} and disconnects. Held permits are lost. They are not
     * released, because their work may still be running.
     */
    @Override
    public void close() {
        failover.close();
        // Unlike shutdown(), this works on an interrupted thread.
        Background.awaitUninterruptibly(redis.shutdownAsync(0, SHUTDOWN_TIMEOUT_MS, MILLISECONDS), SHUTDOWN_TIMEOUT_MS);
    }

    Permit acquire(String name, Map<String, Object> options, long wait, boolean failOpen) throws InterruptedException {
        var acquisition = new Acquisition(failover, limiters, name, options, wait);
        try {
            return acquisition.run();
        } catch (UnavailableException e) {
            failover.checkOpen(); // a closed client must not fail open
            if (!failOpen) {
                throw e;
            }
            failover.warnOfFailingOpen(e);
            return acquisition.placeholder();
        }
    }

    /** Uses the threads and options of the template, if any, but turns off Lettuce's reconnects and timeouts. */
    private static RedisClient newRedisClient(RedisClient template) {
        RedisClient redis = template == null ? RedisClient.create() : RedisClient.create(template.getResources());
        ClientOptions options = template == null ? ClientOptions.create() : template.getOptions();
        redis.setOptions(options.mutate()
                .autoReconnect(false)
                .disconnectedBehavior(ClientOptions.DisconnectedBehavior.REJECT_COMMANDS)
                .requestQueueSize(Integer.MAX_VALUE)
                .timeoutOptions(TimeoutOptions.create())
                .build());
        return redis;
    }

    /** The settings of a client. */
    public static final class Builder {
        private List<RedisURI> uris = List.of();
        private RedisClient redisClient;
        private long retryTimeout = 10_000;
        private int maxConnections = 128;

        private Builder() {}

        /**
         * Sets the servers, as {@code host[:port]} or {@code redis[s]://user:password@host[:port]}.
         * The default port is 7360, and each argument can be a comma-separated list.
         * Without addresses, the client uses {@code SEMSERVER_ADDR}, or else 127.0.0.1.
         */
        public Builder addresses(String... addresses) {
            this.uris = Addresses.parseAll(addresses);
            return this;
        }

        /** Sets the servers as Lettuce URIs, for example with a credentials provider. Each needs its port. */
        public Builder uris(RedisURI... uris) {
            this.uris = List.of(uris);
            return this;
        }

        /** Shares this client's threads and copies its options, such as TLS. It is neither changed nor shut down. */
        public Builder redisClient(RedisClient redisClient) {
            this.redisClient = Objects.requireNonNull(redisClient, "redisClient");
            return this;
        }

        /** Sets how long all servers may fail before requests get {@link UnavailableException}; by default 10 s. */
        public Builder retryTimeout(Duration retryTimeout) {
            this.retryTimeout = Millis.requireAtLeast(0, retryTimeout, "retryTimeout");
            return this;
        }

        /** Limits the connections for waiting requests; by default 128. Further requests wait in this process. */
        public Builder maxConnections(int maxConnections) {
            if (maxConnections < 1) {
                throw new IllegalArgumentException("maxConnections must be at least 1, not " + maxConnections);
            }
            this.maxConnections = maxConnections;
            return this;
        }

        /** Creates the client. */
        public Semserver build() {
            return new Semserver(this);
        }
    }
}
