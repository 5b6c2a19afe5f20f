package io.github.semserver;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/** A semaphore's name and the options for acquiring it. It is immutable: each option returns a copy. */
public final class DistributedSemaphore {
    private static final System.Logger LOG = System.getLogger("io.github.semserver");

    private final Semserver client;
    private final String name;
    private final Map<String, Object> options;
    private final boolean failOpen;

    DistributedSemaphore(Semserver client, String name, Map<String, Object> options, boolean failOpen) {
        this.client = client;
        this.name = Objects.requireNonNull(name, "name");
        this.options = Map.copyOf(options);
        this.failOpen = failOpen;
    }

    /** Creates the semaphore with this capacity if it does not exist. */
    public DistributedSemaphore capacity(int capacity) {
        return with("CAPACITY", capacity);
    }

    /** Sets how long a permit outlives a crashed holder: at least 200 ms, and by default the server's setting. */
    public DistributedSemaphore lease(Duration lease) {
        return with("LEASE", Lease.millis("lease", lease, 200));
    }

    /** Acquires this many permits at once, all or none. */
    public DistributedSemaphore permits(int permits) {
        return with("PERMITS", permits);
    }

    /** Names the tenant. Groups share the capacity fairly. */
    public DistributedSemaphore group(String group) {
        return with("GROUP", group);
    }

    /** Queues a request within its group as if it had arrived this much earlier. */
    public DistributedSemaphore priority(Duration priority) {
        return with("PRIORITY", Lease.millis("priority", priority, 0));
    }

    /** Rejects a request with {@link QueueFullException} if its group already has this many waiters. */
    public DistributedSemaphore maxWaiters(int maxWaiters) {
        return with("MAXWAITERS", maxWaiters);
    }

    /** Sets the text that appears in listings. */
    public DistributedSemaphore label(String label) {
        return with("LABEL", label);
    }

    /** Sets whether an outage gives a {@linkplain Permit#isGranted placeholder} instead of an exception. */
    public DistributedSemaphore failOpen(boolean failOpen) {
        return new DistributedSemaphore(client, name, options, failOpen);
    }

    /** Like {@link #acquire(Duration)}, but waits without a limit. */
    public Permit acquire() throws InterruptedException {
        return acquire(Duration.ofMillis(Lease.FOREVER));
    }

    /**
     * Acquires a permit, which the caller must close. A failover can extend the wait by the retry timeout.
     *
     * @throws NoPermitException if the wait runs out or the queue is full
     * @throws UnavailableException if no server is available
     * @throws ServerException if the server rejects the request or the login
     * @throws InterruptedException if the thread is interrupted; the request then leaves the queue
     */
    public Permit acquire(Duration wait) throws InterruptedException {
        var acquisition = new Acquisition(client, name, options, Lease.millis("wait", wait, 0));
        try {
            return acquisition.run();
        } catch (UnavailableException e) {
            client.checkOpen();
            if (!failOpen) {
                throw e;
            }
            if (client.warned.compareAndSet(false, true)) {
                LOG.log(System.Logger.Level.WARNING, "running without permits: " + e.getMessage());
            }
            return new Permit(client, name, acquisition.holder, 0, -1, new Lease(Lease.now(), Lease.FOREVER));
        }
    }

    /** Acquires a permit if one is free now. */
    public Optional<Permit> tryAcquire() throws InterruptedException {
        return tryAcquire(Duration.ZERO);
    }

    /** Like {@link #acquire(Duration)}, but returns an empty result instead of throwing {@link NoPermitException}. */
    public Optional<Permit> tryAcquire(Duration wait) throws InterruptedException {
        try {
            return Optional.of(acquire(wait));
        } catch (NoPermitException e) {
            return Optional.empty();
        }
    }

    private DistributedSemaphore with(String option, Object value) {
        var copy = new HashMap<>(options);
        copy.put(option, value);
        return new DistributedSemaphore(client, name, copy, failOpen);
    }
}
