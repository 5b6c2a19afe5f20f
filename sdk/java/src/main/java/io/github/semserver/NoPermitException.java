package io.github.semserver;

import java.time.Duration;
import java.util.Optional;

/** The wait ran out, or an operator canceled it. */
public class NoPermitException extends SemserverException {
    private static final long serialVersionUID = 1L;

    private final String waitReason;

    /** Null if it is unknown. */
    private final Duration retryAfter;

    /** Creates an exception with this message. */
    public NoPermitException(String message) {
        this(message, "none", null);
    }

    /** Creates an exception with this message and cause. */
    public NoPermitException(String message, Throwable cause) {
        super(message, cause);
        this.waitReason = "none";
        this.retryAfter = null;
    }

    /** Creates an exception with this message, {@link #waitReason} and {@link #retryAfter}, which may be null. */
    public NoPermitException(String message, String waitReason, Duration retryAfter) {
        super(message);
        this.waitReason = waitReason;
        this.retryAfter = retryAfter;
    }

    /**
     * Returns the limit that was in the way: capacity, group_limit, group_rate, group_budget, rate, budget or pause.
     * It is "none" if the server has named none, as for a full queue.
     */
    public String waitReason() {
        return waitReason;
    }

    /** Returns how long a pause, a rate or a budget still prevents any grant, if the server knows that. */
    public Optional<Duration> retryAfter() {
        return Optional.ofNullable(retryAfter);
    }
}
