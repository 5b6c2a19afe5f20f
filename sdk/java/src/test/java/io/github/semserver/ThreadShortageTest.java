package io.github.semserver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** The library starts a limited number of threads, and survives a JVM that cannot start another one. */
class ThreadShortageTest extends TestWithServer {
    private final AtomicBoolean exhausted = new AtomicBoolean();

    @Test
    void blockedActionsGetLimitedThreadsAndDoNotDelayLosses() throws Exception {
        int tasks = 2 * WorkerPool.MAX_THREADS;
        var running = new AtomicInteger();
        var unblock = new CompletableFuture<Void>();
        client.createSemaphore(name, 1);
        Permit held = client.semaphore(name).acquire();
        List<CompletableFuture<Void>> actions = Stream.generate(client.semaphore(name)::acquireAsync)
                .limit(tasks)
                .map(future -> future.thenAccept(permit -> {
                    running.incrementAndGet();
                    unblock.join();
                    permit.close();
                }))
                .toList();

        try {
            client.resize(name, tasks + 1);
            await(() -> client.info(name).inUse() == tasks + 1);
            await(() -> running.get() >= WorkerPool.MAX_THREADS);

            CompletableFuture<PermitLostException> loss = held.onLost();
            server.revoke(name, held.holder());
            held.release();
            loss.get();
            assertEquals(WorkerPool.MAX_THREADS, running.get());
        } finally {
            unblock.complete(null);
        }
        actions.forEach(CompletableFuture::join);
    }

    @Test
    void taskWaitsForAThreadThatIsRunning() throws Exception {
        var pool = new WorkerPool(this::newThread);
        Executor executor = pool.executor();
        exhausted.set(true);

        var unblock = new CompletableFuture<Void>();
        executor.execute(unblock::join);
        CompletableFuture<Void> second = CompletableFuture.runAsync(() -> {}, executor);
        unblock.complete(null);
        second.get();
        pool.close();
    }

    @Test
    void searchForAServerGoesOn() throws Exception {
        var loop = new EventLoop();
        var events = new Events();
        var dialer = new Dialer(Address.parseList(server.address()).get(0), null, () -> null);
        var failover = new Failover(loop, task -> newThread(task).start(), List.of(dialer), 0, events);
        loop.start(failover::flush);

        exhausted.set(true);
        loop.execute(failover::onRequest);
        Failure outage = events.outage.get();
        assertTrue(outage.isTemporary());
        assertFalse(outage.mayFailOpen());

        exhausted.set(false);
        events.connected.get();
        loop.execute(failover::close);
        loop.execute(loop::stop);
    }

    private Thread newThread(Runnable task) {
        return new Thread(task) {
            @Override
            public void start() {
                if (exhausted.get()) {
                    throw new OutOfMemoryError("unable to create native thread");
                }
                super.start();
            }
        };
    }

    private static final class Events implements Failover.Listener {
        final CompletableFuture<Void> connected = new CompletableFuture<>();
        final CompletableFuture<Failure> outage = new CompletableFuture<>();

        @Override
        public void connected() {
            connected.complete(null);
        }

        @Override
        public void unavailable(Failure reason) {
            outage.complete(reason);
        }

        @Override
        public void sendTo(Connection connection) {}

        @Override
        public void disconnected(Failure reason) {}

        @Override
        public void dialFailed(Failure reason) {}
    }
}
