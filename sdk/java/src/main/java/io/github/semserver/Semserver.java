package io.github.semserver;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/**
 * A thread-safe client with one connection, which it opens on first use. Share one in your application.
 *
 * <pre>{@code
 * try (Permit permit = semserver.semaphore("api").capacity(5).acquire(Duration.ofSeconds(60))) {
 *     callApi(permit.token());
 * }
 * }</pre>
 *
 * <p>The methods that contact a server throw {@link ServerException} if it rejects them, and
 * {@link UnavailableException} if none is available. An interrupt ends the call, but does not take the command back.
 */
public final class Semserver implements AutoCloseable {
    /** The system property that replaces {@code SEMSERVER_ADDR}, which a JVM cannot change for itself. */
    static final String ADDRESSES_PROPERTY = "semserver.addresses";

    private static final int PAGE_SIZE = 1000;

    private final Session session;

    private Semserver(Session session) {
        this.session = session;
    }

    /** Creates a client with default settings for these {@linkplain Builder#addresses addresses}. */
    public static Semserver create(String... addresses) {
        return builder().addresses(addresses).build();
    }

    /** Returns a builder with default settings. */
    public static Builder builder() {
        return new Builder();
    }

    /** Returns the semaphore with this name, without contacting the server. */
    public DistributedSemaphore semaphore(String name) {
        return new DistributedSemaphore(session, Objects.requireNonNull(name, "name"), Map.of(), FailOpen.Policy.OFF);
    }

    /**
     * Takes over a permit from {@link Permit#detach} of any library. The caller must close it, or detach it again. This
     * renews the lease, and never acquires. After any exception but the first, the permit stays as it is.
     *
     * @throws PermitLostException if the permit has expired or was released
     * @throws IllegalArgumentException if the handle is invalid
     */
    public Permit resume(String handle) throws InterruptedException {
        return session.resume(Handle.parse(handle));
    }

    /** Creates a semaphore, or confirms that it exists with this capacity. Otherwise the code is CONFLICT. */
    public void createSemaphore(String name, int capacity) throws InterruptedException {
        createSemaphore(name, capacity, Settings.NONE);
    }

    /** Creates a semaphore, or confirms that it exists with these values. Otherwise the code is CONFLICT. */
    public void createSemaphore(String name, int capacity, Settings settings, CreateOption... options)
            throws InterruptedException {
        List<Object> command = command("SEM.CREATE", name, capacity);
        command.addAll(settings.arguments());
        for (CreateOption option : options) {
            command.addAll(option.arguments());
        }
        session.call(command);
    }

    /** Changes the capacity of a semaphore. A smaller capacity revokes no permit. */
    public Usage resize(String name, int capacity) throws InterruptedException {
        return resize(name, capacity, Settings.NONE);
    }

    /** Changes the capacity of a semaphore, and those of its settings that are given. */
    public Usage resize(String name, int capacity, Settings settings) throws InterruptedException {
        List<Object> command = command("SEM.RESIZE", name, capacity);
        command.addAll(settings.arguments());
        return Usage.parse((List<?>) change(name, command));
    }

    /** Gives one group of a semaphore its own limit, weight, rate or budget. */
    public void setGroup(String name, String group, GroupOption... options) throws InterruptedException {
        List<Object> command = command("SEM.GROUP", name, group);
        for (GroupOption option : options) {
            command.addAll(option.arguments());
        }
        change(name, command);
    }

    /** Stops a semaphore's grants for a time, and returns the time until they resume. Zero resumes them now. */
    public Duration pause(String name, Duration duration) throws InterruptedException {
        return sendPause(name, duration, List.of());
    }

    /** Like {@link #pause(String, Duration)}, but stops only the grants of one group. */
    public Duration pause(String name, Duration duration, String group) throws InterruptedException {
        return sendPause(name, duration, List.of("GROUP", group));
    }

    /** Returns the state and the settings of a semaphore. */
    public SemaphoreInfo info(String name) throws InterruptedException {
        return SemaphoreInfo.parse((List<?>) session.call(command("SEM.INFO", name)));
    }

