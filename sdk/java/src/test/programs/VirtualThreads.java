import io.github.semserver.DistributedSemaphore;
import io.github.semserver.Permit;
import io.github.semserver.Semserver;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** Runs 200 virtual threads on 100 permits, and fails if they stop. VirtualThreadsTest starts it. */
public final class VirtualThreads {
    private static final int ROUNDS = 30;
    private static final int CYCLES_PER_ROUND = 1000;

    public static void main(String[] args) throws InterruptedException {
        DistributedSemaphore semaphore = Semserver.create(args[0]).semaphore("virtual").capacity(100);
        var cycles = new Semaphore(0);
        for (int i = 0; i < 200; i++) {
            Thread.startVirtualThread(() -> work(semaphore, cycles));
        }

        for (int round = 0; round < ROUNDS; round++) {
            if (!cycles.tryAcquire(CYCLES_PER_ROUND, 20, TimeUnit.SECONDS)) {
                throw new AssertionError("the threads have stopped in round " + round);
            }
        }
    }

    private static void work(DistributedSemaphore semaphore, Semaphore cycles) {
        try {
            while (true) {
                try (Permit _ = semaphore.acquire()) {
                    Thread.sleep(1);
                }
                cycles.release();
            }
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
        }
    }
}
