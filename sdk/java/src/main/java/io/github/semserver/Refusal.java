package io.github.semserver;

import java.time.Duration;

/**
 * The reply to a SEM.ACQUIRE that got no permit.
 *
 * @param retryAfterMs 0 if the server does not know when a retry can succeed
 */
record Refusal(long retryAfterMs, String waitReason) {
    /** Stands for a request that no limit has stopped. */
    static final Refusal NONE = new Refusal(0, "none");

    static Refusal parse(Fields fields) {
        return new Refusal(fields.number("retry_after_ms"), (String) fields.get("wait_reason"));
    }

    /** Returns an exception that has this refusal as data, and at the end of its message. */
    NoPermitException toException(String message) {
        if (!waitReason.equals(NONE.waitReason)) {
            message += "; reason: " + waitReason;
        }
        if (retryAfterMs == 0) {
            return new NoPermitException(message, waitReason, null);
        }
        message += "; retry in " + retryAfterMs + " ms";
        return new NoPermitException(message, waitReason, Duration.ofMillis(retryAfterMs));
    }
}
