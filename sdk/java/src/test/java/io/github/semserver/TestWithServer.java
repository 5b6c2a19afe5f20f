package io.github.semserver;

import java.util.concurrent.Callable;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.Timeout;

/** Gives all tests one server, and each test its own name for a semaphore. */
@Timeout(60)
abstract class TestWithServer {
    /** Its leases last an hour, so that no leak expires unseen. */
    static final TestServer server = TestServer.start("--default-lease=1h");

    final Semserver client = server.client();
    String name;

    /** Waits for a condition, until the test's timeout. */
    static void await(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(20);
        }
    }

    static int serverPort() {
        return Integer.parseInt(server.address().split(":")[1]);
    }

    @BeforeEach
    void chooseName(TestInfo test) {
        name = test.getDisplayName();
    }
}
