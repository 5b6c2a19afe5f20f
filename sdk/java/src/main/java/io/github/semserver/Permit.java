package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;

/**
 * A permit whose lease is renewed in the background until it is closed. It is thread-safe.
 * Its methods read the clock, so they report a loss immediately after a pause of the JVM.
 */
public final class Permit implements AutoCloseable {
    private final Semserver client;
    private final String name;
    private final String holder;
    private final long token;
    private final int slot;
    private final CompletableFuture<PermitLostException> loss = new CompletableFuture<>();
    private Lease lease;
    private Future<?> timer = CompletableFuture.completedFuture(null);
    private Throwable renewalFailure;
    private boolean released;

    Permit(Semserver client, String name, String holder, long token, int slot, Lease lease) {
        this.client = client;
        this.name = name;
        this.holder = holder;
        this.token = token;
        this.slot = slot;
        this.lease = lease;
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

    /** Returns false for the placeholder of {@link DistributedSemaphore#failOpen}, which is never lost. */
    public boolean isGranted() {
        return token != 0;
    }

    /** Returns how long the permit is safe to use without another renewal; zero once it is lost or released. */
    public synchronized Duration remaining() {
        return Duration.ofMillis(isLost() || released ? 0 : lease.remaining());
    }

    /** Returns whether the permit was lost. A loss is final. */
    public synchronized boolean isLost() {
        if (!released && lease.remaining() == 0) {
            lose("its lease expired");
        }
        return loss.isDone();
    }

    /** Throws {@link PermitLostException} if the permit was lost. It does not contact the server. */
    public void check() {
        if (isLost()) {
            throw new PermitLostException(loss.join().getMessage(), loss.join().getCause());
        }
    }

    /** Returns a future that completes if the permit is lost. It gets its own thread, so its actions may block. */
    public CompletableFuture<PermitLostException> onLost() {
        return loss.thenApplyAsync(
                reason -> reason, task -> Semserver.DAEMONS.newThread(task).start());
    }

    /** Releases the permit, even on an interrupted thread. It is idempotent and never throws. */
    public void release() {
        synchronized (this) {
            if (released) {
                return;
            }
            isLost(); // records an expiry that the timer has not seen yet
            released = true;
            stopRenewing();
        }
        CompletableFuture<Void> done = client.track();
        long deadline = Lease.now() + Math.max(Math.min(lease.remaining(), client.servers.retryTimeout), 1000);
        if (isGranted()
                && !client.servers.deliver(
                        deadline, lease.attemptTimeout(), Command.RELEASE, name, holder, "TOKEN", token)) {
            lose("the server no longer holds it");
        }
        done.complete(null);
    }

    /** Releases the permit, and then throws {@link PermitLostException} if it was lost. */
    @Override
    public void close() {
        release();
        check();
    }

    @Override
    public String toString() {
        return "permit " + holder + " of semaphore \"" + name + "\"";
    }

    synchronized void keepAlive() {
        client.permits.add(this);
        client.checkOpen();
        schedule(lease.length() / 3 - lease.age(), () -> renew(client.servers.current));
    }

    synchronized void lose(String reason) {
        stopRenewing();
        loss.complete(new PermitLostException(this + " was lost: " + reason, renewalFailure));
    }

    private void stopRenewing() {
        timer.cancel(false);
        client.permits.remove(this);
    }

    /** Sets the only timer. It fires no later than the lease ends, so that a loss is reported on time. */
    private void schedule(long delay, Runnable task) {
        timer.cancel(false);
        timer = client.scheduler.schedule(task, Math.min(delay, lease.remaining()), MILLISECONDS);
    }

    private synchronized void renew(Server server) {
        if (!released && !isLost()) {
            CompletableFuture<Lease> attempt = server.renew(name, holder, token);
            schedule(lease.attemptTimeout(), () -> attempt.completeExceptionally(new TimeoutException()));
            attempt.whenCompleteAsync((renewed, failure) -> finishRenewal(server, renewed, failure), client.scheduler);
        }
    }

    private synchronized void finishRenewal(Server server, Lease renewed, Throwable failure) {
        renewalFailure = failure;
        if (released || isLost()) {
            return;
        }
        if (failure != null) {
            schedule(lease.retryDelay(), () -> renew(client.servers.after(server)));
        } else if (renewed.length() == 0) {
            lose("the server no longer holds it");
        } else {
            lease = renewed;
            schedule(lease.length() / 3 - lease.age(), () -> renew(client.servers.current));
        }
    }
}
