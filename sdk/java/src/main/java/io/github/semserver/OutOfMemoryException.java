package io.github.semserver;

/** The server has no memory for a new holder, waiter or semaphore. This never fails open. */
public class OutOfMemoryException extends ServerException {
    private static final long serialVersionUID = 1L;

    /** Creates an exception with this message. */
    public OutOfMemoryException(String message) {
        super(message);
    }

    /** Creates an exception with this message and cause. */
    public OutOfMemoryException(String message, Throwable cause) {
        super(message, cause);
    }
}
