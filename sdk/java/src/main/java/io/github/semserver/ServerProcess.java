package io.github.semserver;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The process of a {@link TestServer}, and the temporary directory with its data and its log. */
final class ServerProcess {
    static final long POLL_INTERVAL_MS = 20;

    private static final long START_TIMEOUT_MS = 60_000;
    private static final Pattern READY = Pattern.compile("msg=ready listen=(\\S+)");

    private final Path directory;
    private final Path log;
    private final Process process;

    /** Starts the program. The caller must call {@link #stop}. */
    ServerProcess(String program, List<String> flags) throws IOException {
        directory = Files.createTempDirectory("semserver-");
        log = directory.resolve("log");

        var builder = new ProcessBuilder(
                program, "--listen=127.0.0.1:0", "--http=", "--data-dir=" + directory.resolve("data"));
        builder.command().addAll(flags);
        builder.redirectErrorStream(true).redirectOutput(log.toFile());

        // The server reads its settings from these variables too, and they may be meant for another one.
        builder.environment().keySet().removeIf(name -> name.startsWith("SEMSERVER_"));

        try {
            process = builder.start();
        } catch (IOException e) {
            deleteDirectory();
            throw new SemserverException(
                    "cannot find the program \"" + program + "\"; put semserver on the PATH, or set SEMSERVER_BIN", e);
        }
    }

    /** Returns the address from the log. The system has chosen the port, so parallel tests cannot collide. */
    String awaitAddress() throws IOException, InterruptedException {
        long deadline = Millis.now() + START_TIMEOUT_MS;
        while (true) {
            boolean gaveUp = !process.isAlive() || Millis.now() > deadline; // first, so that the log is complete
            String text = new String(Files.readAllBytes(log), UTF_8).strip();
            if (gaveUp) {
                String lastLine = text.substring(text.lastIndexOf('\n') + 1);
                throw new SemserverException("the test server has not started: " + lastLine);
            }

            Matcher ready = READY.matcher(text);
            if (ready.find()) {
                return ready.group(1);
            }
            Thread.sleep(POLL_INTERVAL_MS);
        }
    }

    /** Kills the process, and deletes its files. Idempotent. */
    synchronized void stop() {
        process.destroyForcibly().onExit().join();
        if (Files.exists(directory)) {
            deleteDirectory();
        }
    }

    private void deleteDirectory() {
        try (Stream<Path> files = Files.walk(directory)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
