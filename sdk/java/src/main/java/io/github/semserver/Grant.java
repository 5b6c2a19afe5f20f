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
        /** The server reports a lease that never expires as -1. */
        static GrantedLease of(long lease, String reason) {
            return new GrantedLease(lease < 0 ? Millis.FOREVER : lease, reason);
        }

        /** Parses the reply to SEM.RENEW with REASON. */
        static GrantedLease parse(List<?> fields) {
            return of((Long) fields.get(0), (String) fields.get(1));
        }

        /** Returns whether the lease ends, or has ended, at the grant's MAXHOLD. No renewal can extend it. */
        boolean endsAtMaxHold() {
            return reason.equals("max_hold");
        }
    }

    /** Parses [holder, token, slot, lease, replayed, slots, reason, capacity]. Only SLOTS adds the slots. */
    static Grant parse(List<?> fields) {
        long token = (Long) fields.get(1);
        long slot = (Long) fields.get(2);
        boolean hasSlots = fields.get(5) instanceof List<?>;
        List<?> reasons = fields.subList(hasSlots ? 6 : 5, fields.size());
        GrantedLease granted = GrantedLease.of((Long) fields.get(3), (String) reasons.get(0));
        long operatorCapacity = reasons.size() > 1 ? (Long) reasons.get(1) : -1;
        boolean replayed = (Long) fields.get(4) == 1;

        var slots = new ArrayList<SlotRange>();
        if (hasSlots) {
            for (Object element : (List<?>) fields.get(5)) {
                List<?> range = (List<?>) element;
                slots.add(new SlotRange((Long) range.get(0), (Long) range.get(1)));
            }
        } else if (slot >= 0) {
            slots.add(new SlotRange(slot, slot));
        }
        return new Grant(token, List.copyOf(slots), granted, replayed, operatorCapacity);
    }
}
