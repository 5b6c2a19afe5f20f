package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.time.Duration;
import java.util.Optional;

/** Inside the library, times are milliseconds, and deadlines refer to the monotonic clock. */
final class Millis {
    static final long FOREVER = Duration.ofDays(100 * 365).toMillis();

    private Millis() {}

    static long now() {
        return NANOSECONDS.toMillis(System.nanoTime());
    }

    static long until(long deadline) {
        return Math.max(deadline - now(), 0);
    }

    /** Subtracts 1%, because the server's clock may run faster. */
    static long minusDrift(long time) {
        return time - time / 100;
    }

    /** Converts a time in a reply, where -1 means none. */
    static Optional<Duration> toOptional(long time) {
        return time < 0 ? Optional.empty() : Optional.of(Duration.ofMillis(time));
    }

    /** Validates and converts a caller's argument. */
    static long requireAtLeast(long minimum, Duration value, String name) {
        if (value.compareTo(Duration.ofMillis(minimum)) < 0) {
            throw new IllegalArgumentException(name + " must be at least " + minimum + " ms, not " + value);
        }
        return Math.min(MILLISECONDS.convert(value), FOREVER);
    }
}