    /** Lists the holders of a semaphore. A long list is read in pages, so it is not a snapshot. */
    public List<HolderInfo> holders(String name) throws InterruptedException {
        return list("SEM.HOLDERS", name, HolderInfo::parse);
    }

    /** Lists the waiters of a semaphore, those of each group in queue order. A long list is read in pages. */
    public List<WaiterInfo> waiters(String name) throws InterruptedException {
        return list("SEM.WAITERS", name, WaiterInfo::parse);
    }

    /**
     * Fails pending acquires with {@link IllegalStateException} and disconnects. Held permits are lost. They are not
     * released, because their work may still be running.
     */
    @Override
    public void close() {
        session.close();
    }

    /** Sends an idempotent command for which there is no method, and returns its reply. */
    Object send(Object... arguments) throws InterruptedException {
        return session.call(command(arguments));
    }

    private Duration sendPause(String name, Duration duration, List<String> options) throws InterruptedException {
        long millis = Millis.requireAtLeast(0, duration, "duration");
        List<Object> command = command("SEM.PAUSE", name, millis);
        command.addAll(options);

        // A pause that begins or grows names no revision, because many processes send one at once.
        Object remaining = millis == 0 ? change(name, command) : session.call(command);
        return Duration.ofMillis((Long) remaining);
    }

    /**
     * Sends a change with the semaphore's current revision, and returns its reply. An attempt that we have given up can
     * still reach the server. The revision keeps it from undoing a later change.
     */
    private Object change(String name, List<Object> command) throws InterruptedException {
        long deadline = session.callDeadline();
        while (true) {
            var attempt = new ArrayList<>(command);
            attempt.addAll(revisionCondition(name, deadline));
            try {
                return session.call(attempt, deadline);
            } catch (ServerException e) {
                if (!e.code().equals("CONFLICT")) {
                    throw e;
                }
            }

            if (Millis.now() >= deadline) {
                throw new ServerException(
                        "CONFLICT \"" + name + "\" kept changing until the retry timeout; check it, and try again");
            }

            // The pause is random, so that the losers do not collide again.
            Thread.sleep(ThreadLocalRandom.current().nextLong(Commands.RETRY_DELAY_MS));
        }
    }

    /** Returns the arguments that name the current revision, or none if the user may not read it. */
    private List<Object> revisionCondition(String name, long deadline) throws InterruptedException {
        try {
            SemaphoreInfo info = SemaphoreInfo.parse((List<?>) session.call(command("SEM.INFO", name), deadline));
            return List.of("IFREVISION", info.revision());
        } catch (ServerException e) {
            if (e.code().equals("NOPERM")) {
                return List.of();
            }
            throw e;
        }
    }

    private <T> List<T> list(String listing, String name, Function<List<?>, T> parser) throws InterruptedException {
        var rows = new ArrayList<T>();
        String cursor = "0";
        do {
            List<?> page = (List<?>) session.call(command(listing, name, "CURSOR", cursor, "COUNT", PAGE_SIZE));
            for (Object row : (List<?>) page.get(1)) {
                rows.add(parser.apply((List<?>) row));
            }
            cursor = page.get(0).toString();
        } while (!cursor.equals("0"));
        return List.copyOf(rows);
    }

    /** Returns a list that can be extended. It rejects null, which must not reach the event loop. */
    private static List<Object> command(Object... arguments) {
        return new ArrayList<>(List.of(arguments));
    }

    /** The settings of a client. */
    public static final class Builder {
        private List<Address> addresses = List.of();
        private String username = "";
        private String password = "";
        private Path passwordFile;
        private Supplier<SSLContext> sslContext = () -> null;
        private long retryTimeout = 10_000;

        private Builder() {}

