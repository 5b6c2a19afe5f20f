package io.github.semserver;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.channels.ClosedChannelException;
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
    private static final String PROCESS =
            hostName() + "-" + ProcessHandle.current().pid();

    private final String holder =
            PROCESS + "-" + Long.toHexString(UUID.randomUUID().getLeastSignificantBits());
    private final Failover failover;
    private final Limiters limiters;
    private final String name;
    private final Map<String, Object> options;
    private final long timeout;
    private final long deadline;
    private int failures;
    private boolean needsCleanup; // whether an attempt may have left a grant or a queue position on the server

    /**
     * A client's limits on concurrent requests.
     *
     * @param queues each queue's share of the pool, so that one busy queue cannot take all connections
     * @param pool the connections for waiting acquires
     * @param tries the other acquires in flight, so that a flood cannot delay a renewal on the shared connection
     */
    record Limiters(Limiter queues, Limiter pool, Limiter tries) {}

    Acquisition(Failover failover, Limiters limiters, String name, Map<String, Object> options, long timeout) {
        this.failover = failover;
        this.limiters = limiters;
        this.name = name;
        this.options = options;
        this.timeout = timeout;
        this.deadline = Millis.now() + timeout;
    }

    /** Returns a permit, or else leaves the queue and releases any grant. */
    Permit run() throws InterruptedException {
        var done = failover.track(new CompletableFuture<Void>());
        try {
            failover.awaitReady();
            Permit permit = (timeout == 0 ? tryOnce() : enqueue()).orElseThrow(this::timedOut);
            done.complete(null);
            return permit;
        } catch (InterruptedException | RuntimeException e) {
            withdraw().thenRun(() -> done.complete(null));
            if (e instanceof InterruptedException) { // the JVM may be about to exit
                Background.awaitUninterruptibly(done, failover.retryWindow());
            }
            throw e;
        }
    }

    /** Returns what the caller gets instead of a permit if it fails open. */
    Permit placeholder() {
        return new Permit(failover, name, holder, Permit.NO_TOKEN, Permit.NO_SLOT);
    }

    private Optional<Permit> enqueue() throws InterruptedException {
        var queue = List.of(name, options.getOrDefault("GROUP", ""), options.getOrDefault("PRIORITY", 0L));
        int maxWaiters = (Integer) options.getOrDefault("MAXWAITERS", 0);
        try (var turn = limiters.queues().join(queue)) {
            if (maxWaiters == 0 || turn.position() <= maxWaiters) {
                turn.tryAdmit(Millis.until(deadline)); // after a timeout, one attempt without a wait remains
                return poll();
            }
        }
        // Try once, because a burst can fill the local queue of a semaphore that has free permits.
        String message = "too many requests wait for \"" + name + "\" in this process";
        return Optional.of(tryOnce().orElseThrow(() -> new QueueFullException(message, null)));
    }

    /** Tries once a second until a connection is free, and then waits on the server. */
    private Optional<Permit> poll() throws InterruptedException {
        try (var reservation = limiters.pool().join()) {
            while (true) {
                Optional<Permit> permit =
                        Millis.now() < deadline && reservation.tryAdmit(0) ? request(true) : tryOnce();
                if (permit.isPresent() || Millis.now() >= deadline) {
                    return permit;
                }
                reservation.tryAdmit(Math.min(Millis.until(deadline), POLL_INTERVAL_MS));
            }
        }
    }

    private Optional<Permit> tryOnce() throws InterruptedException {
        try (var reservation = limiters.tries().join()) {
            reservation.tryAdmit(Millis.FOREVER);
            // This request is overdue, and the ones before it have failed. Retrying each in turn would take minutes.
            if (failover.gaveUpAfter(deadline + failover.retryTimeout())) {
                throw new UnavailableException("no server answered SEM.ACQUIRE", null);
            }
            return request(false);
        }
    }

    /** Repeats an attempt until a server answers. */
    private Optional<Permit> request(boolean mayWait) throws InterruptedException {
        boolean overdue = false;
        while (true) {
            Server server = failover.healthyServer();
            long wait = mayWait ? Math.min(Millis.until(deadline), server.maxWait()) : 0;
            try {
                return attempt(server, wait);
            } catch (ServerException e) {
                if (e.code().equals("NOSEM")) {
                    throw new ServerException("NOSEM no such semaphore \"" + name + "\"; set a capacity", e);
                } else if (!server.learnMaxWait(e, wait)) {
                    throw e;
                }
            } catch (UnavailableException e) {
                needsCleanup = true;
                failover.checkSoon();
                if (overdue) {
                    failover.recordGivingUp();
                    throw e;
                }
                // One more attempt follows, because a JVM that was paused may only have a stale connection.
                overdue = Millis.now() > deadline + failover.retryTimeout();
                mayWait &= !e.getMessage().contains("max number of clients"); // the shared connection still works
                long backoff = Math.min(50L * ++failures, 500);
                Thread.sleep(ThreadLocalRandom.current().nextLong(backoff, 2 * backoff));
            }
        }
    }

    /** Sends one SEM.ACQUIRE. The result is empty if the wait ran out, or the grant expired before it arrived. */
    private Optional<Permit> attempt(Server server, long wait) throws InterruptedException {
        long sentAt = Millis.now();
        List<Object> grant = sendAcquire(server, wait); // holder, token, slot, lease, replayed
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
            lease = (Long) Background.await(server.call(Command.RENEW, args)).get(0);
        }
        var permit = new Permit(failover, name, holder, token, Math.toIntExact((Long) grant.get(2)));
        permit.start(sentAt, lease);
        return permit.isLost() ? Optional.empty() : Optional.of(permit);
    }

    private List<Object> sendAcquire(Server server, long wait) throws InterruptedException {
        List<Object> args = new ArrayList<>(List.of(name, "HOLDER", holder, "WAIT", wait));
        options.forEach((option, value) -> args.addAll(List.of(option, value)));
        var reply = wait > 0 ? server.callWaiting(wait, args) : server.call(Command.ACQUIRE, args);
        var replyOrClose = reply.copy();
        Runnable removeListener =
                failover.onClose(() -> replyOrClose.completeExceptionally(new ClosedChannelException()));
        try {
            return Background.await(replyOrClose);
        } catch (InterruptedException | UnavailableException e) {
            needsCleanup = true;
            if (wait > 0) { // otherwise the cleanup follows the request on the shared connection
                endWait(reply);
            }
            throw e;
        } finally {
            removeListener.run();
        }
    }

    /** SEM.CANCEL can overtake the request, so repeat it until the request is answered, or else disconnect. */
    private void endWait(CompletableFuture<?> reply) {
        for (int i = 0; i < CANCEL_DELAYS_MS.length && !reply.isDone(); i++) {
            sendQuietly(Command.CANCEL);
            Background.awaitUninterruptibly(reply, CANCEL_DELAYS_MS[i]);
        }
        reply.cancel(false);
    }

    /** Leaves the queue, and releases a grant that never reached the caller. */
    private CompletableFuture<Void> withdraw() {
        return needsCleanup
                ? sendQuietly(Command.CANCEL).thenCompose(unused -> sendQuietly(Command.RELEASE))
                : CompletableFuture.completedFuture(null);
    }

    /** Ignores errors, because waits and leases expire anyway. */
    private CompletableFuture<Void> sendQuietly(Command command) {
        return failover.send(failover.retryWindow(), command, name, holder).handle((reply, failure) -> null);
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
