package io.github.semserver;

import io.lettuce.core.RedisURI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;

/** One server's commands and connections. No method blocks. */
final class Server {
    static final Duration REPLY_TIMEOUT = Duration.ofSeconds(6); // a server holds a request for 5 s without a leader
    private static final Duration PING_TIMEOUT = Duration.ofSeconds(2);

    private final Connector connector;
    private final RedisURI uri;
    private final List<Connection> pool = new ArrayList<>(); // for waiting requests, which WaitLimiter bounds
    private Connection control; // for pings and renewals, which a flood of requests must not delay
    private Connection shared; // for all other commands
    private volatile Duration maxWait = Durations.FOREVER;

    Server(Connector connector, RedisURI uri) {
        this.connector = connector;
        this.uri = uri;
    }

    synchronized CompletableFuture<?> ping() {
        evict(Connection::isStale);
        control = ensureOpen(control);
        return control.send(PING_TIMEOUT, Command.PING);
    }

    synchronized CompletableFuture<Lease> renew(Grant grant) {
        long start = System.nanoTime();
        control = ensureOpen(control);
        return control.send(REPLY_TIMEOUT, Command.RENEW, grant.name(), grant.holder(), "TOKEN", grant.token())
                .thenApply(reply -> Lease.of(start, (Long) reply.get(0)));
    }

    synchronized CompletableFuture<List<Object>> acquire(Request request, String holder, Duration wait) {
        Connection connection = wait.isZero() ? sharedConnection() : idleConnection();
        return connection.send(wait.plus(REPLY_TIMEOUT), Command.ACQUIRE, request.arguments(holder, wait));
    }

    /** Sends a command that does not wait and returns an integer. */
    synchronized CompletableFuture<Long> call(Command command, Object... arguments) {
        return sharedConnection().send(REPLY_TIMEOUT, command, arguments).thenApply(reply -> (Long) reply.get(0));
    }

    /** Returns the server's --max-wait, which is unknown until it has rejected a longer wait. */
    Duration maxWait() {
        return maxWait;
    }

    void setMaxWait(Duration maxWait) {
        this.maxWait = maxWait;
    }

    /** Fails all pending commands except pings and renewals, so that they move to another server. */
    synchronized void disconnect() {
        evict(connection -> true);
        if (shared != null) {
            shared.close();
        }
    }

    synchronized void closeIdleConnections() {
        evict(Connection::isIdle);
    }

    @Override
    public String toString() {
        return uri.getHost() + ":" + uri.getPort();
    }

    private Connection sharedConnection() {
        shared = ensureOpen(shared);
        return shared;
    }

    private Connection idleConnection() {
        evict(Connection::isStale);
        for (Connection connection : pool) {
            if (connection.isIdle()) {
                return connection;
            }
        }
        Connection connection = connector.connect(uri);
        pool.add(connection);
        return connection;
    }

    private Connection ensureOpen(Connection connection) {
        if (connection != null) {
            if (!connection.isStale()) {
                return connection;
            }
            connection.close();
        }
        return connector.connect(uri);
    }

    private void evict(Predicate<Connection> condition) {
        List<Connection> evicted = pool.stream().filter(condition).toList();
        pool.removeAll(evicted);
        evicted.forEach(Connection::close);
    }
}
