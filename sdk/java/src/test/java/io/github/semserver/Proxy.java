package io.github.semserver;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.IOException;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;

/** A slow network in front of a local port. */
final class Proxy implements AutoCloseable {
    private final ServerSocket listener = new ServerSocket(0, 1000);
    private final ExecutorService readers = Executors.newCachedThreadPool();
    private final ScheduledExecutorService writer = Executors.newSingleThreadScheduledExecutor();
    private final Set<Socket> sockets = ConcurrentHashMap.newKeySet();
    private volatile Duration roundTrip = Duration.ZERO;

    Proxy(int port) throws IOException {
        readers.submit(() -> {
            while (true) {
                Socket client = listener.accept();
                Socket server = new Socket("127.0.0.1", port);
                sockets.addAll(Set.of(client, server));
                readers.submit(() -> forward(client, server));
                readers.submit(() -> forward(server, client));
            }
        });
    }

    String address() {
        return "127.0.0.1:" + listener.getLocalPort();
    }

    void setRoundTrip(Duration roundTrip) {
        this.roundTrip = roundTrip;
    }

    @Override
    public void close() throws IOException {
        listener.close();
        for (Socket socket : sockets) {
            socket.close();
        }
        readers.shutdownNow();
        writer.shutdownNow();
    }

    private Void forward(Socket from, Socket to) throws IOException {
        byte[] buffer = new byte[8192];
        int length;
        while ((length = from.getInputStream().read(buffer)) > 0) {
            byte[] data = Arrays.copyOf(buffer, length);
            Callable<Void> write = () -> {
                to.getOutputStream().write(data);
                return null;
            };
            writer.schedule(write, roundTrip.toMillis() / 2, MILLISECONDS);
        }
        return null;
    }
}
