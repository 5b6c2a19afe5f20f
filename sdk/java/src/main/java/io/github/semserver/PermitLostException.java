package io.github.semserver;

/** The permit is no longer held, so another holder may have it. */
public class PermitLostException extends SemserverException {
    private static final long serialVersionUID = 1L;

    /** Creates an exception with this message. */
    public PermitLostException(String message) {
        super(message);
    }

    /** Creates an exception with this message and cause. */
    public PermitLostException(String message, Throwable cause) {
        super(message, cause);
    }
}
