package io.github.semserver;

import io.lettuce.core.RedisCommandExecutionException;
import io.netty.handler.ssl.NotSslRecordException;
import java.security.GeneralSecurityException;
import java.util.Objects;
import javax.net.ssl.SSLException;

/** The base of this library's exceptions. It is thrown directly if TLS is misconfigured. */
public class SemserverException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    SemserverException(String message, Throwable cause) {
        super(message, cause);
    }

    /** Translates a failed command. The result is an UnavailableException if a retry can help. */
    static SemserverException of(Throwable failure) {
        for (Throwable cause = failure; ; cause = cause.getCause()) {
            String message = Objects.toString(cause.getMessage(), cause.toString());
            if (cause instanceof RedisCommandExecutionException && !message.startsWith("ERR max number of clients")) {
                return switch (message.split(" ", 2)[0]) {
                    case "CLUSTERDOWN", "UNCERTAIN", "SHUTDOWN", "SUPERSEDED" ->
                        new UnavailableException(message, cause);
                    case "QUEUEFULL" -> new QueueFullException(message, cause);
                    case "UNBLOCKED" -> new NoPermitException(message, cause);
                    default -> new ServerException(message, cause);
                };
            } else if (message.startsWith("DENIED ")) { // Lettuce reports it as a connection failure
                return new ServerException(message, cause);
            } else if (cause instanceof NotSslRecordException) {
                return new SemserverException("this port does not use TLS; connect with redis://", cause);
            } else if (cause instanceof GeneralSecurityException
                    || (cause instanceof SSLException && message.contains("fatal alert"))) {
                return new SemserverException("TLS failed; check the certificates: " + message, cause);
            } else if (cause.getCause() == null) {
                return new UnavailableException(message, cause);
            }
        }
    }
}
