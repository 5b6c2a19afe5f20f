package io.github.semserver;

/** The request was rejected because the queue is full. */
public class QueueFullException extends NoPermitException {
    private static final long serialVersionUID = 1L;

    QueueFullException(String message, Throwable cause) {
        super(message, cause);
    }
}
