package io.github.semserver;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;

class RespTest {
    @Test
    void replyMayBeCutAtAnyByte() throws ProtocolException {
        byte[] bytes =
                "*6\r\n+OK\r\n-ERR no\r\n:-1\r\n$-1\r\n*-1\r\n*2\r\n$4\r\n\u0141\r\n\r\n$0\r\n\r\n".getBytes(UTF_8);
        for (int length = 0; length < bytes.length; length++) {
            ByteBuffer part = ByteBuffer.wrap(bytes, 0, length);
            assertSame(Resp.INCOMPLETE, Resp.decode(part));
            assertEquals(0, part.position());
        }

        ByteBuffer whole = ByteBuffer.wrap(bytes);
        var expected = Arrays.asList(
                new Resp.Status("OK"), new Resp.ErrorReply("ERR no"), -1L, null, null, List.of("\u0141\r\n", ""));
        assertEquals(expected, Resp.decode(whole));
        assertEquals(0, whole.remaining());
    }

    @Test
    void otherProtocolsAreRejected() {
        for (String reply : List.of("H", ":one\r\n", "*1\r\n".repeat(100_000))) {
            assertThrows(ProtocolException.class, () -> Resp.decode(ByteBuffer.wrap(reply.getBytes(UTF_8))));
        }
    }

    @Test
    void bufferGrowsWithCommand() throws ProtocolException {
        List<String> command = List.of("SEM.INFO", "\u0141".repeat(1000));
        ByteBuffer buffer = Resp.encode(command, ByteBuffer.allocate(1));
        assertEquals(command, Resp.decode(buffer.flip()));
    }
}
