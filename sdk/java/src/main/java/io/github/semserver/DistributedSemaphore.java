package io.github.semserver;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** A semaphore's name and the options for acquiring it. It is immutable: each option returns a copy. */
public final class DistributedSemaphore {
    private static final long MIN_LEASE_MS = 200;

    private final Session session;
    private final Map<String, Object> options;
    private final Request request;

    DistributedSemaphore(Session session, String name, Map<String, Object> options, FailOpen.Policy failOpen) {
        Resp.checkLength(name);
        options.values().forEach(Resp::checkLength);

        this.session = session;
        this.options = options;
        var capacity = (Integer) options.get("CAPACITY");
        this.request = new Request(name, capacity, options.containsKey("GROUP"), arguments(options), failOpen);
    }

    /** Limits the permits in use, unless an operator has set the capacity. Creates the semaphore if necessary. */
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

    /** Estimates what the work takes from the budget; by default 1. {@link Permit#settle} states the real cost. */
    public DistributedSemaphore cost(long cost) {
        if (cost < 1) {
            throw new IllegalArgumentException("cost must be at least 1, not " + cost);
        }
        return with("COST", cost);
    }

    /** Names the tenant. Groups share the capacity fairly. */
    public DistributedSemaphore group(String group) {
        return with("GROUP", group);
    }

    /** Queues a request within its group as if it had arrived this much earlier. */
    public DistributedSemaphore priority(Duration priority) {
        return with("PRIORITY", Millis.requireAtLeast(0, priority, "priority"));
    }

    /** Rejects a request if this many of its group already wait. */
    public DistributedSemaphore maxWaiters(int maxWaiters) {
        return with("MAXWAITERS", maxWaiters);
    }

    /** Sets the text that appears in listings. */
    public DistributedSemaphore label(String label) {
        return with("LABEL", label);
    }

    /**
     * Sets whether work runs without a permit during an outage. A request then gets a
     * {@linkplain Permit#isGranted placeholder} instead of an exception, and a permit that runs out can be closed
     * without one.
     */
    public DistributedSemaphore failOpen(boolean failOpen) {
        FailOpen.Policy policy = request.failOpen();
        return with(new FailOpen.Policy(failOpen, policy.limit(), policy.delay()));
    }

    /**
     * Limits how many of this client's requests for this semaphore run without a permit at once. Further requests
     * keep retrying until one of those ends or a server is back. It needs {@link #failOpen}.
     */
    public DistributedSemaphore failOpenLimit(int limit) {
        if (limit < 1) {
            throw new IllegalArgumentException("failOpenLimit must be at least 1, not " + limit);
        }
        FailOpen.Policy policy = request.failOpen();
        return with(new FailOpen.Policy(policy.enabled(), limit, policy.delay()));
    }

    /**
     * Delays each start without a permit by a random time up to this, even beyond the wait. If a server is back
     * meanwhile, the request queues as usual. It needs {@link #failOpen}.
     */
    public DistributedSemaphore failOpenDelay(Duration maxDelay) {
        long delay = Millis.requireAtLeast(0, maxDelay, "failOpenDelay");
        FailOpen.Policy policy = request.failOpen();
        return with(new FailOpen.Policy(policy.enabled(), policy.limit(), delay));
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
        return session.acquire(request, Millis.requireAtLeast(0, wait, "wait"));
    }

    /**
     * Like {@link #acquire(Duration)}, for work that also needs the permit of an enclosing block. The loss of that permit
     * ends the wait with {@link PermitLostException}. If no work starts inside it, it costs nothing, unless it is settled.
     */
    public Permit acquireInside(Permit outer, Duration wait) throws InterruptedException {
        return session.acquireInside(outer.lease(), request, Millis.requireAtLeast(0, wait, "wait"));
    }

    /** Like {@link #acquireAsync(Duration)}, but waits without a limit. */
    public CompletableFuture<Permit> acquireAsync() {
        return acquireAsync(Duration.ofMillis(Millis.FOREVER));
    }

    /**
     * Like {@link #acquire(Duration)}, but does not block. Requests reach the server in the order of these calls.
     *
     * <p>If you cancel the returned future, or complete it as {@link CompletableFuture#orTimeout} does, the request
     * leaves the queue and a late grant is released. Canceling a stage that depends on it has no such effect.
     * The future completes on one of at most 256 worker threads, so its actions may block.
     */
    public CompletableFuture<Permit> acquireAsync(Duration wait) {
        return session.acquireAsync(request, Millis.requireAtLeast(0, wait, "wait"));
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
        return new DistributedSemaphore(session, request.name(), copy, request.failOpen());
    }

    private DistributedSemaphore with(FailOpen.Policy failOpen) {
        return new DistributedSemaphore(session, request.name(), options, failOpen);
    }

    private static List<Object> arguments(Map<String, Object> options) {
        var arguments = new ArrayList<>();
        options.forEach((option, value) -> Collections.addAll(arguments, option, value));
        return List.copyOf(arguments);
    }
}
