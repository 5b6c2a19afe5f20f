package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One server and the connections to it. */
final class Server {
    private static final long REPLY_TIMEOUT_MS = 6000; // a server holds a request for 5 s without a leader
    private static final long PING_TIMEOUT_MS = 2000;
    private static final Pattern MAX_WAIT_ERROR = Pattern.compile("^ERR WAIT .*?([1-9]\\d*)\\D*--max-wait");

    private final RedisClient redis;
    private final RedisURI uri;
    private final Set<Connection> waiting = new HashSet<>();
    private final Deque<Connection> idle = new ArrayDeque<>();
    private Connection control; // for pings and renewals, which a flood of requests must not delay
    private Connection shared; // for all other commands that do not wait
    private volatile long maxWait = Millis.FOREVER;

    Server(RedisClient redis, RedisURI address) {
        this.redis = redis;
        uri = RedisURI.builder(address).build();
        uri.setTimeout(Duration.ofMillis(REPLY_TIMEOUT_MS));
        uri.setLibraryName(""); // otherwise Lettuce 6.3 fails if the user may not run CLIENT SETINFO
        uri.setLibraryVersion("");
    }

    synchronized Future<?> ping() {
        idle.removeIf(Connection::closeIfStale);
        control = reuse(control);
        send(Command.PING); // keeps the connection for releases open, in case the server reaches --max-clients
        return control.send(PING_TIMEOUT_MS, Command.PING);
    }

    /** Returns the new lease, which is 0 if the permit is not held. */
    synchronized CompletableFuture<Long> renew(String name, String holder, long token) {
        control = reuse(control);
        return control.send(REPLY_TIMEOUT_MS, Command.RENEW, name, holder, "TOKEN", token)
                .thenApply(reply -> (Long) reply.get(0));
    }

    /** Runs a command that does not wait and returns an integer. */
    long call(Command command, Object... arguments) throws InterruptedException {
        return (Long) Blocking.await(send(command, arguments)).get(0);
    }

    /** Runs SEM.ACQUIRE. An interrupt closes a waiting connection, so that the server revokes any later grant. */
    List<Object> acquire(long wait, Object... arguments) throws InterruptedException {
        if (wait == 0) {
            return Blocking.await(send(Command.ACQUIRE, arguments));
        }
        Connection connection = borrow();
        var reply = connection.send(wait + REPLY_TIMEOUT_MS, Command.ACQUIRE, arguments);
        try {
            return Blocking.await(reply);
        } catch (InterruptedException e) {
            connection.close();
            // The reply fails once the socket is closed. The caller's cleanup must not overtake that.
            reply.orTimeout(REPLY_TIMEOUT_MS, MILLISECONDS)
                    .exceptionally(failure -> null)
                    .join();
            throw e;
        } finally {
            returnToPool(connection);
        }
    }

    /** Returns the server's --max-wait, which is unknown until it has rejected a longer wait. */
    long maxWait() {
        return maxWait;
    }

    void learnMaxWait(SemserverException rejection) {
        Matcher matcher = MAX_WAIT_ERROR.matcher(rejection.getMessage());
        if (matcher.find()) {
            maxWait = Long.parseLong(matcher.group(1));
        }
    }

    /** Fails all pending commands except pings and renewals. */
    synchronized void disconnect() {
        closeIdleConnections();
        closeWaitingConnections();
        Optional.ofNullable(shared).ifPresent(Connection::close);
    }

    synchronized void closeWaitingConnections() {
        waiting.forEach(Connection::close);
    }

    synchronized void closeIdleConnections() {
        idle.forEach(Connection::close);
    }

    @Override
    public String toString() {
        return uri.getHost() + ":" + uri.getPort();
    }

    private synchronized Future<List<Object>> send(Command command, Object... arguments) {
        shared = reuse(shared);
        return shared.send(REPLY_TIMEOUT_MS, command, arguments);
    }

    private synchronized Connection borrow() {
        Connection connection = reuse(idle.poll());
        waiting.add(connection);
        return connection;
    }

    private synchronized void returnToPool(Connection connection) {
        waiting.remove(connection);
        idle.push(connection);
    }

    private Connection reuse(Connection connection) {
        return connection == null || connection.closeIfStale() ? new Connection(redis, uri) : connection;
    }
}
