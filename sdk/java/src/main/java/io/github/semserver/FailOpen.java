package io.github.semserver;

import io.github.semserver.EventLoop.Timer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;

/** Lets work start without a permit during an outage, within each request's limit and after its random delay. */
final class FailOpen {
    /**
     * A request's options.
     *
     * @param limit how many may run without a permit at once, or null
     * @param delay the longest delay in milliseconds, or null
     */
    record Policy(boolean enabled, Integer limit, Long delay) {
        static final Policy OFF = new Policy(false, null, null);

        void validate() {
            if (!enabled && (limit != null || delay != null)) {
                throw new IllegalArgumentException("failOpenLimit and failOpenDelay need failOpen(true)");
            }
        }

        private boolean admits(int running) {
            return limit == null || running < limit;
        }

        long randomDelay() {
            return delay == null ? 0 : ThreadLocalRandom.current().nextLong(delay + 1);
        }
    }

    private final EventLoop loop;

    /** By semaphore. Invariant: something runs or waits at each gate. */
    private final Map<String, Gate> gates = new HashMap<>();

    /** The acquisitions that wait at a gate or for their delay. */
    private final Map<Acquisition, Entry> entries = new HashMap<>();

    /** Whether this outage has been logged. */
    private boolean warned;

    FailOpen(EventLoop loop) {
        this.loop = loop;
    }

    /**
     * Takes over an acquisition that no server can serve. It fails if its wait passes before there is room.
     *
     * @param delay how many milliseconds it sleeps once there is room
     */
    void add(Acquisition acquisition, Failure reason, long delay) {
        Gate gate = gateOf(acquisition.request().name());
        var entry = new Entry(acquisition, gate, reason, delay);
        entries.put(acquisition, entry);

        if (entry.hasRoom()) {
            entry.admit();
        } else {
            gate.queue.add(entry);
            entry.timer.setAt(acquisition.deadline());
        }
    }

    /** Removes an acquisition that has not started, if it is here. */
    void remove(Acquisition acquisition) {
        Entry entry = entries.get(acquisition);
        if (entry != null) {
            entry.leave();
            advance(entry.gate);
        }
    }

    /** Removes and returns all acquisitions that have not started. */
    List<Acquisition> removeAll() {
        var all = new ArrayList<>(entries.keySet());
        List.copyOf(entries.values()).forEach(Entry::leave);
        gates.values().removeIf(Gate::isUnused);
        return all;
    }

    /** Counts running work that has lost its permit. It may exceed the limit. */
    void adopt(String name) {
        gateOf(name).running++;
    }

    /** Makes room after work without a permit has ended. */
    void finished(String name) {
        Gate gate = gates.get(name);
        gate.running--;
        advance(gate);
    }

    /** Lets the next outage log its warning. */
    void outageEnded() {
        warned = false;
    }

    private Gate gateOf(String name) {
        return gates.computeIfAbsent(name, Gate::new);
    }

    /** Admits the entries of a gate in order, as far as their limits allow. */
    private void advance(Gate gate) {
        while (!gate.queue.isEmpty()) {
            Entry first = gate.queue.iterator().next();
            if (!first.hasRoom()) {
                break;
            }
            gate.queue.remove(first);
            first.admit();
        }

        if (gate.isUnused()) {
            gates.remove(gate.name);
        }
    }

    /** The work of one semaphore that has no permit, and the queue for it. */
    private static final class Gate {
        final String name;
        final Set<Entry> queue = new LinkedHashSet<>();

        /** Includes the entries that were admitted, and wait for their delay. */
        int running;

        Gate(String name) {
            this.name = name;
        }

        boolean isUnused() {
            return running == 0 && queue.isEmpty();
        }
    }

    /** An acquisition that waits in the queue of its gate, and, once it is admitted, for its delay. */
    private final class Entry {
        final Acquisition acquisition;
        final Gate gate;
        final Failure reason;
        final long delay;

        /** Fires at the end of the wait, or, once the entry is admitted, at the end of the delay. */
        final Timer timer = loop.newTimer(this::onTimer);

        boolean admitted;

        Entry(Acquisition acquisition, Gate gate, Failure reason, long delay) {
            this.acquisition = acquisition;
            this.gate = gate;
            this.reason = reason;
            this.delay = delay;
        }

        boolean hasRoom() {
            return acquisition.request().failOpen().admits(gate.running);
        }

        void admit() {
            admitted = true;
            gate.running++;
            timer.setAfter(delay);
        }

        void leave() {
            entries.remove(acquisition);
            timer.cancel();
            if (admitted) {
                gate.running--;
            } else {
                gate.queue.remove(this);
            }
        }

        private void onTimer() {
            if (!admitted) {
                acquisition.fail(reason.toException());
                return;
            }

            if (!warned) {
                warned = true;
                Background.warn("running without permits: " + reason.getMessage(), null);
            }
            entries.remove(acquisition);
            acquisition.startWithoutPermit();
        }
    }
}
