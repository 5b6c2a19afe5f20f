package io.github.semserver;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;

/**
 * A real, empty server for your tests, on a free loopback port. It runs until {@link #close}, or until the JVM exits.
 *
 * <p>Meanwhile, the system property {@code semserver.addresses} names it. Spring's {@code @Value} reads that property,
 * and so does a new client without addresses.
 */
public final class TestServer implements AutoCloseable {
    private final ServerProcess process;
    private final String address;
    private final Semserver client;

    /** The value that the system property had before, or null. */
    private final String previousAddresses;

    /** The threads of {@link #refuse}. Like {@link #closed}, it is guarded by this object's lock. */
    private final List<Thread> refusals = new ArrayList<>();

    private boolean closed;

    private TestServer(ServerProcess process, String address) {
        this.process = process;
        this.address = address;

        // A server without a password accepts any. Naming a login keeps the client from using that of the environment.
        client = Semserver.builder().addresses(address).password("unused").build();

        Runtime.getRuntime().addShutdownHook(new Thread(process::stop, "semserver-stop"));
        previousAddresses = System.setProperty(Semserver.ADDRESSES_PROPERTY, address);
    }

    /**
     * Starts the program {@code semserver}, from the PATH or from {@code SEMSERVER_BIN}, and waits until it is ready.
     * It throws no checked exception, so that it can initialize a static field.
     *
     * @param flags further flags of the server, such as {@code --default-lease=1s}
     * @throws SemserverException if the program is missing, or fails to start
     */
    public static TestServer start(String... flags) {
        String program = System.getenv().getOrDefault("SEMSERVER_BIN", "");
        return start(program.isEmpty() ? "semserver" : program, List.of(flags));
    }

    static TestServer start(String program, List<String> flags) {
        try {
            var process = new ServerProcess(program, flags);
            try {
                return new TestServer(process, process.awaitAddress());
            } catch (IOException | InterruptedException | RuntimeException e) {
                process.stop();
                throw e;
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new SemserverException("the start of the test server was interrupted", e);
        }
    }

    /** Returns the server's host:port. */
    public String address() {
        return address;
    }

    /** Returns a client of this server, to prepare and inspect semaphores. {@link #close} closes it. */
    public Semserver client() {
        return client;
    }

    /**
     * Makes every acquire of a semaphore fail with {@link NoPermitException} until {@link #reset}, however long it is
     * willing to wait. This sets the capacity to 0 and cancels each waiter, as an operator could.
     */
    public synchronized void refuse(String name) throws InterruptedException {
        client.send("SEM.CREATE", name, 0, "IFABSENT");
        client.resize(name, 0);

        var thread = new Thread(() -> cancelWaiters(name), "semserver-refuse");
        thread.setDaemon(true);
        thread.start();
        refusals.add(thread);
    }

    /**
     * Takes away all permits of a semaphore. As in production, a holder learns of the loss at its next renewal, or when
     * it closes the permit.
     *
     * @throws SemserverException if there are none
     */
    public void revoke(String name) throws InterruptedException {
        release(name, client.holders(name).stream().map(HolderInfo::holder).toList());
    }

    /** Like {@link #revoke(String)}, for the permits of one holder. */
    public void revoke(String name, String holder) throws InterruptedException {
        release(name, List.of(holder));
    }

    /** Deletes all semaphores and ends {@link #refuse}, so that the next test finds an empty server. */
    public synchronized void reset() throws InterruptedException {
        stopRefusing();

        String cursor = "0";
        do {
            List<?> page = (List<?>) client.send("SEM.SCAN", cursor);
            for (Object name : (List<?>) page.get(1)) {
                client.send("SEM.DELETE", name, "FORCE");
            }
            cursor = page.get(0).toString();
        } while (!cursor.equals("0"));
    }

    /** Stops the server, and restores the system property. Idempotent. */
    @Override
    public synchronized void close() {
        if (closed) {
            return;
        }
        closed = true;

        try {
            stopRefusing();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt(); // the threads end by themselves
        }
        client.close();
        process.stop();

        if (previousAddresses == null) {
            System.clearProperty(Semserver.ADDRESSES_PROPERTY);
        } else {
            System.setProperty(Semserver.ADDRESSES_PROPERTY, previousAddresses);
        }
    }

    private void release(String name, List<String> holders) throws InterruptedException {
        long released = 0;
        for (String holder : holders) {
            released += (Long) client.send("SEM.RELEASE", name, holder, "FORCE");
        }
        if (released == 0) {
            throw new SemserverException("there is no permit of \"" + name + "\" to revoke");
        }
    }

    private void cancelWaiters(String name) {
        try {
            while (true) {
                for (WaiterInfo waiter : client.waiters(name)) {
                    client.send("SEM.CANCEL", name, waiter.holder());
                }
                Thread.sleep(ServerProcess.POLL_INTERVAL_MS);
            }
        } catch (InterruptedException e) {
            // This is how stopRefusing ends the thread.
        }
    }

    private void stopRefusing() throws InterruptedException {
        refusals.forEach(Thread::interrupt);
        for (Thread thread : refusals) {
            thread.join();
        }
        refusals.clear();
    }
}
