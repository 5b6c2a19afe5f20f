package io.github.semserver;

import io.github.semserver.EventLoop.Timer;
import io.github.semserver.Resp.ErrorReply;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;

/**
 * Carries all acquisitions on the one connection. The server answers an acquire that has to wait with WAITING, and
 * later returns its result, under the acquire's tag, in the reply to a SEM.POLL.
 */
final class Waits {
    /** The limit of unanswered commands, which bounds how long a flood of acquires can delay a renewal. */
    private static final int WINDOW = 128;

    private static final List<String> POLL = List.of("SEM.POLL", "1000");
    private static final long RETRY_DELAY_MS = 100;

    private final Failover failover;
    private final Consumer<Object> pollHandler = this::onPollReply;

    // Invariant: each acquisition is in exactly one of unsent, delayed and sent.

    /** Ordered by arrival, so that a request that is sent again stays ahead of newer ones. */
    private final NavigableSet<Acquisition> unsent = new TreeSet<>(Comparator.comparingLong(Acquisition::sequence));

    /** The acquisitions whose turn came while their semaphore was in {@code retryReasons}. */
    private final Set<Acquisition> delayed = new HashSet<>();

    /** The current attempt of each acquisition that was sent. Results of other attempts are ignored. */
    private final Map<Acquisition, Attempt> sent = new HashMap<>();

    /**
     * The attempts that got WAITING, by tag. An abandoned attempt stays until its result arrives, because the server
     * closes a connection that leaves a result unfetched.
     */
    private final Map<String, Attempt> waiting = new HashMap<>();

    /**
     * The semaphores that got a temporary error, by name. Nothing is sent for them until {@code retryTimer} fires, so
     * that no request overtakes the one that failed. Others go on, because one shard of Redis can be down alone.
     */
    private final Map<String, Failure> retryReasons = new HashMap<>();

    private final Timer retryTimer;
    private int unanswered;
    private long lastTag;

    Waits(EventLoop loop, Failover failover) {
        this.failover = failover;
        retryTimer = loop.newTimer(this::retryDelayed);
    }

    /** Sends the acquisition's next command in its turn, and abandons its current attempt. */
    void add(Acquisition acquisition) {
        sent.remove(acquisition);
        delayed.remove(acquisition);
        unsent.add(acquisition);
    }

    void remove(Acquisition acquisition) {
        sent.remove(acquisition);
        delayed.remove(acquisition);
        unsent.remove(acquisition);
    }

    /** Removes all acquisitions, and returns them in order of arrival. */
    List<Acquisition> removeAll() {
        requeueAll();
        var all = List.copyOf(unsent);
        unsent.clear();
        return all;
    }

    /** Must be the last to send before a write, because any further command would end the poll. */
    void sendTo(Connection connection) {
        while (!unsent.isEmpty() && unanswered < WINDOW) {
            Acquisition next = unsent.pollFirst();
            if (retryReasons.containsKey(next.request().name())) {
                delayed.add(next);
            } else {
                send(next, connection);
            }
        }

        boolean polling = connection.isLastHandler(pollHandler);
        if (!waiting.isEmpty() && !polling) {
            connection.send(POLL, pollHandler);
        }
    }

    /** Prepares all acquisitions for the next connection, where they return to their positions in the queue. */
    void disconnected(Failure reason) {
        requeueAll();
        waiting.clear();
        unanswered = 0;
        retryReasons.clear();
        retryTimer.cancel();

        // This includes those that were never sent. If each had to fail in its turn, a long queue would take minutes.
        for (Acquisition acquisition : List.copyOf(unsent)) {
            acquisition.onAttemptFailed(reason);
        }
    }

    /** Ends the acquisitions because of an outage. It repeats that for those that cannot fail open yet. */
    void unavailable(Failure outage) {
        for (Acquisition acquisition : List.copyOf(unsent)) {
            acquisition.onUnavailable(outage);
        }
        if (!unsent.isEmpty()) {
            failover.reportOutageSoon();
        }
    }

    private void requeueAll() {
        List.copyOf(sent.keySet()).forEach(this::add);
        List.copyOf(delayed).forEach(this::add);
    }

    private void send(Acquisition acquisition, Connection connection) {
        lastTag++;
        var attempt = new Attempt(acquisition, Long.toString(lastTag));
        sent.put(acquisition, attempt);
        unanswered++;
        connection.send(acquisition.nextCommand(attempt.tag()), reply -> onReply(attempt, reply));
    }

    private void onReply(Attempt attempt, Object reply) {
        unanswered--;
        if (!(reply instanceof Resp.Status)) {
            onResult(attempt, reply);
            return;
        }

        // Replies are handled in order and on one thread, so the tag is known before a poll can return it.
        waiting.put(attempt.tag(), attempt);
        if (isCurrent(attempt)) {
            attempt.acquisition().onWaiting();
        }
    }

    private void onPollReply(Object reply) {
        if (reply instanceof ErrorReply error) {
            failover.reconnect(Failure.down(error.text()));
            return;
        }

        // The reply is [left, [[tag, result], ...]]. A result that is a string is an error.
        List<?> rows = (List<?>) ((List<?>) reply).get(1);
        for (Object element : rows) {
            List<?> row = (List<?>) element;
            String tag = (String) row.get(0);
            Object result = row.get(1) instanceof String text ? new ErrorReply(text) : row.get(1);

            Attempt attempt = waiting.remove(tag);
            if (attempt != null) {
                onResult(attempt, result);
            }
        }
    }

    private void onResult(Attempt attempt, Object result) {
        if (!isCurrent(attempt)) {
            return;
        }

        if (result instanceof ErrorReply error && error.isTemporary()) {
            attempt.acquisition().onTemporaryError(error);
            add(attempt.acquisition());
            retryReasons.put(attempt.acquisition().request().name(), Failure.down(error.text()));
            if (!retryTimer.isSet()) {
                retryTimer.setAfter(RETRY_DELAY_MS);
            }
        } else {
            attempt.acquisition().onResult(result);
        }
    }

    /** Ends the delay. The error counts for all requests of its semaphore, as a disconnect does. */
    private void retryDelayed() {
        List.copyOf(delayed).forEach(this::add);
        for (Acquisition acquisition : List.copyOf(unsent)) {
            Failure reason = retryReasons.get(acquisition.request().name());
            if (reason != null) {
                acquisition.onAttemptFailed(reason);
            }
        }
        retryReasons.clear();
    }

    private boolean isCurrent(Attempt attempt) {
        return sent.get(attempt.acquisition()) == attempt;
    }

    /** One command of an acquisition. */
    private record Attempt(Acquisition acquisition, String tag) {}
}
