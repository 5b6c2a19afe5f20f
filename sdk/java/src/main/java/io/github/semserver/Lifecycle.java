package io.github.semserver;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.netty.util.concurrent.DefaultThreadFactory;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;

/** Tracks a client's timers, blocked callers and unfinished operations, so that closing the client ends them. */
final class Lifecycle {
    static final String CLOSED = "the client is closed";
    static final ThreadFactory DAEMON_THREADS = new DefaultThreadFactory("semserver", true);
    private static final Duration CLOSE_TIMEOUT = Duration.ofSeconds(2);

    private final ScheduledThreadPoolExecutor scheduler = new ScheduledThreadPoolExecutor(1, DAEMON_THREADS);
    private final Set<Runnable> closeListeners = ConcurrentHashMap.newKeySet();
    private volatile boolean closed;
    private int operations; // guarded by this

    Lifecycle() {
        scheduler.setRemoveOnCancelPolicy(true);
    }

    void checkOpen() {
        if (closed) {
            throw new IllegalStateException(CLOSED);
        }
    }

    /** Adds a listener, or throws if the client is already closed. */
    void addCloseListener(Runnable listener) {
        closeListeners.add(listener);
        checkOpen();
    }

    void removeCloseListener(Runnable listener) {
        closeListeners.remove(listener);
    }

    Future<?> schedule(Runnable task, Duration delay) {
        return scheduler.schedule(task, delay.toNanos(), NANOSECONDS);
    }

    void execute(Runnable task) {
        scheduler.execute(task);
    }

    /** Waits for a result and translates its failure. If the client closes first, throws IllegalStateException. */
    <T> T await(CompletableFuture<T> result) throws InterruptedException {
        Future<T> copy = result.copy();
        Runnable cancel = () -> copy.cancel(false);
        try {
            addCloseListener(cancel);
            return copy.get();
        } catch (ExecutionException | CancellationException e) {
            checkOpen();
            throw SemserverException.of(e);
        } finally {
            removeCloseListener(cancel);
        }
    }

    /** Counts background work as an operation until it completes. */
    void track(CompletableFuture<?> work) {
        beginOperation();
        work.whenComplete((result, failure) -> endOperation());
    }

    synchronized void beginOperation() {
        operations++;
    }

    synchronized void endOperation() {
        operations--;
        notifyAll();
    }

    /** Calls the listeners, and gives the operations a short time to end, even on an interrupted thread. */
    void close() {
        closed = true;
        closeListeners.forEach(Runnable::run);
        scheduler.shutdownNow();
        awaitOperations(Deadline.after(CLOSE_TIMEOUT));
    }

    private synchronized void awaitOperations(Deadline deadline) {
        boolean interrupted = false;
        while (operations > 0 && !deadline.hasPassed()) {
            try {
                NANOSECONDS.timedWait(this, deadline.remaining().toNanos());
            } catch (InterruptedException e) {
                interrupted = true;
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
