package io.github.semserver;

import java.time.Duration;

/** A point in time on the monotonic clock. */
record Deadline(long nanoTime) {
    static Deadline after(Duration duration) {
        return new Deadline(System.nanoTime()).plus(duration);
    }

    Deadline plus(Duration duration) {
        return new Deadline(nanoTime + duration.toNanos());
    }

    Duration remaining() {
        return Duration.ofNanos(Math.max(nanoTime - System.nanoTime(), 0));
    }

    boolean hasPassed() {
        return remaining().isZero();
    }
}
