package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;

/** Selects a healthy server and retries commands on it. The health check tells a dead server from a long queue. */
final class Failover {
    private static final long CHECK_INTERVAL_MS = 1000;
    private static final long SEARCH_INTERVAL_MS = 200;
    private static final long MIN_CHECK_INTERVAL_MS = 20;
    private static final long RETRY_DELAY_MS = 100;
    private static final long MIN_CLEANUP_MS = 1000;
    private static final long CLOSE_TIMEOUT_MS = 2000;

    private final List<Server> servers;
    private final long retryTimeout;
    private final Thread checker = Semserver.THREADS.newThread(this::checkHealth);
    private final Semaphore checkRequests = new Semaphore(0);
    private final Semaphore calls = new Semaphore(Integer.MAX_VALUE); // each call takes one, and close waits for all
    // The result of the latest search: pending during a failover, and failed during an outage.
    private volatile CompletableFuture<Server> search = new CompletableFuture<>();
    private volatile Server current;
    private volatile boolean closed;

    interface Attempt<T> {
        T run(Server server) throws InterruptedException;
    }

    Failover(List<Server> servers, long retryTimeout) {
        this.servers = servers;
        this.retryTimeout = retryTimeout;
        this.current = servers.get(0);
    }

    /** Returns the healthy server or, during a search, the next candidate. */
    Server current() {
        return current;
    }

    Server after(Server server) {
        return servers.get((servers.indexOf(server) + 1) % servers.size());
    }

    /** Runs a new request once a server is healthy. During an outage, the health check gets a moment to find one. */
    <T> T admit(Blocking<T> request) throws InterruptedException {
        calls.acquire();
        try {
            start();
            if (search.isCompletedExceptionally()) {
                backOff();
            }
            Blocking.await(search);
            return request.run();
        } catch (UnavailableException e) {
            checkOpen(); // a closed client must not fail open
            throw e;
        } finally {
            calls.release();
        }
    }

    /** Repeats an attempt until a server answers, an outage begins, or the deadline plus the retry timeout passes. */
    <T> T retry(long deadline, Attempt<T> attempt) throws InterruptedException {
        return retry(deadline + retryTimeout, Millis.FOREVER, attempt);
    }

    /** Retries for about this time, at most the retry timeout, and despite interrupts. Any failure gives no result. */
    <T> Optional<T> cleanUp(long time, Attempt<T> attempt) {
        long end = Millis.now() + Math.max(Math.min(time, retryTimeout), MIN_CLEANUP_MS);
        calls.acquireUninterruptibly();
        try {
            return Optional.of(Blocking.uninterruptibly(() -> retry(end, Millis.until(end), attempt)));
        } catch (SemserverException e) {
            return Optional.empty(); // waits and leases expire anyway
        } finally {
            calls.release();
        }
    }

    void checkOpen() {
        if (closed) {
            throw new IllegalStateException(Semserver.CLOSED);
        }
    }

    /** Ends the pending requests, gives them a short time to clean up, and stops the health check. */
    void close() {
        closed = true;
        servers.forEach(Server::closeWaitingConnections);
        if (Blocking.uninterruptibly(() -> calls.tryAcquire(Integer.MAX_VALUE, CLOSE_TIMEOUT_MS, MILLISECONDS))) {
            calls.release(Integer.MAX_VALUE);
        }
        checker.interrupt();
        Blocking.uninterruptibly(() -> {
            checker.join(CLOSE_TIMEOUT_MS);
            return null;
        });
    }

    private synchronized void start() {
        checkOpen();
        if (checker.getState() == Thread.State.NEW) {
            checker.start();
        }
    }

    private <T> T retry(long end, long searchTimeout, Attempt<T> attempt) throws InterruptedException {
        for (int retries = 0; ; retries++) {
            Server server = Blocking.await(search.copy().orTimeout(searchTimeout, MILLISECONDS));
            try {
                return attempt.run(server);
            } catch (UnavailableException e) {
                // Retry at least once, because a pause of the JVM may have used up the time.
                if (retries > 0 && Millis.now() >= end) {
                    throw e;
                }
                server.closeIdleConnections(); // they may be broken too
                backOff();
            }
        }
    }

    private void backOff() throws InterruptedException {
        checkRequests.release();
        Thread.sleep(RETRY_DELAY_MS);
    }

    private void checkHealth() {
        try {
            while (true) {
                findHealthyServer();
                awaitNextCheck(CHECK_INTERVAL_MS);
            }
        } catch (InterruptedException e) {
            reopenSearch().completeExceptionally(new UnavailableException(Semserver.CLOSED, null));
        }
    }

    /** Pings the servers in turn until one is healthy. Only a failed ping starts an outage, never the clock alone. */
    private void findHealthyServer() throws InterruptedException {
        Map<Server, String> reasons = new LinkedHashMap<>();
        Map<Server, SemserverException> rejections = new HashMap<>(); // such as a wrong password
        long outageStart = 0;
        for (int pings = 1; ; pings++) {
            try {
                Blocking.await(current.ping());
                reopenSearch().complete(current);
                return;
            } catch (UnavailableException e) {
                reasons.put(current, current + ": " + e.getMessage());
            } catch (SemserverException e) {
                rejections.putIfAbsent(current, e);
            }
            if (pings == 1) {
                outageStart = Millis.now() + retryTimeout;
                reopenSearch();
            }
            current.disconnect();
            current = after(current);
            if (rejections.size() == servers.size() || (pings >= servers.size() && Millis.now() >= outageStart)) {
                // Prefer a rejection, because it must never fail open.
                var outage = new UnavailableException("no server is available: " + reasons.values(), null);
                SemserverException reason =
                        rejections.values().stream().findAny().orElse(outage);
                reopenSearch().completeExceptionally(reason);
            }
            if (pings % servers.size() == 0) {
                awaitNextCheck(SEARCH_INTERVAL_MS);
            }
        }
    }

    /** Discards the previous result, so that requests wait for the next one. */
    private CompletableFuture<Server> reopenSearch() {
        if (search.isDone()) {
            search = new CompletableFuture<>();
        }
        return search;
    }

    private void awaitNextCheck(long interval) throws InterruptedException {
        Thread.sleep(MIN_CHECK_INTERVAL_MS);
        checkRequests.tryAcquire(interval, MILLISECONDS);
        checkRequests.drainPermits();
    }
}
