package io.github.semserver;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.net.URLEncoder;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * What another process needs to know about a detached grant. sdk/README.md specifies the format for all libraries.
 *
 * @param token 0 for work that has failed open
 */
record Handle(String name, String holder, long token, List<SlotRange> slots) {
    private static final String RANGE = "\\d{1,16}-\\d{1,16}";
    private static final Pattern PATTERN =
            Pattern.compile("semserver:([^:]+):([^:]+):(\\d{1,16}):(" + RANGE + "(?:," + RANGE + ")*+)?");

    /** Undoes {@link #format}, or throws {@link IllegalArgumentException}. */
    static Handle parse(String text) {
        Resp.checkLength(text);
        Matcher fields = PATTERN.matcher(text);
        if (!fields.matches()) {
            throw new IllegalArgumentException("\"%.100s\" is not the handle of a detached permit".formatted(text));
        }

        var slots = new ArrayList<SlotRange>();
        if (fields.group(4) != null) {
            for (String range : fields.group(4).split(",")) {
                String[] ends = range.split("-");
                slots.add(new SlotRange(Long.parseLong(ends[0]), Long.parseLong(ends[1])));
            }
        }

        String name = URLDecoder.decode(fields.group(1), UTF_8);
        String holder = URLDecoder.decode(fields.group(2), UTF_8);
        return new Handle(name, holder, Long.parseLong(fields.group(3)), List.copyOf(slots));
    }

    String format() {
        String ranges =
                slots.stream().map(range -> range.first() + "-" + range.last()).collect(Collectors.joining(","));
        return String.join(
                ":",
                "semserver",
                URLEncoder.encode(name, UTF_8),
                URLEncoder.encode(holder, UTF_8),
                Long.toString(token),
                ranges);
    }
}
