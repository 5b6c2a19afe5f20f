package io.github.semserver;

import io.github.semserver.Grant.GrantedLease;
import io.github.semserver.Resp.ErrorReply;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * One call to acquire, from its first command to the grant or the cleanup. Every attempt has the same holder, so
 * nothing is granted twice. The caller's thread creates it and waits for the result. Everything else happens on the
 * event loop.
 *
 * <p>Invariant: from its start until it has a result, it is in {@link Waits}.
 */
final class Acquisition {
    private final Session session;
    private final Request request;
    private final long timeout;
    private final long deadline;
    private final CompletableFuture<Lease> result = new CompletableFuture<>();

    /** Its number in the order of arrival. */
    private long sequence;

    private String holder;

    /** When the latest command was sent. */
    private long sentAt;

    /** The WAIT of the latest SEM.ACQUIRE. */
    private long attemptWait;

    /** The attempts that the server has not refused. Each may have left a grant or a queue position there. */
    private int unrefusedAttempts;

    /** Whether an attempt has failed since the server last queued this request. */
    private boolean failing;

    /** The end of the fail-open delay, or null until that begins. */
    private Long failOpenAt;

    /** A grant that is being renewed before the work starts, or null. */
    private Grant unconfirmed;

    Acquisition(Session session, Request request, long timeout) {
        this.session = session;
        this.request = request;
        this.timeout = timeout;
        this.deadline = Millis.now() + timeout;
    }

    /** Completes on the event loop, so the application must never see it. */
    CompletableFuture<Lease> result() {
        return result;
    }

    /** Returns whether this is the lease that the acquisition got. Any thread may call it. */
    boolean resultedIn(Lease lease) {
        return result.isDone() && !result.isCompletedExceptionally() && result.join() == lease;
    }

    Request request() {
        return request;
    }

    long sequence() {
        return sequence;
    }

    void start(long sequence, String holder) {
        this.sequence = sequence;
        this.holder = holder;
        session.waits().add(this);
    }

    /** Returns the command to send now. */
    List<?> nextCommand(String tag) {
        sentAt = Millis.now();
        unrefusedAttempts++;
        if (unconfirmed != null) {
            return List.of("SEM.RENEW", request.name(), holder, "TOKEN", unconfirmed.token(), "DETAILS");
        }

        var command = new ArrayList<>();
        Collections.addAll(command, "SEM.ACQUIRE", request.name(), "HOLDER", holder, "DETAILS");
        command.addAll(request.arguments());

        // After a failover, a request whose wait has passed still tries once. It may have been granted meanwhile.
        attemptWait = Math.max(deadline - sentAt, 0);
        if (attemptWait > 0) {
            Collections.addAll(command, "WAIT", attemptWait, "ASYNC", tag);
        }
        return command;
    }

    /** Notes that the server has queued the request. */
    void onWaiting() {
        failing = false;
        failOpenAt = null; // the next outage gets its own delay
    }

    /** Handles the outcome of the latest command, which is not a temporary error. */
    void onResult(Object outcome) {
        if (outcome instanceof ErrorReply error) {
            unrefusedAttempts--;
            fail(exceptionOf(error));
            return;
        }

        Fields fields = Fields.of(outcome);
        if (unconfirmed != null) {
            onRenewal(GrantedLease.parse(fields));
        } else if (fields.get("token") == null) {
            unrefusedAttempts--;
            onNoPermit(Refusal.parse(fields));
        } else {
            onGrant(Grant.parse(fields));
        }
    }

    /** Notes a temporary error as the outcome of the latest command. Only CLUSTERDOWN says that it was not applied. */
    void onTemporaryError(ErrorReply error) {
        if (error.code().equals("CLUSTERDOWN")) {
            unrefusedAttempts--;
        }
    }

    /** Gives up if the request is overdue. This ends it even if the server passes all health checks. */
    void onAttemptFailed(Failure reason) {
        // One failure is not enough, because a JVM that was paused may only have a stale connection.
        boolean overdue = Millis.now() >= deadline + session.retryTimeout();
        boolean exhausted = overdue && failing;
        failing = true;
        if (exhausted) {
            onUnavailable(reason);
        }
    }

    /**
     * Fails, or fails open. A request that may fail open keeps trying during its delay, and then until its deadline
     * while the limit is reached.
     */
    void onUnavailable(Failure reason) {
        if (!request.failOpen().enabled() || !reason.mayFailOpen()) {
            fail(reason.toException());
            return;
        }

        long now = Millis.now();
        if (failOpenAt == null) {
            failOpenAt = now + request.failOpen().randomDelay();
        }
        if (now < failOpenAt) {
            return;
        }

        if (session.failOpen().hasRoom(request)) {
            startWithoutPermit(reason);
        } else if (now >= deadline) {
            fail(reason.toException());
        }
    }

