package io.github.semserver;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Warns if a thread waits for permits that it has acquired itself. Any thread may call it. */
final class SelfWaits {
    /** Bounds the work for a thread that acquires many permits for others. */
    private static final int MAX_TRACKED = 64;

    /** A permit is tracked only if this many like it exhaust the semaphore, because a walk of the stack is slow. */
    private static final long MAX_DEPTH = 4;

    private record Held(Lease lease, long permits, long limit, String place) {}

    /** The latest leases of each thread's blocking acquires. Some may have ended since. */
    private final ThreadLocal<Deque<Held>> held = ThreadLocal.withInitial(() -> new ArrayDeque<>(1));

    private final Set<String> warnedPlaces = ConcurrentHashMap.newKeySet();

    /** Records a permit that the current thread has acquired. */
    void acquired(Request request, Lease lease) {
        long limit = lease.grant().operatorCapacity();
        if (limit <= 0 && request.capacity() != null) {
            limit = request.capacity();
        }
        if (limit <= 0 || lease.grant() == Grant.NONE) {
            return;
        }
        if (request.permits() * MAX_DEPTH < limit) {
            return;
        }

        Deque<Held> own = stillHeld();
        if (own.size() == MAX_TRACKED) {
            own.removeFirst();
        }
        own.add(new Held(lease, request.permits(), limit, caller()));
    }

    /** Warns, once for each place, if the current thread's permits leave no room for a request that may wait. */
    void check(Request request, long timeout) {
        if (timeout == 0) {
            return;
        }

        long needed = request.permits();
        for (Held permit : stillHeld()) {
            if (!permit.lease().name().equals(request.name())) {
                continue;
            }
            needed += permit.permits();
            if (needed > permit.limit()) {
                warn(request.name(), permit.place());
                return;
            }
        }
    }

    private void warn(String name, String acquiredAt) {
        String waitsAt = caller();
        boolean isFirst = warnedPlaces.add(waitsAt);
        if (isFirst) {
            String message = "%s waits for permits of \"%s\" that the same thread holds itself, since %s";
            Background.warn(message.formatted(waitsAt, name, acquiredAt), null);
        }
    }

    private Deque<Held> stillHeld() {
        Deque<Held> own = held.get();
        own.removeIf(permit -> permit.lease().remaining() == 0);
        return own;
    }

    /** Returns the innermost place outside this package. */
    private static String caller() {
        String prefix = SelfWaits.class.getPackageName() + ".";
        return StackWalker.getInstance()
                .walk(frames -> frames.filter(frame -> !frame.getClassName().startsWith(prefix))
                        .findFirst())
                .map(Object::toString)
                .orElse("an unknown place");
    }
}
