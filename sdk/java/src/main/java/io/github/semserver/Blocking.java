package io.github.semserver;

import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

/** A task that blocks the calling thread. */
interface Blocking<T> {
    T run() throws InterruptedException;

    /** Restarts the task after each interrupt, and restores the interrupt flag at the end. */
    static <T> T uninterruptibly(Blocking<T> task) {
        boolean interrupted = Thread.interrupted();
        try {
            while (true) {
                try {
                    return task.run();
                } catch (InterruptedException e) {
                    interrupted = true;
                }
            }
        } finally {
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Waits for a result, and translates its failure. */
    static <T> T await(Future<T> result) throws InterruptedException {
        try {
            return result.get();
        } catch (ExecutionException e) {
            throw SemserverException.of(e);
        }
    }
}
