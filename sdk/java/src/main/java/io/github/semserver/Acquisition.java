package io.github.semserver;

import io.github.semserver.Server.Purpose;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;

/** One call to acquire, on the caller's thread. Every attempt has the same holder, so nothing is granted twice. */
final class Acquisition {
    private static final long POLL_INTERVAL_MS = 1000;
    private static final long[] CANCEL_DELAYS_MS = {20, 200, 1000, 2000};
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
    private boolean needsCleanup; // whether an attempt may have left a grant or a queue position on the server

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
        var done = failover.track(new CompletableFuture<Void>());
        try {
            failover.admit();
            Permit permit = (timeout == 0 ? request(null) : enqueue(queues, pool)).orElseThrow(this::timedOut);
            done.complete(null);
            return permit;
        } catch (InterruptedException | RuntimeException e) {
            withdraw().thenRun(() -> done.complete(null));
            if (e instanceof InterruptedException) { // the JVM may be about to exit
                Futures.settle(done, failover.retryWindow(Millis.FOREVER));
            }
            throw e;
        }
    }

    /** Returns what the caller gets instead of a permit if it fails open. */
    Permit placeholder() {
        return new Permit(failover, timers, name, holder, Permit.NO_TOKEN, Permit.NO_SLOT);
    }

    private Optional<Permit> enqueue(Limiter queues, Limiter pool) throws InterruptedException {
        var queue = List.of(name, options.getOrDefault(Option.GROUP, ""), options.getOrDefault(Option.PRIORITY, 0L));
        int maxWaiters = (Integer) options.getOrDefault(Option.MAXWAITERS, 0);
        try (var turn = queues.join(queue)) {
            if (maxWaiters == 0 || turn.position() <= maxWaiters) {
                turn.await(Millis.until(deadline)); // after a timeout, one attempt without a wait remains
                try (var connection = pool.join(ALL_QUEUES)) {
                    return request(connection);
                }
            }
        }
        // Try once, because a burst can fill the local queue of a semaphore that has free permits.
        String message = "too many requests wait for \"" + name + "\" in this process";
        return Optional.of(request(null).orElseThrow(() -> new QueueFullException(message, null)));
    }

    /** Polls until the pool admits the ticket, and then waits on the server. Without a ticket, it tries once. */
    private Optional<Permit> request(Limiter.Ticket ticket) throws InterruptedException {
        for (int failures = 0; ; ) {
            Server server = failover.healthyServer();
            long wait = ticket != null && ticket.await(0) ? Math.min(Millis.until(deadline), server.maxWait()) : 0;
            try {
                Optional<Permit> permit = attempt(server, wait);
                if (permit.isPresent() || ticket == null || Millis.now() >= deadline) {
                    return permit;
                }
                ticket.await(Math.min(Millis.until(deadline), POLL_INTERVAL_MS));
            } catch (ServerException e) {
                if (!server.learnMaxWait(e, wait)) {
                    throw e;
                }
            } catch (UnavailableException e) {
                needsCleanup = true;
                failover.checkSoon();
                // Always retry once: a JVM that was paused may only have a stale connection.
                if (++failures > 1 && Millis.now() > deadline + failover.retryTimeout()) {
                    throw e;
                }
                long backoff = Math.min(50L * failures, 500);
                Thread.sleep(ThreadLocalRandom.current().nextLong(backoff, 2 * backoff));
            }
        }
    }

    /** Sends one SEM.ACQUIRE. The result is empty if the wait ran out, or the grant expired before it arrived. */
    private Optional<Permit> attempt(Server server, long wait) throws InterruptedException {
        long sentAt = Millis.now();
        List<Object> grant = sendAcquire(server, wait);
        long now = Millis.now();
        if (grant.size() <= 1) { // a null reply
            if (now - sentAt < Millis.minusDrift(wait)) {
                throw new NoPermitException("the wait for \"" + name + "\" was canceled on the server", null);
            }
            return Optional.empty();
        }
        needsCleanup = true;
        long token = (Long) grant.get(1);
        long lease = (Long) grant.get(3);
        boolean replayed = (Long) grant.get(4) == 1;
        if (replayed || now - sentAt >= lease / 10) { // the lease started at an unknown time, so restart it
            var args = List.of(name, holder, "TOKEN", token);
            sentAt = now;
            lease = (Long) Futures.await(server.call(Purpose.CONTROL, 0, Command.RENEW, args))
                    .get(0);
        }
        var permit = new Permit(failover, timers, name, holder, token, Math.toIntExact((Long) grant.get(2)));
        permit.startLease(sentAt, lease);
        return permit.isLost() ? Optional.empty() : Optional.of(permit);
    }

    private List<Object> sendAcquire(Server server, long wait) throws InterruptedException {
        List<Object> args = new ArrayList<>(List.of(name, "HOLDER", holder, "WAIT", wait));
        options.forEach((option, value) -> args.addAll(List.of(option, value)));
        var reply = server.call(wait > 0 ? Purpose.WAIT : Purpose.TRY, wait, Command.ACQUIRE, args);
        try {
            return Futures.await(reply);
        } catch (InterruptedException e) {
            needsCleanup = true;
            // SEM.CANCEL can overtake the request, so repeat it until the request is answered. In the end, disconnect.
            for (int i = 0; i < CANCEL_DELAYS_MS.length && !reply.isDone(); i++) {
                send(Command.CANCEL);
                Futures.settle(reply, CANCEL_DELAYS_MS[i]);
            }
            reply.cancel(false);
            throw e;
        }
    }

    /** Leaves the queue, and releases a grant that never reached the caller. */
    private CompletableFuture<Void> withdraw() {
        return needsCleanup
                ? send(Command.CANCEL).thenCompose(unused -> send(Command.RELEASE))
                : CompletableFuture.completedFuture(null);
    }

    /** Ignores errors, because waits and leases expire anyway. */
    private CompletableFuture<Void> send(Command command) {
        return failover.send(failover.retryWindow(Millis.FOREVER), command, name, holder)
                .handle((reply, failure) -> null);
    }

    private NoPermitException timedOut() {
        return new NoPermitException("no permit of \"" + name + "\" was free within " + timeout + " ms", null);
    }

    private static String hostName() {
        try {
            return InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            return "unknown";
        }
    }
}
