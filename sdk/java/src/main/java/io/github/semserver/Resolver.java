package io.github.semserver;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Locale;

/**
 * Resolves a host name past the JVM's cache.
 *
 * <p>The JVM keeps an answer for 30 seconds, and a failure for 10. A lookup just after a server has gone still gets its
 * old address, so the client would miss the new one for longer than a lease lasts. The JVM can switch that cache off
 * only for the whole application. But the cache tells upper case from lower case, and DNS does not (RFC 4343). So each
 * lookup uses a spelling whose entry has expired.
 */
final class Resolver {
    /** The time after which a spelling is used again. It exceeds the JVM's default of networkaddress.cache.ttl. */
    private static final long CYCLE_MS = 32_000;

    /** How many letters vary. Five give a new spelling every second, and a shorter name gets one less often. */
    private static final int MAX_VARIED_LETTERS = 5;

    private Resolver() {}

    /** Returns the current addresses of a host. It blocks, without a timeout. */
    static InetAddress[] resolve(String host) throws UnknownHostException {
        boolean isIpv6 = host.contains(":"); // its zone, as in fe80::1%eth0, is case-sensitive
        if (isIpv6) {
            return InetAddress.getAllByName(host);
        }

        try {
            return InetAddress.getAllByName(spellingAt(host, Millis.now()));
        } catch (UnknownHostException e) {
            return InetAddress.getAllByName(host); // some resolvers, such as jdk.net.hosts.file, need the exact name
        }
    }

    private static String spellingAt(String host, long time) {
        char[] spelling = host.toLowerCase(Locale.ROOT).toCharArray();
        long letters = host.chars().filter(Character::isLetter).count();
        long spellings = 1L << Math.min(letters, MAX_VARIED_LETTERS);

        // The bits of the spelling's number say which letters are in upper case.
        long bits = Math.floorMod(time, CYCLE_MS) * spellings / CYCLE_MS;
        for (int i = 0; bits != 0; i++) {
            if (!Character.isLetter(spelling[i])) {
                continue;
            }
            if (bits % 2 == 1) {
                spelling[i] = Character.toUpperCase(spelling[i]);
            }
            bits /= 2;
        }
        return new String(spelling);
    }
}
