package io.github.semserver;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/** Limits the requests that wait on a server, because each occupies a connection. One queue gets a quarter. */
final class WaitLimiter {
    private final Semaphore connections;
    private final int turnsPerQueue;
    private final Map<Request.QueueId, LocalQueue> queues = new ConcurrentHashMap<>();

    private record LocalQueue(Semaphore turns, int tickets) {
        LocalQueue plus(int delta) {
            return new LocalQueue(turns, tickets + delta);
        }
    }

    WaitLimiter(int maxConnections) {
        connections = new Semaphore(maxConnections, true);
        turnsPerQueue = Math.max(maxConnections / 4, 1);
    }

    /** Returns a ticket, which the caller must release once. */
    Ticket newTicket(Request.QueueId id) {
        LocalQueue queue = queues.compute(
                id, (key, old) -> old == null ? new LocalQueue(new Semaphore(turnsPerQueue, true), 1) : old.plus(1));
        return new Ticket(id, queue.turns());
    }

    /** One request's claim to a turn in its queue, and then to a connection. */
    final class Ticket {
        private final Request.QueueId id;
        private final Semaphore turns;
        private boolean hasTurn;
        private boolean hasConnection;

        private Ticket(Request.QueueId id, Semaphore turns) {
            this.id = id;
            this.turns = turns;
        }

        void awaitTurn(Duration timeout) throws InterruptedException {
            hasTurn = turns.tryAcquire(timeout.toNanos(), NANOSECONDS);
        }

        void awaitConnection(Duration timeout) throws InterruptedException {
            hasConnection = hasConnection || connections.tryAcquire(timeout.toNanos(), NANOSECONDS);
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
