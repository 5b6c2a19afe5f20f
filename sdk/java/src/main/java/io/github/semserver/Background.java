package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;

/** The threads for work that may block, which the {@link EventLoop} must not do. They exit when they are idle. */
final class Background {
    private static final long WORKER_KEEP_ALIVE_MS = 5000;
    private static final long LOGGER_KEEP_ALIVE_MS = 100;

    /** Connects, and runs the application's callbacks. It has no limit, because one callback may wait for another. */
    static final Executor WORKERS = new ThreadPoolExecutor(
            0,
            Integer.MAX_VALUE,
            WORKER_KEEP_ALIVE_MS,
            MILLISECONDS,
            new SynchronousQueue<>(),
            task -> newDaemon("semserver-worker", task));

    /** Its thread is not a daemon, so that a short program does not exit before its warning is written. */
    private static final Executor LOGGER = new ThreadPoolExecutor(
            0,
            1,
            LOGGER_KEEP_ALIVE_MS,
            MILLISECONDS,
            new LinkedBlockingQueue<>(),
            task -> newThread("semserver-logger", task, false));

    private Background() {}

    static Thread newDaemon(String name, Runnable task) {
        return newThread(name, task, true);
    }

    /** Logs on another thread, because a log handler is the application's code. The cause may be null. */
    static void warn(String message, Throwable cause) {
        LOGGER.execute(() -> System.getLogger("io.github.semserver").log(System.Logger.Level.WARNING, message, cause));
    }

    private static Thread newThread(String name, Runnable task, boolean daemon) {
        // It inherits no thread-local values, which belong to whichever request happened to start it.
        var thread = new Thread(null, task, name, 0, false);
        thread.setDaemon(daemon);
        return thread;
    }
}
