package io.github.semserver;

import java.time.Duration;
import java.util.List;

/**
 * A waiting request in a listing.
 *
 * @param holder the holder ID
 * @param permits how many permits it asks for
 * @param waited how long it has waited
 * @param remaining the rest of its wait on the server
 * @param label the request's label, or else the client's address
 * @param group the tenant, or an empty string
 * @param priority its head start in the queue
 * @param cost the estimated cost
 */
public record WaiterInfo(
        String holder,
        long permits,
        Duration waited,
        Duration remaining,
        String label,
        String group,
        Duration priority,
        long cost) {
    static WaiterInfo parse(List<?> row) {
        return new WaiterInfo(
                (String) row.get(0),
                (Long) row.get(1),
                Duration.ofMillis((Long) row.get(2)),
                Duration.ofMillis((Long) row.get(3)),
                (String) row.get(4),
                (String) row.get(5),
                Duration.ofMillis((Long) row.get(6)),
                (Long) row.get(7));
    }
}
