package io.github.semserver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

/** The guide "Test your code" has further tests, which {@code make test-docs} runs. */
@Timeout(60)
class TestServerTest {
    @Test
    void newClientsUseTheServerUntilItIsClosed() throws Exception {
        String before = System.getProperty("semserver.addresses");
        Semserver impatient;
        try (var server = TestServer.start();
                var client = Semserver.create()) {
            client.createSemaphore("api", 3);
            assertEquals(3, server.client().info("api").capacity());
            impatient = Semserver.builder().retryTimeout(Duration.ZERO).build();
        }

        try (impatient) {
            assertThrows(UnavailableException.class, () -> impatient.info("api"));
        }
        assertEquals(before, System.getProperty("semserver.addresses"));
    }

    @Test
    void refusalEndsALongWaitAndLastsUntilTheReset() throws Throwable {
        try (var server = TestServer.start()) {
            DistributedSemaphore api = server.client().semaphore("api").capacity(1);
            Executable work = () -> api.acquire(Duration.ofHours(1)).close();
            work.execute();

            server.refuse("api");
            assertEquals("capacity", assertThrows(NoPermitException.class, work).waitReason());
            assertThrows(NoPermitException.class, work);

            server.reset();
            work.execute();
        }
    }

    @Test
    void revokeTakesAPermitAwayAndFailsIfNoneIsHeld() throws Exception {
        try (var server = TestServer.start()) {
            Permit permit = server.client().semaphore("api").capacity(1).acquire(Duration.ZERO);
            server.revoke("api");
            assertThrows(PermitLostException.class, permit::close);
            assertFailure("there is no permit of \"api\" to revoke", () -> server.revoke("api"));
        }
    }

    @Test
    void failureToStartIsOneLine() {
        assertFailure("the test server has not started: .*--typo.*", () -> TestServer.start("--typo"));
        assertFailure(
                "cannot find the program \"/missing\"; .*SEMSERVER_BIN", () -> TestServer.start("/missing", List.of()));
    }

    private static void assertFailure(String pattern, Executable call) {
        String message = assertThrows(SemserverException.class, call).getMessage();
        assertLinesMatch(List.of(pattern), message.lines().toList());
    }
}
