package io.github.semserver;

/** The wait ran out, or an operator canceled it. */
public class NoPermitException extends SemserverException {
    private static final long serialVersionUID = 1L;

    NoPermitException(String message, Throwable cause) {
        super(message, cause);
    }
}
