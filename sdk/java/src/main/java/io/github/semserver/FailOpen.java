package io.github.semserver;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/** Counts and limits the work that runs without a permit. */
final class FailOpen {
    /**
     * A request's options.
     *
     * @param limit how many may run without a permit at once, or null
     * @param delay the longest delay in milliseconds, or null
     */
    record Policy(boolean enabled, Integer limit, Long delay) {
        static final Policy OFF = new Policy(false, null, null);

        void validate() {
            if (!enabled && (limit != null || delay != null)) {
                throw new IllegalArgumentException("failOpenLimit and failOpenDelay need failOpen(true)");
            }
        }

        private boolean admits(int running) {
            return limit == null || running < limit;
        }

        long randomDelay() {
            return delay == null ? 0 : ThreadLocalRandom.current().nextLong(delay + 1);
        }
    }

    /** By semaphore. Invariant: no count is 0. */
    private final Map<String, Integer> running = new HashMap<>();

    /** Whether this outage has been logged. */
    private boolean warned;

    /** Returns whether the request's limit lets it start now. */
    boolean hasRoom(Request request) {
        return request.failOpen().admits(running.getOrDefault(request.name(), 0));
    }

    /** Counts work without a permit, whatever its limit. */
    void enter(String name) {
        running.merge(name, 1, Integer::sum);
    }

    /** Makes room after work without a permit has ended. */
    void leave(String name) {
        running.compute(name, (key, count) -> count == 1 ? null : count - 1);
    }

    /** Logs the first start without a permit in each outage. */
    void warnOnce(Failure reason) {
        if (!warned) {
            warned = true;
            Background.warn("running without permits: " + reason.getMessage(), null);
        }
    }

    /** Lets the next outage log its warning. */
    void outageEnded() {
        warned = false;
    }
}
