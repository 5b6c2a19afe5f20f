package io.github.semserver;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;

/** One server and the connections to it. Each waiting acquire has its own, and all other commands share one. */
final class Server {
    private static final long REPLY_TIMEOUT_MS = 6000; // a server holds a request for 5 s while it has no leader
    private static final long PING_TIMEOUT_MS = 2000;
    private static final Pattern MAX_WAIT_ERROR = Pattern.compile("^ERR WAIT .*?([1-9]\\d*)\\D*--max-wait");

    private final RedisClient redis;
    private final RedisURI uri;
    private final List<Connection> pool = new ArrayList<>();
    private Connection shared;
    private volatile long maxWait = Millis.FOREVER;

    Server(RedisClient redis, RedisURI address) {
        this.redis = redis;
        uri = RedisURI.builder(address).build();
        uri.setTimeout(Duration.ofMillis(REPLY_TIMEOUT_MS));
        uri.setLibraryName(""); // otherwise Lettuce 6.3 fails if the user may not run CLIENT SETINFO
        uri.setLibraryVersion("");
    }

    /** Sends a command that does not wait. */
    synchronized CompletableFuture<List<Object>> call(Command command, List<?> args) {
        if (shared == null || shared.closeIfStale()) {
            shared = new Connection(redis, uri);
        }
        return shared.call(REPLY_TIMEOUT_MS, command, args);
    }

    /** Sends an acquire that waits this long. Canceling it disconnects. The caller limits the number of these calls. */
    synchronized CompletableFuture<List<Object>> callWaiting(long wait, List<?> args) {
        pool.removeIf(Connection::closeIfStale);
        var idle = pool.stream().filter(connection -> !connection.isBusy()).findFirst();
        Connection connection = idle.orElseGet(() -> new Connection(redis, uri));
        if (idle.isEmpty()) {
            pool.add(connection);
        }
        return connection.call(wait + REPLY_TIMEOUT_MS, Command.ACQUIRE, args);
    }

    /** Checks that the server is ready, and closes idle connections. */
    synchronized CompletableFuture<?> ping() {
        pool.removeIf(Connection::closeIfStale);
        return Background.orTimeout(call(Command.PING, List.of()), PING_TIMEOUT_MS);
    }

    /** Returns the server's --max-wait, which is unknown until it has rejected a longer wait. */
    long maxWait() {
        return maxWait;
    }

    /** Records the limit and returns true if the error rejects a wait above --max-wait. */
    boolean learnMaxWait(ServerException error, long wait) {
        var limit = MAX_WAIT_ERROR.matcher(error.getMessage());
        if (limit.find()) {
            maxWait = Long.parseLong(limit.group(1));
        }
        return maxWait < wait;
    }

    /** Fails the waiting acquires. */
    synchronized void closePool() {
        pool.forEach(Connection::close);
    }

    @Override
    public String toString() {
        return uri.getHost() + ":" + uri.getPort();
    }
}
