package io.github.semserver;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** A real server and a client for the tests of one class. Its leases last an hour, so that no leak expires unseen. */
final class TestServer implements BeforeAllCallback, AfterAllCallback {
    private Path data;
    private int port;
    private Process process;
    private Semserver client;

    /** Waits for a condition, until the test's timeout. */
    static void await(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(20);
        }
    }

    @Override
    public void beforeAll(ExtensionContext context) throws Exception {
        data = Files.createTempDirectory("semserver");
        try (var socket = new ServerSocket(0)) {
            port = socket.getLocalPort();
        }

        process = new ProcessBuilder(
                        System.getenv().getOrDefault("SEMSERVER_BIN", "../../bin/semserver"),
                        "--listen=" + address(),
                        "--http=",
                        "--data-dir=" + data,
                        "--default-lease=1h",
                        "--log-level=error")
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();

        client = Semserver.builder()
                .addresses(address())
                .retryTimeout(Duration.ofMinutes(1))
                .build();
        client.createSemaphore("ready", 1);
    }

    @Override
    public void afterAll(ExtensionContext context) throws Exception {
        client.close();
        process.destroyForcibly().waitFor();
        try (Stream<Path> files = Files.walk(data)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        }
    }

    int port() {
        return port;
    }

    String address() {
        return "127.0.0.1:" + port;
    }

    Semserver client() {
        return client;
    }

    /** Releases a permit as an operator would, without the library's knowledge. */
    void revoke(Permit permit) throws IOException {
        ByteBuffer command =
                Resp.encode(List.of("SEM.RELEASE", permit.name(), permit.holder()), ByteBuffer.allocate(0));
        try (var socket = new Socket("127.0.0.1", port)) {
            socket.getOutputStream().write(command.array(), 0, command.position());
            assertEquals(":1", new String(socket.getInputStream().readNBytes(2), UTF_8));
        }
    }
}
