package io.github.semserver;

import io.lettuce.core.RedisCommandExecutionException;
import io.lettuce.core.protocol.RedisProtocolException;
import io.netty.handler.ssl.NotSslRecordException;
import java.security.GeneralSecurityException;
import java.util.Objects;
import javax.net.ssl.SSLException;

/** The base of this library's exceptions. It is thrown directly for another protocol or a TLS failure. */
public class SemserverException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    SemserverException(String message, Throwable cause) {
        super(message, cause);
    }

    /** Translates the failure of a command by the first known exception among its causes. */
    static SemserverException of(Throwable failure) {
        for (Throwable cause = failure; ; cause = cause.getCause()) {
            String message =
                    Objects.toString(cause.getMessage(), cause.getClass().getSimpleName());
            if (cause instanceof RedisProtocolException || message.startsWith("ERR unknown command")) {
                return new SemserverException("this port does not use semserver's protocol; check the address", cause);
            } else if (cause instanceof LinkageError) {
                return new SemserverException("the versions of Lettuce and Netty do not match: " + cause, cause);
            } else if (cause instanceof RedisCommandExecutionException && !message.startsWith("MAXCLIENTS ")) {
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
