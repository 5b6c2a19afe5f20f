package io.github.semserver;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Function;

/**
 * A permit whose lease is renewed in the background until it is closed. It is thread-safe.
 * Its methods read the clock, so they report a loss immediately after a pause of the JVM.
 */
public final class Permit implements AutoCloseable {
    static final long NO_TOKEN = 0;
    static final int NO_SLOT = -1;
    private static final long REACTION_TIME_MS = 50; // for the work to stop before the server expires the lease
    private static final long REJECTED_RENEWAL_DELAY_MS = 1000;
    private static final String NOT_HELD = "it expired or was revoked";

    private final Failover failover;
    private final String name;
    private final String holder;
    private final long token;
    private final int slot;
    private final CompletableFuture<PermitLostException> loss = new CompletableFuture<>();

    // Guarded by this.
    private long deadline = Millis.now() + Millis.FOREVER;
    private boolean released;
    private Future<?> timer = CompletableFuture.completedFuture(null);
    private Runnable removeCloseListener = () -> {};

    Permit(Failover failover, String name, String holder, long token, int slot) {
        this.failover = failover;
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
        return Duration.ofMillis(isHeld() ? Millis.until(deadline) : 0);
    }

    /** Returns whether the permit was lost. A loss is final. */
    public synchronized boolean isLost() {
        if (!released && Millis.now() >= deadline) {
            lose("its lease expired", failover.lastError());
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

    /**
     * Returns a new future that completes if the permit is lost. It gets its own thread, so its actions may block.
     * To poll, use {@link #isLost}.
     */
    public CompletableFuture<PermitLostException> onLost() {
        return loss.thenApplyAsync(Function.identity(), Background.CALLBACKS);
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
            stop();
        }
        if (isGranted()) {
            var sending = failover.track(send(failover.retryWindow(remaining), Command.RELEASE));
            Failover.Reply reply = sending.exceptionally(failure -> null).join(); // after a failure, the lease expires
            // After a retry, 0 can mean that the first attempt succeeded.
            if (reply != null && reply.value() == 0 && !reply.retried()) {
                lose(NOT_HELD, null);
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

    /** Starts the renewals of a grant. */
    synchronized void start(long sentAt, long lease) {
        startLease(sentAt, lease);
        removeCloseListener = failover.onClose(() -> lose(Failover.CLOSED_MESSAGE, null));
    }

    /** Counts a lease from before its request was sent, so that it never outlasts the lease on the server. */
    private void startLease(long sentAt, long granted) {
        long lease = granted < 0 ? Millis.FOREVER : granted;
        deadline = sentAt + Millis.minusDrift(lease) - REACTION_TIME_MS;
        renewAt(sentAt + lease / 3);
    }

    private synchronized void lose(String reason, Throwable cause) {
        stop();
        String detail = cause == null ? "" : "; last error: " + cause.getMessage();
        loss.complete(new PermitLostException(this + " was lost: " + reason + detail, cause));
    }

    /** The timer fires no later than the deadline, so a loss is reported on time. */
    private void renewAt(long time) {
        timer = Background.schedule(Millis.until(Math.min(time, deadline)), this::renew);
    }

    /** Sends without the lock, because a server can hold its own lock while it completes a reply. */
    private void renew() {
        if (isHeld()) {
            send(remaining().toMillis(), Command.RENEW).whenComplete(this::finishRenewal);
        }
    }

    private synchronized void finishRenewal(Failover.Reply reply, Throwable failure) {
        if (!isHeld()) {
            return;
        }
        if (failure != null) {
            renewAt(Millis.now() + REJECTED_RENEWAL_DELAY_MS);
        } else if (reply.value() == 0) {
            lose(NOT_HELD, null);
        } else {
            startLease(reply.sentAt(), reply.value());
        }
    }

    private CompletableFuture<Failover.Reply> send(long window, Command command) {
        return failover.send(window, command, name, holder, "TOKEN", token);
    }

    private void stop() {
        timer.cancel(false);
        removeCloseListener.run();
    }

    private synchronized boolean isHeld() {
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
