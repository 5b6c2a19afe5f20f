package io.github.semserver;

/** The request was rejected because the queue is full. */
public class QueueFullException extends NoPermitException {
    private static final long serialVersionUID = 1L;

    /** Creates an exception with this message. */
    public QueueFullException(String message) {
        super(message);
    }

    /** Creates an exception with this message and cause. */
    public QueueFullException(String message, Throwable cause) {
        super(message, cause);
    }
}
