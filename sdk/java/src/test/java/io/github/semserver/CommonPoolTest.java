package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Blocking calls work in the common pool, where CompletableFuture runs its tasks by default. */
class CommonPoolTest extends TestWithServer {
    private static final int MAX_SPARE_THREADS = 256; // the JDK's default

    @BeforeAll
    static void requireThePool() {
        assertTrue(ForkJoinPool.getCommonPoolParallelism() > 1, "run with -XX:ActiveProcessorCount=4");
    }

    /** A thread that waits must not run another task, which would bury its grant under that task's wait. */
    @Test
    void jobStartsMoreTasksThanThereArePermits() throws Exception {
        client.createSemaphore(name, 5);
        CompletableFuture.runAsync(() -> startTasks(20, CommonPoolTest::pause).join())
                .get();
        assertEquals(0, client.info(name).inUse());
    }

    @Test
    void moreTasksWaitThanThePoolHasThreads() throws Exception {
        int maxThreads = ForkJoinPool.getCommonPoolParallelism() + MAX_SPARE_THREADS;
        client.createSemaphore(name, 0);
        CompletableFuture<Void> tasks = startTasks(maxThreads + 40, () -> {});
        await(() -> client.info(name).waiters() >= maxThreads);

        client.resize(name, 5);
        tasks.get();
        assertEquals(0, client.info(name).inUse());
    }

    /** The pool must grow for the waiters. A response of HttpClient.sendAsync, for example, needs a thread there. */
    @Test
    void waitersLeaveThreadsForTheWorkOfHolders() throws Exception {
        client.createSemaphore(name, 5);
        var later = CompletableFuture.delayedExecutor(50, MILLISECONDS);
        startTasks(20, () -> CompletableFuture.runAsync(() -> {}, later).join()).get();
        assertEquals(0, client.info(name).inUse());
    }

    /** Returns a future that completes when all tasks have done their work with a permit. */
    private CompletableFuture<Void> startTasks(int count, Runnable work) {
        var tasks = Stream.generate(() -> CompletableFuture.runAsync(() -> runWithPermit(work)))
                .limit(count)
                .toArray(CompletableFuture<?>[]::new);
        return CompletableFuture.allOf(tasks);
    }

    private void runWithPermit(Runnable work) {
        try (Permit permit = client.semaphore(name).acquire(Duration.ofSeconds(30))) {
            permit.check();
            work.run();
        } catch (InterruptedException e) {
            throw new CompletionException(e);
        }
    }

    private static void pause() {
        LockSupport.parkNanos(MILLISECONDS.toNanos(50));
    }
}
