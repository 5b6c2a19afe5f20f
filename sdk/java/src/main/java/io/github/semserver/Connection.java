package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;

/** A Lettuce connection that is opened on demand. It never blocks and never resends a command. */
final class Connection {
    private Server server;
    private CompletableFuture<StatefulRedisConnection<String, String>> opening;
    private CompletableFuture<StatefulRedisConnection<String, String>> ready; // canceling it drops unsent commands

    /** Sends a command, and disconnects if it times out. A scalar reply becomes a list of one element. */
    synchronized CompletableFuture<List<Object>> send(Server target, long timeout, Command command, Object... values) {
        if (server != target
                || (ready.isDone()
                        && (ready.isCompletedExceptionally() || !ready.join().isOpen()))) {
            disconnect();
            opening = target.connector.get();
            ready = opening.copy();
            server = target;
        }
        var args = new CommandArgs<>(StringCodec.UTF8);
        List.of(values).forEach(value -> args.addValue(value.toString()));
        return ready.thenCompose(c -> c.async().dispatch(command, new ArrayOutput<>(StringCodec.UTF8), args))
                .orTimeout(timeout, MILLISECONDS)
                .whenComplete((reply, failure) -> {
                    if (failure instanceof TimeoutException) {
                        disconnect();
                    }
                });
    }

    /** Fails all pending commands. The next command connects again. */
    synchronized void disconnect() {
        if (server != null) {
            server = null;
            ready.cancel(false);
            opening.thenAccept(StatefulRedisConnection::closeAsync);
        }
    }

    static <T> T await(CompletableFuture<T> reply) throws InterruptedException {
        try {
            return reply.get();
        } catch (ExecutionException e) {
            throw SemserverException.of(e);
        }
    }
}
