package io.github.semserver;

import io.github.semserver.EventLoop.Timer;
import io.github.semserver.Grant.GrantedLease;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The inside of a {@link Permit}: it renews the grant, detects its loss, and releases it. It has no reference to the
 * permit, so that the garbage collector can find a permit that the application has forgotten.
 */
final class Lease {
    /** Lets the work stop before the server expires the lease. */
    private static final long REACTION_TIME_MS = 50;

    /** A timer that is this late means that the JVM was paused. */
    private static final long PAUSE_MS = 1000;

    private static final long REJECTED_RENEWAL_DELAY_MS = 1000;
    private static final String EXPIRED = "its lease expired";
    private static final String NOT_HELD = "it expired or was revoked";
    private static final String REACHED_MAX_HOLD = "it reached the maximum hold time (MAXHOLD)";

    private final Session session;
    private final Request request;
    private final String holder;
    private final Grant grant;

    // Any thread may read the following fields.

    /** Completes on the event loop, with the reason. */
    private final CompletableFuture<PermitLostException> loss = new CompletableFuture<>();

    /** When the permit ends on the client. Invariant: the server's lease ends later. */
    private volatile long deadline;

    /** Whether the server has said that the current lease ends at MAXHOLD. */
    private volatile boolean endsAtMaxHold;

    /** Set by the first thread that sees the deadline pass before the release. A late renewal cannot undo it. */
    private volatile boolean expired;

    /** Set by the thread that closes the permit. */
    private volatile boolean released;

    /** Whether the release leaves the grant to another process. */
    private volatile boolean detached;

    /** Whether the work may run without a permit. Until its release, it then counts in {@link FailOpen}. */
    private volatile boolean failingOpen;

    /** The cost that the release sends, or null if the estimate stands. */
    private volatile Long realCost;

    /** The lease of the enclosing block, or null. */
    private volatile Lease outer;

    /** Whether a request was made inside this lease. */
    private volatile boolean hasInner;

    /** How many of those got a permit that has not ended at the cost 0. */
    private final AtomicLong innerWork = new AtomicLong();

    // Only the event loop uses the following fields.

    /** Fires at the next renewal, and never later than the deadline. */
    private final Timer timer;

    /** Whether a renewal was submitted that no server has answered. */
    private boolean renewing;

    /** The error with which the server answered the last renewal, or null. */
    private ServerException rejection;

    /** Whether the grant came from a handle. That can be resumed again, and a late release would end such work. */
    private boolean resumed;

    /** Null until the release has started. */
    private CompletableFuture<?> releaseResult;

    private Lease(Session session, Request request, String holder, Grant grant) {
        this.session = session;
        this.request = request;
        this.holder = holder;
        this.grant = grant;
        timer = session.loop().newTimer(this::onTimer);
    }

    /** Starts to renew a grant, whose current lease was requested at {@code sentAt}. */
    static Lease start(
            Session session, Request request, String holder, Grant grant, long sentAt, GrantedLease granted) {
        var lease = new Lease(session, request, holder, grant);
        lease.extend(sentAt, granted);
        session.leases().add(lease);
        return lease;
    }

    /** Returns the lease of work without a permit, and counts it in {@link FailOpen}. It is never lost. */
    static Lease placeholder(Session session, Request request, String holder) {
        var lease = new Lease(session, request, holder, Grant.NONE);
        lease.deadline = Millis.now() + Millis.FOREVER;
        lease.failingOpen = true;
        session.failOpen().enter(request.name());
        return lease;
    }

    /** Takes over a detached grant. The result fails with {@link PermitLostException} if the server no longer has it. */
    static CompletableFuture<Lease> resume(Session session, Handle handle) {
        var request = new Request(handle.name(), null, false, List.of(), FailOpen.Policy.OFF);

        // The work has failed open in the other process, and goes on without a permit.
        if (handle.token() == 0) {
            return CompletableFuture.completedFuture(placeholder(session, request, handle.holder()));
        }

        List<Object> renewal = List.of("SEM.RENEW", handle.name(), handle.holder(), "TOKEN", handle.token(), "DETAILS");
        return session.commands()
                .submit(Commands.Kind.REQUEST, session.commandTimeout(), renewal)
                .thenApply(reply -> {
                    GrantedLease granted = GrantedLease.parse(Fields.of(reply.value()));
                    var grant = new Grant(handle.token(), handle.slots(), granted, false, -1);
                    if (granted.length() == 0) {
                        throw new Lease(session, request, handle.holder(), grant).lost(reportedCause(granted), null);
                    }
                    session.checkOpen(); // a closed client must not start a lease
                    Lease lease = start(session, request, handle.holder(), grant, reply.sentAt(), granted);
                    lease.resumed = true;
                    return lease;
                });
    }

