package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/** A fair semaphore per key, within the process. */
final class Limiter {
    private final int limit;
    private final Map<Object, KeyState> states = new ConcurrentHashMap<>();

    private record KeyState(Semaphore turns, int size) {
        KeyState plus(int delta) {
            return new KeyState(turns, size + delta);
        }
    }

    Limiter(int limit) {
        this.limit = limit;
    }

    Reservation join() {
        return join("");
    }

    Reservation join(Object key) {
        return new Reservation(key);
    }

    /** One thread's claim to a turn. */
    final class Reservation implements AutoCloseable {
        private final Object key;
        private final KeyState state;
        private boolean admitted;

        private Reservation(Object key) {
            this.key = key;
            this.state = states.merge(key, new KeyState(new Semaphore(limit, true), 1), (old, unused) -> old.plus(1));
        }

        /** Returns the reservation's position among the waiters when it joined, or 0 if a turn was free. */
        int position() {
            return Math.max(state.size() - limit, 0);
        }

        /** Returns whether the reservation has a turn, which it keeps until it is closed. */
        boolean tryAdmit(long timeout) throws InterruptedException {
            admitted = admitted || state.turns().tryAcquire(timeout, MILLISECONDS);
            return admitted;
        }

        @Override
        public void close() {
            if (admitted) {
                state.turns().release();
            }
            states.compute(key, (unused, latest) -> latest.size() == 1 ? null : latest.plus(-1));
        }
    }
}
