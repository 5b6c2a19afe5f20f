package io.github.semserver;

import io.lettuce.core.RedisURI;
import java.net.URI;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

final class Addresses {
    private static final int DEFAULT_PORT = 7360;
    // java.net.URI finds no host in a name with an underscore, which is common with Docker Compose.
    private static final Pattern AUTHORITY = Pattern.compile("(.*@)?(?<host>[\\w.-]+|\\[.+])(:(?<port>\\d+))?");
    private static final String INVALID =
            "invalid address (examples: host:7360, rediss://user:password@host); percent-encode the password";

    private Addresses() {}

    static List<RedisURI> fromEnvironment() {
        String list = System.getenv().getOrDefault("SEMSERVER_ADDR", "");
        return parseAll(list.isBlank() ? "127.0.0.1" : list);
    }

    static List<RedisURI> parseAll(String... addresses) {
        return Arrays.stream(addresses)
                .flatMap(list -> Arrays.stream(list.split(",", -1)))
                .map(String::strip)
                .map(Addresses::parse)
                .toList();
    }

    private static RedisURI parse(String address) {
        try {
            URI url = URI.create(address.contains("://") ? address : "redis://" + address);
            Matcher authority = AUTHORITY.matcher(Objects.toString(url.getRawAuthority(), ""));
            if (!authority.matches()) {
                throw new IllegalArgumentException(INVALID);
            }
            String port = authority.group("port");
            return RedisURI.builder(RedisURI.create(url))
                    .withHost(authority.group("host"))
                    .withPort(port == null ? DEFAULT_PORT : Integer.parseInt(port))
                    .build();
        } catch (IllegalArgumentException e) {
            throw new IllegalArgumentException(INVALID); // without the cause, which can contain the password
        }
    }
}
