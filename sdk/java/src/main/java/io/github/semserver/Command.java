package io.github.semserver;

import io.lettuce.core.protocol.ProtocolKeyword;
import java.nio.charset.StandardCharsets;

@SuppressWarnings("deprecation") // Lettuce 6.3 requires name(), and later versions deprecate it
enum Command implements ProtocolKeyword {
    PING,
    ACQUIRE,
    RENEW,
    RELEASE,
    CANCEL,
    PAUSE;

    @Override
    public byte[] getBytes() {
        return ("SEM." + name()).getBytes(StandardCharsets.US_ASCII);
    }
}
