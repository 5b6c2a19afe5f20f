package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.InetAddress;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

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

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void slowLookupServesALaterAttempt() throws Failure {
        connectDespiteLookups(2500, 2500);
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void lostLookupDoesNotHoldUpTheNextOne() throws Failure {
        connectDespiteLookups(3_600_000, 0);
    }

    /** Connects within five attempts. The first lookup takes firstMs, and all others take laterMs. */
    private static void connectDespiteLookups(long firstMs, long laterMs) throws Failure {
        Address address =
                Address.parseList("sem.test:" + TestWithServer.serverPort()).get(0);
        var dialer = new Dialer(address, null, () -> null);
        var count = new AtomicInteger();
        dialer.lookup = host -> {
            long delay = count.incrementAndGet() == 1 ? firstMs : laterMs;
            return new CompletableFuture<InetAddress[]>()
                    .completeOnTimeout(InetAddress.getAllByName("127.0.0.1"), delay, MILLISECONDS)
                    .join();
        };

        Failure last = null;
        for (int attempt = 0; attempt < 5; attempt++) {
            try {
                dialer.dial().close();
                return;
            } catch (Failure failure) {
                last = failure;
            }
        }
        throw last;
    }

    private static List<String> authOf(String url) throws Failure {
        return ((Address.Tcp) Address.parseList(url).get(0)).login().command();
    }
}
