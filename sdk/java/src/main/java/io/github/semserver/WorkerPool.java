package io.github.semserver;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.Executor;
import java.util.concurrent.LinkedTransferQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;

/**
 * Runs the application's actions, which may block. A task gets an idle thread, or else a new one. If the pool is full
 * or the JVM cannot start a thread, the task waits in a queue. It is never dropped, because it may carry a permit.
 */
final class WorkerPool {
    static final int MAX_THREADS = 256;
    private static final long KEEP_ALIVE_SECONDS = 5;

    private final HandOffQueue queue = new HandOffQueue();

    /** Invariant: from the first call of {@link #executor} until {@link #close}, a thread serves the queue. */
    private final ThreadPoolExecutor threads;

    WorkerPool(ThreadFactory factory) {
        threads = new ThreadPoolExecutor(
                1, MAX_THREADS, KEEP_ALIVE_SECONDS, SECONDS, queue, factory, (task, pool) -> queue.put(task));
    }

    /** Returns an executor that never throws. The first call starts a thread, so that a failure reaches the caller. */
    Executor executor() {
        threads.prestartCoreThread();
        return this::execute;
    }

    /** Lets the last thread exit too when it is idle. Later tasks still run. */
    void close() {
        threads.allowCoreThreadTimeOut(true);
    }

    private void execute(Runnable task) {
        try {
            threads.execute(task);
        } catch (OutOfMemoryError cannotStartThread) {
            queue.put(task);
        }
    }

    /** Makes the pool grow before it queues. A ThreadPoolExecutor adds a thread only if its queue declines an offer. */
    private static final class HandOffQueue extends LinkedTransferQueue<Runnable> {
        private static final long serialVersionUID = 1L;

        @Override
        public boolean offer(Runnable task) {
            return tryTransfer(task);
        }
    }
}
