package io.github.semserver;

import java.time.Duration;
import java.util.Objects;

/**
 * A limit on how fast a semaphore grants permits.
 *
 * @param permits the most permits that are granted in any period
 * @param period the length of that period
 */
public record Rate(long permits, Duration period) {
    /** Switches the limit off. */
    public static final Rate UNLIMITED = new Rate(0, Duration.ZERO);

    /** Rejects negative values. */
    public Rate {
        Objects.requireNonNull(period, "period");
        if (permits < 0 || period.isNegative()) {
            throw new IllegalArgumentException("a rate must not be negative: " + permits + " per " + period);
        }
    }
}
