package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;

/** Selects a healthy server and retries commands. The health check tells a dead server from a long queue. */
final class Failover {
    static final String CLOSED_MESSAGE = "the client is closed";
    private static final long CHECK_INTERVAL_MS = 1000;
    private static final long SEARCH_INTERVAL_MS = 100;
    private static final long MIN_CHECK_INTERVAL_MS = 20; // limits the rate of checks that requests can trigger
    private static final long OUTAGE_WAIT_MS = 100; // how long a new request waits for a health check in an outage
    private static final long STALLED_PING_MS = 2500; // a timeout this late means that the JVM was paused
    private static final long MIN_ATTEMPT_MS = 50;
    private static final long MIN_RETRY_WINDOW_MS = 2000;
    private static final long CLOSE_TIMEOUT_MS = 5000;
    private static final System.Logger LOG = System.getLogger("io.github.semserver");

    private final List<Server> servers;
    private final long retryTimeout;
    private final Thread checker = Background.THREAD_FACTORY.newThread(this::checkHealth);
    private final CompletableFuture<Void> checkerStopped = new CompletableFuture<>();
    private final Semaphore checkRequests = new Semaphore(0);
    private final Set<CompletableFuture<?>> tasks = ConcurrentHashMap.newKeySet();
    private final Set<Runnable> closeListeners = ConcurrentHashMap.newKeySet();
    private final AtomicBoolean warned = new AtomicBoolean();
    // The last error of each server since the last successful health check. Only the checker uses it.
    private final Map<Server, SemserverException> errors = new LinkedHashMap<>();
    private long failingSince;
    // The result of the latest search: pending during a failover, and failed during an outage.
    private volatile CompletableFuture<Server> search = new CompletableFuture<>();
    private volatile Server current; // the healthy server or, during a search, the next candidate
    private volatile SemserverException lastError;
    private volatile long gaveUpAt = Long.MIN_VALUE; // when an acquire last ran out of retries
    private volatile boolean closed;
    private volatile boolean retriesStopped;

    record Reply(long value, long sentAt, boolean retried) {}

    Failover(List<Server> servers, long retryTimeout) {
        this.servers = servers;
        this.retryTimeout = retryTimeout;
        this.current = servers.get(0);
    }

    long retryTimeout() {
        return retryTimeout;
    }

    /** Returns how long to retry a command. */
    long retryWindow() {
        return retryWindow(retryTimeout);
    }

    /** Returns how long to retry a command that is pointless after the limit. */
    long retryWindow(long limit) {
        return Math.max(Math.min(limit, retryTimeout), MIN_RETRY_WINDOW_MS);
    }

    /** Returns the error of the latest attempt of {@link #send}, or null if it succeeded. */
    SemserverException lastError() {
        return lastError;
    }

    void recordGivingUp() {
        gaveUpAt = Millis.now();
    }

    boolean gaveUpAfter(long time) {
        return gaveUpAt > time;
    }

    /** Waits for the end of a failover. Throws during an outage, and once the client is closed. */
    Server healthyServer() throws InterruptedException {
        checkOpen();
        return Background.await(search);
    }

