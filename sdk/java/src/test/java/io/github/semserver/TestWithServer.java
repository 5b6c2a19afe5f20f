package io.github.semserver;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Gives each class of tests a server, and each test its own name for a semaphore. */
@Timeout(60)
abstract class TestWithServer {
    @RegisterExtension
    static final TestServer server = new TestServer();

    final Semserver client = server.client();
    String name;

    @BeforeEach
    void chooseName(TestInfo test) {
        name = test.getDisplayName();
    }
}
