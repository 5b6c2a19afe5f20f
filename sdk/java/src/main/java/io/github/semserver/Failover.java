package io.github.semserver;

import io.github.semserver.EventLoop.Timer;
import io.github.semserver.Resp.ErrorReply;
import java.io.IOException;
import java.nio.channels.SelectionKey;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Collectors;

/**
 * Keeps one connection to a ready server: it connects, checks the connection's health, replaces it, and declares
 * outages.
 *
 * <p>Invariant: once started and until closed, it is either connected, dialing, or waiting for {@code dialTimer}.
 */
final class Failover {
    private static final List<String> PING = List.of("SEM.PING");
    private static final long PING_INTERVAL_MS = 1000;
    private static final long MAX_SILENCE_MS = 2000;
    private static final long MIN_BACKOFF_MS = 25;
    private static final long MAX_BACKOFF_MS = 500;

    /** The shortest time for which the answer of a live server counts. It spans several rounds of attempts. */
    private static final long MIN_ANSWER_VALIDITY_MS = 2000;

    /** How long a new request waits in an outage, in case a server has just come back. */
    private static final long OUTAGE_WAIT_MS = 100;

    /** Receives the events of the connection, on the event loop. */
    interface Listener {
        /** There is a new connection, which ends any outage. */
        void connected();

        /** Called before each write, to send what is due. */
        void sendTo(Connection connection);

        /** The connection has ended, and its commands will get no reply. */
        void disconnected(Failure reason);

        /** An attempt to connect has failed. */
        void dialFailed(Failure reason);

        /** There is an outage, so the requests that wait for a server must end. */
        void unavailable(Failure outage);
    }

    private final EventLoop loop;
    private final Executor dialExecutor;
    private final List<Dialer> dialers;
    private final long retryTimeout;
    private final Listener listener;
    private final Timer dialTimer;
    private final Timer pingTimer;
    private final Timer silenceTimer;

    /** Ends the requests that wait during an outage. Invariant: it is set only while {@code outage} is. */
    private final Timer outageTimer;

    private boolean started;
    private boolean closed;

    /** The index of the dialer that made the connection, or else of the one whose turn it is. */
    private int current;

    // Both are null while there is no connection.
    private Connection connection;
    private SelectionKey key;

    private boolean lastPingFailed;

    /** Why each address that was tried cannot be used. Invariant: it is empty while there is a connection. */
    private final Map<Dialer, Failure> failures = new LinkedHashMap<>();

    /** When the last connection ended. The retry timeout counts from here. */
    private long searchingSince;

    private long lastDialAt;

    /** Only a health check resets it, so a server that disconnects after each handshake causes no busy loop. */
    private long backoff;

    /** Null unless there is an outage, or all servers reject this client. */
    private Failure outage;

    Failover(EventLoop loop, Executor dialExecutor, List<Dialer> dialers, long retryTimeout, Listener listener) {
        this.loop = loop;
        this.dialExecutor = dialExecutor;
        this.dialers = dialers;
        this.retryTimeout = retryTimeout;
        this.listener = listener;
        dialTimer = loop.newTimer(this::dial);
        pingTimer = loop.newTimer(this::ping);
        silenceTimer = loop.newTimer(this::checkSilence);
        outageTimer = loop.newTimer(() -> listener.unavailable(outage));
    }

    /** Starts to connect at the first request. In an outage, it tries once more before the request has to end. */
    void onRequest() {
        if (!started) {
            started = true;
            searchingSince = Millis.now();
            dial();
        }

        if (outage != null) {
            reportOutageSoon();
            if (dialTimer.isSet()) {
                dialTimer.setAt(lastDialAt + MIN_BACKOFF_MS); // cuts the backoff short
            }
        }
    }

    /** Schedules another call of {@link Listener#unavailable}, unless the current outage ends first. */
    void reportOutageSoon() {
        if (!outageTimer.isSet()) {
            outageTimer.setAfter(OUTAGE_WAIT_MS);
        }
    }

    boolean isInOutage() {
        return outage != null;
    }

    /** Returns the most telling reason why there is no connection, or null if none is known. */
    Failure worstFailure() {
        return failures.values().stream().reduce(Failure::worse).orElse(null);
    }

    /** Writes everything that is due, in one piece. */
    void flush() {
        if (connection == null) {
            return;
        }

        listener.sendTo(connection);
        try {
            boolean written = connection.flush();
            key.interestOps(written ? SelectionKey.OP_READ : SelectionKey.OP_READ | SelectionKey.OP_WRITE);
        } catch (IOException e) {
            reconnect(Failure.ofConnection(e));
        }
    }

    /** Replaces the connection. Even the same address gets a new one, because it can be a load balancer. */
    void reconnect(Failure reason) {
        disconnect();
        searchingSince = Millis.now();
        current = (current + 1) % dialers.size();
        dialAfterBackoff();
        listener.disconnected(reason);
    }

    void close() {
        closed = true;
        if (connection != null) {
            disconnect();
        }
    }

    private void disconnect() {
        connection.close();
        connection = null;
        key = null;
        pingTimer.cancel();
        silenceTimer.cancel();
    }

