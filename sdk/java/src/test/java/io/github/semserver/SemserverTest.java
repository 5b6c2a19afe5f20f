package io.github.semserver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.ServerSocket;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Tests what is particular to Java. The behavior that all libraries share is tested in tests/clients/sdk. */
class SemserverTest extends TestWithServer {
    private DistributedSemaphore mutex;

    @BeforeEach
    void createMutex() throws InterruptedException {
        client.createSemaphore(name, 1);
        mutex = client.semaphore(name);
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
        mutex.tryAcquire().orElseThrow().close();
    }

    @Test
    void optionsReturnCopies() throws Exception {
        assertEquals(
                "TOOMANY",
                assertThrows(ServerException.class, mutex.permits(2)::acquire).code());
        mutex.tryAcquire().orElseThrow().close();
    }

    @Test
    void namesOutsideAsciiStayDistinct() throws Exception {
        try (Permit first = client.semaphore("\u0141").capacity(1).acquire()) {
            client.semaphore("\u0241").capacity(1).tryAcquire().orElseThrow().close();
            assertEquals(first.name(), client.info(first.name()).name());
        }
    }

    @Test
    void longestDurationDoesNotOverflow() throws Exception {
        client.pause(name, Duration.ofMillis(200));
        mutex.acquire(Duration.ofSeconds(Long.MAX_VALUE)).close();
    }

    @Test
    void acquireThrowsOnInterruptedThread() throws Exception {
        Thread.currentThread().interrupt();
        assertThrows(InterruptedException.class, mutex::acquire);
        assertFalse(Thread.interrupted());
        mutex.tryAcquire().orElseThrow().close();
    }

    @Test
    void closeWorksOnInterruptedThread() throws Exception {
        try (var other = Semserver.create(server.address());
                Permit permit = other.semaphore(name).acquire()) {
            assertTrue(permit.isGranted());
            Thread.currentThread().interrupt();
        }
        assertTrue(Thread.interrupted());
        mutex.tryAcquire().orElseThrow().close();
    }

