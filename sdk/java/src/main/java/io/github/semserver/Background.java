package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.netty.util.concurrent.DefaultThreadFactory;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;

/** The library's daemon threads, which exit when they are idle, and ways to wait for their results. */
final class Background {
    static final ThreadFactory THREAD_FACTORY = new DefaultThreadFactory("semserver", true);
    private static final long KEEP_ALIVE_MS = 5000;
    /** Runs the application's callbacks, which may block. */
    static final Executor CALLBACKS = new ThreadPoolExecutor(
            0, Integer.MAX_VALUE, KEEP_ALIVE_MS, MILLISECONDS, new SynchronousQueue<>(), THREAD_FACTORY);

    private static final ScheduledThreadPoolExecutor TIMERS = new ScheduledThreadPoolExecutor(1, THREAD_FACTORY);

    static {
        TIMERS.setRemoveOnCancelPolicy(true);
        TIMERS.setKeepAliveTime(KEEP_ALIVE_MS, MILLISECONDS);
        TIMERS.allowCoreThreadTimeOut(true);
    }

    private Background() {}

    /** All tasks share one thread, so they must not block. */
    static Future<?> schedule(long delay, Runnable task) {
        return TIMERS.schedule(task, delay, MILLISECONDS);
    }

    /** Like {@link CompletableFuture#orTimeout}, whose thread any code in the JVM can block. */
    static <T> CompletableFuture<T> orTimeout(CompletableFuture<T> future, long timeout) {
        Future<?> timer = schedule(timeout, () -> future.completeExceptionally(new TimeoutException("no reply")));
        future.whenComplete((result, failure) -> timer.cancel(false));
        return future;
    }

    /** Waits for a result, and translates its failure. */
    static <T> T await(Future<T> future) throws InterruptedException {
        try {
            return future.get();
        } catch (ExecutionException e) {
            throw SemserverException.of(e);
        }
    }

    /** Waits until the future completes, with or without a failure, or the timeout ends. */
    static void awaitUninterruptibly(CompletableFuture<?> future, long timeout) {
        orTimeout(future.copy(), timeout).exceptionally(failure -> null).join();
    }
}