    /** Counts a lease from before its request was sent, so that it never outlasts the lease on the server. */
    static long deadline(long sentAt, long length) {
        return sentAt + Millis.minusDrift(length) - REACTION_TIME_MS;
    }

    // Any thread may call the following methods.

    String name() {
        return request.name();
    }

    String holder() {
        return holder;
    }

    Grant grant() {
        return grant;
    }

    CompletableFuture<PermitLostException> loss() {
        return loss;
    }

    boolean isReleased() {
        return released;
    }

    boolean isFailingOpen() {
        return failingOpen;
    }

    long remaining() {
        return released || isLost() ? 0 : Millis.until(deadline);
    }

    /** Reads the clock, so it is right even if the event loop has not run since a pause of the JVM. */
    boolean isLost() {
        checkDeadline();
        return expired || loss.isDone();
    }

    /** Returns a new exception each time, because try-with-resources cannot suppress an exception with itself. */
    PermitLostException lossException() {
        PermitLostException reason = loss.getNow(null);
        if (reason == null) {
            return lost(endsAtMaxHold ? REACHED_MAX_HOLD : EXPIRED, null);
        }
        return new PermitLostException(reason.getMessage(), reason.getCause());
    }

    /** Records the real cost. Once the release has started, it only logs a warning. */
    void settle(long cost) {
        if (released) {
            Background.warn("ignoring a cost of \"" + name() + "\" that was settled after the release", null);
            return;
        }
        realCost = cost;
    }

    /**
     * Records a real cost of 0 for a grant that never reached the application. Unlike {@link #settle}, it does not warn
     * after the release, because a cancellation and the delivery of the grant can both discard it.
     */
    void markUnused() {
        realCost = 0L;
    }

    /** Records that the work needs another permit, and so has not started yet. */
    void expectInner() {
        hasInner = true;
    }

    /** Records that this lease lets the work of an enclosing one start. */
    void nestIn(Lease enclosing) {
        outer = enclosing;
        enclosing.innerWork.incrementAndGet();
    }

    /** Starts the release. The returned future completes on the event loop, and never fails. */
    CompletableFuture<Void> requestRelease() {
        markReleased();
        return session.runCleanup(this::release);
    }

    /** Makes the release end the renewals without telling the server, and returns the grant's handle. */
    Handle markDetached() {
        detached = true;
        return new Handle(name(), holder, grant.token(), grant.slots());
    }

    private void markReleased() {
        checkDeadline(); // for the last time, because the deadline does not count after the release
        released = true;
    }

    private void checkDeadline() {
        if (!released && !expired && Millis.now() >= deadline) {
            expired = true;
            session.loop().execute(this::expire);
        }
    }

    @Override
    public String toString() {
        return "permit " + holder + " of semaphore \"" + name() + "\"";
    }

    // Only the event loop calls the following methods.

    /** Releases the grant, unless that has been done. */
    CompletableFuture<?> release() {
        if (releaseResult == null) {
            markReleased();
            releaseResult = sendRelease();
        }
        return releaseResult;
    }

    void lose(String reason, Throwable cause) {
        stopRenewing();
        loss.complete(lost(reason, cause));
    }

