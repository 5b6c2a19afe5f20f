package io.github.semserver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;

/** Needs exactly Java 21: Java 17 has no virtual threads, and since Java 24 a monitor no longer pins them. */
@EnabledIfSystemProperty(named = "java21", matches = ".+", disabledReason = "set -Djava21=PATH, as make test-java does")
class VirtualThreadsTest extends TestWithServer {
    @Test
    @Timeout(180)
    void virtualThreadsAreNeverPinned(@TempDir Path directory) throws Exception {
        Path log = directory.resolve("log");
        Process java = new ProcessBuilder(
                        System.getProperty("java21"),
                        "-XX:TieredStopAtLevel=1",
                        "-Djdk.virtualThreadScheduler.parallelism=2",
                        "-Djdk.tracePinnedThreads=short",
                        "--class-path=target/classes",
                        "src/test/java21/VirtualThreads.java",
                        server.address())
                .redirectErrorStream(true)
                .redirectOutput(log.toFile())
                .start();

        try {
            int status = java.waitFor();
            String output = Files.readString(log);
            assertEquals(0, status, output);

            // The JVM prints the stack of a pinned thread, as it does that of an uncaught exception.
            assertFalse(output.contains("io.github.semserver"), output);
        } finally {
            java.destroyForcibly();
        }
    }
}
