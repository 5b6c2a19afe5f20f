package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/** A fair semaphore per key, within the process. */
final class Limiter {
    private final int limit;
    private final Map<Object, Queue> queues = new ConcurrentHashMap<>();

    private record Queue(Semaphore turns, int tickets) {
        Queue plus(int delta) {
            return new Queue(turns, tickets + delta);
        }
    }

    Limiter(int limit) {
        this.limit = limit;
    }

    Ticket join(Object key) {
        return new Ticket(key);
    }

    /** One thread's claim to a turn. */
    final class Ticket implements AutoCloseable {
        private final Object key;
        private final Queue queue;
        private boolean admitted;

        private Ticket(Object key) {
            this.key = key;
            this.queue = queues.merge(key, new Queue(new Semaphore(limit, true), 1), (old, unused) -> old.plus(1));
        }

        /** Returns the ticket's position among the waiters when it joined, or 0 if a turn was free. */
        int position() {
            return Math.max(queue.tickets() - limit, 0);
        }

        /** Returns whether the ticket has a turn, which it keeps until it is closed. */
        boolean await(long timeout) throws InterruptedException {
            admitted = admitted || queue.turns().tryAcquire(timeout, MILLISECONDS);
            return admitted;
        }

        @Override
        public void close() {
            if (admitted) {
                queue.turns().release();
            }
            queues.compute(key, (unused, latest) -> latest.tickets() == 1 ? null : latest.plus(-1));
        }
    }
}
