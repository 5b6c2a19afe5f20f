package io.github.semserver;

import static javax.net.ssl.SSLEngineResult.HandshakeStatus.NEED_TASK;
import static javax.net.ssl.SSLEngineResult.HandshakeStatus.NEED_UNWRAP;
import static javax.net.ssl.SSLEngineResult.HandshakeStatus.NEED_WRAP;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.List;
import java.util.regex.Pattern;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.TrustManagerFactory;

/**
 * TLS on a non-blocking socket. The first reads and writes perform the handshake. An {@link SSLException} always means
 * that TLS itself has failed, and never that the network has.
 */
final class TlsTransport extends Transport {
    /** A name that may be sent as the server name. IP addresses may not (RFC 6066, section 3). */
    private static final Pattern SERVER_NAME = Pattern.compile("(?![\\d.]+$)[A-Za-z\\d.-]+");

    private final SSLEngine engine;

    /** Received bytes that are not yet decrypted, from 0 to the position. */
    private final ByteBuffer incoming;

    /** Encrypted bytes that the socket has not yet taken, from the position to the limit. */
    private final ByteBuffer outgoing;

    /** The certificate must match the host as the user wrote it, whichever IP address the socket is connected to. */
    TlsTransport(SocketChannel socket, SSLContext context, String host, int port) throws SSLException {
        super(socket);
        String name = host.endsWith(".") ? host.substring(0, host.length() - 1) : host;
        engine = context.createSSLEngine(name, port);
        engine.setUseClientMode(true);

        SSLParameters parameters = engine.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        if (SERVER_NAME.matcher(name).matches()) {
            parameters.setServerNames(List.of(new SNIHostName(name)));
        }
        engine.setSSLParameters(parameters);

        int recordBytes = engine.getSession().getPacketBufferSize();
        incoming = ByteBuffer.allocate(recordBytes);
        outgoing = ByteBuffer.allocate(recordBytes).flip();
        engine.beginHandshake();
    }

    /** Returns a context that trusts only the certificates in a PEM file. */
    static SSLContext trusting(Path pemFile) throws IOException, GeneralSecurityException {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (InputStream in = Files.newInputStream(pemFile)) {
            for (Certificate certificate :
                    CertificateFactory.getInstance("X.509").generateCertificates(in)) {
                store.setCertificateEntry("ca-" + store.size(), certificate);
            }
        }
        if (store.size() == 0) {
            throw new CertificateException("the file has no certificates");
        }

        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        return context;
    }

    /** Decrypts every complete record, because the selector does not know of bytes that have left the socket. */
    @Override
    void read(ByteBuffer destination) throws IOException {
        super.read(incoming);

        incoming.flip();
        while (incoming.hasRemaining()) {
            SSLEngineResult result = engine.unwrap(incoming, destination);
            if (result.getStatus() != SSLEngineResult.Status.OK) {
                break; // the record is incomplete, or the server is about to close the socket
            }

            // The handshake may have to send something before it accepts the next record.
            runHandshakeTasks();
            if (engine.getHandshakeStatus() == NEED_WRAP) {
                boolean written = write(ByteBuffer.allocate(0));
                if (!written) {
                    break;
                }
            }
        }
        incoming.compact();
    }

    /** While the handshake waits for the server, it leaves the source as it is. Call it again after a read. */
    @Override
    boolean write(ByteBuffer source) throws IOException {
        while (true) {
            // The previous record must be gone, because the next one reuses its buffer.
            boolean written = super.write(outgoing);
            if (!written) {
                return false;
            }

            runHandshakeTasks();
            SSLEngineResult.HandshakeStatus handshake = engine.getHandshakeStatus();
            if (handshake == NEED_UNWRAP) {
                return true;
            }
            if (handshake != NEED_WRAP && !source.hasRemaining()) {
                return true;
            }

            outgoing.clear();
            SSLEngineResult result = engine.wrap(source, outgoing);
            outgoing.flip();
            if (result.getStatus() != SSLEngineResult.Status.OK) {
                throw closedByServer();
            }
        }
    }

    /** Verifies certificates, which can be slow. That happens on the {@link Dialer}'s thread. */
    private void runHandshakeTasks() {
        while (engine.getHandshakeStatus() == NEED_TASK) {
            engine.getDelegatedTask().run();
        }
    }
}
