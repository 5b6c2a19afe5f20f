package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;

/** One socket, which may still be connecting. It never blocks, reconnects or resends. Its Server's lock guards it. */
final class Connection {
    // A NAT or load balancer can drop an idle socket silently.
    private static final Duration MAX_IDLE_TIME = Duration.ofSeconds(10);

    private final CompletableFuture<StatefulRedisConnection<String, String>> connecting;
    private final CompletableFuture<StatefulRedisConnection<String, String>> connected;
    private final AtomicBoolean closed = new AtomicBoolean();
    private Future<?> lastReply;
    private Deadline idleLimit = Deadline.after(MAX_IDLE_TIME);

    Connection(CompletableFuture<StatefulRedisConnection<String, String>> connecting) {
        this.connecting = connecting;
        this.connected = connecting.copy(); // canceling the copy drops unsent commands, but does not leak the socket
    }

    /** Sends a command, and closes the socket if the result times out. A scalar reply becomes a list of one element. */
    CompletableFuture<List<Object>> send(Duration timeout, Command command, Object... arguments) {
        var args = new CommandArgs<>(StringCodec.UTF8)
                .addValues(Arrays.stream(arguments).map(Object::toString).toList());
        CompletableFuture<List<Object>> reply = connected
                .thenCompose(redis -> redis.async().dispatch(command, new ArrayOutput<>(StringCodec.UTF8), args))
                .orTimeout(timeout.toMillis(), MILLISECONDS);
        reply.whenComplete((result, failure) -> {
            if (failure instanceof TimeoutException) {
                close();
            }
        });
        lastReply = reply;
        idleLimit = Deadline.after(MAX_IDLE_TIME);
        return reply;
    }

    boolean isIdle() {
        return lastReply == null || lastReply.isDone();
    }

    /** Returns whether the socket is closed, or was idle for too long to be trusted. */
    boolean isStale() {
        boolean broken = connected.isDone()
                && (connected.isCompletedExceptionally() || !connected.join().isOpen());
        return closed.get() || broken || (isIdle() && idleLimit.hasPassed());
    }

    /** Closes the socket, which fails all pending commands. Any thread may call it. */
    void close() {
        if (closed.compareAndSet(false, true)) {
            connected.cancel(false);
            connecting.thenAccept(StatefulRedisConnection::closeAsync);
        }
    }
}
