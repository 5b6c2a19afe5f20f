package io.github.semserver;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** A semaphore's name and the options of SEM.ACQUIRE. */
record Request(String name, Map<Option, String> options) {
    enum Option {
        CAPACITY,
        LEASE,
        PERMITS,
        GROUP,
        PRIORITY,
        MAXWAITERS,
        LABEL
    }

    /** Identifies the requests that the server grants in order of arrival. */
    record QueueId(String name, String group, String priority) {}

    Request with(Option option, Object value) {
        var copy = new HashMap<>(options);
        copy.put(option, Objects.requireNonNull(value, option.name()).toString());
        return new Request(name, copy);
    }

    QueueId queueId() {
        return new QueueId(name, options.getOrDefault(Option.GROUP, ""), options.getOrDefault(Option.PRIORITY, "0"));
    }

    int maxWaiters() {
        return Integer.parseInt(options.getOrDefault(Option.MAXWAITERS, "0"));
    }

    Object[] arguments(String holder, Duration wait) {
        List<Object> arguments = new ArrayList<>(List.of(name, "HOLDER", holder, "WAIT", wait.toMillis()));
        options.forEach((option, value) -> arguments.addAll(List.of(option, value)));
        return arguments.toArray();
    }
}
