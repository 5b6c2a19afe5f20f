package io.github.semserver;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;

/** Limits the requests that wait on a server, because each occupies a connection. One queue gets a quarter. */
final class WaitLimiter {
    private final Semaphore connections;
    private final int turnsPerQueue;
    private final Map<Request.QueueId, LocalQueue> queues = new ConcurrentHashMap<>();

    private record LocalQueue(Semaphore turns, AtomicInteger waiters, int tickets) {
        LocalQueue(int turns) {
            this(new Semaphore(turns, true), new AtomicInteger(), 1);
        }

        LocalQueue plus(int delta) {
            return new LocalQueue(turns, waiters, tickets + delta);
        }
    }

    WaitLimiter(int maxConnections) {
        connections = new Semaphore(maxConnections, true);
        turnsPerQueue = Math.max(maxConnections / 4, 1);
    }

    /** Returns a ticket, which the caller must release once. */
    Ticket newTicket(Request.QueueId id) {
        LocalQueue queue = queues.compute(id, (key, old) -> old == null ? new LocalQueue(turnsPerQueue) : old.plus(1));
        return new Ticket(id, queue);
    }

    /** One request's claim to a turn in its queue, and then to a connection. */
    final class Ticket {
        private final Request.QueueId id;
        private final Semaphore turns;
        private final AtomicInteger waiters;
        private boolean queueFull;
        private boolean hasTurn;
        private boolean hasConnection;

        private Ticket(Request.QueueId id, LocalQueue queue) {
            this.id = id;
            this.turns = queue.turns();
            this.waiters = queue.waiters();
        }

        /** Waits for a turn, unless maxWaiters requests already do. A maxWaiters of 0 is no limit. */
        void awaitTurn(Duration timeout, int maxWaiters) throws InterruptedException {
            hasTurn = turns.tryAcquire(0, NANOSECONDS); // without a timeout, it would overtake the waiters
            if (hasTurn) {
                return;
            }
            int ahead = waiters.getAndIncrement();
            try {
                queueFull = maxWaiters > 0 && ahead >= maxWaiters;
                hasTurn = !queueFull && turns.tryAcquire(timeout.toNanos(), NANOSECONDS);
            } finally {
                waiters.decrementAndGet();
            }
        }

        void awaitConnection(Duration timeout) throws InterruptedException {
            if (hasTurn && !hasConnection) {
                hasConnection = connections.tryAcquire(timeout.toNanos(), NANOSECONDS);
            }
        }

        boolean foundQueueFull() {
            return queueFull;
        }

        boolean hasConnection() {
            return hasConnection;
        }

        void release() {
            if (hasConnection) {
                connections.release();
            }
            if (hasTurn) {
                turns.release();
            }
            queues.compute(id, (key, queue) -> queue.tickets() == 1 ? null : queue.plus(-1));
        }
    }
}
