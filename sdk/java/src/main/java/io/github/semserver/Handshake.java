package io.github.semserver;

import io.github.semserver.Failure.Kind;
import io.github.semserver.Resp.ErrorReply;
import java.io.IOException;
import java.net.BindException;
import java.net.InetSocketAddress;
import java.net.ProtocolException;
import java.net.SocketAddress;
import java.net.SocketTimeoutException;
import java.net.StandardProtocolFamily;
import java.net.StandardSocketOptions;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.security.NoSuchAlgorithmException;
import java.util.List;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;

/** One attempt to get a ready connection: connect, TLS, AUTH and SEM.PING. It blocks. */
final class Handshake {
    private static final long TIMEOUT_MS = 2000;
    private static final long WAIT_SLICE_MS = 100;
    private static final Resp.Status PONG = new Resp.Status("PONG");

    /** Stands for a reply that has not arrived, because null is a valid reply. */
    private static final Object PENDING = new Object();

    private final Address address;
    private final SocketChannel socket;
    private final Selector selector;

    /** The time spent waiting for the server. Our own work does not count: a cold JVM needs seconds for TLS. */
    private long waited;

    private Object authReply = PENDING;
    private Object pingReply = PENDING;

    private Handshake(Address address, SocketChannel socket, Selector selector) {
        this.address = address;
        this.socket = socket;
        this.selector = selector;
    }

    /** Connects to one of the targets that the address resolves to. The login and the context may be null. */
    static Connection perform(Address address, SocketAddress target, Login login, SSLContext context) throws Failure {
        try (Selector selector = openSelector()) {
            SocketChannel socket = openSocket(target);
            try {
                return new Handshake(address, socket, selector).run(target, login, context);
            } catch (Exception e) {
                socket.close();
                throw e;
            }
        } catch (SSLException | NoSuchAlgorithmException e) {
            String message = "TLS with " + address + " failed; check the certificates, and that the port uses TLS: ";
            throw new Failure(Kind.MISCONFIGURED, message + e.getMessage(), e);
        } catch (ProtocolException e) {
            throw wrongProtocol(address, e.getMessage());
        } catch (IOException e) {
            // The JDK reports EACCES as a BindException. On TCP, that can also mean a full range of local ports.
            if (address instanceof Address.Unix && e instanceof BindException) {
                throw new Failure(Kind.MISCONFIGURED, address + ": permission denied for the Unix socket", e);
            }
            throw Failure.down(e);
        }
    }

    private static Selector openSelector() throws Failure {
        try {
            return Selector.open();
        } catch (IOException e) {
            throw Failure.outOfFileDescriptors(e);
        }
    }

    private static SocketChannel openSocket(SocketAddress target) throws Failure {
        try {
            return target instanceof InetSocketAddress
                    ? SocketChannel.open()
                    : SocketChannel.open(StandardProtocolFamily.UNIX);
        } catch (IOException e) {
            throw Failure.outOfFileDescriptors(e);
        }
    }

    private Connection run(SocketAddress target, Login login, SSLContext context)
            throws Failure, IOException, NoSuchAlgorithmException {
        var connection = new Connection(newTransport(context));
        if (login != null) {
            connection.send(login.command(), reply -> authReply = reply);
        }
        connection.send(List.of("SEM.PING"), reply -> pingReply = reply);

        connect(target);
        try {
            while (pingReply == PENDING) {
                exchange(connection);
            }
        } catch (IOException e) {
            // A server that turns a client away sends one error and disconnects. That error is the better reason.
            boolean turnedAway = authReply instanceof ErrorReply || pingReply instanceof ErrorReply;
            if (!turnedAway) {
                throw e;
            }
        }

        if (authReply instanceof ErrorReply error) {
            throw failedLogin(error);
        }
        if (pingReply instanceof ErrorReply error) {
            throw failureOf(error);
        }
        if (!PONG.equals(pingReply)) {
            throw wrongProtocol(address, "unexpected reply to SEM.PING");
        }
        return connection;
    }

    private Transport newTransport(SSLContext context) throws SSLException, NoSuchAlgorithmException {
        if (address instanceof Address.Tcp tcp && tcp.tls()) {
            SSLContext tls = context == null ? SSLContext.getDefault() : context;
            return new TlsTransport(socket, tls, tcp.host(), tcp.port());
        }
        return new Transport(socket);
    }

    private void connect(SocketAddress target) throws IOException {
        socket.configureBlocking(false);
        if (target instanceof InetSocketAddress) {
            socket.setOption(StandardSocketOptions.TCP_NODELAY, true);
            socket.setOption(StandardSocketOptions.SO_KEEPALIVE, true);
        }

        socket.connect(target);
        while (!socket.finishConnect()) {
            await(SelectionKey.OP_CONNECT);
        }
    }

    /** Writes what can be written, waits, and reads what has arrived. */
    private void exchange(Connection connection) throws IOException {
        boolean written;
        try {
            written = connection.flush();
        } catch (SSLException e) {
            throw e;
        } catch (IOException e) {
            connection.read(); // the server may have given its reason before it disconnected
            throw e;
        }

        await(written ? SelectionKey.OP_READ : SelectionKey.OP_READ | SelectionKey.OP_WRITE);
        connection.read();
    }

    /** Waits for the socket for at most one slice, so that a pause of the JVM uses up no more than that. */
    private void await(int operations) throws IOException {
        if (waited >= TIMEOUT_MS) {
            throw new SocketTimeoutException("no reply within " + TIMEOUT_MS + " ms");
        }

        socket.register(selector, operations);
        long start = Millis.now();
        selector.select(key -> {}, WAIT_SLICE_MS);
        waited += Math.min(Millis.now() - start, WAIT_SLICE_MS);
    }

    /** The text of an unknown reply to AUTH is never shown, because it can quote the password. */
    private Failure failedLogin(ErrorReply error) {
        if (List.of("WRONGPASS", "DENIED", "MAXCLIENTS").contains(error.code())) {
            return failureOf(error);
        }

        // A peer that does not know SEM.PING either is not a semserver.
        if (pingReply instanceof ErrorReply pingError && pingError.code().equals("ERR")) {
            return failureOf(pingError);
        }
        return new Failure(Kind.REJECTED, "ERR " + address + " rejected AUTH; does it have a password?", null);
    }

    private Failure failureOf(ErrorReply error) {
        if (error.isTemporary()) {
            return Failure.down(error.text());
        }
        return switch (error.code()) {
            case "MAXCLIENTS" -> new Failure(Kind.OVERLOADED, error.text(), null);
            case "ERR" -> wrongProtocol(address, error.text());
            default -> new Failure(Kind.REJECTED, error.text(), null);
        };
    }

    private static Failure wrongProtocol(Address address, String detail) {
        String message = address + " does not answer in semserver's protocol; check the address: " + detail;
        return new Failure(Kind.MISCONFIGURED, message, null);
    }
}
