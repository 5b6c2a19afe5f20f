package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One call to acquire, on the caller's thread. Every attempt has the same holder, so nothing is granted twice. */
final class Acquisition {
    private static final Duration POLL_INTERVAL = Duration.ofSeconds(1);
    private static final Duration CLEANUP_WAIT = Duration.ofSeconds(1);
    // Gives the reply of a canceled request time to arrive on its own connection.
    private static final Executor AFTER_CANCEL_DELAY =
            CompletableFuture.delayedExecutor(20, MILLISECONDS, Runnable::run);
    private static final Pattern MAX_WAIT_ERROR = Pattern.compile("^ERR WAIT .*?([1-9]\\d*)\\D*--max-wait");
    private static final String PROCESS =
            hostName() + "-" + ProcessHandle.current().pid();

    private final String holder =
            PROCESS + "-" + Long.toHexString(UUID.randomUUID().getLeastSignificantBits());
    private final Failover failover;
    private final Lifecycle lifecycle;
    private final WaitLimiter.Ticket ticket;
    private final Request request;
    private final Duration timeout;
    private final Deadline deadline;
    private CompletableFuture<List<Object>> lastReply = CompletableFuture.completedFuture(List.of());
    private int unresolved; // attempts that may have left a waiter or a grant on the server

    Acquisition(Failover failover, Lifecycle lifecycle, WaitLimiter limiter, Request request, Duration timeout) {
        this.failover = failover;
        this.lifecycle = lifecycle;
        this.ticket = limiter.newTicket(request.queueId());
        this.request = request;
        this.timeout = timeout;
        this.deadline = Deadline.after(timeout);
    }

    Permit run() throws InterruptedException {
        lifecycle.beginOperation();
        try {
            return acquire();
        } finally {
            lastReply.whenComplete((reply, failure) -> ticket.release());
            if (unresolved > 0) {
                cleanUp();
            }
            lifecycle.endOperation();
        }
    }

    /** Returns what the caller gets instead of a permit if it fails open. */
    Permit placeholder() {
        return new Permit(failover, lifecycle, Grant.placeholder(request.name(), holder));
    }

    private Permit acquire() throws InterruptedException {
        failover.awaitAvailable();
        if (!deadline.hasPassed()) {
            ticket.awaitTurn(deadline.remaining(), request.maxWaiters());
            ticket.awaitConnection(Duration.ZERO);
        }
        while (true) {
            Optional<Permit> permit = failover.retry(deadline, this::attempt);
            if (permit.isPresent()) {
                return permit.get();
            }
            // A request without a connection polls, so that busy semaphores cannot block a free one.
            ticket.awaitConnection(Durations.min(deadline.remaining(), POLL_INTERVAL));
        }
    }

    /** Sends one SEM.ACQUIRE. The result is empty if there is no permit yet, but time for another attempt. */
    private Optional<Permit> attempt(Server server) throws InterruptedException {
        Duration remaining = deadline.remaining().truncatedTo(ChronoUnit.MILLIS);
        Duration wait = ticket.hasConnection() ? Durations.min(remaining, server.maxWait()) : Duration.ZERO;
        Deadline earliestTimeout = Deadline.after(wait.minus(wait.dividedBy(100))); // allows for 1% clock drift
        long start = System.nanoTime();
        lastReply = server.acquire(request, holder, wait);
        unresolved++;
        Optional<Grant> grant;
        try {
            grant = Grant.parse(request.name(), start, lifecycle.await(lastReply));
        } catch (NoPermitException | ServerException e) {
            unresolved--;
            server.setMaxWait(
                    parseMaxWait(e).filter(max -> max.compareTo(wait) < 0).orElseThrow(() -> e));
            return Optional.empty();
        }
        if (grant.isPresent()) {
            return accept(server, grant.get());
        }
        unresolved--;
        if (ticket.foundQueueFull()) {
            throw new QueueFullException(
                    "semaphore \"" + request.name() + "\" has too many waiters in this process", null);
        }
        if (!earliestTimeout.hasPassed()) {
            throw noPermit("the wait was canceled");
        }
        if (wait.equals(remaining)) {
            throw noPermit("timed out after " + timeout.toMillis() + " ms");
        }
        return Optional.empty();
    }

    /** Turns a grant into a permit, unless it has already expired. */
    private Optional<Permit> accept(Server server, Grant grant) throws InterruptedException {
        // After a wait or a retry, only a renewal tells how much of the lease is left.
        Lease lease =
                grant.lease().isFresh() && !grant.replayed() ? grant.lease() : lifecycle.await(server.renew(grant));
        if (lease.expiry().hasPassed()) {
            if (deadline.hasPassed()) {
                throw noPermit("the grant expired before it arrived");
            }
            return Optional.empty();
        }
        var permit = new Permit(failover, lifecycle, grant);
        permit.startRenewing(lease);
        unresolved = 0;
        return Optional.of(permit);
    }

    /** Leaves the queue and releases any grant. The JVM may be about to exit, so the caller waits briefly for it. */
    private void cleanUp() {
        lastReply.orTimeout(Server.REPLY_TIMEOUT.toMillis(), MILLISECONDS); // in case its connection is dead
        CompletableFuture<Void> cleanup = cancelAndRelease();
        lifecycle.track(cleanup);
        cleanup.copy()
                .completeOnTimeout(null, CLEANUP_WAIT.toMillis(), MILLISECONDS)
                .join();
    }

    /** Repeats SEM.CANCEL until the request has ended, because it can overtake the request. */
    private CompletableFuture<Void> cancelAndRelease() {
        return failover.deliver(Command.CANCEL, request.name(), holder)
                .thenComposeAsync(
                        ignored -> lastReply.isDone()
                                ? failover.deliver(Command.RELEASE, request.name(), holder)
                                : cancelAndRelease(),
                        AFTER_CANCEL_DELAY);
    }

    private NoPermitException noPermit(String reason) {
        return new NoPermitException("no permit of semaphore \"" + request.name() + "\": " + reason, null);
    }

    private static Optional<Duration> parseMaxWait(SemserverException error) {
        Matcher matcher = MAX_WAIT_ERROR.matcher(error.getMessage());
        return matcher.find() ? Optional.of(Duration.ofMillis(Long.parseLong(matcher.group(1)))) : Optional.empty();
    }

    private static String hostName() {
        try {
            return InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            return "unknown";
        }
    }
}
