package io.github.semserver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisConnectionException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.TimeoutOptions;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import java.io.IOException;
import java.net.ServerSocket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Tests what is particular to Java. The behavior that all libraries share is tested in tests/sdk. */
@Timeout(60)
class SemserverTest {
    private static final ProtocolKeyword SEM_INFO = () -> "SEM.INFO".getBytes(StandardCharsets.US_ASCII);

    private static Process server;
    private static int port;
    private static String address;
    private static Semserver client;
    private static RedisClient adminClient;
    private static Server admin;
    private DistributedSemaphore mutex;

    @BeforeAll
    static void startServer(@TempDir Path data) throws Exception {
        try (var socket = new ServerSocket(0)) {
            port = socket.getLocalPort();
            address = "127.0.0.1:" + port;
        }
        String binary = System.getenv().getOrDefault("SEMSERVER_BIN", "../../bin/semserver");
        server = new ProcessBuilder(binary, "--listen=" + address, "--http=", "--data-dir=" + data, "--log-level=error")
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
        client = Semserver.builder()
                .addresses(address)
                .retryTimeout(Duration.ofMinutes(1))
                .build();
        adminClient = RedisClient.create();
        admin = new Server(adminClient, Addresses.parseAll(address).get(0));
        client.semaphore("ready").capacity(1).acquire().close();
    }

    @AfterAll
    static void stopServer() throws Exception {
        server.destroyForcibly().waitFor();
        client.close();
        adminClient.close();
    }

    @BeforeEach
    void createMutex(TestInfo test) {
        mutex = client.semaphore(test.getDisplayName()).capacity(1);
    }

    @Test
    void tryAcquireIsEmptyUntilPermitIsClosed() throws Exception {
        Permit permit = mutex.tryAcquire().orElseThrow();
        assertEquals(Optional.empty(), mutex.tryAcquire());
        assertEquals(Optional.empty(), mutex.tryAcquire(Duration.ofMillis(20)));
        permit.close();
        permit.close();
        assertThrows(PermitLostException.class, permit::check);
        assertFalse(permit.isLost());
        assertEquals(Duration.ZERO, permit.remaining());
        assertTrue(mutex.tryAcquire().isPresent());
    }

    @Test
    void optionsReturnCopies() throws Exception {
        assertEquals(
                "TOOMANY",
                assertThrows(ServerException.class, mutex.permits(2)::acquire).code());
        assertTrue(mutex.tryAcquire().isPresent());
    }

    @Test
    void namesOutsideAsciiStayDistinct() throws Exception {
        client.semaphore("\u0141").capacity(1).acquire();
        assertTrue(client.semaphore("\u0241").capacity(1).tryAcquire().isPresent());
    }

    @Test
    void longestDurationDoesNotOverflow() throws Exception {
        client.pause(createOnServer(), Duration.ofMillis(200));
        assertTrue(mutex.tryAcquire(Duration.ofSeconds(Long.MAX_VALUE)).isPresent());
    }

    @Test
    void acquireThrowsOnInterruptedThread() throws Exception {
        Thread.currentThread().interrupt();
        assertThrows(InterruptedException.class, mutex::acquire);
        assertFalse(Thread.interrupted());
        assertTrue(mutex.tryAcquire().isPresent());
    }

    @Test
    void closeWorksOnInterruptedThread() throws Exception {
        try (var other = Semserver.create(address);
                Permit permit = other.semaphore(createOnServer()).acquire()) {
            assertTrue(permit.isGranted());
            Thread.currentThread().interrupt();
        }
        assertTrue(Thread.interrupted());
        assertTrue(mutex.tryAcquire().isPresent());
    }

    @Test
    void lossDoesNotHideExceptionOfBody() {
        var e = assertThrows(IOException.class, () -> {
            try (Permit permit = mutex.acquire()) {
                revoke(permit);
                throw new IOException();
            }
        });
        assertInstanceOf(PermitLostException.class, e.getSuppressed()[0]);
    }

    @Test
    void blockedCallbackDoesNotStopRenewals() throws Exception {
        var unblock = new CompletableFuture<Void>();
        // Only a renewal can find the second loss, while the first callback still blocks.
        for (int i = 0; i < 2; i++) {
            Permit permit = mutex.lease(Duration.ofSeconds(2)).acquire();
            var thread = new CompletableFuture<String>();
            permit.onLost().thenRun(() -> {
                thread.complete(Thread.currentThread().getName());
                unblock.join();
            });
            revoke(permit);
            assertTrue(thread.get().startsWith("semserver"), thread.get());
            assertTrue(permit.toString().contains(permit.holder()));
        }
        unblock.complete(null);
    }