    private CompletableFuture<?> sendRelease() {
        // Another thread may have seen the deadline pass. Whether the work fails open must be settled before it ends.
        if (expired) {
            expire();
        }

        boolean neverStarted = hasInner && innerWork.get() == 0;
        if (neverStarted && realCost == null) {
            markUnused();
        }
        if (outer != null && realCost != null && realCost == 0) {
            outer.innerWork.decrementAndGet();
        }

        stopRenewing();
        if (failingOpen) {
            session.failOpen().leave(name());
        }
        if (grant == Grant.NONE || detached) {
            return CompletableFuture.completedFuture(null);
        }

        var release = command("SEM.RELEASE");
        if (realCost != null) {
            Collections.addAll(release, "COST", realCost);
        }

        long timeout = session.commandTimeout(Millis.until(deadline));
        var result = session.commands().submit(Commands.Kind.CLEANUP, timeout, release);
        if (!resumed) {
            result.whenComplete(
                    (reply, failure) -> session.keptReleases().addUnlessAnswered(failure, List.of(release)));
        }
        return result.thenAccept(this::onReleased);
    }

    private void onReleased(Commands.Reply reply) {
        // 0 proves nothing if an earlier attempt may have succeeded, or if the lease ended while no server answered.
        boolean conclusive = !reply.retried() && reply.sentAt() < deadline;
        if (conclusive && (Long) reply.value() == 0) {
            lose(NOT_HELD, null);
        }
    }

    private void extend(long sentAt, GrantedLease granted) {
        endsAtMaxHold = granted.endsAtMaxHold();
        deadline = deadline(sentAt, granted.length());
        timer.setAt(Math.min(sentAt + granted.length() / 3, deadline));
    }

    private void onTimer() {
        if (released || isLost()) {
            return;
        }

        // It names no length, because a late copy could then shorten the lease.
        var renewal = command("SEM.RENEW");
        renewal.add("DETAILS");

        timer.setAt(deadline); // reports the loss if the renewal does not succeed
        renewing = true;
        session.commands()
                .submit(Commands.Kind.RENEWAL, Millis.until(deadline), renewal)
                .whenComplete(this::onRenewal);
    }

    private void onRenewal(Commands.Reply reply, Throwable failure) {
        if (failure != null && !(failure instanceof ServerException)) {
            return; // no server has answered before the deadline, to which the timer is set
        }

        renewing = false;
        rejection = (ServerException) failure;
        if (released || isLost()) {
            return;
        }

        if (rejection != null) {
            timer.setAt(Math.min(Millis.now() + REJECTED_RENEWAL_DELAY_MS, deadline));
            return;
        }

        GrantedLease granted = GrantedLease.parse(Fields.of(reply.value()));
        if (granted.length() > 0) {
            extend(reply.sentAt(), granted);
        } else {
            lose(reportedCause(granted), null);
        }
    }

    /** Describes the server's reason for a renewal that got no lease. */
    private static String reportedCause(GrantedLease granted) {
        return granted.endsAtMaxHold() ? REACHED_MAX_HOLD : NOT_HELD + " (" + granted.reason() + ")";
    }

    private void expire() {
        if (loss.isDone()) {
            return;
        }
        if (endsAtMaxHold) {
            lose(REACHED_MAX_HOLD, null);
            return;
        }

        Failure failure = session.failover().worstFailure();
        boolean workIsRunning = releaseResult == null;
        if (workIsRunning && request.failOpen().enabled() && ranOutInOutage(failure)) {
            failingOpen = true;
            session.failOpen().enter(name());
            Background.warn(this + " ran out while no server was available; its work goes on without it", null);
        }

        SemserverException cause = failure == null ? rejection : failure.toException();
        lose(EXPIRED, cause);
    }

    /** Returns whether the only reason for the expiry is that no server could be reached. */
    private boolean ranOutInOutage(Failure failure) {
        boolean turnedAway = failure != null && !failure.mayFailOpen();
        if (turnedAway || rejection != null) {
            return false;
        }
        if (session.failover().isInOutage()) {
            return true;
        }

        // A short lease runs out before an outage is declared. An unanswered renewal is then the sign of one, unless
        // the JVM was paused and could not read the reply.
        boolean paused = Millis.now() - deadline >= PAUSE_MS;
        return renewing && !paused;
    }

    private void stopRenewing() {
        timer.cancel();
        session.leases().remove(this);
    }

    private List<Object> command(String command) {
        return new ArrayList<>(List.of(command, name(), holder, "TOKEN", grant.token()));
    }

    private PermitLostException lost(String reason, Throwable cause) {
        String detail = cause == null ? "" : "; last error: " + cause.getMessage();
        return new PermitLostException(this + " was lost: " + reason + detail, cause);
    }
}
