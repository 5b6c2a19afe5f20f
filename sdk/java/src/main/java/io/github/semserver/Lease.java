package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;

/** A lease, counted from before its request was sent. Like all times in this package, it is in milliseconds. */
record Lease(long start, long length) {
    static final long FOREVER = Duration.ofDays(36_500).toMillis(); // small enough to add without overflow

    Lease {
        length = length < 0 ? FOREVER : length;
    }

    static long now() {
        return System.nanoTime() / 1_000_000;
    }

    static long millis(String what, Duration duration, long minimum) {
        if (duration.compareTo(Duration.ofMillis(minimum)) < 0) {
            throw new IllegalArgumentException(what + " must be at least " + minimum + " ms, not " + duration);
        }
        return Math.min(MILLISECONDS.convert(duration), FOREVER);
    }

    long age() {
        return now() - start;
    }

    /** Leaves a margin of 1% for clock drift, plus 50 ms for the work to react. */
    long remaining() {
        return Math.max(length - length / 100 - 50 - age(), 0);
    }

    long attemptTimeout() {
        return Math.min(Math.max(length / 6, 50), Server.REPLY_TIMEOUT);
    }

    long retryDelay() {
        return Math.min(Math.max(length / 50, 20), 1000);
    }
}
