package io.github.semserver;

/** The permit is no longer held, so another holder may have it. */
public class PermitLostException extends SemserverException {
    private static final long serialVersionUID = 1L;

    PermitLostException(String message, Throwable cause) {
        super(message, cause);
    }
}
