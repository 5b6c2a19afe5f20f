package io.github.semserver;

import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.function.Consumer;

/**
 * One socket with pipelined commands, whose replies arrive in order. It never blocks, reconnects or resends.
 * The {@link Dialer} uses it for the handshake, and then hands it to the {@link EventLoop}.
 */
final class Connection {
    /** Several times the largest reply of a semserver, which is a page of 1,000 holders. */
    private static final int MAX_REPLY_BYTES = 16 * 1024 * 1024;

    private final Transport transport;

    /** The handlers of the commands that have no reply yet, oldest first. */
    private final Deque<Consumer<Object>> unanswered = new ArrayDeque<>();

    // Both buffers hold their data from 0 to the position.
    private ByteBuffer input = ByteBuffer.allocate(2 * Transport.READ_BYTES);
    private ByteBuffer output = ByteBuffer.allocate(16 * 1024);

    /** Whether the server has a command to answer. One that was not flushed yet does not count. */
    private boolean replyDue;

    /** When the last byte arrived, or when a reply became due if that was later. */
    private long silentSince;

    Connection(Transport transport) {
        this.transport = transport;
    }

    SocketChannel socket() {
        return transport.socket();
    }

    /** Adds a command to the next {@link #flush}. The handler gets the reply, unless the connection ends first. */
    void send(List<?> command, Consumer<Object> handler) {
        output = Resp.encode(command, output);
        unanswered.add(handler);
    }

    /** Returns whether the latest command has this handler, and is still unanswered. */
    boolean isLastHandler(Consumer<Object> handler) {
        return unanswered.peekLast() == handler;
    }

    /** Writes the commands. Returns false if the socket is full, and must become writable first. */
    boolean flush() throws IOException {
        boolean written = transport.write(output.flip());
        output.compact();

        if (!replyDue && !unanswered.isEmpty()) {
            replyDue = true;
            silentSince = Millis.now();
        }
        return written;
    }

    /** Passes the replies that have arrived to their handlers. A handler may close the connection. */
    void read() throws IOException {
        if (input.position() > MAX_REPLY_BYTES) {
            throw new ProtocolException("reply too large");
        }

        input = Resp.withRoom(input, Transport.READ_BYTES);
        int before = input.position();
        transport.read(input);
        if (input.position() == before) {
            return;
        }
        silentSince = Millis.now();

        input.flip();
        try {
            dispatchReplies();
        } finally {
            input.compact();
        }
    }

    /** Returns how long the server had been silent at the given time, or 0 if no reply is due. */
    long silenceAt(long time) {
        return replyDue ? Math.max(time - silentSince, 0) : 0;
    }

    /** Closes the socket. The handlers of unanswered commands are never called. */
    void close() {
        try {
            socket().close();
        } catch (IOException ignored) {
            // The socket is released nevertheless.
        }
    }

    private void dispatchReplies() throws IOException {
        while (socket().isOpen()) {
            Object reply = Resp.decode(input);
            if (reply == Resp.INCOMPLETE) {
                return;
            }
            if (reply instanceof Resp.ErrorReply error && error.code().equals("SHUTDOWN")) {
                throw new IOException("the server is shutting down");
            }

            Consumer<Object> handler = unanswered.poll();
            if (handler == null) {
                throw new ProtocolException("reply without a command");
            }
            replyDue = !unanswered.isEmpty();
            handler.accept(reply);
        }
    }
}
