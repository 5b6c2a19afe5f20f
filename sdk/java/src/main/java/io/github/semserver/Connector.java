package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.TimeoutOptions;
import io.lettuce.core.codec.StringCodec;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/** Opens connections with its own RedisClient, in which Lettuce's reconnects and command timeouts are off. */
final class Connector {
    private static final Duration SHUTDOWN_TIMEOUT = Duration.ofSeconds(2);

    private final RedisClient redis;
    private volatile boolean closed;

    /** Uses the threads and options of the template, or Lettuce's defaults if it is null. */
    Connector(RedisClient template) {
        redis = template == null ? RedisClient.create() : RedisClient.create(template.getResources());
        ClientOptions.Builder options = template == null
                ? ClientOptions.builder()
                : template.getOptions().mutate();
        redis.setOptions(options.autoReconnect(false)
                .disconnectedBehavior(ClientOptions.DisconnectedBehavior.REJECT_COMMANDS)
                .requestQueueSize(Integer.MAX_VALUE)
                .timeoutOptions(TimeoutOptions.create())
                .build());
    }

    /** Starts to connect. If that fails, so do the connection's commands. */
    Connection connect(RedisURI address) {
        if (closed) {
            return new Connection(CompletableFuture.failedFuture(new IOException(Lifecycle.CLOSED)));
        }
        RedisURI uri =
                RedisURI.builder(address).withTimeout(Server.REPLY_TIMEOUT).build();
        uri.setLibraryName(""); // otherwise Lettuce 6.3 fails if the user may not run CLIENT SETINFO
        uri.setLibraryVersion("");
        try {
            return new Connection(redis.connectAsync(StringCodec.UTF8, uri).toCompletableFuture());
        } catch (RuntimeException e) {
            return new Connection(CompletableFuture.failedFuture(e));
        }
    }

    /** Closes all connections. Unlike {@link RedisClient#shutdown()}, it works on an interrupted thread. */
    void close() {
        closed = true;
        redis.shutdownAsync(0, SHUTDOWN_TIMEOUT.toMillis(), MILLISECONDS)
                .orTimeout(SHUTDOWN_TIMEOUT.toMillis(), MILLISECONDS)
                .exceptionally(ignored -> null)
                .join();
    }
}
