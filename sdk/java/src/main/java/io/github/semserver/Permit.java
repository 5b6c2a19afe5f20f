package io.github.semserver;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;

/**
 * A permit whose lease is renewed in the background until it is closed. It is thread-safe.
 * Its methods read the clock, so they report a loss immediately after a pause of the JVM.
 */
public final class Permit implements AutoCloseable {
    static final long NO_TOKEN = 0;
    static final int NO_SLOT = -1;
    private static final long REACTION_TIME_MS = 50; // for the work to stop before the server expires the lease
    private static final long MIN_RETRY_DELAY_MS = 20;
    private static final long MAX_RETRY_DELAY_MS = 1000;
    private static final String NOT_HELD = "the server no longer holds it";

    private final Failover failover;
    private final Timers timers;
    private final String name;
    private final String holder;
    private final long token;
    private final int slot;
    private final CompletableFuture<PermitLostException> loss = new CompletableFuture<>();

    // Guarded by this.
    private long leaseStart = Millis.now();
    private long lease = Millis.FOREVER;
    private SemserverException renewalFailure;
    private boolean released;

    Permit(Failover failover, Timers timers, String name, String holder, long token, int slot) {
        this.failover = failover;
        this.timers = timers;
        this.name = name;
        this.holder = holder;
        this.token = token;
        this.slot = slot;
    }

    /** Returns the name of the semaphore. */
    public String name() {
        return name;
    }

    /** Returns the generated holder ID. */
    public String holder() {
        return holder;
    }

    /** Calls {@link #check} and returns the fencing token, or 0 if no permit {@linkplain #isGranted was granted}. */
    public long token() {
        check();
        return token;
    }

    /** Returns the permit's number, counted from 0, or -1 if it has none. */
    public int slot() {
        return slot;
    }

    /** Returns false for the placeholder of {@link DistributedSemaphore#failOpen}, whose lease lasts for decades. */
    public boolean isGranted() {
        return token != NO_TOKEN;
    }

    /** Returns how long the permit is safe to use without another renewal; zero once it is lost or released. */
    public synchronized Duration remaining() {
        return isHeld() ? Duration.ofMillis(timeLeft()) : Duration.ZERO;
    }

    /** Returns whether the permit was lost. A loss is final. */
    public synchronized boolean isLost() {
        if (!released && timeLeft() == 0) {
            lose("its lease expired" + (renewalFailure == null ? "" : ": " + renewalFailure.getMessage()));
        }
        return loss.isDone();
    }

    /** Throws {@link PermitLostException} if the permit was lost or released. It does not contact the server. */
    public synchronized void check() {
        throwIfLost();
        if (released) {
            throw new PermitLostException(this + " was released", null);
        }
    }

    /** Returns a future that completes if the permit is lost. It gets its own thread, so its actions may block. */
    public CompletableFuture<PermitLostException> onLost() {
        Executor newThread = task -> Semserver.THREADS.newThread(task).start();
        return loss.thenApplyAsync(Function.identity(), newThread);
    }

    /** Releases the permit, even on an interrupted thread. It is idempotent and never throws. */
    public void release() {
        long remaining;
        synchronized (this) {
            if (released) {
                return;
            }
            remaining = remaining().toMillis();
            released = true;
            timers.cancel(this);
        }
        if (isGranted()) {
            // Only the first attempt can prove a loss. A retry also gets 0 if the first attempt released the permit.
            var attempts = new AtomicInteger();
            Optional<Long> count = failover.cleanUp(remaining, server -> {
                attempts.incrementAndGet();
                return server.call(Command.RELEASE, name, holder, "TOKEN", token);
            });
            if (count.isPresent() && count.get() == 0 && attempts.get() == 1) {
                lose(NOT_HELD);
            }
        }
    }

    /** Releases the permit, and then throws {@link PermitLostException} if it was lost. */
    @Override
    public void close() {
        release();
        throwIfLost();
    }

    @Override
    public String toString() {
        return "permit " + holder() + " of semaphore \"" + name() + "\"";
    }

    /** Counts a lease from before its request was sent, so that it never outlasts the lease on the server. */
    synchronized void startLease(long sentAt, long granted) {
        leaseStart = sentAt;
        lease = granted < 0 ? Millis.FOREVER : granted;
        renewalFailure = null;
        setTimer(Millis.until(sentAt + lease / 3), () -> renew(failover.current()));
    }

    synchronized void lose(String reason) {
        timers.cancel(this);
        loss.complete(new PermitLostException(this + " was lost: " + reason, renewalFailure));
    }

    /** Sends a renewal, and asks the next server too if it takes a sixth of the lease. A late reply still counts. */
    private void renew(Server server) {
        synchronized (this) {
            if (!isHeld()) {
                return;
            }
            retryAfter(lease / 6, server);
        }
        // Send without the lock, because the server holds its own when it fails other renewals.
        long sentAt = Millis.now();
        server.renew(name, holder, token)
                .whenComplete((granted, failure) -> finishRenewal(server, sentAt, granted, failure));
    }

    private synchronized void finishRenewal(Server server, long sentAt, Long granted, Throwable failure) {
        if (!isHeld() || sentAt < leaseStart) {
            return;
        }
        if (failure != null) {
            renewalFailure = SemserverException.of(failure);
            retryAfter(Math.min(lease / 50, MAX_RETRY_DELAY_MS), server);
        } else if (granted == 0) {
            lose(NOT_HELD);
        } else {
            startLease(sentAt, granted);
        }
    }

    private void retryAfter(long delay, Server tried) {
        setTimer(Math.max(delay, MIN_RETRY_DELAY_MS), () -> renew(failover.after(tried)));
    }

    /** Replaces the only timer. It fires no later than the lease expires, so that a loss is reported on time. */
    private void setTimer(long delay, Runnable task) {
        timers.set(this, Math.min(delay, timeLeft()), task);
    }

    private long timeLeft() {
        return Millis.until(leaseStart + Millis.minusDrift(lease) - REACTION_TIME_MS);
    }

    private boolean isHeld() {
        return !released && !isLost();
    }

    /** Throws a new exception each time, because try-with-resources cannot suppress an exception with itself. */
    private void throwIfLost() {
        if (isLost()) {
            PermitLostException reason = loss.join();
            throw new PermitLostException(reason.getMessage(), reason.getCause());
        }
    }
}
