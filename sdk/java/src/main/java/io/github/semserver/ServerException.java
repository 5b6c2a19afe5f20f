package io.github.semserver;

/** The server rejected the request or the login. The first word of the message is the error code. */
public class ServerException extends SemserverException {
    private static final long serialVersionUID = 1L;

    /** Creates an exception with this message. */
    public ServerException(String message) {
        super(message);
    }

    /** Creates an exception with this message and cause. */
    public ServerException(String message, Throwable cause) {
        super(message, cause);
    }

    /** Returns the exception for the text of an error reply. */
    static ServerException of(String reply) {
        return reply.startsWith("OOM ") ? new OutOfMemoryException(reply) : new ServerException(reply);
    }

    /** Returns the error code, such as {@code CONFLICT} or {@code WRONGPASS}. */
    public String code() {
        return getMessage().split(" ", 2)[0];
    }
}
