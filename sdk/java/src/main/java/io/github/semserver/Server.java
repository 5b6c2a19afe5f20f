package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;

/** One server and the connections to it. */
final class Server {
    private static final long REPLY_TIMEOUT_MS = 6000; // a server holds a request for 5 s while it has no leader
    private static final long PING_TIMEOUT_MS = 2000;
    private static final Pattern MAX_WAIT_ERROR = Pattern.compile("^ERR WAIT .*?([1-9]\\d*)\\D*--max-wait");

    private final RedisClient redis;
    private final RedisURI uri;
    private final Map<Purpose, List<Connection>> pools = new EnumMap<>(Purpose.class);
    private volatile long maxWait = Millis.FOREVER;

    /**
     * What a connection is for. Each waiting acquire has its own. Acquires that do not wait share one, and all other
     * commands share another, so a flood of acquires cannot delay a renewal.
     */
    enum Purpose {
        WAIT,
        TRY,
        CONTROL
    }

    Server(RedisClient redis, RedisURI address) {
        this.redis = redis;
        uri = RedisURI.builder(address).build();
        uri.setTimeout(Duration.ofMillis(REPLY_TIMEOUT_MS));
        uri.setLibraryName(""); // otherwise Lettuce 6.3 fails if the user may not run CLIENT SETINFO
        uri.setLibraryVersion("");
    }

    /** Sends a command that may wait this long on the server. The caller limits the number of waiting acquires. */
    synchronized CompletableFuture<List<Object>> call(Purpose purpose, long wait, Command command, List<?> args) {
        return connection(purpose).call(wait + REPLY_TIMEOUT_MS, command, args);
    }

    /** Checks that the server is ready. It keeps both shared connections open, in case of --max-clients. */
    void ping() throws InterruptedException {
        Futures.await(call(Purpose.CONTROL, 0, Command.PING, List.of()).orTimeout(PING_TIMEOUT_MS, MILLISECONDS));
        call(Purpose.TRY, 0, Command.PING, List.of());
        pruned(Purpose.WAIT);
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

    /** Closes the connections for acquires, which fails the pending ones. */
    synchronized void disconnectAcquires() {
        pruned(Purpose.WAIT).forEach(Connection::close);
        pruned(Purpose.TRY).forEach(Connection::close);
    }

    /** Fails the waiting acquires. It leaves idle connections to Lettuce's shutdown, which warns about closing ones. */
    synchronized void endWaits() {
        pruned(Purpose.WAIT).stream().filter(Connection::isBusy).forEach(Connection::close);
    }

    @Override
    public String toString() {
        return uri.getHost() + ":" + uri.getPort();
    }

    private Connection connection(Purpose purpose) {
        List<Connection> pool = pruned(purpose);
        for (Connection connection : pool) {
            if (purpose != Purpose.WAIT || !connection.isBusy()) {
                return connection;
            }
        }
        var connection = new Connection(redis, uri);
        pool.add(connection);
        return connection;
    }

    /** Closes the stale connections of a pool, and returns the others. */
    private synchronized List<Connection> pruned(Purpose purpose) {
        List<Connection> pool = pools.computeIfAbsent(purpose, unused -> new ArrayList<>());
        pool.removeIf(Connection::closeIfStale);
        return pool;
    }
}
