package io.github.semserver;

import java.time.Duration;
import java.util.List;
import java.util.Objects;

/**
 * A token bucket, which serves as a rate or as a budget. A grant takes one token from a rate, and its
 * {@linkplain DistributedSemaphore#cost cost} from a budget.
 *
 * @param amount how many tokens the bucket gains evenly over one period
 * @param period the length of that period
 * @param burst the most tokens that the bucket holds, or 0 to {@linkplain #Rate(long, Duration) leave it out}
 */
public record Rate(long amount, Duration period, long burst) {
    /** Switches the limit off. */
    public static final Rate UNLIMITED = new Rate(0, Duration.ZERO);

    /** Rejects negative values. */
    public Rate {
        Objects.requireNonNull(period, "period");
        if (amount < 0 || period.isNegative()) {
            throw new IllegalArgumentException("a rate must not be negative: " + amount + " per " + period);
        }
        if (burst < 0) {
            throw new IllegalArgumentException("a burst must not be negative: " + burst);
        }
    }

    /**
     * Creates a bucket without a burst. The default is 1 for a rate, a twentieth of the amount for the budget of a
     * semaphore, and the whole amount for that of a group. A bucket that already has another burst keeps it.
     */
    public Rate(long amount, Duration period) {
        this(amount, period, 0);
    }

    /** Returns the option RATE or BUDGET of a command. */
    List<Object> arguments(String option) {
        long millis = period.isZero() ? 0 : Millis.requireAtLeast(1, period, "period");
        if (burst == 0) {
            return List.of(option, amount, millis);
        }
        return List.of(option, amount, millis, "BURST", burst);
    }
}