    private void dialAfterBackoff() {
        // The jitter spreads the clients of a server that has restarted.
        long delay = ThreadLocalRandom.current().nextLong(backoff / 2, backoff + 1);
        dialTimer.setAfter(delay);

        backoff = backoff == 0 ? MIN_BACKOFF_MS : Math.min(2 * backoff, MAX_BACKOFF_MS);
    }

    private void dial() {
        lastDialAt = Millis.now();
        Dialer dialer = dialers.get(current);
        try {
            dialExecutor.execute(() -> dialInBackground(dialer));
        } catch (OutOfMemoryError e) {
            postDialFailure(Failure.outOfMemory(e));
        }
    }

    /** Runs on another thread. It always reports back, because the search would otherwise stop for good. */
    private void dialInBackground(Dialer dialer) {
        try {
            Connection opened = dialer.dial();
            boolean accepted = loop.execute(() -> onConnected(opened));
            if (!accepted) {
                opened.close();
            }
        } catch (Failure failure) {
            postDialFailure(failure);
        } catch (OutOfMemoryError e) {
            postDialFailure(Failure.outOfMemory(e));
        } catch (RuntimeException | Error e) { // from a trust manager, for example
            postDialFailure(new Failure(Failure.Kind.MISCONFIGURED, "cannot connect to " + dialer + ": " + e, e));
        }
    }

    private void postDialFailure(Failure failure) {
        loop.execute(() -> onDialFailed(failure));
    }

    private void onConnected(Connection opened) {
        if (closed) {
            opened.close();
            return;
        }
        try {
            key = loop.register(opened.socket(), this::read);
        } catch (IOException e) {
            onDialFailed(Failure.down(e));
            return;
        }

        connection = opened;
        lastPingFailed = false;
        pingTimer.setAfter(PING_INTERVAL_MS);
        silenceTimer.setAfter(MAX_SILENCE_MS);

        failures.clear();
        outage = null;
        outageTimer.cancel();
        listener.connected();
    }

    private void onDialFailed(Failure failure) {
        if (closed) {
            return;
        }

        recordFailure(dialers.get(current), failure);
        current = (current + 1) % dialers.size();
        if (failures.size() < dialers.size()) {
            dial(); // each address gets one attempt without a delay, and before an outage is declared
        } else {
            dialAfterBackoff();
            updateOutage();
        }
        listener.dialFailed(failure);
    }

    private void recordFailure(Dialer dialer, Failure failure) {
        // Behind a balancer, one address can lead to a dead server and to one that is full or rejects the client.
        // The answer of the live one counts for a while, so that requests do not fail open in between.
        Failure previous = failures.get(dialer);
        long validity = Math.max(retryTimeout, MIN_ANSWER_VALIDITY_MS);
        boolean answeredRecently = previous != null && !previous.mayFailOpen() && previous.age() < validity;
        if (answeredRecently && failure.mayFailOpen()) {
            return;
        }
        failures.put(dialer, failure);
    }

    /** Decides whether there is an outage. Every address has failed at least once. */
    private void updateOutage() {
        boolean timeLeft = Millis.now() - searchingSince < retryTimeout;
        boolean retryCanHelp = failures.values().stream().anyMatch(Failure::isTemporary);
        if (timeLeft && retryCanHelp) {
            outage = null;
            outageTimer.cancel();
            return;
        }

        boolean begins = outage == null;
        outage = describeOutage();
        if (begins) {
            listener.unavailable(outage);
        }
    }

    /** One server that is full or rejects the client decides the kind, so that the requests do not fail open. */
    private Failure describeOutage() {
        Failure worst = worstFailure();
        if (!worst.isTemporary()) {
            return worst;
        }

        String reasons = failures.entrySet().stream()
                .map(entry -> entry.getKey() + ": " + entry.getValue().getMessage())
                .collect(Collectors.joining("; "));
        return new Failure(worst.kind(), "no server is available: " + reasons, worst.getCause());
    }

    private void read() {
        try {
            connection.read();
        } catch (IOException | RuntimeException e) { // a reply of the wrong shape throws the latter
            if (connection != null) {
                reconnect(Failure.ofConnection(e));
            }
        }
    }

    private void ping() {
        connection.send(PING, this::onPong);
        pingTimer.setAfter(PING_INTERVAL_MS);
    }

    private void onPong(Object reply) {
        if (!(reply instanceof ErrorReply error)) {
            lastPingFailed = false;
            backoff = 0;
            return;
        }

        // One CLUSTERDOWN may be an election, which is no reason to move thousands of waits.
        if (error.code().equals("CLUSTERDOWN") && !lastPingFailed) {
            lastPingFailed = true;
            return;
        }
        reconnect(Failure.down(error.text()));
    }

    private void checkSilence() {
        // The clock is read before the socket, so that a pause of the JVM is never taken for the server's silence.
        long now = Millis.now();
        read();
        if (connection == null) {
            return;
        }

        long silence = connection.silenceAt(now);
        if (silence >= MAX_SILENCE_MS) {
            reconnect(Failure.down("no reply within " + MAX_SILENCE_MS + " ms"));
        } else {
            silenceTimer.setAt(now + MAX_SILENCE_MS - silence);
        }
    }
}
