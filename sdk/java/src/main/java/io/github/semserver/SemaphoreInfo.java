package io.github.semserver;

import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * The state of a semaphore.
 *
 * @param name its name
 * @param capacity how many permits it has
 * @param inUse how many permits are held, which can exceed a capacity that was reduced
 * @param available how many permits are free
 * @param quarantined how many permits are out of circulation after their lease has expired
 * @param holders the number of grants
 * @param waiters the number of waiting requests
 * @param lastToken the latest fencing token
 * @param revision a number that rises with each change of the settings, of a group, or of a pause
 * @param oldestWait how long the oldest waiter has waited; zero if there is none, or if that is unknown
 * @param nextExpiry the time until the next lease expires, if there is one
 * @param nextStart the time until the pause, the rate and the budget allow the next grant, or zero
 * @param paused the time until the pause ends, or zero
 * @param waitReason why the waiters wait: capacity, group_limit, group_rate, group_budget, rate, budget or pause;
 *     "none" without waiters
 * @param budgetAvailable the tokens in the budget; negative in debt, and 0 without a budget
 * @param settings its settings
 * @param counters what has happened since it was created
 */
public record SemaphoreInfo(
        String name,
        long capacity,
        long inUse,
        long available,
        long quarantined,
        long holders,
        long waiters,
        long lastToken,
        long revision,
        Duration oldestWait,
        Optional<Duration> nextExpiry,
        Duration nextStart,
        Duration paused,
        String waitReason,
        long budgetAvailable,
        Settings settings,
        Counters counters) {

    /**
     * What has happened since a semaphore was created.
     *
     * @param grantsImmediate grants without a wait
     * @param grantsWaited grants after a wait
     * @param refused requests that got no permit, and did not wait
     * @param waitTimeouts waits that ran out
     * @param releases grants that were released
     * @param renewals leases that were renewed
     * @param expirations leases that expired
     * @param costTotal costs charged to the budget, after settlement
     */
    public record Counters(
            long grantsImmediate,
            long grantsWaited,
            long refused,
            long waitTimeouts,
            long releases,
            long renewals,
            long expirations,
            long costTotal) {}

    /** Parses the reply to SEM.INFO. */
    static SemaphoreInfo parse(List<?> reply) {
        var fields = new Fields(reply);
        return new SemaphoreInfo(
                (String) fields.get("name"),
                fields.number("capacity"),
                fields.number("in_use"),
                fields.number("available"),
                fields.number("quarantined"),
                fields.number("holders"),
                fields.number("waiters"),
                fields.number("last_token"),
                fields.number("revision"),
                fields.duration("oldest_wait_ms").orElse(Duration.ZERO),
                fields.duration("next_expiry_ms"),
                fields.duration("next_start_ms").orElse(Duration.ZERO),
                fields.duration("paused_ms").orElse(Duration.ZERO),
                (String) fields.get("wait_reason"),
                fields.number("budget_available"),
                parseSettings(fields),
                parseCounters(fields));
    }

    private static Settings parseSettings(Fields fields) {
        return new Settings(
                fields.duration("lease_ms"),
                fields.duration("max_lease_ms"),
                fields.duration("max_hold_ms"),
                fields.duration("quarantine_ms"),
                fields.duration("idle_ms"),
                fields.limit("group_limit"),
                fields.limit("max_waiters"),
                fields.rate("rate"),
                fields.rate("budget"),
                fields.rate("group_rate"),
                fields.rate("group_budget"));
    }

    private static Counters parseCounters(Fields fields) {
        return new Counters(
                fields.number("grants_immediate"),
                fields.number("grants_waited"),
                fields.number("refused"),
                fields.number("wait_timeouts"),
                fields.number("releases"),
                fields.number("renewals"),
                fields.number("expirations"),
                fields.number("cost_total"));
    }
}
