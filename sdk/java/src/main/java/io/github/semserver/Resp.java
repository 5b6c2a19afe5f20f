package io.github.semserver;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * The Redis protocol, version 2. A reply is a Long, a String, a {@link Status}, an {@link ErrorReply}, null, or a List
 * of these. All buffers are heap buffers.
 */
final class Resp {
    /** What {@link #decode} returns until a whole reply has arrived. */
    static final Object INCOMPLETE = new Object();

    private static final int MAX_DEPTH = 16;
    private static final int MAX_HEADER_BYTES = 16;

    /** Far more than the server allows for a name, and far less than its limit of 1 MiB for a command. */
    private static final int MAX_TEXT_LENGTH = 64 * 1024;

    record Status(String text) {}

    record ErrorReply(String text) {
        /** Returns the first word, the only part that a program may depend on. */
        String code() {
            return text.split(" ", 2)[0];
        }

        /** Returns whether the same request may succeed a moment later. */
        boolean isTemporary() {
            return switch (code()) {
                case "CLUSTERDOWN", "UNCERTAIN", "SHUTDOWN", "SUPERSEDED" -> true;
                default -> false;
            };
        }
    }

    private Resp() {}

    /** Rejects an argument for which the server would close the connection, which all requests share. */
    static void checkLength(Object argument) {
        if (argument instanceof String text && text.length() > MAX_TEXT_LENGTH) {
            throw new IllegalArgumentException("a name, group or label is too long: " + text.length() + " characters");
        }
    }

    /** Appends a command to the buffer, and returns the buffer or a larger copy of it. */
    static ByteBuffer encode(List<?> command, ByteBuffer buffer) {
        ByteBuffer out = withRoom(buffer, MAX_HEADER_BYTES);
        putHeader(out, '*', command.size());

        for (Object argument : command) {
            byte[] bytes = argument.toString().getBytes(UTF_8);
            out = withRoom(out, MAX_HEADER_BYTES + bytes.length + 2);
            putHeader(out, '$', bytes.length);
            out.put(bytes);
            putLineEnd(out);
        }
        return out;
    }

    /** Consumes and returns the next reply, or else consumes nothing and returns {@link #INCOMPLETE}. */
    static Object decode(ByteBuffer in) throws ProtocolException {
        int start = in.position();
        Object reply = decode(in, 0);
        if (reply == INCOMPLETE) {
            in.position(start);
        }
        return reply;
    }

    /** Returns the buffer that is being filled, or a larger copy of it if it cannot take this many more bytes. */
    static ByteBuffer withRoom(ByteBuffer buffer, int bytes) {
        if (buffer.remaining() >= bytes) {
            return buffer;
        }
        return ByteBuffer.allocate(2 * buffer.capacity() + bytes).put(buffer.flip());
    }

    private static void putHeader(ByteBuffer out, char type, int length) {
        out.put((byte) type);
        out.put(Integer.toString(length).getBytes(UTF_8));
        putLineEnd(out);
    }

    private static void putLineEnd(ByteBuffer out) {
        out.put((byte) '\r');
        out.put((byte) '\n');
    }

    private static Object decode(ByteBuffer in, int depth) throws ProtocolException {
        if (!in.hasRemaining()) {
            return INCOMPLETE;
        }

        // The type is checked first, because another protocol may never send a line end.
        byte type = in.get();
        if ("+-:$*".indexOf(type) < 0 || depth > MAX_DEPTH) {
            throw malformed();
        }

        int length = lineLength(in);
        if (length < 0) {
            return INCOMPLETE;
        }
        return switch (type) {
            case '+' -> new Status(readText(in, length));
            case '-' -> new ErrorReply(readText(in, length));
            case ':' -> readLong(in, length);
            case '$' -> readString(in, readLong(in, length));
            default -> readList(in, readLong(in, length), depth);
        };
    }

    /** Returns the bytes before the next line end, or -1 if the line is incomplete. */
    private static int lineLength(ByteBuffer in) {
        for (int i = in.position(); i + 1 < in.limit(); i++) {
            if (in.get(i) == '\r') {
                return i - in.position();
            }
        }
        return -1;
    }

    private static Object readString(ByteBuffer in, long length) {
        if (length < 0) {
            return null;
        }
        if (length > in.remaining() - 2) {
            return INCOMPLETE;
        }
        return readText(in, (int) length);
    }

    /** Consumes the text and the line end that follows it. */
    private static String readText(ByteBuffer in, int length) {
        var text = new String(in.array(), in.position(), length, UTF_8);
        in.position(in.position() + length + 2);
        return text;
    }

    private static Object readList(ByteBuffer in, long length, int depth) throws ProtocolException {
        if (length < 0) {
            return null;
        }

        var list = new ArrayList<>();
        for (long i = 0; i < length; i++) {
            Object element = decode(in, depth + 1);
            if (element == INCOMPLETE) {
                return INCOMPLETE;
            }
            list.add(element);
        }
        return list;
    }

    /** Consumes a number and the line end. A String for each number and length would slow down every acquire. */
    private static long readLong(ByteBuffer in, int length) throws ProtocolException {
        int end = in.position() + length;
        boolean negative = in.get(in.position()) == '-';
        int start = negative ? in.position() + 1 : in.position();
        if (start == end) {
            throw malformed();
        }

        long number = 0;
        for (int i = start; i < end; i++) {
            int digit = in.get(i) - '0';
            if (digit < 0 || digit > 9 || number > (Long.MAX_VALUE - digit) / 10) {
                throw malformed();
            }
            number = number * 10 + digit;
        }

        in.position(end + 2);
        return negative ? -number : number;
    }

    /** It quotes nothing, because a peer that echoes its input would put the password there. */
    private static ProtocolException malformed() {
        return new ProtocolException("malformed reply");
    }
}
