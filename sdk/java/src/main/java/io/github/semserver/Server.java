package io.github.semserver;

import io.lettuce.core.RedisURI;
import io.lettuce.core.api.StatefulRedisConnection;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** One address and its connections for short commands. */
final class Server {
    static final long REPLY_TIMEOUT = 6000; // a server holds a request for 5 s while it has no leader

    final String address;
    final Supplier<CompletableFuture<StatefulRedisConnection<String, String>>> connector;
    final Connection control = new Connection(); // pings and renewals, which a flood of requests must not delay
    final Connection requests = new Connection();
    volatile CompletableFuture<Void> down = new CompletableFuture<>(); // fails when a health check does
    volatile long maxWait = Lease.FOREVER;

    Server(RedisURI uri, Supplier<CompletableFuture<StatefulRedisConnection<String, String>>> connector) {
        this.address = uri.getHost() + ":" + uri.getPort();
        this.connector = connector;
    }

    CompletableFuture<Long> call(Command command, Object... args) {
        return requests.send(this, REPLY_TIMEOUT, command, args).thenApply(reply -> (Long) reply.get(0));
    }

    CompletableFuture<Lease> renew(String name, String holder, long token) {
        long start = Lease.now();
        return control.send(this, REPLY_TIMEOUT, Command.RENEW, name, holder, "TOKEN", token)
                .thenApply(reply -> new Lease(start, (Long) reply.get(0)));
    }
}
