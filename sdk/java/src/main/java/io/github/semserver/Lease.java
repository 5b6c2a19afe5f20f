package io.github.semserver;

import java.time.Duration;

/** A lease, counted from before its request was sent, so that it never outlasts the lease on the server. */
record Lease(long startNanos, Duration length) {
    private static final Duration REACTION_TIME = Duration.ofMillis(50);

    /** Converts the server's reply, which is 0 if the permit is not held and negative if it never expires. */
    static Lease of(long startNanos, long millis) {
        return new Lease(startNanos, millis < 0 ? Durations.FOREVER : Duration.ofMillis(millis));
    }

    /** Returns when the permit counts as lost. The margin is 1% for clock drift, plus time for the work to stop. */
    Deadline expiry() {
        return after(length.minus(length.dividedBy(100)).minus(REACTION_TIME));
    }

    Deadline nextRenewal() {
        return after(length.dividedBy(3));
    }

    /** Returns whether less than a tenth of the lease has passed. */
    boolean isFresh() {
        return !after(length.dividedBy(10)).hasPassed();
    }

    private Deadline after(Duration elapsed) {
        return new Deadline(startNanos).plus(elapsed);
    }
}
