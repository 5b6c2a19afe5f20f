package io.github.semserver;

import java.util.ArrayList;
import java.util.List;

/**
 * The server's reply to a successful acquire.
 *
 * @param replayed whether an earlier attempt got this grant
 * @param operatorCapacity the capacity that an operator has set; not positive if there is none
 */
record Grant(long token, List<SlotRange> slots, GrantedLease lease, boolean replayed, long operatorCapacity) {
    /** What work that runs without a permit gets. */
    static final Grant NONE = new Grant(0, List.of(), new GrantedLease(Millis.FOREVER, "none"), false, -1);

    /**
     * The lease that a grant or a renewal got.
     *
     * @param length in milliseconds, or 0 if the grant has ended
     * @param reason why the lease is shorter than requested or has ended, or "none"
     */
    record GrantedLease(long length, String reason) {
        /** Parses the reply to SEM.ACQUIRE or SEM.RENEW. The server reports a lease that never expires as -1. */
        static GrantedLease parse(Fields fields) {
            long lease = (Long) fields.get("lease_ms");
            String reason = fields.get("lease_reason") instanceof String text ? text : "none";
            return new GrantedLease(lease < 0 ? Millis.FOREVER : lease, reason);
        }

        /** Returns whether the lease ends, or has ended, at the grant's MAXHOLD. No renewal can extend it. */
        boolean endsAtMaxHold() {
            return reason.equals("max_hold");
        }
    }

    static Grant parse(Fields fields) {
        var slots = new ArrayList<SlotRange>();
        for (Object element : (List<?>) fields.get("slots")) {
            List<?> range = (List<?>) element;
            slots.add(new SlotRange((Long) range.get(0), (Long) range.get(1)));
        }

        return new Grant(
                fields.number("token"),
                List.copyOf(slots),
                GrantedLease.parse(fields),
                fields.number("replayed") == 1,
                fields.number("operator_capacity"));
    }
}
