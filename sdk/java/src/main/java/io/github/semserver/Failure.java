package io.github.semserver;

import java.io.IOException;
import java.net.ProtocolException;
import java.util.Objects;
import javax.net.ssl.SSLException;

/** Why a server cannot be used. One failure can end many requests, and each gets an exception of its own. */
final class Failure extends Exception {
    private static final long serialVersionUID = 1L;

    /** In ascending order of what they tell the user. Only DOWN may fail open. */
    enum Kind {
        /** The server cannot be reached, or is not ready. */
        DOWN,
        /** The server has reached --max-clients, or this JVM lacks a thread or a file descriptor. */
        OVERLOADED,
        /** TLS failed, the password file or the Unix socket is not accessible, or the port has another protocol. */
        MISCONFIGURED,
        /** The server rejected the login. The message starts with its error code. */
        REJECTED
    }

    private final Kind kind;
    private final long createdAt = Millis.now();

    Failure(Kind kind, String message, Throwable cause) {
        super(message, cause, false, false);
        this.kind = kind;
    }

    static Failure down(String message) {
        return new Failure(Kind.DOWN, message, null);
    }

    static Failure down(Throwable cause) {
        String message = Objects.toString(cause.getMessage(), cause.getClass().getSimpleName());
        return new Failure(Kind.DOWN, message, cause);
    }

    /** For an exception that has ended a connection. Only one of the socket itself is known to mean an outage. */
    static Failure ofConnection(Exception cause) {
        boolean aboveSocket = cause instanceof SSLException || cause instanceof ProtocolException;
        if (cause instanceof IOException && !aboveSocket) {
            return down(cause);
        }
        return new Failure(Kind.MISCONFIGURED, "the connection failed: " + cause, cause);
    }

    /** The JVM throws this error also if it cannot start a thread. */
    static Failure outOfMemory(OutOfMemoryError cause) {
        return new Failure(Kind.OVERLOADED, "cannot connect: " + cause, cause);
    }

    /** For an error of opening a socket or a selector, which says nothing about the server. */
    static Failure outOfFileDescriptors(IOException cause) {
        return new Failure(Kind.OVERLOADED, "cannot connect: " + cause, cause);
    }

    /** Returns the failure that tells more, or the first if they are of one kind. The first may be null. */
    static Failure worse(Failure first, Failure second) {
        return first == null || second.kind.compareTo(first.kind) > 0 ? second : first;
    }

    Kind kind() {
        return kind;
    }

    long age() {
        return Millis.now() - createdAt;
    }

    boolean mayFailOpen() {
        return kind == Kind.DOWN;
    }

    /** Returns whether it can end without a change of the configuration. */
    boolean isTemporary() {
        return kind == Kind.DOWN || kind == Kind.OVERLOADED;
    }

    SemserverException toException() {
        return switch (kind) {
            case DOWN, OVERLOADED -> new UnavailableException(getMessage(), getCause());
            case MISCONFIGURED -> new SemserverException(getMessage(), getCause());
            case REJECTED -> new ServerException(getMessage(), getCause());
        };
    }
}
