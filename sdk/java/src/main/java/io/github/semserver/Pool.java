package io.github.semserver;

import java.util.Map;
import java.util.concurrent.BlockingDeque;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingDeque;
import java.util.concurrent.Semaphore;

/** The connections for waiting requests. One queue can take a quarter of them. */
final class Pool {
    final BlockingDeque<Connection> idle = new LinkedBlockingDeque<>(); // a stack, so that few are ever opened
    private final Map<Object, Share> shares = new ConcurrentHashMap<>();
    private final int shareSize;

    private record Share(Semaphore turns, int users) {}

    Pool(int size) {
        shareSize = Math.max(size / 4, 1);
        while (idle.size() < size) {
            idle.push(new Connection());
        }
    }

    /** Returns the fair semaphore that limits a queue to its share. Each call needs a call to leave. */
    Semaphore join(Object queue) {
        Share first = new Share(new Semaphore(shareSize, true), 1);
        return shares.merge(queue, first, (share, unused) -> new Share(share.turns, share.users + 1)).turns;
    }

    void leave(Object queue) {
        shares.compute(queue, (key, share) -> share.users == 1 ? null : new Share(share.turns, share.users - 1));
    }
}
