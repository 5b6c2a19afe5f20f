package io.github.semserver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import org.junit.jupiter.api.Test;

class AddressTest {
    @Test
    void portHasDefaultAndNameMayContainUnderscores() {
        for (String host : List.of("host", "app_sem_1", "sem.example.", "[::1]")) {
            for (String prefix : List.of("", "redis://user:secret@", "rediss://")) {
                List<Address> addresses = Address.parseList(prefix + host + ", " + prefix + host + ":1234");
                assertEquals("[" + host + ":7360, " + host + ":1234]", addresses.toString());
            }
        }
    }

    @Test
    void loginIsPercentDecoded() throws Failure {
        assertEquals(List.of("AUTH", "a@b", "1+1,%"), authOf("redis://a%40b:1+1%2C%25@host"));
        assertEquals(List.of("AUTH", "default", "a:b"), authOf("redis://:a:b@host/0"));
    }

    @Test
    void errorHasNoPartOfPassword() {
        List<String> invalid = List.of(
                "",
                "[::g]",
                "redis://:secret @host",
                "redis://:secret%zz@host",
                "redis://secret@host",
                "redis://app:1,/secret@host");
        for (String bad : invalid) {
            var e = assertThrows(IllegalArgumentException.class, () -> Address.parseList(bad), bad);
            assertFalse(e.getMessage().contains("secret"), bad);
            assertNull(e.getCause(), bad);
        }
    }

    private static List<String> authOf(String url) throws Failure {
        return ((Address.Tcp) Address.parseList(url).get(0)).login().command();
    }
}
