package io.github.semserver;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.SelectableChannel;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.util.Comparator;
import java.util.NavigableSet;
import java.util.Queue;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A client's I/O thread. It owns all state of the client, which therefore needs no locks. It never blocks, and never
 * runs the application's code. Other threads may only call {@link #execute}.
 */
final class EventLoop {
    /** Keeps a flood of tasks from delaying the timers and the socket. */
    private static final int MAX_TASKS_PER_TURN = 1024;

    private final Selector selector = openSelector();
    private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
    private final NavigableSet<Timer> timers = new TreeSet<>(
            Comparator.<Timer>comparingLong(timer -> timer.time).thenComparingLong(timer -> timer.sequence));

    /** True while the thread may be asleep. The first task clears it, so that a burst costs one wakeup. */
    private final AtomicBoolean needsWakeup = new AtomicBoolean();

    private volatile boolean stopped;
    private long timerCount;

    /** Starts the thread. It calls {@code flush} at the end of each turn, so that one write carries all commands. */
    void start(Runnable flush) {
        Background.newDaemon("semserver-io", () -> run(flush)).start();
    }

    /** Runs a task on the loop, after all earlier ones. Returns false if it will not run because the loop stopped. */
    boolean execute(Runnable task) {
        tasks.add(task);
        if (stopped) {
            // The thread empties the queue once more after the stop. Whoever removes the task is responsible for it.
            boolean withdrawn = tasks.remove(task);
            return !withdrawn;
        }

        boolean asleep = needsWakeup.getAndSet(false);
        if (asleep) {
            selector.wakeup();
        }
        return true;
    }

    /** Returns a timer that runs the action whenever it fires. */
    Timer newTimer(Runnable action) {
        return new Timer(action);
    }

    /** Runs the action whenever the channel is ready, until it is closed. */
    SelectionKey register(SelectableChannel channel, Runnable action) throws ClosedChannelException {
        return channel.register(selector, SelectionKey.OP_READ, action);
    }

    /** Ends the thread after the tasks that it has accepted. */
    void stop() {
        stopped = true;
    }

    private void run(Runnable flush) {
        while (!stopped) {
            runSafely(this::select);
            runTasks(MAX_TASKS_PER_TURN);
            runTimers();
            runSafely(flush);
        }

        runTasks(Integer.MAX_VALUE);
        try {
            selector.close();
        } catch (IOException e) {
            Background.warn("cannot close a selector", e);
        }
    }

    /** Sleeps until there is something to do, and serves the channels that are ready. */
    private void select() {
        Thread.interrupted(); // an interrupt would end every select at once

        // The flag is set before the queue is checked. So a new task is either seen here, or it wakes the selector.
        needsWakeup.set(true);
        long timeout = timers.isEmpty() ? Millis.FOREVER : Millis.until(timers.first().time);
        try {
            if (timeout > 0 && tasks.isEmpty()) {
                selector.select(this::serve, timeout);
            } else {
                selector.selectNow(this::serve);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        needsWakeup.set(false);
    }

    private void serve(SelectionKey key) {
        needsWakeup.set(false);
        ((Runnable) key.attachment()).run();
    }

    private void runTasks(int limit) {
        for (int i = 0; i < limit; i++) {
            Runnable task = tasks.poll();
            if (task == null) {
                return;
            }
            runSafely(task);
        }
    }

    private void runTimers() {
        long now = Millis.now();
        while (!stopped && !timers.isEmpty() && timers.first().time <= now) {
            Timer timer = timers.first();
            timer.cancel();
            runSafely(timer.action);
        }
    }

    /** Survives even an OutOfMemoryError, because every permit of the client depends on this thread. */
    private static void runSafely(Runnable action) {
        try {
            action.run();
        } catch (RuntimeException | Error e) {
            Background.warn("unexpected error on the I/O thread", e);
        }
    }

    private static Selector openSelector() {
        try {
            return Selector.open();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** A timer that fires once each time it is set. */
    final class Timer {
        private final Runnable action;
        private final long sequence = timerCount++;

        /** Invariant: it changes only while the timer is not set, because it is the key in {@code timers}. */
        private long time;

        private boolean set;

        private Timer(Runnable action) {
            this.action = action;
        }

        /** Sets the timer to a value of {@link Millis#now}, in place of its previous time. */
        void setAt(long time) {
            cancel();
            this.time = time;
            set = true;
            timers.add(this);
        }

        void setAfter(long delay) {
            setAt(Millis.now() + delay);
        }

        void cancel() {
            if (set) {
                set = false;
                timers.remove(this);
            }
        }

        boolean isSet() {
            return set;
        }
    }
}
