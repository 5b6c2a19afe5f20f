package io.github.semserver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Starts a JVM of its own, because the number of carrier threads is fixed at the start. */
class VirtualThreadsTest extends TestWithServer {
    @Test
    @Timeout(180)
    void manyVirtualThreadsProgressOnTwoCarriers(@TempDir Path directory) throws Exception {
        Path log = directory.resolve("log");
        Process java = new ProcessBuilder(
                        Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                        "-XX:TieredStopAtLevel=1",
                        "-Djdk.virtualThreadScheduler.parallelism=2",
                        "--class-path=target/classes",
                        "src/test/programs/VirtualThreads.java",
                        server.address())
                .redirectErrorStream(true)
                .redirectOutput(log.toFile())
                .start();

        try {
            int status = java.waitFor();
            String output = Files.readString(log);
            assertEquals(0, status, output);

            // An uncaught exception ends only its own thread, but the JVM prints its stack.
            assertFalse(output.contains("io.github.semserver"), output);
        } finally {
            java.destroyForcibly();
        }
    }
}
