package io.github.semserver;

/** The base of this library's exceptions. It is thrown directly for another protocol or a TLS failure. */
public class SemserverException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /** Creates an exception with this message. */
    public SemserverException(String message) {
        super(message);
    }

    /** Creates an exception with this message and cause. */
    public SemserverException(String message, Throwable cause) {
        super(message, cause);
    }
}