    /** Starts the health check, and waits for a server. In an outage, the check gets a moment to find one. */
    void awaitReady() throws InterruptedException {
        synchronized (this) {
            if (!closed && checker.getState() == Thread.State.NEW) {
                track(checkerStopped);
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

    /** Logs once per outage. */
    void warnOfFailingOpen(UnavailableException reason) {
        if (warned.compareAndSet(false, true)) {
            LOG.log(System.Logger.Level.WARNING, "running without permits: " + reason.getMessage());
        }
    }

    void checkOpen() {
        if (closed) {
            throw new IllegalStateException(CLOSED_MESSAGE);
        }
    }

    /** Sends an idempotent command to each server in turn, until one answers or the window ends. */
    CompletableFuture<Reply> send(long window, Command command, Object... args) {
        var call = new Call(window, command, List.of(args));
        call.attempt(current);
        return call.result;
    }

    /** Delays {@link #close} until the task completes. */
    <T> CompletableFuture<T> track(CompletableFuture<T> task) {
        tasks.add(task);
        task.whenComplete((result, failure) -> tasks.remove(task));
        return task;
    }

    /** Runs the listener when the client closes, or now if it is closed. Returns an action that removes it. */
    Runnable onClose(Runnable listener) {
        closeListeners.add(listener);
        if (closed) {
            listener.run();
        }
        return () -> closeListeners.remove(listener);
    }

    /** Ends the pending requests, gives them a short time to clean up, and stops all retries. */
    void close() {
        synchronized (this) {
            closed = true;
            checker.interrupt();
        }
        closeListeners.forEach(Runnable::run);
        Background.awaitUninterruptibly(
                CompletableFuture.allOf(tasks.toArray(CompletableFuture[]::new)), CLOSE_TIMEOUT_MS);
        retriesStopped = true;
    }

    private boolean isHealthy(Server server) {
        return server == search.exceptionally(outage -> null).getNow(null);
    }

    private Server after(Server server) {
        return servers.get((servers.indexOf(server) + 1) % servers.size());
    }

    private void checkHealth() {
        try {
            while (true) {
                findServer();
                checkRequests.drainPermits();
                Thread.sleep(MIN_CHECK_INTERVAL_MS);
                checkRequests.tryAcquire(search.isDone() ? CHECK_INTERVAL_MS : SEARCH_INTERVAL_MS, MILLISECONDS);
            }
        } catch (InterruptedException e) {
            search.completeExceptionally(new UnavailableException(CLOSED_MESSAGE, null));
            checkerStopped.complete(null);
        }
    }

    /** Pings the servers in turn until one is ready, each at most once. */
    private void findServer() throws InterruptedException {
        for (int i = 0; i < servers.size(); i++) {
            var pong = current.ping();
            long sentAt = Millis.now();
            try {
                Background.await(pong);
                errors.clear();
                warned.set(false);
                restartSearch().complete(current);
                return;
            } catch (SemserverException e) {
                if (Millis.now() - sentAt < STALLED_PING_MS) {
                    failOver(e);
                }
            }
        }
    }

    private void failOver(SemserverException error) {
        if (errors.isEmpty()) {
            failingSince = Millis.now();
            restartSearch();
        }
        errors.put(current, error);
        current.closePool(); // the waiters retry on the next server
        current = after(current);
        var rejections = errors.values().stream()
                .filter(e -> !(e instanceof UnavailableException))
                .toList();
        boolean overdue = Millis.now() - failingSince >= retryTimeout;
        if (errors.size() == servers.size() && (overdue || rejections.size() == errors.size())) {
            var reasons = errors.entrySet().stream()
                    .map(e -> e.getKey() + ": " + e.getValue().getMessage());
            var unavailable = new UnavailableException("no server is available: " + reasons.toList(), null);
            // A rejection, such as a wrong password, must not fail open.
            restartSearch().completeExceptionally(rejections.isEmpty() ? unavailable : rejections.get(0));
        }
    }

    /** Discards the previous result, so that requests wait for the next one. */
    private CompletableFuture<Server> restartSearch() {
        if (search.isDone()) {
            search = new CompletableFuture<>();
        }
        return search;
    }

    /** The attempts of one {@link #send}. A slow attempt overlaps with the next one, and the first reply counts. */
    private final class Call {
        private final CompletableFuture<Reply> result = new CompletableFuture<>();
        private final AtomicInteger attempts = new AtomicInteger();
        private final long start = Millis.now();
        private final long window;
        private final Command command;
        private final List<?> args;

        Call(long window, Command command, List<?> args) {
            this.window = window;
            this.command = command;
            this.args = args;
        }

        void attempt(Server server) {
            long sentAt = Millis.now();
            if (result.isDone() || retriesStopped || sentAt >= start + window) {
                result.completeExceptionally(new UnavailableException("no server answered SEM." + command, null));
                return;
            }
            attempts.incrementAndGet();
            Future<?> overlap = retryAfter(Math.max(window / 4, MIN_ATTEMPT_MS), server);
            server.call(command, args).whenComplete((reply, failure) -> {
                SemserverException error = failure == null ? null : SemserverException.of(failure);
                lastError = error;
                boolean isLatest = overlap.cancel(false);
                if (error == null) {
                    result.complete(new Reply((Long) reply.get(0), sentAt, attempts.get() > 1));
                } else if (!(error instanceof UnavailableException) && isHealthy(server)) {
                    result.completeExceptionally(error); // other servers may be misconfigured, so only this is final
                } else if (isLatest) {
                    retryAfter(Math.min(Math.max(window / 40, 20), 1000), server); // about 40 attempts per window
                }
            });
        }

        private Future<?> retryAfter(long delay, Server tried) {
            return Background.schedule(Math.min(delay, Millis.until(start + window)), () -> attempt(after(tried)));
        }
    }
}
