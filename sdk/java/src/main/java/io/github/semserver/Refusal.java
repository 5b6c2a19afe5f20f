package io.github.semserver;

import java.time.Duration;
import java.util.List;

/**
 * The reply to a SEM.ACQUIRE with RETRYAFTER that got no permit.
 *
 * @param retryAfterMs 0 if the server does not know when a retry can succeed
 */
record Refusal(long retryAfterMs, String waitReason) {
    /** Stands for a request that no limit has stopped. */
    static final Refusal NONE = new Refusal(0, "none");

    /** Returns whether a reply is a refusal. A grant has more fields. */
    static boolean matches(List<?> fields) {
        return fields.size() == 2;
    }

    static Refusal parse(List<?> fields) {
        return new Refusal((Long) fields.get(0), (String) fields.get(1));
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