    @Test
    void lossDoesNotHideExceptionOfBody() {
        var e = assertThrows(IOException.class, () -> {
            try (Permit permit = mutex.acquire()) {
                server.revoke(name, permit.holder());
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
            server.revoke(name, permit.holder());
            assertTrue(thread.get().startsWith("semserver"), thread.get());
            assertTrue(permit.toString().contains(permit.holder()));
            permit.release();
        }
        unblock.complete(null);
    }

    @Test
    void lossIsReportedWhileTimerThreadOfJdkIsBlocked() throws Exception {
        var unblock = new CompletableFuture<Void>();
        try (var proxy = new Proxy(serverPort());
                var other = Semserver.create(proxy.address())) {
            Permit permit = other.semaphore(name).lease(Duration.ofSeconds(1)).acquire();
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
    void badInputIsRejected() {
        assertThrows(IllegalArgumentException.class, () -> mutex.acquire(Duration.ofNanos(-1)));
        assertThrows(IllegalArgumentException.class, () -> mutex.lease(Duration.ofMillis(199)));
        assertThrows(IllegalArgumentException.class, mutex.failOpenLimit(1)::acquireAsync);
        assertThrows(NullPointerException.class, () -> client.setGroup(name, null));

        String tooLong = "x".repeat(1 << 20);
        assertThrows(IllegalArgumentException.class, () -> client.semaphore(tooLong));
        assertThrows(IllegalArgumentException.class, () -> mutex.group(tooLong));
        assertThrows(IllegalArgumentException.class, () -> client.info(tooLong));

        Settings tooShort = Settings.builder().maxHold(Duration.ofNanos(1)).build();
        assertThrows(IllegalArgumentException.class, () -> client.resize(name, 1, tooShort));
    }

    @Test
    void exceptionShowsStackOfCaller() {
        var e = assertThrows(ServerException.class, client.semaphore("missing")::acquire);
        assertTrue(Arrays.stream(e.getStackTrace())
                .anyMatch(frame -> frame.getMethodName().equals("exceptionShowsStackOfCaller")));
    }

    @Test
    void applicationsCanConstructExceptions() throws Exception {
        for (var type : List.of(
                SemserverException.class,
                NoPermitException.class,
                QueueFullException.class,
                UnavailableException.class,
                PermitLostException.class,
                OutOfMemoryException.class,
                ServerException.class)) {
            var cause = new IOException();
            assertEquals(
                    "text",
                    type.getConstructor(String.class).newInstance("text").getMessage());
            assertEquals(
                    cause,
                    type.getConstructor(String.class, Throwable.class)
                            .newInstance("text", cause)
                            .getCause());
        }

        Duration second = Duration.ofSeconds(1);
        assertEquals(Optional.of(second), new NoPermitException("busy", "rate", second).retryAfter());
        assertEquals("CONFLICT", new ServerException("CONFLICT other settings").code());
    }

    @Test
    void infoReturnsSettingsThatWereSet() throws Exception {
        Settings settings = Settings.builder()
                .maxHold(Duration.ofMinutes(5))
                .groupLimit(2)
                .rate(new Rate(10, Duration.ofSeconds(1), 2))
                .budget(new Rate(1000, Duration.ofMinutes(1), 500))
                .build();
        client.createSemaphore("configured", 3, settings, CreateOption.minToken(5000));
        try (Permit permit = client.semaphore("configured").acquire()) {
            assertTrue(permit.token() > 5000);
            assertThrows(IllegalArgumentException.class, () -> permit.settle(-1));
            SemaphoreInfo info = client.info("configured");
            assertEquals(settings, info.settings());
            assertEquals("configured", info.name());
            assertEquals(permit.token(), info.lastToken());
            assertEquals(1, info.counters().grantsImmediate());
            assertEquals(1, info.counters().costTotal());
        }

        client.resize(
                "configured",
                3,
                Settings.builder().rate(Rate.UNLIMITED).groupLimit(0).build());
        Settings changed = client.info("configured").settings();
        assertEquals(Optional.empty(), changed.rate());
        assertEquals(OptionalLong.empty(), changed.groupLimit());
        assertEquals(settings.maxHold(), changed.maxHold());
    }

    @Test
    void forgottenPermitLogsWarningAndStaysHeld() throws Exception {
        try (var warnings = new Warnings(name)) {
            mutex.acquire().close();
            String holder = mutex.lease(Duration.ofSeconds(3)).acquire().holder();
            await(() -> {
                System.gc();
                return !warnings.messages().isEmpty();
            });

            long renewals = client.info(name).counters().renewals();
            await(() -> client.info(name).counters().renewals() > renewals);
            assertEquals(1, warnings.messages().size());
            assertTrue(warnings.messages().get(0).contains(holder));
        }
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void permitThatRunsOutInOutageIsFailingOpen() throws Exception {
        try (var proxy = new Proxy(serverPort());
                var other = Semserver.create(proxy.address());
                Permit permit = other.semaphore(name)
                        .lease(Duration.ofSeconds(2))
                        .failOpen(true)
                        .acquire()) {
            assertFalse(permit.isFailingOpen());
            proxy.setRoundTrip(Duration.ofMinutes(10));
            permit.onLost().get();
            assertTrue(permit.isFailingOpen());
            assertThrows(PermitLostException.class, permit::token);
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
    void slowRenewalCounts() throws Exception {
        Duration lease = Duration.ofSeconds(3);
        try (var proxy = new Proxy(serverPort());
                var other = Semserver.create(proxy.address());
                Permit permit = other.semaphore(name).lease(lease).acquire()) {
            proxy.setRoundTrip(lease.multipliedBy(7).dividedBy(20));
            Thread.sleep(lease.toMillis());
            assertFalse(permit.isLost());
        }
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void grantsThatExpireInTransitDoNotExtendWait() throws Exception {
        Duration lease = Duration.ofMillis(200);
        try (var proxy = new Proxy(serverPort());
                var other = Semserver.create(proxy.address())) {
            proxy.setRoundTrip(lease);
            assertEquals(Optional.empty(), other.semaphore(name).lease(lease).tryAcquire(lease));
        }
    }

    @Test
    @Execution(ExecutionMode.CONCURRENT)
    void grantsThatCrossCancellationsAreReleased() throws Exception {
        int tasks = 200;
        client.resize(name, 0);
        try (var proxy = new Proxy(serverPort());
                var other = Semserver.create(proxy.address())) {
            var futures = new ArrayList<CompletableFuture<Permit>>();
            for (int i = 0; i < tasks; i++) {
                futures.add(other.semaphore(name).acquireAsync());
            }
            await(() -> client.info(name).waiters() == tasks);

            proxy.setRoundTrip(Duration.ofSeconds(1));
            client.resize(name, tasks);
            for (var future : futures) {
                if (!future.cancel(false)) {
                    future.join().releaseAsync();
                }
            }
            await(() -> client.info(name).inUse() == 0);
        }
    }

    @Configuration
    static class Limits {
        @Bean
        Semserver semserver() {
            return Semserver.create(server.address());
        }

        @Bean
        DistributedSemaphore api(Semserver semserver) {
            return semserver.semaphore("api").capacity(5);
        }
    }

    @Test
    void springClosesBeanAndItsThread() throws Exception {
        Set<Thread> before = Thread.getAllStackTraces().keySet();
        var context = new AnnotationConfigApplicationContext(Limits.class);
        var api = context.getBean(DistributedSemaphore.class);
        Permit permit = api.acquire();
        assertFalse(permit.isLost());
        context.close();
        assertThrows(PermitLostException.class, permit::close);
        assertThrows(IllegalStateException.class, api.failOpen(true)::acquire);
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (!before.contains(thread) && thread.getName().equals("semserver-io")) {
                thread.join();
            }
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
}
