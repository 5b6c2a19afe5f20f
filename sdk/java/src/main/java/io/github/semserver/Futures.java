package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;

final class Futures {
    private Futures() {}

    static CompletableFuture<Void> delay(long delay) {
        return new CompletableFuture<Void>().completeOnTimeout(null, delay, MILLISECONDS);
    }

    /** Waits for a result, and translates its failure. */
    static <T> T await(CompletableFuture<T> future) throws InterruptedException {
        try {
            return future.get();
        } catch (ExecutionException e) {
            throw SemserverException.of(e);
        }
    }

    /** Waits despite interrupts until the future completes, with or without a failure, or the timeout ends. */
    static void settle(CompletableFuture<?> future, long timeout) {
        var settled = future.handle((result, failure) -> true);
        settled.completeOnTimeout(false, timeout, MILLISECONDS).join();
    }
}