        /**
         * Sets the servers, as {@code host[:port]}, {@code redis[s]://user:password@host[:port]} or the path of a Unix
         * socket. The default port is 7360, and each argument can be a comma-separated list.
         * Without addresses, the client uses the system property {@code semserver.addresses}, or else
         * {@code SEMSERVER_ADDR}, or else 127.0.0.1.
         *
         * @throws IllegalArgumentException if an address is invalid
         */
        public Builder addresses(String... addresses) {
            this.addresses =
                    addresses.length == 0 ? List.of() : Address.parseList(String.join(",", List.of(addresses)));
            return this;
        }

        /**
         * Sets the user for addresses that contain no login. Without a user and a password, the client uses
         * {@code SEMSERVER_USER}, and {@code SEMSERVER_PASSWORD} or {@code SEMSERVER_PASSWORD_FILE}.
         */
        public Builder username(String username) {
            this.username = Objects.requireNonNull(username, "username");
            return this;
        }

        /** Sets the password for addresses that contain no login. */
        public Builder password(String password) {
            this.password = Objects.requireNonNull(password, "password");
            return this;
        }

        /** Sets a file whose first line is the password. It is read again for each connection. */
        public Builder passwordFile(Path passwordFile) {
            this.passwordFile = Objects.requireNonNull(passwordFile, "passwordFile");
            return this;
        }

        /** Sets the keys and the trust for {@code rediss://} addresses; by default {@link SSLContext#getDefault}. */
        public Builder sslContext(SSLContext sslContext) {
            Objects.requireNonNull(sslContext, "sslContext");
            return sslContext(() -> sslContext);
        }

        /**
         * Like {@link #sslContext(SSLContext)}, for certificates that are renewed. The loader is called now, and again
         * for each connection. If a later call throws, the client keeps the last context.
         *
         * @throws IllegalArgumentException if the first call throws
         */
        public Builder sslContext(Callable<SSLContext> loader) {
            return loadSslContext(loader, "cannot load the SSLContext");
        }

        /**
         * Sets an {@link #sslContext(Callable)} that trusts only the certificates in this PEM file. It is read again
         * for each connection.
         *
         * @throws IllegalArgumentException if the file cannot be read, or has no certificates
         */
        public Builder trustedCertificates(Path pemFile) {
            return loadSslContext(() -> TlsTransport.trusting(pemFile), "cannot read certificates from " + pemFile);
        }

        private Builder loadSslContext(Callable<SSLContext> loader, String problem) {
            var last = new AtomicReference<SSLContext>();
            try {
                last.set(Objects.requireNonNull(loader.call()));
            } catch (Exception e) {
                throw new IllegalArgumentException(problem, e);
            }

            sslContext = () -> {
                try {
                    last.set(Objects.requireNonNull(loader.call()));
                } catch (Exception e) {
                    // The files are probably being replaced right now.
                }
                return last.get();
            };
            return this;
        }

        /** Sets how long all servers may fail before requests get {@link UnavailableException}; by default 10 s. */
        public Builder retryTimeout(Duration retryTimeout) {
            this.retryTimeout = Millis.requireAtLeast(0, retryTimeout, "retryTimeout");
            return this;
        }

        /**
         * Creates the client.
         *
         * @throws IllegalArgumentException if {@code SEMSERVER_ADDR} is invalid, if a username has no password, if
         *     there is both a password and a password file, or if that file cannot be read
         */
        public Semserver build() {
            Map<String, String> environment = System.getenv();
            List<Address> servers = addresses;
            if (servers.isEmpty()) {
                String list = System.getProperty(ADDRESSES_PROPERTY, environment.getOrDefault("SEMSERVER_ADDR", ""));
                servers = Address.parseList(list.isBlank() ? "127.0.0.1" : list);
            }

            boolean needsLogin = servers.stream().anyMatch(address -> address.login() == null);
            Login login = needsLogin ? Login.choose(username, password, passwordFile, environment) : null;
            List<Dialer> dialers = servers.stream()
                    .map(address -> new Dialer(address, login, sslContext))
                    .toList();
            return new Semserver(new Session(dialers, retryTimeout));
        }
    }
}
