package io.github.semserver;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicBoolean;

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
    private static final System.Logger LOG = System.getLogger("io.github.semserver");

    private final Lifecycle lifecycle = new Lifecycle();
    private final AtomicBoolean outageLogged = new AtomicBoolean();
    private final Connector connector;
    private final Failover failover;
    private final WaitLimiter limiter;

    private Semserver(Builder builder) {
        List<RedisURI> uris = builder.uris.isEmpty() ? Addresses.fromEnvironment() : builder.uris;
        connector = new Connector(builder.redisClient);
        List<Server> servers =
                uris.stream().map(uri -> new Server(connector, uri)).toList();
        failover = new Failover(servers, builder.retryTimeout, lifecycle);
        limiter = new WaitLimiter(builder.maxConnections);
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
        return new DistributedSemaphore(this, new Request(Objects.requireNonNull(name, "name"), Map.of()), false);
    }

    /** Stops a semaphore's grants for a time, and returns the time until they resume. Zero resumes them now. */
    public Duration pause(String name, Duration duration) throws InterruptedException {
        long millis =
                Durations.requireAtLeast(Duration.ZERO, duration, "duration").toMillis();
        failover.awaitAvailable();
        long remaining = failover.retry(
                Deadline.after(Duration.ZERO), server -> lifecycle.await(server.call(Command.PAUSE, name, millis)));
        return Duration.ofMillis(remaining);
    }

    /**
     * Fails pending acquires with {@link IllegalStateException} and disconnects. Held permits are lost. They are not
     * released, because their work may still be running.
     */
    @Override
    public void close() {
        lifecycle.close();
        failover.close();
        connector.close();
    }

    Permit acquire(Request request, Duration wait, boolean failOpen) throws InterruptedException {
        var acquisition = new Acquisition(failover, lifecycle, limiter, request, wait);
        try {
            Permit permit = acquisition.run();
            outageLogged.set(false);
            return permit;
        } catch (UnavailableException e) {
            if (!failOpen) {
                throw e;
            }
            if (outageLogged.compareAndSet(false, true)) {
                LOG.log(System.Logger.Level.WARNING, "running without permits: " + e.getMessage());
            }
            return acquisition.placeholder();
        }
    }

    /** The settings of a client. */
    public static final class Builder {
        private List<RedisURI> uris = List.of();
        private RedisClient redisClient;
        private Duration retryTimeout = Duration.ofSeconds(10);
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
            this.retryTimeout = Durations.requireAtLeast(Duration.ZERO, retryTimeout, "retryTimeout");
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
