package io.github.semserver;

import java.util.List;

/**
 * The permits of a semaphore.
 *
 * @param capacity how many there are
 * @param inUse how many are held, which can exceed a capacity that was reduced
 * @param available how many are free
 */
public record Usage(long capacity, long inUse, long available) {
    static Usage parse(List<?> fields) {
        return new Usage((Long) fields.get(0), (Long) fields.get(1), (Long) fields.get(2));
    }
}
