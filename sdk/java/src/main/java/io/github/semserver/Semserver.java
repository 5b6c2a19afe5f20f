package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.netty.util.concurrent.DefaultThreadFactory;
import java.net.URI;
import java.net.URISyntaxException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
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
    static final String CLOSED = "the client is closed";
    static final ThreadFactory DAEMONS = new DefaultThreadFactory("semserver", true);

    final Servers servers;
    final Pool pool;
    final Set<Permit> permits = ConcurrentHashMap.newKeySet();
    final AtomicBoolean warned = new AtomicBoolean();
    final ScheduledThreadPoolExecutor scheduler = new ScheduledThreadPoolExecutor(1, DAEMONS);
    // Its threads delay the JVM's exit until the cleanups are done, and end when they are idle.
    final ThreadPoolExecutor cleaner = new ThreadPoolExecutor(64, 64, 100, MILLISECONDS, new LinkedBlockingQueue<>());
    private final Set<CompletableFuture<Void>> pending = ConcurrentHashMap.newKeySet();
    private volatile boolean closed;

    private Semserver(Builder builder) {
        servers = new Servers(builder.redisClient, builder.uris, builder.retryTimeout);
        pool = new Pool(builder.maxConnections);
        scheduler.setRemoveOnCancelPolicy(true);
        cleaner.allowCoreThreadTimeOut(true);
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
        return new DistributedSemaphore(this, name, Map.of(), false);
    }

    /** Stops a semaphore's grants for a time, and returns the time until they resume. Zero resumes them now. */
    public Duration pause(String name, Duration duration) throws InterruptedException {
        long millis = Lease.millis("duration", duration, 0);
        checkOpen();
        servers.admit();
        Attempt<Long> attempt = server -> Optional.of(Connection.await(server.call(Command.PAUSE, name, millis)));
        return Duration.ofMillis(retry(Lease.now(), attempt));
    }

    /**
     * Fails pending acquires with {@link IllegalStateException} and disconnects. Held permits are lost. They are not
     * released, because their work may still be running.
     */
    @Override
    public void close() {
        closed = true;
        permits.forEach(permit -> permit.lose(CLOSED));
        servers.close(CompletableFuture.allOf(pending.toArray(CompletableFuture<?>[]::new)));
        scheduler.shutdownNow();
    }

    void checkOpen() {
        if (closed) {
            throw new IllegalStateException(CLOSED);
        }
    }

    /** Returns a future that close waits for. */
    CompletableFuture<Void> track() {
        var done = new CompletableFuture<Void>();
        pending.add(done);
        done.thenRun(() -> pending.remove(done));
        return done;
    }

    interface Attempt<T> {
        Optional<T> run(Server server) throws InterruptedException;
    }

    /** Repeats an attempt until it has a result. One failure is always retried, because the JVM may have paused. */
    <T> T retry(long deadline, Attempt<T> attempt) throws InterruptedException {
        int failures = 0;
        while (!Thread.interrupted()) {
            Server server = servers.awaitHealthy();
            try {
                Optional<T> result = attempt.run(server);
                if (result.isPresent()) {
                    warned.set(false);
                    return result.get();
                }
            } catch (UnavailableException e) {
                if (++failures > 1 && Lease.now() > deadline + servers.retryTimeout) {
                    throw e;
                }
                servers.backOff();
            }
        }
        throw new InterruptedException();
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
         * The default is the comma-separated {@code SEMSERVER_ADDR}, or else 127.0.0.1. The default port is 7360.
         */
        public Builder addresses(String... addresses) {
            return uris(Arrays.stream(addresses)
                    .map(String::strip)
                    .map(Builder::parse)
                    .toArray(RedisURI[]::new));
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
            this.retryTimeout = Lease.millis("retryTimeout", retryTimeout, 0);
            return this;
        }

        /** Limits the connections for waiting requests; by default 128. Further requests wait in this process. */
        public Builder maxConnections(int maxConnections) {
            if (maxConnections < 1 || maxConnections > 65_535) {
                throw new IllegalArgumentException("maxConnections must be 1 to 65535, not " + maxConnections);
            }
            this.maxConnections = maxConnections;
            return this;
        }

        /** Creates the client. */
        public Semserver build() {
            if (uris.isEmpty()) {
                String list = System.getenv().getOrDefault("SEMSERVER_ADDR", "");
                addresses((list.isBlank() ? "127.0.0.1" : list).split(",", -1));
            }
            return new Semserver(this);
        }

        private static RedisURI parse(String address) {
            try {
                URI url = new URI(address.contains("://") ? address : "redis://" + address).parseServerAuthority();
                RedisURI uri = RedisURI.create(url);
                uri.setPort(url.getPort() < 0 ? 7360 : url.getPort());
                return uri;
            } catch (URISyntaxException | IllegalArgumentException e) { // its message can contain the password
                throw new IllegalArgumentException(
                        "invalid address (examples: host:7360, rediss://user:password@host)");
            }
        }
    }
}
