package io.github.semserver;

/**
 * Consecutive slots of a permit.
 *
 * @param first the lowest slot
 * @param last the highest slot, which is included
 */
public record SlotRange(long first, long last) {}
