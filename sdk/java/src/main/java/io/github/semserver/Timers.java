package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;

/** Keeps one timer for each held permit. They share a thread, so their tasks must not block. */
final class Timers {
    private final ScheduledThreadPoolExecutor scheduler = new ScheduledThreadPoolExecutor(1, Semserver.THREADS);
    private final Map<Permit, Future<?>> timers = new HashMap<>();

    Timers() {
        scheduler.setRemoveOnCancelPolicy(true);
    }

    synchronized void set(Permit permit, long delay, Runnable task) {
        if (scheduler.isShutdown()) {
            throw new IllegalStateException(Semserver.CLOSED);
        }
        cancel(permit);
        timers.put(permit, scheduler.schedule(task, delay, MILLISECONDS));
    }

    synchronized void cancel(Permit permit) {
        Optional.ofNullable(timers.remove(permit)).ifPresent(timer -> timer.cancel(false));
    }

    /** Stops all timers, and returns their permits. */
    synchronized List<Permit> stop() {
        scheduler.shutdownNow();
        return List.copyOf(timers.keySet());
    }
}
