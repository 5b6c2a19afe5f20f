package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Semaphore;

/** Selects a healthy server and retries commands on it. The health check tells a dead server from a long queue. */
final class Failover {
    private static final Duration CHECK_INTERVAL = Duration.ofSeconds(1);
    private static final Duration SEARCH_INTERVAL = Duration.ofMillis(200);
    private static final Duration MIN_CHECK_INTERVAL = Duration.ofMillis(20);
    private static final Duration DELIVERY_TIMEOUT = Duration.ofMinutes(1);
    private static final Duration RETRY_DELAY = Duration.ofMillis(100);
    private static final Executor AFTER_RETRY_DELAY =
            CompletableFuture.delayedExecutor(RETRY_DELAY.toMillis(), MILLISECONDS, Runnable::run);

    private final List<Server> servers;
    private final Duration retryTimeout;
    private final Lifecycle lifecycle;
    private final Thread checker = Lifecycle.DAEMON_THREADS.newThread(this::checkHealth);
    private final Semaphore checkRequests = new Semaphore(0);
    // The result of the latest search: pending during a failover, and failed during an outage.
    private volatile CompletableFuture<Server> search = new CompletableFuture<>();
    private volatile Server current;
    private volatile boolean closed;

    @FunctionalInterface
    interface Attempt<T> {
        T run(Server server) throws InterruptedException;
    }

    Failover(List<Server> servers, Duration retryTimeout, Lifecycle lifecycle) {
        this.servers = servers;
        this.retryTimeout = retryTimeout;
        this.lifecycle = lifecycle;
        this.current = servers.get(0);
    }

    Duration retryTimeout() {
        return retryTimeout;
    }

    /** Returns the healthy server or, during a search, the next candidate. */
    Server current() {
        return current;
    }

    Server after(Server server) {
        return servers.get((servers.indexOf(server) + 1) % servers.size());
    }

    /** Waits until a new request can start. During an outage, the health check gets a moment to find a server. */
    void awaitAvailable() throws InterruptedException {
        start();
        if (search.isCompletedExceptionally()) {
            backOff();
        }
        lifecycle.await(search);
    }

    /** Repeats an attempt until a server answers, an outage begins, or the deadline plus the retry timeout passes. */
    <T> T retry(Deadline deadline, Attempt<T> attempt) throws InterruptedException {
        for (int retries = 0; !Thread.interrupted(); retries++) {
            Server server = lifecycle.await(search);
            try {
                return attempt.run(server);
            } catch (UnavailableException e) {
                // Retry at least once, because a pause of the JVM may have used up the time.
                if (retries > 0 && deadline.plus(retryTimeout).hasPassed()) {
                    throw e;
                }
                server.closeIdleConnections(); // they may be broken too
                backOff();
            }
        }
        throw new InterruptedException();
    }

    /** Repeats an idempotent command in the background until a server answers. Giving up is not a failure. */
    CompletableFuture<Void> deliver(Command command, Object... arguments) {
        return deliver(Deadline.after(DELIVERY_TIMEOUT), command, arguments);
    }

    private CompletableFuture<Void> deliver(Deadline deadline, Command command, Object... arguments) {
        return search.thenCompose(server -> server.call(command, arguments))
                .thenAccept(ignored -> {})
                .exceptionallyComposeAsync(
                        failure -> {
                            if (closed
                                    || deadline.hasPassed()
                                    || !SemserverException.of(failure).isTransient()) {
                                return CompletableFuture.completedFuture(null);
                            }
                            checkRequests.release();
                            return deliver(deadline, command, arguments);
                        },
                        AFTER_RETRY_DELAY);
    }

    synchronized void close() {
        closed = true;
        checker.interrupt();
    }

    private synchronized void start() {
        if (!closed && checker.getState() == Thread.State.NEW) {
            checker.start();
        }
    }

    private void backOff() throws InterruptedException {
        checkRequests.release();
        Thread.sleep(RETRY_DELAY.toMillis());
    }

    private void checkHealth() {
        try {
            while (true) {
                findHealthyServer();
                awaitNextCheck(CHECK_INTERVAL);
            }
        } catch (InterruptedException e) {
            failSearch(new UnavailableException(Lifecycle.CLOSED, null));
        }
    }

    /** Pings the servers in turn until one is healthy. Only a failed ping starts an outage, never the clock alone. */
    private void findHealthyServer() throws InterruptedException {
        Map<Server, SemserverException> errors = new LinkedHashMap<>();
        Deadline outage = null;
        for (int pings = 1; ; pings++) {
            try {
                current.ping().get();
                search.complete(current);
                search = CompletableFuture.completedFuture(current);
                return;
            } catch (ExecutionException e) {
                errors.merge(current, SemserverException.of(e), (old, latest) -> old.isTransient() ? latest : old);
            }
            if (outage == null) {
                outage = Deadline.after(retryTimeout);
                if (search.isDone()) {
                    search = new CompletableFuture<>();
                }
            }
            current.disconnect();
            current = after(current);
            boolean allRejected = errors.values().stream().noneMatch(SemserverException::isTransient);
            if (pings >= servers.size() && (allRejected || outage.hasPassed())) {
                failSearch(summarize(errors));
            }
            if (pings % servers.size() == 0) {
                awaitNextCheck(SEARCH_INTERVAL);
            }
        }
    }

    /** Prefers a rejection, so that a wrong password or certificate never fails open. */
    private static SemserverException summarize(Map<Server, SemserverException> errors) {
        List<String> reasons = new ArrayList<>();
        errors.forEach((server, error) -> reasons.add(server + ": " + error.getMessage()));
        return errors.values().stream()
                .filter(error -> !error.isTransient())
                .findFirst()
                .orElse(new UnavailableException("no server is available: " + String.join("; ", reasons), null));
    }

    private void failSearch(SemserverException reason) {
        search.completeExceptionally(reason);
        search = CompletableFuture.failedFuture(reason);
    }

    private void awaitNextCheck(Duration interval) throws InterruptedException {
        Thread.sleep(MIN_CHECK_INTERVAL.toMillis());
        checkRequests.tryAcquire(interval.toMillis(), MILLISECONDS);
        checkRequests.drainPermits();
    }
}
