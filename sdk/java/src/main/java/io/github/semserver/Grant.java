package io.github.semserver;

import java.util.ArrayList;
import java.util.List;

/**
 * The server's reply to a successful acquire.
 *
 * @param lease in milliseconds
 * @param replayed whether an earlier attempt got this grant
 */
record Grant(long token, List<SlotRange> slots, long lease, boolean replayed) {
    /** What work that runs without a permit gets. */
    static final Grant NONE = new Grant(0, List.of(), Millis.FOREVER, false);

    /** Parses [holder, token, slot, lease, replayed], which is followed by all slots if the request had SLOTS. */
    static Grant parse(List<?> fields) {
        long token = (Long) fields.get(1);
        long slot = (Long) fields.get(2);
        long lease = parseLease((Long) fields.get(3));
        boolean replayed = (Long) fields.get(4) == 1;

        var slots = new ArrayList<SlotRange>();
        if (fields.size() > 5) {
            for (Object element : (List<?>) fields.get(5)) {
                List<?> range = (List<?>) element;
                slots.add(new SlotRange((Long) range.get(0), (Long) range.get(1)));
            }
        } else if (slot >= 0) {
            slots.add(new SlotRange(slot, slot));
        }
        return new Grant(token, List.copyOf(slots), lease, replayed);
    }

    /** The server reports a lease that never expires as -1. */
    static long parseLease(long lease) {
        return lease < 0 ? Millis.FOREVER : lease;
    }
}
