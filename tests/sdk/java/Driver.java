import io.github.semserver.DistributedSemaphore;
import io.github.semserver.Permit;
import io.github.semserver.PermitLostException;
import io.github.semserver.Semserver;
import io.github.semserver.ServerException;
import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.SslOptions;
import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Collectors;

/** Calls the library on command. The protocol is described in ../doc.go. */
public final class Driver {
    private final Map<String, Semserver> clients = new HashMap<>();
    private final Map<String, Task> tasks = new HashMap<>();

    public static void main(String[] args) {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        input.lines().forEach(new Driver()::execute);
    }

    private void execute(String line) {
        String[] words = line.split(" +");
        String id = words[1];
        Map<String, String> options = Arrays.stream(words, 2, words.length)
                .map(word -> word.split("=", 2))
                .collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));
        switch (words[0]) {
            case "client" -> clients.put(id, client(options));
            case "finish" -> tasks.get(id).finish.countDown();
            case "cancel" -> tasks.get(id).interrupt();
            case "inspect" -> tasks.get(id).inspect();
            default -> {
                tasks.put(id, new Task(words[0], id, clients.get(options.get("client")), options));
                tasks.get(id).start();
            }
        }
    }

    private static Semserver client(Map<String, String> options) {
        Semserver.Builder builder = Semserver.builder();
        options.forEach((key, value) -> {
            switch (key) {
                case "addrs" -> builder.addresses(value.split(","));
                case "retry" -> builder.retryTimeout(millis(value));
                case "connections" -> builder.maxConnections(Integer.parseInt(value));
                case "ca" -> builder.redisClient(trusting(new File(value)));
                default -> throw new IllegalArgumentException("unknown option " + key);
            }
        });
        return builder.build();
    }

    private static RedisClient trusting(File ca) {
        SslOptions tls = SslOptions.builder().trustManager(ca).build();
        RedisClient redis = RedisClient.create();
        redis.setOptions(ClientOptions.builder().sslOptions(tls).build());
        return redis;
    }

    private static Duration millis(String value) {
        return Duration.ofMillis(Long.parseLong(value));
    }

    private static final class Task extends Thread {
        private final CountDownLatch finish = new CountDownLatch(1);
        private final String verb;
        private final Semserver client;
        private final Map<String, String> options;
        private volatile Permit held;

        Task(String verb, String id, Semserver client, Map<String, String> options) {
            super(id);
            this.verb = verb;
            this.client = client;
            this.options = options;
        }

        @Override
        public void run() {
            try {
                switch (verb) {
                    case "start" -> hold();
                    case "pause" -> client.pause(options.get("name"), millis(options.get("for")));
                    case "close" -> client.close();
                    default -> throw new IllegalArgumentException("unknown command " + verb);
                }
                report("ended", "OK");
            } catch (InterruptedException e) {
                report("ended", "Canceled");
            } catch (ServerException e) {
                report("ended", "ServerError:" + e.code(), e.getMessage());
            } catch (RuntimeException e) {
                report("ended", e.getClass().getSimpleName().replace("Exception", ""), e.getMessage());
            }
        }

        private void hold() throws InterruptedException {
            try (Permit permit = acquire()) {
                held = permit;
                permit.onLost().thenRun(() -> report("lost"));
                if (permit.isGranted()) {
                    report("entered", permit.holder(), permit.token(), permit.slot());
                } else {
                    report("entered");
                }
                while (options.containsKey("work")) {
                    long time = System.currentTimeMillis();
                    permit.check();
                    report("worked", time);
                    Thread.sleep(5);
                }
                finish.await();
            }
        }

        private Permit acquire() throws InterruptedException {
            DistributedSemaphore semaphore = client.semaphore(options.get("name"));
            for (var option : options.entrySet()) {
                String value = option.getValue();
                semaphore = switch (option.getKey()) {
                    case "capacity" -> semaphore.capacity(Integer.parseInt(value));
                    case "lease" -> semaphore.lease(millis(value));
                    case "permits" -> semaphore.permits(Integer.parseInt(value));
                    case "group" -> semaphore.group(value);
                    case "priority" -> semaphore.priority(millis(value));
                    case "maxwaiters" -> semaphore.maxWaiters(Integer.parseInt(value));
                    case "label" -> semaphore.label(value);
                    case "failopen" -> semaphore.failOpen(true);
                    default -> semaphore;
                };
            }
            return options.containsKey("wait") ? semaphore.acquire(millis(options.get("wait"))) : semaphore.acquire();
        }

        private void inspect() {
            try {
                report("state", held.isLost(), held.remaining().toMillis(), held.token());
            } catch (PermitLostException e) {
                report("state", held.isLost(), held.remaining().toMillis(), "-");
            }
        }

        private void report(String event, Object... values) {
            String rest = Arrays.stream(values).map(value -> " " + value).collect(Collectors.joining());
            System.out.println(event + " " + getName() + rest.replace('\n', ' '));
        }
    }
}
