package io.github.semserver;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;

/** One socket, which may still be connecting. It never blocks, reconnects or resends. */
final class Connection {
    private static final long IDLE_TIMEOUT_MS = 30_000; // load balancers drop idle connections silently

    private final CompletableFuture<StatefulRedisConnection<String, String>> socket = new CompletableFuture<>();
    private final AtomicBoolean closed = new AtomicBoolean();
    private volatile CompletableFuture<?> lastReply = socket;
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

    /**
     * Sends a command. A scalar reply becomes a list of one element.
     * If the result times out or is canceled, the socket closes, because later replies would queue behind it.
     */
    CompletableFuture<List<Object>> call(long timeout, Command command, List<?> arguments) {
        var args = new CommandArgs<>(StringCodec.UTF8);
        arguments.forEach(argument -> args.addValue(argument.toString()));
        var reply =
                socket.thenCompose(redis -> redis.async().dispatch(command, new ArrayOutput<>(StringCodec.UTF8), args));
        lastReply = reply;
        Background.orTimeout(reply, timeout).whenComplete((result, failure) -> {
            lastUsed = Millis.now();
            if (failure instanceof TimeoutException || reply.isCancelled()) {
                close();
            }
        });
        return reply;
    }

    boolean isBusy() {
        return !lastReply.isDone();
    }

    /** Closes the socket and returns true if it is broken, or was unused for too long to be trusted. */
    boolean closeIfStale() {
        boolean broken = socket.isDone()
                && (socket.isCompletedExceptionally() || !socket.join().isOpen());
        if (broken || (!isBusy() && Millis.now() - lastUsed > IDLE_TIMEOUT_MS)) {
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
