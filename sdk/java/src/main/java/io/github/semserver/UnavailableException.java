package io.github.semserver;

/** No server was available within the retry timeout. */
public class UnavailableException extends SemserverException {
    private static final long serialVersionUID = 1L;

    UnavailableException(String message, Throwable cause) {
        super(message, cause);
    }
}
