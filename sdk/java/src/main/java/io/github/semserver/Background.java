package io.github.semserver;

import static java.lang.System.Logger.Level.WARNING;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;

/** The threads for our own work that may block, which the {@link EventLoop} must not do. They exit when idle. */
final class Background {
    private static final long DIALER_KEEP_ALIVE_MS = 5000;
    private static final long LOGGER_KEEP_ALIVE_MS = 100;

    /** Resolves names and connects. It needs no limit, because a client makes one attempt at a time. */
    static final Executor DIALERS = new ThreadPoolExecutor(
            0,
            Integer.MAX_VALUE,
            DIALER_KEEP_ALIVE_MS,
            MILLISECONDS,
            new SynchronousQueue<>(),
            task -> newDaemon("semserver-dialer", task));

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

    /** Logs on another thread, because a handler is the application's code. Never throws. The cause may be null. */
    static void warn(String message, Throwable cause) {
        try {
            LOGGER.execute(() -> System.getLogger("io.github.semserver").log(WARNING, message, cause));
        } catch (OutOfMemoryError cannotStartThread) {
            // The message is in the queue, so the thread of the next warning writes it.
        }
    }

    private static Thread newThread(String name, Runnable task, boolean daemon) {
        // It inherits no thread-local values, which belong to whichever request happened to start it.
        var thread = new Thread(null, task, name, 0, false);
        thread.setDaemon(daemon);
        return thread;
    }
}
