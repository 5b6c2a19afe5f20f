package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.function.Function;

/**
 * A permit whose lease is renewed in the background until it is closed. It is thread-safe.
 * Its methods read the clock, so they report a loss immediately after a pause of the JVM.
 */
public final class Permit implements AutoCloseable {
    private static final Duration MIN_RELEASE_WAIT = Duration.ofSeconds(1);
    private static final Duration MIN_RETRY_DELAY = Duration.ofMillis(20);
    private static final Duration MAX_RETRY_DELAY = Duration.ofSeconds(1);
    private static final String NOT_HELD = "the server no longer holds it";

    private final Failover failover;
    private final Lifecycle lifecycle;
    private final Grant grant;
    private final Runnable closeListener = () -> lose(Lifecycle.CLOSED);
    private final CompletableFuture<PermitLostException> loss = new CompletableFuture<>();

    // Guarded by this.
    private Lease lease;
    private Future<?> timer;
    private SemserverException renewalFailure;
    private boolean released;

    Permit(Failover failover, Lifecycle lifecycle, Grant grant) {
        this.failover = failover;
        this.lifecycle = lifecycle;
        this.grant = grant;
        this.lease = grant.lease();
    }

    /** Returns the name of the semaphore. */
    public String name() {
        return grant.name();
    }

    /** Returns the generated holder ID. */
    public String holder() {
        return grant.holder();
    }

    /** Calls {@link #check} and returns the fencing token, or 0 if no permit {@linkplain #isGranted was granted}. */
    public long token() {
        check();
        return grant.token();
    }

    /** Returns the permit's number, counted from 0, or -1 if it has none. */
    public int slot() {
        return grant.slot();
    }

    /** Returns false for the placeholder of {@link DistributedSemaphore#failOpen}, whose lease lasts for decades. */
    public boolean isGranted() {
        return grant.token() != 0;
    }

    /** Returns how long the permit is safe to use without another renewal; zero once it is lost or released. */
    public synchronized Duration remaining() {
        return isHeld() ? lease.expiry().remaining() : Duration.ZERO;
    }

    /** Returns whether the permit was lost. A loss is final. */
    public synchronized boolean isLost() {
        loseIfExpired();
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
        Executor newThread = task -> Lifecycle.DAEMON_THREADS.newThread(task).start();
        return loss.thenApplyAsync(Function.identity(), newThread);
    }

    /** Releases the permit, even on an interrupted thread. It is idempotent and never throws. */
    public void release() {
        Duration timeout;
        synchronized (this) {
            if (released) {
                return;
            }
            loseIfExpired();
            timeout = Durations.max(Durations.min(remaining(), failover.retryTimeout()), MIN_RELEASE_WAIT);
            released = true;
            stopRenewing();
        }
        if (isGranted()) {
            sendRelease(timeout);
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

    synchronized void startRenewing(Lease initial) {
        lifecycle.addCloseListener(closeListener);
        extend(initial);
    }

    private void extend(Lease renewed) {
        lease = renewed;
        renewalFailure = null;
        setTimer(lease.nextRenewal().remaining(), () -> renew(failover.current()));
    }

    /** Sends a renewal, and asks the next server too if it takes a sixth of the lease. The first answer counts. */
    private synchronized void renew(Server server) {
        if (isHeld()) {
            Lease previous = lease;
            retryAfter(lease.length().dividedBy(6), server);
            server.renew(grant)
                    .whenCompleteAsync(
                            (renewed, failure) -> finishRenewal(server, previous, renewed, failure),
                            lifecycle::execute);
        }
    }

    private synchronized void finishRenewal(Server server, Lease previous, Lease renewed, Throwable failure) {
        if (!isHeld() || !lease.equals(previous)) {
            return;
        }
        if (failure != null) {
            renewalFailure = SemserverException.of(failure);
            retryAfter(Durations.min(lease.length().dividedBy(50), MAX_RETRY_DELAY), server);
        } else if (renewed.length().isZero()) {
            lose(NOT_HELD);
        } else {
            extend(renewed);
        }
    }

    private void retryAfter(Duration delay, Server tried) {
        setTimer(Durations.max(delay, MIN_RETRY_DELAY), () -> renew(failover.after(tried)));
    }

    /** Replaces the only timer. It fires no later than the lease expires, so that a loss is reported on time. */
    private void setTimer(Duration delay, Runnable task) {
        cancelTimer();
        timer = lifecycle.schedule(task, Durations.min(delay, lease.expiry().remaining()));
    }

    private void cancelTimer() {
        if (timer != null) {
            timer.cancel(false);
        }
    }

    private void stopRenewing() {
        cancelTimer();
        lifecycle.removeCloseListener(closeListener);
    }

    /** Waits for the release until the timeout, after which it continues in the background. */
    private void sendRelease(Duration timeout) {
        Object[] arguments = {name(), holder(), "TOKEN", grant.token()};
        // Only the first attempt can prove a loss. A retry also gets 0 if the first attempt released the permit.
        CompletableFuture<Boolean> revoked = failover.current()
                .call(Command.RELEASE, arguments)
                .thenApply(count -> count == 0)
                .exceptionallyCompose(
                        failure -> failover.deliver(Command.RELEASE, arguments).thenApply(ignored -> false));
        lifecycle.track(revoked);
        if (revoked.copy()
                .completeOnTimeout(false, timeout.toMillis(), MILLISECONDS)
                .join()) {
            lose(NOT_HELD);
        }
    }

    private boolean isHeld() {
        return !released && !isLost();
    }

    private void loseIfExpired() {
        if (!released && lease.expiry().hasPassed()) {
            lose("its lease expired" + (renewalFailure == null ? "" : ": " + renewalFailure.getMessage()));
        }
    }

    private synchronized void lose(String reason) {
        stopRenewing();
        loss.complete(new PermitLostException(this + " was lost: " + reason, renewalFailure));
    }

    /** Throws a new exception each time, because try-with-resources cannot suppress an exception with itself. */
    private void throwIfLost() {
        if (isLost()) {
            PermitLostException reason = loss.join();
            throw new PermitLostException(reason.getMessage(), reason.getCause());
        }
    }
}
