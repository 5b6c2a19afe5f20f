package io.github.semserver;

import java.time.Duration;
import java.util.Optional;

/** The wait ran out, or an operator canceled it. */
public class NoPermitException extends SemserverException {
    private static final long serialVersionUID = 1L;

    /** Null if it is unknown. */
    private final Duration retryAfter;

    /** Creates an exception with this message. */
    public NoPermitException(String message) {
        super(message);
        this.retryAfter = null;
    }

    /** Creates an exception with this message and cause. */
    public NoPermitException(String message, Throwable cause) {
        super(message, cause);
        this.retryAfter = null;
    }

    /** Creates an exception with this message and {@link #retryAfter}, which may be null. */
    public NoPermitException(String message, Duration retryAfter) {
        super(message);
        this.retryAfter = retryAfter;
    }

    /** Returns how long a pause, a rate or a budget still prevents any grant, if the server knows that. */
    public Optional<Duration> retryAfter() {
        return Optional.ofNullable(retryAfter);
    }
}
