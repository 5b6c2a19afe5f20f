package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.github.semserver.Server.Purpose;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/** Selects a healthy server and retries commands. The health check tells a dead server from a long queue. */
final class Failover {
    private static final long CHECK_INTERVAL_MS = 1000;
    private static final long SEARCH_INTERVAL_MS = 100;
    private static final long OUTAGE_WAIT_MS = 100; // how long a new request waits for a health check in an outage
    private static final long MIN_RETRY_WINDOW_MS = 2000;
    private static final long CLOSE_TIMEOUT_MS = 2000;

    private final List<Server> servers;
    private final long retryTimeout;
    private final Thread checker = Semserver.THREADS.newThread(this::checkHealth);
    private final Semaphore checkRequests = new Semaphore(0);
    private final Set<CompletableFuture<?>> tasks = ConcurrentHashMap.newKeySet();
    // The last error of each server since the last successful health check. Only the checker uses it.
    private final Map<Server, SemserverException> errors = new LinkedHashMap<>();
    private long failingSince;
    // The result of the latest search: pending during a failover, and failed during an outage.
    private volatile CompletableFuture<Server> search = new CompletableFuture<>();
    private volatile Server current; // the healthy server or, during a search, the next candidate
    private volatile SemserverException lastError;
    private volatile boolean closed;
    private volatile boolean disconnected;

    record Reply(long value, long sentAt, boolean retried) {}

    private record Request(Command command, List<?> args, long within, long deadline) {}

    Failover(List<Server> servers, long retryTimeout) {
        this.servers = servers;
        this.retryTimeout = retryTimeout;
        this.current = servers.get(0);
    }

    long retryTimeout() {
        return retryTimeout;
    }

    /** Returns how long to retry a command that is pointless after the limit. */
    long retryWindow(long limit) {
        return Math.max(Math.min(limit, retryTimeout), MIN_RETRY_WINDOW_MS);
    }

    /** Returns the error of the latest attempt of {@link #send}, or null if it succeeded. */
    SemserverException lastError() {
        return lastError;
    }

    /** Waits for the end of a failover. Throws during an outage, and once the client is closed. */
    Server healthyServer() throws InterruptedException {
        checkOpen();
        return Futures.await(search);
    }

    /** Like {@link #healthyServer}, for a new request. In an outage, the health check gets a moment to find one. */
    void admit() throws InterruptedException {
        synchronized (this) {
            if (!closed && checker.getState() == Thread.State.NEW) {
                checker.start();
            }
        }
        if (search.isCompletedExceptionally()) {
            checkSoon();
            Thread.sleep(OUTAGE_WAIT_MS);
        }
        healthyServer();
    }

    void checkSoon() {
        checkRequests.release();
    }

    void checkOpen() {
        if (closed) {
            throw new IllegalStateException(Semserver.CLOSED);
        }
    }

    /** Sends an idempotent command to each server in turn, until one answers or the time has passed. */
    CompletableFuture<Reply> send(long within, Command command, Object... args) {
        return send(new Request(command, List.of(args), within, Millis.now() + within), current, false);
    }

    /** Delays {@link #close} until the task completes. */
    <T> CompletableFuture<T> track(CompletableFuture<T> task) {
        tasks.add(task);
        task.whenComplete((result, failure) -> tasks.remove(task));
        return task;
    }

    /** Ends the pending requests, gives them a short time to clean up, and stops all retries. */
    void close() {
        synchronized (this) {
            closed = true;
            checker.interrupt();
        }
        servers.forEach(Server::endWaits);
        Futures.settle(CompletableFuture.allOf(tasks.toArray(CompletableFuture[]::new)), CLOSE_TIMEOUT_MS);
        disconnected = true;
    }

    private CompletableFuture<Reply> send(Request request, Server server, boolean retried) {
        if (disconnected) {
            return CompletableFuture.failedFuture(new UnavailableException(Semserver.CLOSED, null));
        }
        long sentAt = Millis.now();
        return server.call(Purpose.CONTROL, 0, request.command, request.args)
                .thenApply(reply -> new Reply((Long) reply.get(0), sentAt, retried))
                .orTimeout(Math.min(request.within / 2, request.deadline - sentAt), MILLISECONDS)
                .whenComplete((reply, failure) -> lastError = reply == null ? SemserverException.of(failure) : null)
                .exceptionallyCompose(failure -> retry(request, server, SemserverException.of(failure)));
    }

    private CompletableFuture<Reply> retry(Request request, Server tried, SemserverException error) {
        // A server that has not passed the health check may be misconfigured, so its rejection is not final.
        boolean healthy = tried == search.exceptionally(outage -> null).getNow(null);
        long delay = Math.min(Math.max(request.within / 40, 20), 1000);
        if ((healthy && !(error instanceof UnavailableException)) || Millis.until(request.deadline) <= delay) {
            return CompletableFuture.failedFuture(error);
        }
        return Futures.delay(delay).thenCompose(unused -> send(request, after(tried), true));
    }

    private Server after(Server server) {
        return servers.get((servers.indexOf(server) + 1) % servers.size());
    }

    private void checkHealth() {
        try {
            while (true) {
                findServer();
                checkRequests.drainPermits();
                Thread.sleep(OUTAGE_WAIT_MS / 5); // limits the rate of checks that requests can trigger
                checkRequests.tryAcquire(search.isDone() ? CHECK_INTERVAL_MS : SEARCH_INTERVAL_MS, MILLISECONDS);
            }
        } catch (InterruptedException e) {
            search.completeExceptionally(new UnavailableException(Semserver.CLOSED, null));
        }
    }

    /** Pings the servers in turn until one is ready, each at most once. */
    private void findServer() throws InterruptedException {
        for (int i = 0; i < servers.size(); i++) {
            try {
                current.ping();
                errors.clear();
                pendingSearch().complete(current);
                return;
            } catch (SemserverException e) {
                failOver(e);
            }
        }
    }

    private void failOver(SemserverException error) {
        if (errors.isEmpty()) {
            failingSince = Millis.now();
            pendingSearch();
        }
        errors.put(current, error);
        current.disconnectAcquires(); // the acquires retry on the next server
        current = after(current);
        var rejections = errors.values().stream()
                .filter(e -> !(e instanceof UnavailableException))
                .toList();
        boolean overdue = Millis.now() - failingSince >= retryTimeout;
        if (errors.size() == servers.size() && (overdue || rejections.size() == errors.size())) {
            var reasons = errors.entrySet().stream()
                    .map(e -> e.getKey() + ": " + e.getValue().getMessage());
            var unavailable = new UnavailableException("no server is available: " + reasons.toList(), null);
            pendingSearch()
                    .completeExceptionally(
                            rejections.isEmpty() ? unavailable : rejections.get(0)); // a rejection must not fail open
        }
    }

    /** Discards the previous result, so that requests wait for the next one. */
    private CompletableFuture<Server> pendingSearch() {
        if (search.isDone()) {
            search = new CompletableFuture<>();
        }
        return search;
    }
}
