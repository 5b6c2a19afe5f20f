package io.github.semserver;

/** No server was available within the retry timeout. */
public class UnavailableException extends SemserverException {
    private static final long serialVersionUID = 1L;

    /** Creates an exception with this message. */
    public UnavailableException(String message) {
        super(message);
    }

    /** Creates an exception with this message and cause. */
    public UnavailableException(String message, Throwable cause) {
        super(message, cause);
    }
}