    /** Ends with the exception. The returned future completes once nothing is left on the server. */
    CompletableFuture<?> fail(RuntimeException exception) {
        session.waits().remove(this);
        CompletableFuture<?> cleanup = cleanUp();
        result.completeExceptionally(exception);
        return cleanup;
    }

    /** Undoes the acquisition, whose caller has left. The returned future completes once that is done. */
    CompletableFuture<?> cancel() {
        if (!result.isDone()) {
            return fail(new NoPermitException("the wait was canceled"));
        }
        if (result.isCompletedExceptionally()) {
            return CompletableFuture.completedFuture(null);
        }

        Lease unused = result.join();
        unused.markUnused();
        return unused.release();
    }

    private void startWithoutPermit(Failure reason) {
        session.waits().remove(this);
        session.failOpen().warnOnce(reason);
        result.complete(Lease.placeholder(session, request, holder));
        cleanUp();
    }

    private void onGrant(Grant grant) {
        session.warnIfOverruled(request, grant.operatorCapacity());

        // A lease counts from before its request was sent. If that leaves too little of it, or if an earlier attempt
        // started it, a renewal starts it again.
        boolean fresh =
                !grant.replayed() && Millis.now() - sentAt < grant.lease().length() / 10;
        if (fresh) {
            accept(grant, grant.lease());
        } else {
            unconfirmed = grant;
            session.waits().add(this);
        }
    }

    /** Handles the renewal of the unconfirmed grant. The length is 0 if the server no longer has that grant. */
    private void onRenewal(GrantedLease granted) {
        Grant grant = unconfirmed;
        unconfirmed = null;
        accept(grant, granted);
    }

    private void accept(Grant grant, GrantedLease granted) {
        boolean expiredOnItsWay = Millis.now() >= Lease.deadline(sentAt, granted.length());
        if (expiredOnItsWay) {
            tryAgain();
            return;
        }

        session.waits().remove(this);
        result.complete(Lease.start(session, request, holder, grant, sentAt, granted));
    }

    private void onNoPermit(Refusal refusal) {
        // A timeout and a SEM.CANCEL get the same reply. Only its time tells them apart.
        boolean endedEarly = Millis.now() - sentAt < Millis.minusDrift(attemptWait);
        if (endedEarly) {
            fail(refusal.toException("the wait for \"" + request.name() + "\" was canceled on the server"));
        } else {
            fail(timedOut(refusal));
        }
    }

    private void tryAgain() {
        if (Millis.now() < deadline) {
            session.waits().add(this);
        } else {
            fail(timedOut(Refusal.NONE));
        }
    }

    /** Leaves the queue, and releases a grant that was on its way. */
    private CompletableFuture<?> cleanUp() {
        if (unrefusedAttempts == 0) {
            return CompletableFuture.completedFuture(null);
        }

        // The token may be unknown. A late copy is harmless without it, because no request uses this holder ID again.
        List<Object> cancel = List.of("SEM.CANCEL", request.name(), holder);
        List<Object> release = List.of("SEM.RELEASE", request.name(), holder, "COST", 0); // no work ran under the grant

        // The release follows the reply to the cancellation, or else a retry could reverse their order.
        List<List<Object>> both = List.of(cancel, release);
        return sendCleanup(cancel, both).thenCompose(reply -> sendCleanup(release, both));
    }

    private CompletableFuture<?> sendCleanup(List<Object> command, List<List<Object>> toKeep) {
        return session.commands()
                .submit(Commands.Kind.CLEANUP, session.commandTimeout(), command)
                .whenComplete((reply, failure) -> session.keptReleases().addUnlessAnswered(failure, toKeep));
    }

    private NoPermitException timedOut(Refusal refusal) {
        return refusal.toException("no permit of \"" + request.name() + "\" was granted within " + timeout + " ms");
    }

    private SemserverException exceptionOf(ErrorReply error) {
        return switch (error.code()) {
            case "QUEUEFULL" -> new QueueFullException(error.text());
            case "UNBLOCKED" -> new NoPermitException(error.text());
            case "NOSEM" -> noSemaphore();
            default -> ServerException.of(error.text());
        };
    }

    /** Replaces the advice of the server, which is worded for the Redis protocol. */
    private ServerException noSemaphore() {
        String hint;
        if (request.capacity() != null) {
            hint = "it was deleted during the wait";
        } else if (request.hasGroup()) {
            hint = "create it first, with a total capacity and a group limit";
        } else {
            hint = "set a capacity to create it";
        }
        return new ServerException("NOSEM no such semaphore \"" + request.name() + "\"; " + hint);
    }
}
