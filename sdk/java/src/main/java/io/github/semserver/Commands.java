package io.github.semserver;

import io.github.semserver.EventLoop.Timer;
import io.github.semserver.Resp.ErrorReply;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * Sends the commands that do not wait for a permit, and retries them until a server answers or their time is up.
 * All of them are idempotent. Their futures complete on the event loop.
 */
final class Commands {
    /** The limit of unanswered commands. Only renewals exceed it, so they never queue behind a flood of releases. */
    private static final int WINDOW = 128;

    static final long RETRY_DELAY_MS = 50;

    enum Kind {
        /** It is sent first, even if the window is full. */
        RENEWAL,
        /** A release or a cancellation. It goes on during an outage. */
        CLEANUP,
        /** A call of the application, which an outage ends. */
        REQUEST
    }

    /**
     * A reply that is not an error.
     *
     * @param sentAt a time before the server received the attempt that it answered
     * @param retried whether an earlier attempt may have been applied
     */
    record Reply(Object value, long sentAt, boolean retried) {}

    // Invariant: each unfinished command is in exactly one of these four.
    private final Deque<Command> unsentRenewals = new ArrayDeque<>();
    private final Deque<Command> unsent = new ArrayDeque<>();
    private final Set<Command> unanswered = new LinkedHashSet<>();
    private final List<Command> delayed = new ArrayList<>();

    private final Timer retryTimer;
    private boolean closed;

    Commands(EventLoop loop) {
        retryTimer = loop.newTimer(this::retryDelayed);
    }

    /** Queues a command. The result fails with the exception that the application should see. */
    CompletableFuture<Reply> submit(Kind kind, long timeout, List<?> arguments) {
        var command = new Command(kind, arguments, Millis.now() + timeout);
        if (closed) {
            command.result.completeExceptionally(Session.closedException());
        } else {
            enqueue(command);
        }
        return command.result;
    }

    boolean isIdle() {
        return unsentRenewals.isEmpty() && unsent.isEmpty() && unanswered.isEmpty() && delayed.isEmpty();
    }

    void sendTo(Connection connection) {
        while (!unsentRenewals.isEmpty()) {
            send(unsentRenewals.remove(), connection);
        }
        while (!unsent.isEmpty() && unanswered.size() < WINDOW) {
            send(unsent.remove(), connection);
        }
    }

    /** Prepares the unanswered commands for the next connection. */
    void disconnected(Failure reason) {
        requeueUnanswered();
        failOverdue(reason);
    }

    /** Ends the commands whose time is up. It runs after each failure, which saves a timer for each command. */
    void failOverdue(Failure reason) {
        long now = Millis.now();
        failIf(command -> now >= command.deadline, reason::toException);
    }

    /** Ends the calls of the application. Renewals and cleanups go on until their time is up. */
    void failRequests(Failure outage) {
        failIf(command -> command.kind == Kind.REQUEST, outage::toException);
    }

    /** Ends all commands, and rejects further ones. There must be no connection. */
    void close() {
        closed = true;
        requeueUnanswered();
        failIf(command -> true, Session::closedException);
    }

    /** Puts the unanswered commands ahead of the unsent ones, which are younger. */
    private void requeueUnanswered() {
        var younger = List.copyOf(unsent);
        unsent.clear();
        unanswered.forEach(this::enqueue);
        unanswered.clear();
        unsent.addAll(younger);
    }

    private void enqueue(Command command) {
        if (command.kind == Kind.RENEWAL) {
            unsentRenewals.add(command);
        } else {
            unsent.add(command);
        }
    }

    private void send(Command command, Connection connection) {
        long sentAt = Millis.now();
        command.attempts++;
        unanswered.add(command);
        connection.send(command.arguments, reply -> onReply(command, sentAt, reply));
    }

    private void onReply(Command command, long sentAt, Object reply) {
        unanswered.remove(command);
        if (!(reply instanceof ErrorReply error)) {
            command.result.complete(new Reply(reply, sentAt, command.attempts > 1));
        } else if (!error.isTemporary()) {
            command.result.completeExceptionally(ServerException.of(error.text()));
        } else if (Millis.now() >= command.deadline) {
            command.result.completeExceptionally(new UnavailableException(error.text()));
        } else {
            delayed.add(command);
            if (!retryTimer.isSet()) {
                retryTimer.setAfter(RETRY_DELAY_MS);
            }
        }
    }

    private void retryDelayed() {
        delayed.forEach(this::enqueue);
        delayed.clear();
    }

    /** Ends the matching commands that are not on a connection, each with an exception of its own. */
    private void failIf(Predicate<Command> filter, Supplier<RuntimeException> exception) {
        var removed = new ArrayList<Command>();
        for (var queue : List.of(unsentRenewals, unsent, delayed)) {
            queue.stream().filter(filter).forEach(removed::add);
            queue.removeIf(filter);
        }

        // This comes last, because an action of a result can submit another command.
        for (Command command : removed) {
            command.result.completeExceptionally(exception.get());
        }
    }

    private static final class Command {
        final CompletableFuture<Reply> result = new CompletableFuture<>();
        final Kind kind;
        final List<?> arguments;
        final long deadline;
        int attempts;

        Command(Kind kind, List<?> arguments, long deadline) {
            this.kind = kind;
            this.arguments = arguments;
            this.deadline = deadline;
        }
    }
}
