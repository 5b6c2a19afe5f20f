package docs;

import static docs.Example.Reactor.*;
import static docs.Example.Web.*;

import com.sun.net.httpserver.HttpServer;
import io.github.semserver.*;
import java.io.*;
import java.net.*;
import java.net.http.*;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import javax.net.ssl.*;
import org.redisson.api.*;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.task.TaskExecutionAutoConfiguration;
import org.springframework.context.annotation.*;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import reactor.core.Disposable;
import reactor.core.publisher.Mono;

/** Surrounds a block of Java from a page. The names are fields, so that a block can declare its own. */
class Example {
    static Semserver semserver = Semserver.create();
    static DistributedSemaphore api = semserver.semaphore("api").capacity(5);
    static ExecutorService executor = Executors.newCachedThreadPool();
    static RedissonClient redisson;

    // The rows never end, so only the loss of its permit stops a block that writes them.
    static Iterable<String> rows = () -> Stream.generate(() -> "row").iterator();

    public static void main(String[] args) throws Exception {
        if (Boolean.getBoolean("redisson")) {
            redisson = org.redisson.Redisson.create();
        }
        try {
            // SNIPPET
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0); // Redisson's threads would keep the JVM running
    }

    static void work() throws Exception {
        new ProcessBuilder("work").inheritIO().start().waitFor();
    }

    static void callApi(long token) throws Exception {
        work();
    }

    static void warmCache() throws Exception {
        work();
    }

    static long askModel() {
        return 4500;
    }

    static void write(String row) throws InterruptedException {
        Thread.sleep(100);
    }

    /** Returns when all permits of "api" are free again. */
    static void awaitRelease() throws Exception {
        api.permits(5).acquire(Duration.ofSeconds(30)).close();
    }

    /** Returns only when it is interrupted. */
    static void longCall() {
        while (!Thread.interrupted()) {
            LockSupport.park();
        }
    }

    /** Gets SIGTERM in the middle of its work. It leaves the thread interrupted, which must not prevent the release. */
    static String runBatch() throws Exception {
        work();
        new ProcessBuilder("sh", "-c", "kill " + ProcessHandle.current().pid()).start();
        longCall();
        Thread.currentThread().interrupt();
        return "stopped";
    }

    /** A service that runs "work" before it answers. It starts when a block first uses one of the fields. */
    static class Web {
        static HttpClient http = HttpClient.newHttpClient();
        static HttpRequest request = HttpRequest.newBuilder(start()).build();

        private static URI start() {
            try {
                HttpServer server = HttpServer.create(new InetSocketAddress(8000), 0);
                server.createContext("/", exchange -> {
                    new ProcessBuilder("work").start().getInputStream().transferTo(System.out);
                    exchange.sendResponseHeaders(200, -1);
                    exchange.close();
                });
                server.start();
                return URI.create("http://localhost:8000");
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    }

    static class Reactor {
        static volatile Duration limit = Duration.ofMinutes(1);
        private static volatile Mono<String> service;

        static Mono<String> callService() {
            return service;
        }

        /** Ends subscriptions in every way. Each must take its own permit of "api", and free it. */
        static void check(Mono<String> result) throws Exception {
            awaitRelease(); // without a subscriber, it takes none

            // The work succeeds.
            service = Mono.fromCallable(() -> {
                work();
                return "done";
            });
            result.block();
            awaitRelease();

            // The work fails, and so does its retry.
            service = Mono.error(new IOException());
            result.retry(1).onErrorComplete(IOException.class).block();
            awaitRelease();

            // Five callers hang up during the work, and one while it waits.
            service = Mono.never();
            List<Disposable> callers = Stream.generate(result::subscribe).limit(5).toList();
            awaitState(5, 0);
            Disposable waiter = result.subscribe();
            awaitState(5, 1);
            waiter.dispose();
            awaitState(5, 0);
            callers.forEach(Disposable::dispose);
            awaitRelease();

            // The wait times out.
            try (Permit all = api.permits(5).acquire()) {
                limit = Duration.ofMillis(50);
                result.onErrorComplete(TimeoutException.class).block();
                awaitState(5, 0);
            }
        }

        private static void awaitState(int inUse, int waiters) throws Exception {
            long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(30);
            while (true) {
                SemaphoreInfo info = semserver.info("api");
                if (info.inUse() == inUse && info.waiters() == waiters) {
                    return;
                }
                if (System.nanoTime() - deadline > 0) {
                    throw new TimeoutException("want " + inUse + " in use and " + waiters + " waiters, got " + info);
                }
                Thread.sleep(10);
            }
        }
    }

    static class Spring {
        private static final AtomicInteger endedJobs = new AtomicInteger();
        private static DistributedSemaphore semaphore;

        /**
         * Starts an application with this configuration, and works with a permit of its semaphore. Then it leaves 20 jobs
         * to the executor of {@code @Async}, which has to finish them while the JVM exits.
         */
        static void run(Class<?> configuration) throws Exception {
            SpringApplication.getShutdownHandlers().add(Spring::report); // the first handler runs last
            var context = new SpringApplication(TaskExecutionAutoConfiguration.class, configuration).run(
                    "--semserver.addresses=sem-1,sem-2,sem-3",
                    "--spring.task.execution.shutdown.await-termination=true",
                    "--spring.task.execution.shutdown.await-termination-period=60s");
            semaphore = context.getBean(DistributedSemaphore.class);
            try (Permit permit = semaphore.acquire()) {
                work();
            }

            ExecutorService pool = context.getBean(ThreadPoolTaskExecutor.class).getThreadPoolExecutor();
            for (int i = 0; i < 20; i++) {
                pool.submit(() -> {
                    try (Permit permit = semaphore.acquire()) {
                        while (!pool.isShutdown()) {
                            Thread.sleep(10);
                        }
                    }
                    return endedJobs.incrementAndGet();
                });
            }
        }

        private static void report() {
            System.out.println(endedJobs + " jobs have ended.");
            try {
                semaphore.acquireAsync().join();
            } catch (CompletionException e) {
                System.out.println(e.getCause().getMessage());
            }
        }
    }
}
