package io.github.semserver;

import java.time.Duration;

final class Durations {
    /** Stands for no limit. Twice this time still fits a long in nanoseconds. */
    static final Duration FOREVER = Duration.ofDays(100 * 365);

    private Durations() {}

    /** Validates a caller's argument, and caps it at {@link #FOREVER}. */
    static Duration requireAtLeast(Duration minimum, Duration value, String name) {
        if (value.compareTo(minimum) < 0) {
            throw new IllegalArgumentException(name + " must be at least " + minimum.toMillis() + " ms, not " + value);
        }
        return min(value, FOREVER);
    }

    static Duration min(Duration a, Duration b) {
        return a.compareTo(b) < 0 ? a : b;
    }

    static Duration max(Duration a, Duration b) {
        return a.compareTo(b) > 0 ? a : b;
    }
}
