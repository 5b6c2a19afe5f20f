package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class AsyncTest extends TestWithServer {
    /** It has no permits at first, so that every request waits. */
    private DistributedSemaphore semaphore;

    @BeforeEach
    void createSemaphore() throws InterruptedException {
        client.createSemaphore(name, 0);
        semaphore = client.semaphore(name);
    }

    @Test
    void requestsQueueInOrderOfCalls() throws Exception {
        List<String> labels =
                IntStream.range(0, 2500).mapToObj(Integer::toString).toList();
        List<CompletableFuture<Permit>> futures = labels.stream()
                .map(label -> semaphore.label(label).acquireAsync())
                .toList();
        awaitWaiters(labels.size());

        // The listing has three pages.
        assertEquals(
                labels, client.waiters(name).stream().map(WaiterInfo::label).toList());

        futures.forEach(future -> future.cancel(false));
        awaitWaiters(0);
    }

    @Test
    void completingTheFutureLeavesTheQueue() throws Exception {
        try (Permit spare = client.semaphore("spare").capacity(1).acquire()) {
            List<Consumer<CompletableFuture<Permit>>> endings = List.of(
                    future -> future.cancel(false),
                    future -> future.orTimeout(1, MILLISECONDS),
                    future -> future.completeOnTimeout(null, 1, MILLISECONDS),
                    future -> future.complete(spare));
            for (var ending : endings) {
                CompletableFuture<Permit> future = semaphore.acquireAsync();
                awaitWaiters(1);
                ending.accept(future);
                awaitWaiters(0);
            }
            spare.check();
        }
    }

    @Test
    void cancellationAtAnyMomentLeavesNoPermit() throws Exception {
        client.resize(name, 1);
        try (var warnings = new Warnings(name)) {
            for (int i = 0; i < 500; i++) {
                CompletableFuture<Permit> future = semaphore.acquireAsync();
                long cancelAt = System.nanoTime() + i * 4000L;
                while (System.nanoTime() < cancelAt) {
                    Thread.onSpinWait();
                }
                if (!future.cancel(false)) {
                    future.join().close();
                }
                semaphore.acquire().close(); // it would wait for an hour behind a leaked permit
            }
            assertEquals(List.of(), warnings.messages());
        }
    }

    @Test
    void cancellationAfterTheGrantHasNoEffect() throws Exception {
        client.resize(name, 1);
        CompletableFuture<Permit> future = semaphore.acquireAsync();
        try (Permit permit = future.get()) {
            assertFalse(future.cancel(false));
            assertEquals(permit.holder(), client.holders(name).get(0).holder());
        }
    }

    @Test
    void failureIsTheExceptionOfAcquire() throws Exception {
        var timeout = semaphore.acquireAsync(Duration.ofMillis(100)).handle((permit, failure) -> failure);
        assertInstanceOf(NoPermitException.class, timeout.get());

        Semserver other = Semserver.create(server.address());
        var pending = other.semaphore(name).acquireAsync();
        other.close();
        for (var future : List.of(pending, other.semaphore(name).acquireAsync())) {
            var e = assertThrows(CompletionException.class, future::join);
            assertInstanceOf(IllegalStateException.class, e.getCause());
        }
    }

    /** On the I/O thread, each of these actions would wait for itself. */
    @Test
    void actionsMayBlockOnTheClient() throws Exception {
        try (var proxy = new Proxy(serverPort())) {
            proxy.setRoundTrip(Duration.ofMillis(100)); // so that no stage is complete before its action is attached
            Semserver other = Semserver.create(proxy.address());
            DistributedSemaphore remote = other.semaphore(name);
            client.resize(name, 1);

            remote.acquireAsync().thenAccept(Permit::close).get();

            Permit permit = remote.acquire();
            var afterRelease = permit.releaseAsync().thenApply(unused -> call(remote::acquire));
            Permit lost = afterRelease.get();

            var afterFailure = remote.acquireAsync(Duration.ZERO).handle((none, e) -> call(() -> other.info(name)));
            assertEquals(1, afterFailure.get().inUse());

            var afterLoss = lost.onLost().thenRun(other::close);
            server.revoke(name, lost.holder());
            lost.release();
            afterLoss.get();
            assertTrue(lost.isLost());
        }
    }

    private void awaitWaiters(int count) throws Exception {
        await(() -> client.info(name).waiters() == count);
    }

    private static <T> T call(Callable<T> callable) {
        try {
            return callable.call();
        } catch (Exception e) {
            throw new CompletionException(e);
        }
    }
}
