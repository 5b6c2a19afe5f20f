package io.github.semserver;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/** A semaphore's name and the options for acquiring it. It is immutable: each option returns a copy. */
public final class DistributedSemaphore {
    private static final long MIN_LEASE_MS = 200;

    private final Semserver client;
    private final String name;
    private final Map<String, Object> options;
    private final boolean failOpen;

    DistributedSemaphore(Semserver client, String name, Map<String, Object> options, boolean failOpen) {
        this.client = client;
        this.name = name;
        this.options = options;
        this.failOpen = failOpen;
    }

    /** Creates the semaphore with this capacity if it does not exist. */
    public DistributedSemaphore capacity(int capacity) {
        return with("CAPACITY", capacity);
    }

    /** Sets how long a permit outlives a crashed holder: at least 200 ms, and by default the server's setting. */
    public DistributedSemaphore lease(Duration lease) {
        return with("LEASE", Millis.requireAtLeast(MIN_LEASE_MS, lease, "lease"));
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
        return with("PRIORITY", Millis.requireAtLeast(0, priority, "priority"));
    }

    /** Rejects a request if this many of its group already wait on the server, or in this process. */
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
        return acquire(Duration.ofMillis(Millis.FOREVER));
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
        return client.acquire(name, options, Millis.requireAtLeast(0, wait, "wait"), failOpen);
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
        copy.put(option, Objects.requireNonNull(value, option));
        return new DistributedSemaphore(client, name, copy, failOpen);
    }
}
