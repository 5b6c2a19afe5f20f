package io.github.semserver;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.InetAddress;
import java.net.URLDecoder;
import java.net.UnknownHostException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Where a server listens. Its string form has no password. */
sealed interface Address {
    /** Returns the login from the URL, or null. */
    Login login();

    /** Parses a comma-separated list. */
    static List<Address> parseList(String list) {
        String[] entries = list.split(",", -1);
        var addresses = new ArrayList<Address>();
        for (int i = 0; i < entries.length; i++) {
            try {
                Address address = parse(entries[i].strip());

                // A password that contains ",/" splits its URL into what looks like a host and a path.
                boolean restOfUrl = address instanceof Unix && entries[i].contains("@") && list.contains("://");
                if (restOfUrl) {
                    throw new IllegalArgumentException();
                }
                addresses.add(address);
            } catch (IllegalArgumentException | UnknownHostException e) {
                // No part of the list may appear, not even in a cause. A password with a comma spans several entries.
                throw new IllegalArgumentException("address " + (i + 1) + " is invalid; use host[:port],"
                        + " redis[s]://user:password@host[:port] or /path, and percent-encode the password");
            }
        }
        return addresses;
    }

    private static Address parse(String entry) throws UnknownHostException {
        // A socket takes no parameters either. Errors would repeat one such as ?password= as part of its path.
        if (entry.contains("?") || entry.chars().anyMatch(Character::isWhitespace)) {
            throw new IllegalArgumentException();
        }
        if (entry.startsWith("/")) {
            return new Unix(Path.of(entry));
        }
        if (entry.startsWith("unix:/")) {
            return new Unix(Path.of(entry.substring("unix:".length())));
        }
        return Tcp.parse(entry);
    }

    /** A Unix socket. */
    record Unix(Path path) implements Address {
        @Override
        public Login login() {
            return null;
        }

        @Override
        public String toString() {
            return path.toString();
        }
    }

    /**
     * A TCP port.
     *
     * @param host a name or an IP address, without brackets
     * @param login from the URL, or null
     */
    record Tcp(String host, int port, boolean tls, Login login) implements Address {
        private static final int DEFAULT_PORT = 7360;
        private static final int MAX_PORT = 65535;

        // java.net.URI finds no host in a name with an underscore, which is common with Docker Compose.
        private static final Pattern HOST_AND_PORT =
                Pattern.compile("(?:(?<name>[\\w-]+(?:\\.[\\w-]+)*\\.?)|\\[(?<ip>.*:.*)])(?::(?<port>\\d{1,5}))?");
        private static final Pattern URL = Pattern.compile(
                "(?i)redis(?<tls>s)?://(?:(?<user>[^:/?#]*):(?<password>[^/?#]+)@)?(?<server>[^@/?#]*)(?:/0?)?");

        private static Tcp parse(String entry) throws UnknownHostException {
            Matcher url = URL.matcher(entry);
            if (!url.matches()) {
                return parseHostAndPort(entry, false, null);
            }

            Login login = null;
            if (url.group("password") != null) {
                login = Login.withPassword(percentDecode(url.group("user")), percentDecode(url.group("password")));
            }
            return parseHostAndPort(url.group("server"), url.group("tls") != null, login);
        }

        private static Tcp parseHostAndPort(String text, boolean tls, Login login) throws UnknownHostException {
            Matcher parts = HOST_AND_PORT.matcher(text);
            if (!parts.matches()) {
                throw new IllegalArgumentException();
            }

            int port = parts.group("port") == null ? DEFAULT_PORT : Integer.parseInt(parts.group("port"));
            if (port < 1 || port > MAX_PORT) {
                throw new IllegalArgumentException();
            }

            String ip = parts.group("ip");
            if (ip != null) {
                InetAddress.getByName("[" + ip + "]"); // with brackets, it only checks the syntax
                return new Tcp(ip, port, tls, login);
            }

            String name = parts.group("name");
            if (name.chars().allMatch(Character::isDigit)) {
                throw new IllegalArgumentException(); // a port without a host
            }
            return new Tcp(name, port, tls, login);
        }

        private static String percentDecode(String text) {
            return URLDecoder.decode(text.replace("+", "%2B"), UTF_8); // only in a form is + a space
        }

        @Override
        public String toString() {
            return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
        }
    }
}
