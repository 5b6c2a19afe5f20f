package io.github.semserver;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/** One call to acquire, on the caller's thread. Every attempt has the same holder, so nothing is granted twice. */
final class Acquisition {
    private static final long POLL_INTERVAL_MS = 1000;
    private static final Object ALL_QUEUES = new Object();
    private static final String PROCESS =
            hostName() + "-" + ProcessHandle.current().pid();

    private final String holder =
            PROCESS + "-" + Long.toHexString(UUID.randomUUID().getLeastSignificantBits());
    private final Failover failover;
    private final Timers timers;
    private final String name;
    private final Map<Option, Object> options;
    private final long timeout;
    private final long deadline;
    private int unresolved; // attempts that may have left a waiter or a grant on the server

    enum Option {
        CAPACITY,
        LEASE,
        PERMITS,
        GROUP,
        PRIORITY,
        MAXWAITERS,
        LABEL
    }

    Acquisition(Failover failover, Timers timers, String name, Map<Option, Object> options, long timeout) {
        this.failover = failover;
        this.timers = timers;
        this.name = name;
        this.options = options;
        this.timeout = timeout;
        this.deadline = Millis.now() + timeout;
    }

    /** Returns a permit, or else leaves the queue and releases any grant. */
    Permit run(Limiter queues, Limiter pool) throws InterruptedException {
        try {
            return timeout == 0 ? request(false).orElseThrow(this::timedOut) : enqueue(queues, pool);
        } catch (InterruptedException | RuntimeException e) {
            if (unresolved > 0) {
                failover.cleanUp(Millis.FOREVER, server -> {
                    server.call(Command.CANCEL, name, holder);
                    return server.call(Command.RELEASE, name, holder);
                });
            }
            throw e;
        }
    }

    /** Returns what the caller gets instead of a permit if it fails open. */
    Permit placeholder() {
        return new Permit(failover, timers, name, holder, Permit.NO_TOKEN, Permit.NO_SLOT);
    }

    private Permit enqueue(Limiter queues, Limiter pool) throws InterruptedException {
        var queue = List.of(name, options.getOrDefault(Option.GROUP, ""), options.getOrDefault(Option.PRIORITY, 0L));
        int maxWaiters = (Integer) options.getOrDefault(Option.MAXWAITERS, 0);
        try (var turn = queues.join(queue)) {
            if (maxWaiters == 0 || turn.position() <= maxWaiters) {
                turn.await(Millis.until(deadline)); // after a timeout, one attempt without a wait remains
                return awaitGrant(pool);
            }
        }
        // Try once, because a burst can fill the local queue of a semaphore that has free permits.
        String message = describe("too many waiters in this process");
        return request(false).orElseThrow(() -> new QueueFullException(message, null));
    }

    /** Waits on the server. Until it has a connection it polls, so that busy semaphores cannot block a free one. */
    private Permit awaitGrant(Limiter pool) throws InterruptedException {
        try (var connection = pool.join(ALL_QUEUES)) {
            Optional<Permit> permit = request(connection.await(0));
            while (permit.isEmpty() && Millis.now() < deadline) {
                permit = request(connection.await(Math.min(Millis.until(deadline), POLL_INTERVAL_MS)));
            }
            return permit.orElseThrow(this::timedOut);
        }
    }

    private Optional<Permit> request(boolean mayWait) throws InterruptedException {
        return failover.retry(deadline, server -> attempt(server, mayWait));
    }

    /** Sends one SEM.ACQUIRE. */
    private Optional<Permit> attempt(Server server, boolean mayWait) throws InterruptedException {
        failover.checkOpen();
        long sentAt = Millis.now();
        long wait = mayWait ? Math.min(Millis.until(deadline), server.maxWait()) : 0;
        List<Object> arguments = new ArrayList<>(List.of(name, "HOLDER", holder, "WAIT", wait));
        options.forEach((option, value) -> arguments.addAll(List.of(option, value)));
        List<Object> reply;
        unresolved++;
        try {
            reply = server.acquire(wait, arguments.toArray());
        } catch (NoPermitException | ServerException e) {
            unresolved--;
            server.learnMaxWait(e);
            if (wait > server.maxWait()) {
                return attempt(server, mayWait);
            }
            throw e;
        }
        if (reply.size() > 1) { // a null reply has at most one element
            return accept(server, sentAt, reply);
        }
        unresolved--;
        if (Millis.now() - sentAt < Millis.minusDrift(wait)) {
            throw new NoPermitException(describe("the wait was canceled"), null);
        }
        return Optional.empty();
    }

    /** Turns a grant into a permit, unless it has already expired. */
    private Optional<Permit> accept(Server server, long sentAt, List<Object> grant) throws InterruptedException {
        long token = (Long) grant.get(1);
        int slot = Math.toIntExact((Long) grant.get(2));
        long lease = (Long) grant.get(3);
        boolean replayed = (Long) grant.get(4) == 1;
        var permit = new Permit(failover, timers, name, holder, token, slot);
        long now = Millis.now();
        // After a retry, or a wait of a tenth of the lease, only a renewal tells how much is left.
        if (replayed || now - sentAt >= lease / 10) {
            permit.startLease(now, Blocking.await(server.renew(name, holder, token)));
        } else {
            permit.startLease(sentAt, lease);
        }
        return permit.isLost() ? Optional.empty() : Optional.of(permit);
    }

    private NoPermitException timedOut() {
        return new NoPermitException(describe("timed out after " + timeout + " ms"), null);
    }

    private String describe(String reason) {
        return "no permit of semaphore \"" + name + "\": " + reason;
    }

    private static String hostName() {
        try {
            return InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            return "unknown";
        }
    }
}
