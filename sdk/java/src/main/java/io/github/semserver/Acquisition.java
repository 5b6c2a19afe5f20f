package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One call to acquire, on the caller's thread. Every attempt has the same holder, so nothing is granted twice. */
final class Acquisition {
    private static final Pattern MAX_WAIT = Pattern.compile("^ERR WAIT .*?([1-9]\\d*)\\D*--max-wait");
    private static final String PROCESS =
            hostName() + "-" + ProcessHandle.current().pid();

    final String holder = PROCESS + "-" + Long.toHexString(UUID.randomUUID().getLeastSignificantBits());
    private final Semserver client;
    private final String name;
    private final Map<String, Object> options;
    private final long deadline;
    private Connection pooled;
    private CompletableFuture<List<Object>> reply;
    private int unresolved; // requests that may have left a waiter or a grant on the server

    Acquisition(Semserver client, String name, Map<String, Object> options, long wait) {
        this.client = client;
        this.name = name;
        this.options = options;
        this.deadline = Lease.now() + wait;
    }

    Permit run() throws InterruptedException {
        // The server must count the requests that have MAXWAITERS, so they do not queue in this process.
        boolean counted = !options.getOrDefault("MAXWAITERS", 0).equals(0);
        Object queue = List.of(name, options.getOrDefault("GROUP", ""), options.getOrDefault("PRIORITY", 0L));
        Semaphore turns = client.pool.join(queue);
        CompletableFuture<Void> done = client.track();
        boolean hasTurn = false;
        try {
            client.checkOpen();
            client.servers.admit();
            hasTurn = !counted && remainingWait() > 0 && turns.tryAcquire(remainingWait(), MILLISECONDS);
            return client.retry(deadline, this::attempt);
        } finally {
            if (unresolved > 0) {
                long giveUpAt = Lease.now() + 3000;
                client.cleaner.execute(() -> cleanUp(giveUpAt, done));
            } else {
                returnConnection();
                done.complete(null);
            }
            turns.release(hasTurn ? 1 : 0);
            client.pool.leave(queue);
        }
    }

    private long remainingWait() {
        return Math.max(deadline - Lease.now(), 0);
    }

    private Optional<Permit> attempt(Server server) throws InterruptedException {
        if (pooled == null && remainingWait() > 0) {
            // Without a connection, try now and every second, so that busy semaphores cannot block a free one.
            pooled = client.pool.idle.poll(reply == null ? 0 : Math.min(remainingWait(), 1000), MILLISECONDS);
        }
        long start = Lease.now();
        long wanted = remainingWait();
        long wait = pooled == null ? 0 : Math.min(wanted, server.maxWait);
        List<Object> grant;
        try {
            grant = send(server, wait);
        } catch (NoPermitException | ServerException e) {
            unresolved--;
            Matcher limit = MAX_WAIT.matcher(e.getMessage());
            if (!limit.find() || Long.parseLong(limit.group(1)) >= wait) {
                throw e;
            }
            server.maxWait = Long.parseLong(limit.group(1));
            return Optional.empty();
        }
        if (grant.size() > 1) {
            return accept(server, start, grant);
        }
        unresolved--;
        boolean canceled = Lease.now() - start < wait * 99 / 100;
        if (wait == wanted || canceled) {
            throw new NoPermitException("no permit of semaphore \"" + name + "\" was granted", null);
        }
        return Optional.empty();
    }

    private List<Object> send(Server server, long wait) throws InterruptedException {
        client.checkOpen();
        List<Object> args = new ArrayList<>(List.of(name, "HOLDER", holder, "WAIT", wait));
        options.forEach((option, value) -> args.addAll(List.of(option, value)));
        Connection connection = wait > 0 ? pooled : server.requests;
        reply = connection.send(server, wait + Server.REPLY_TIMEOUT, Command.ACQUIRE, args.toArray());
        unresolved++;
        try {
            Connection.await(CompletableFuture.anyOf(reply, server.down));
            return reply.join();
        } catch (UnavailableException e) {
            client.checkOpen(); // if the client is closing, the cleanup still needs the reply
            if (wait > 0) {
                pooled.disconnect();
            }
            throw e;
        }
    }

    /** Takes a grant, which is [holder, token, slot, lease, replayed], unless it has already expired. */
    private Optional<Permit> accept(Server server, long start, List<Object> grant) throws InterruptedException {
        long token = (Long) grant.get(1);
        Lease lease = new Lease(start, (Long) grant.get(3));
        if (grant.get(4).equals(1L) || lease.age() >= lease.length() / 10) {
            lease = Connection.await(server.renew(name, holder, token));
        }
        if (lease.length() == 0 && start >= deadline) {
            throw new NoPermitException("the permit of semaphore \"" + name + "\" expired before it arrived", null);
        } else if (lease.length() == 0) {
            return Optional.empty();
        }
        Permit permit = new Permit(client, name, holder, token, Math.toIntExact((Long) grant.get(2)), lease);
        permit.keepAlive();
        unresolved = 0;
        return Optional.of(permit);
    }

    /** Leaves the queue and releases any grant. SEM.CANCEL can overtake the request, so it may have to be repeated. */
    private void cleanUp(long giveUpAt, CompletableFuture<Void> done) {
        do {
            client.servers.deliver(giveUpAt, 1000, Command.CANCEL, name, holder);
            Servers.awaitQuietly(reply, 50);
        } while (!reply.isDone() && Lease.now() < giveUpAt);
        if (pooled != null && !reply.isDone()) {
            pooled.disconnect();
        }
        returnConnection();
        client.servers.deliver(giveUpAt + 3000, 1000, Command.RELEASE, name, holder);
        done.complete(null);
    }

    private void returnConnection() {
        if (pooled != null) {
            client.pool.idle.push(pooled);
        }
    }

    private static String hostName() {
        try {
            return InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            return "unknown";
        }
    }
}