    @Test
    void lossIsReportedWhileTimerThreadOfJdkIsBlocked() throws Exception {
        var unblock = new CompletableFuture<Void>();
        try (var proxy = new Proxy(port);
                var other = Semserver.create(proxy.address())) {
            Permit permit = other.semaphore(createOnServer())
                    .lease(Duration.ofSeconds(1))
                    .acquire();
            CompletableFuture.delayedExecutor(0, TimeUnit.SECONDS, Runnable::run)
                    .execute(unblock::join);
            proxy.setRoundTrip(Duration.ofMinutes(10));
            permit.onLost().get();
            permit.release();
        } finally {
            unblock.complete(null);
        }
    }

    @Test
    void shortRetryWindowAllowsOneAttempt() throws Exception {
        try (Permit permit = mutex.acquire()) {
            var failover = new Failover(List.of(admin), 0);
            for (int i = 0; i < 10; i++) {
                Background.awaitUninterruptibly(failover.send(3, Command.RENEW, permit.name(), permit.holder()), 1000);
            }
            admin.ping().get(); // its reply follows those of the renewals
            try (var redis = adminClient.connect(RedisURI.create("redis://" + address))) {
                var info = redis.sync()
                        .dispatch(
                                SEM_INFO,
                                new ArrayOutput<>(StringCodec.UTF8),
                                new CommandArgs<>(StringCodec.UTF8).addKey(permit.name()));
                assertTrue((Long) info.get(info.indexOf("renewals") + 1) <= 10, info.toString());
            }
        }
    }

    @Test
    void classpathErrorIsNotAnOutage() {
        var failure = new RedisConnectionException("unable to connect", new NoClassDefFoundError("io/netty/Missing"));
        assertEquals(SemserverException.class, SemserverException.of(failure).getClass());
    }

    @Test
    void badInputIsRejectedWithoutShowingPassword() {
        assertThrows(IllegalArgumentException.class, () -> mutex.acquire(Duration.ofNanos(-1)));
        assertThrows(IllegalArgumentException.class, () -> mutex.lease(Duration.ofMillis(199)));
        assertThrows(IllegalArgumentException.class, () -> Semserver.builder().maxConnections(0));
        for (String bad : List.of("", "host:port", "host:70000", "http://:secret@host", "redis://:secret @host")) {
            var e = assertThrows(IllegalArgumentException.class, () -> Semserver.create(bad));
            assertFalse(e.getMessage().contains("secret") || e.getCause() != null, bad);
        }
    }

    @Test
    void addressesHaveDefaultPortAndMayContainUnderscores() {
        for (String host : List.of("host", "app_sem_1", "[::1]")) {
            for (String prefix : List.of("", "redis://user:secret@", "rediss://")) {
                var uris = Addresses.parseAll(prefix + host + ", " + prefix + host + ":1234");
                assertEquals(
                        List.of(host + ":7360", host + ":1234"),
                        uris.stream()
                                .map(uri -> uri.getHost() + ":" + uri.getPort())
                                .toList());
            }
        }
    }

    @Test
    void redisClientIsNeitherChangedNorShutDown() throws Exception {
        String name = mutex.acquire().name();
        try (RedisClient redis = RedisClient.create("redis://" + address);
                var connection = redis.connect()) {
            var options = ClientOptions.builder()
                    .timeoutOptions(TimeoutOptions.enabled(Duration.ofMillis(1)))
                    .build();
            redis.setOptions(options);
            try (var other =
                    Semserver.builder().addresses(address).redisClient(redis).build()) {
                assertEquals(Optional.empty(), other.semaphore(name).tryAcquire(Duration.ofMillis(300)));
            }
            assertSame(options, redis.getOptions());
            assertEquals("PONG", connection.sync().ping());
        }
    }

