package io.github.semserver;

import io.github.semserver.EventLoop.Timer;
import io.github.semserver.Resp.ErrorReply;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;

/** Sends the releases that no server has answered in time, once one is ready. Closing does not wait for them. */
final class KeptReleases {
    /** Limits the releases on their way, so that a renewal never queues behind more. */
    private static final int BATCH_SIZE = 128;

    // The bounds of the pause after a batch in which no release was answered.
    private static final long MIN_PAUSE_MS = 1000;
    private static final long MAX_PAUSE_MS = 60_000;

    private final Failover failover;
    private final Timer pause;

    /** Each is a SEM.RELEASE, and the SEM.CANCEL before it if there is one. They are repeated together. */
    private final Deque<List<List<Object>>> queue = new ArrayDeque<>();

    private final List<Attempt> batch = new ArrayList<>();

    /** The commands of the batch that have no reply yet. */
    private int due;

    /**
     * The pause after the next batch that loses its connection. It grows, because the batch may be the cause: a ready
     * server can stay silent about one semaphore, as when no master serves its hash slot.
     */
    private long backoff;

    KeptReleases(EventLoop loop, Failover failover) {
        this.failover = failover;
        pause = loop.newTimer(() -> {}); // the turn of the loop then ends with sendTo
    }

    /** Keeps a release that has just ended. Its commands must not apply to any later work, however late they arrive. */
    void addUnlessAnswered(Throwable failure, List<List<Object>> commands) {
        // While the client fails to connect, a ServerException has rejected the login, and not the release.
        boolean refused = failure instanceof ServerException && failover.worstFailure() == null;
        if (failure != null && !refused) {
            queue.add(commands);
        }
    }

    void sendTo(Connection connection) {
        if (due > 0 || pause.isSet()) {
            return;
        }
        while (!queue.isEmpty() && batch.size() < BATCH_SIZE) {
            var attempt = new Attempt(queue.remove(), new ArrayList<>());
            batch.add(attempt);
            for (List<Object> command : attempt.commands()) {
                due++;
                connection.send(command, reply -> onReply(attempt, reply));
            }
        }
    }

    /** Puts the unanswered releases last, because the error may concern only their semaphores. */
    void endBatch() {
        if (batch.isEmpty()) {
            return;
        }

        boolean anyAnswered = batch.removeIf(
                attempt -> attempt.answers().size() == attempt.commands().size());
        if (anyAnswered) {
            backoff = 0;
        } else if (due == 0) {
            pause.setAfter(MIN_PAUSE_MS);
        } else {
            pause.setAfter(backoff);
            backoff = Math.min(Math.max(4 * backoff, MIN_PAUSE_MS), MAX_PAUSE_MS);
        }

        batch.forEach(attempt -> queue.add(attempt.commands()));
        batch.clear();
        due = 0;
    }

    private void onReply(Attempt attempt, Object reply) {
        if (!(reply instanceof ErrorReply error && error.isTemporary())) {
            attempt.answers().add(reply);
        }
        due--;
        if (due == 0) {
            endBatch();
        }
    }

    private record Attempt(List<List<Object>> commands, List<Object> answers) {}
}
