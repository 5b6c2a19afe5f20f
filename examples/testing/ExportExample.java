import io.github.semserver.*;
import java.time.Duration;

/**
 * Forces a refusal and a loss.
 *
 * <p>With JUnit, keep the server in a static field, create your semaphores in {@code @BeforeEach}, and call
 * {@code reset()} in {@code @AfterEach}. Let all {@code @SpringBootTest} classes inherit that field from one base class,
 * because Spring keeps the first address.
 *
 * <p>If your environment sets SEMSERVER_USER, unset it for the tests, because the test server does not know that user.
 */
class ExportExample {
    public static void main(String[] args) throws Exception {
        try (TestServer server = TestServer.start();
                Semserver semserver = Semserver.create()) {
            DistributedSemaphore exports = semserver.semaphore("exports").capacity(5);

            server.refuse("exports");
            try {
                exports.acquire(Duration.ofMinutes(10));
            } catch (NoPermitException e) {
                System.out.println("refused: " + e.waitReason());
            }
            server.reset();

            try (Permit permit = exports.acquire(Duration.ofMinutes(10))) {
                server.revoke(permit.name());
            } catch (PermitLostException e) {
                System.out.println("lost");
            }
        }
    }
}