    @Test
    void oneRejectingServerDoesNotCutRetriesShort() throws Exception {
        try (var rejecting = alwaysReply("-DENIED protected mode");
                var starting = alwaysReply("-CLUSTERDOWN no leader");
                var other = Semserver.builder()
                        .addresses("127.0.0.1:" + rejecting.getLocalPort(), "127.0.0.1:" + starting.getLocalPort())
                        .retryTimeout(Duration.ofSeconds(1))
                        .build()) {
            long start = Millis.now();
            assertThrows(ServerException.class, other.semaphore("api").failOpen(true)::acquire);
            assertTrue(Millis.now() - start >= 1000);
        }
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void failedHealthCheckDropsIdleConnections() throws Exception {
        try (var proxy = new Proxy(port);
                var other = Semserver.create(proxy.address())) {
            var semaphore = other.semaphore(createOnServer());
            semaphore.acquire().close();
            proxy.silence();
            proxy.awaitNewConnections(1);
            semaphore.acquire().close(); // on a silenced connection, this would hang
        }
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void slowRenewalCounts() throws Exception {
        Duration lease = Duration.ofSeconds(3);
        try (var proxy = new Proxy(port);
                var other = Semserver.create(proxy.address());
                Permit permit = other.semaphore(createOnServer()).lease(lease).acquire()) {
            proxy.setRoundTrip(lease.multipliedBy(7).dividedBy(20));
            Thread.sleep(lease.toMillis());
            assertFalse(permit.isLost());
        }
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void grantsThatExpireInTransitDoNotExtendWait() throws Exception {
        Duration lease = Duration.ofMillis(200);
        try (var proxy = new Proxy(port);
                var other = Semserver.create(proxy.address())) {
            proxy.setRoundTrip(lease);
            assertEquals(
                    Optional.empty(),
                    other.semaphore(createOnServer()).lease(lease).tryAcquire(lease));
        }
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void massCancellationLeavesNothing() throws Exception {
        int tasks = 200;
        try (var proxy = new Proxy(port);
                var other = Semserver.builder()
                        .addresses(proxy.address())
                        .maxConnections(4 * tasks)
                        .build()) {
            var semaphore = other.semaphore("many").capacity(tasks).lease(Duration.ofHours(1));
            semaphore.acquire().close(); // learns --max-wait, so that the tasks queue on their first attempt
            Permit all = client.semaphore("many").capacity(tasks).permits(tasks).acquire();
            var executor = Executors.newCachedThreadPool();
            for (int i = 0; i < tasks; i++) {
                executor.submit(() -> {
                    semaphore.acquire().close();
                    return null;
                });
            }
            proxy.awaitNewConnections(tasks);
            proxy.setRoundTrip(Duration.ofSeconds(1));
            executor.shutdownNow();
            all.close(); // the grants cross the cancellations
            assertTrue(executor.awaitTermination(1, TimeUnit.MINUTES));
            client.semaphore("many").permits(tasks).acquire().close();
        }
    }

    @Configuration
    static class Limits {
        @Bean
        Semserver semserver() {
            return Semserver.create(address);
        }

        @Bean
        DistributedSemaphore api(Semserver semserver) {
            return semserver.semaphore("api").capacity(5);
        }
    }

    @Test
    void springClosesBeanAndItsThreads() throws Exception {
        Set<Thread> before = Thread.getAllStackTraces().keySet();
        var context = new AnnotationConfigApplicationContext(Limits.class);
        var api = context.getBean(DistributedSemaphore.class);
        Permit permit = api.acquire();
        assertFalse(permit.isLost());
        context.close();
        assertTrue(permit.isLost());
        assertThrows(IllegalStateException.class, api.failOpen(true)::acquire);
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (!before.contains(thread) && thread.getName().startsWith("semserver")) {
                thread.join();
            }
        }
    }

    private String createOnServer() throws InterruptedException {
        try (Permit permit = mutex.acquire()) {
            return permit.name();
        }
    }

    private static ServerSocket alwaysReply(String line) throws IOException {
        var listener = new ServerSocket(0);
        Callable<Void> serve = () -> {
            while (true) {
                try (var socket = listener.accept()) {
                    socket.getOutputStream().write((line + "\r\n").getBytes(StandardCharsets.UTF_8));
                    socket.shutdownOutput();
                    socket.getInputStream().readAllBytes();
                }
            }
        };
        new Thread(new FutureTask<>(serve)).start();
        return listener;
    }

    private static void revoke(Permit permit) throws InterruptedException {
        Background.await(admin.call(Command.RELEASE, List.of(permit.name(), permit.holder())));
    }
}
