package io.github.semserver;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/** A reply in which names and values alternate. It is short, so searching it costs less than building a map. */
record Fields(List<?> reply) {
    static Fields of(Object reply) {
        return new Fields((List<?>) reply);
    }

    /** Returns null if the field is missing. */
    Object get(String name) {
        for (int i = 0; i + 1 < reply.size(); i += 2) {
            if (name.equals(reply.get(i))) {
                return reply.get(i + 1);
            }
        }
        return null;
    }

    /** A missing field is -1, like one that is unset. */
    long number(String name) {
        return get(name) instanceof Long value ? value : -1;
    }

    OptionalLong limit(String name) {
        return number(name) < 0 ? OptionalLong.empty() : OptionalLong.of(number(name));
    }

    Optional<Duration> duration(String name) {
        return Millis.toOptional(number(name));
    }

    Optional<Rate> rate(String name) {
        return duration(name + "_period_ms").map(period -> new Rate(number(name), period, number(name + "_burst")));
    }
}
