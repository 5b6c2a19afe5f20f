package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;

/** One socket, which may still be connecting. It never blocks, reconnects or resends. */
final class Connection {
    private static final long MAX_IDLE_MS = 10_000; // a NAT or load balancer can drop an idle socket silently

    private final CompletableFuture<StatefulRedisConnection<String, String>> socket = new CompletableFuture<>();
    private final AtomicBoolean closed = new AtomicBoolean();
    private volatile long lastUsed = Millis.now();

    Connection(RedisClient redis, RedisURI uri) {
        CompletableFuture.completedFuture(uri)
                .thenCompose(address -> redis.connectAsync(StringCodec.UTF8, address)) // which can also throw
                .whenComplete((opened, failure) -> {
                    if (failure != null) {
                        socket.completeExceptionally(failure);
                    } else if (!socket.complete(opened)) { // closed while it was connecting
                        opened.closeAsync();
                    }
                });
    }

    /** Sends a command, and closes the socket if the result times out. A scalar reply becomes a list of one element. */
    CompletableFuture<List<Object>> send(long timeout, Command command, Object... arguments) {
        lastUsed = Millis.now();
        var args = new CommandArgs<>(StringCodec.UTF8)
                .addValues(Arrays.stream(arguments).map(Object::toString).toList());
        return socket.thenCompose(redis -> redis.async().dispatch(command, new ArrayOutput<>(StringCodec.UTF8), args))
                .orTimeout(timeout, MILLISECONDS)
                .whenComplete((reply, failure) -> {
                    if (failure instanceof TimeoutException) {
                        close();
                    }
                });
    }

    /** Closes the socket and returns true if it is broken, or was unused for too long to be trusted. */
    boolean closeIfStale() {
        boolean broken = socket.handle((redis, failure) -> failure != null || !redis.isOpen())
                .getNow(false);
        if (broken || Millis.now() - lastUsed > MAX_IDLE_MS) {
            close();
        }
        return closed.get();
    }

    /** Closes the socket, which fails all pending commands. */
    void close() {
        if (closed.compareAndSet(false, true)) {
            socket.completeExceptionally(new IOException("connection closed"));
            socket.thenAccept(StatefulRedisConnection::closeAsync);
        }
    }
}
