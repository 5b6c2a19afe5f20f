package io.github.semserver;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;

/** The bytes of a non-blocking socket. {@link TlsTransport} adds encryption. */
class Transport {
    /** The free space that {@link #read} needs. It exceeds the largest TLS record. */
    static final int READ_BYTES = 64 * 1024;

    private final SocketChannel socket;

    Transport(SocketChannel socket) {
        this.socket = socket;
    }

    final SocketChannel socket() {
        return socket;
    }

    /** Appends the bytes that have arrived, if any. */
    void read(ByteBuffer destination) throws IOException {
        if (socket.read(destination) < 0) {
            throw closedByServer();
        }
    }

    /** Writes as much as possible. Returns false if the socket is full, and must become writable first. */
    boolean write(ByteBuffer source) throws IOException {
        if (source.hasRemaining()) {
            socket.write(source);
        }
        return !source.hasRemaining();
    }

    static EOFException closedByServer() {
        return new EOFException("the server closed the connection");
    }
}
