package io.github.semserver;

import java.util.List;
import java.util.Optional;

/** A reply to SEM.ACQUIRE. It is replayed if an earlier attempt of the same holder was granted. */
record Grant(String name, String holder, long token, int slot, Lease lease, boolean replayed) {
    /** Parses [holder, token, slot, lease, replayed]. A null reply, which has at most one element, is no grant. */
    static Optional<Grant> parse(String name, long startNanos, List<Object> reply) {
        if (reply.size() <= 1) {
            return Optional.empty();
        }
        String holder = (String) reply.get(0);
        long token = (Long) reply.get(1);
        int slot = Math.toIntExact((Long) reply.get(2));
        Lease lease = Lease.of(startNanos, (Long) reply.get(3));
        return Optional.of(new Grant(name, holder, token, slot, lease, (Long) reply.get(4) == 1));
    }

    static Grant placeholder(String name, String holder) {
        return new Grant(name, holder, 0, -1, new Lease(System.nanoTime(), Durations.FOREVER), false);
    }
}
