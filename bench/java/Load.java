import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Scanner;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.LongAccumulator;
import java.util.concurrent.atomic.LongAdder;

/**
 * Generates load through the library that its argument names. The process serves many runs, so its code stays compiled.
 *
 * <p>Each line of the input requests a run: ADDRESS THREADS PERMITS HOLD_MS LEAD_IN_MS MEASURE_MS. The answer is a line
 * with the grants per second, and the longest wait in milliseconds. Any failure ends the process.
 */
public final class Load {
    private final Library library;
    private final int permits;
    private final int holdMillis;

    private final AtomicInteger held = new AtomicInteger();
    private final LongAdder grants = new LongAdder();
    private final LongAccumulator longestWaitNanos = new LongAccumulator(Math::max, 0);
    private volatile boolean stopping;

    private Load(Library library, int permits, int holdMillis) {
        this.library = library;
        this.permits = permits;
        this.holdMillis = holdMillis;
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });

        Scanner input = new Scanner(System.in);
        while (input.hasNext()) {
            String address = input.next();
            int threads = input.nextInt();
            int permits = input.nextInt();
            int holdMillis = input.nextInt();
            int leadInMillis = input.nextInt();
            int measureMillis = input.nextInt();

            String result;
            try (Library library = Library.open(args[0], address, "bench-" + UUID.randomUUID(), permits)) {
                result = new Load(library, permits, holdMillis).run(threads, leadInMillis, measureMillis);
            }
            System.out.println(result);
        }
        System.exit(0);
    }

    private String run(int threadCount, int leadInMillis, int measureMillis) throws Exception {
        // A library may connect on first use. That is not part of any wait.
        library.acquire().close();

        CountDownLatch start = new CountDownLatch(1);
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < threadCount; i++) {
            Thread thread = new Thread(() -> work(start));
            thread.start();
            threads.add(thread);
        }
        start.countDown();
        Thread.sleep(leadInMillis);

        longestWaitNanos.reset();
        long grantsBefore = grants.sum();
        long began = System.nanoTime();
        do {
            Thread.sleep(measureMillis);
        } while (grants.sum() == grantsBefore); // a rate of zero has no ratios
        double perSecond = (grants.sum() - grantsBefore) * 1e9 / (System.nanoTime() - began);

        // The waits that are still going on count too. They are the longest if the queue is unfair.
        stopping = true;
        for (Thread thread : threads) {
            thread.join();
        }
        return String.format(Locale.ROOT, "%f %f", perSecond, longestWaitNanos.get() / 1e6);
    }

    private void work(CountDownLatch start) {
        try {
            start.await();
            while (!stopping) {
                acquireAndRelease();
            }
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }

    private void acquireAndRelease() throws Exception {
        long began = System.nanoTime();
        try (AutoCloseable permit = library.acquire()) {
            longestWaitNanos.accumulate(System.nanoTime() - began);
            if (held.incrementAndGet() > permits) {
                throw new IllegalStateException("more than " + permits + " permits are held");
            }
            if (holdMillis > 0) {
                Thread.sleep(holdMillis);
            }
            held.decrementAndGet();
        }
        grants.increment();
    }
}
