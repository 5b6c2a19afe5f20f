package io.github.semserver;

/** The server rejected the request or the login. */
public class ServerException extends SemserverException {
    private static final long serialVersionUID = 1L;

    ServerException(String message, Throwable cause) {
        super(message, cause);
    }

    /** Returns the error code, such as {@code CONFLICT} or {@code WRONGPASS}. */
    public String code() {
        return getMessage().split(" ", 2)[0];
    }
}
