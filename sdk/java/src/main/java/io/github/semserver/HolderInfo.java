package io.github.semserver;

import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * A grant in a listing.
 *
 * @param holder the holder ID
 * @param token the fencing token
 * @param slot the lowest slot, or -1 if it has none
 * @param permits how many permits it has
 * @param remaining the rest of the lease; empty if it never expires
 * @param held the time since the grant; unknown if the token is 0, as for a raw client in Redis mode
 * @param label the request's label, or else the client's address
 * @param group the tenant, or an empty string
 * @param cost the estimated cost
 */
public record HolderInfo(
        String holder,
        long token,
        long slot,
        long permits,
        Optional<Duration> remaining,
        Duration held,
        String label,
        String group,
        long cost) {
    static HolderInfo parse(List<?> row) {
        return new HolderInfo(
                (String) row.get(0),
                (Long) row.get(1),
                (Long) row.get(2),
                (Long) row.get(3),
                Millis.toOptional((Long) row.get(4)),
                Duration.ofMillis((Long) row.get(5)),
                (String) row.get(6),
                (String) row.get(7),
                (Long) row.get(8));
    }
}
