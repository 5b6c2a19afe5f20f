import io.github.semserver.DistributedSemaphore;
import io.github.semserver.Semserver;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.redisson.Redisson;
import org.redisson.api.RPermitExpirableSemaphore;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** One semaphore on one client, which all threads share. Each client has its library's default settings. */
interface Library extends AutoCloseable {
    int WAIT_SECONDS = 60;
    int LEASE_SECONDS = 30;

    /** Waits for a permit. Closing the result releases it, and waits for the server's confirmation. */
    AutoCloseable acquire() throws Exception;

    @Override
    void close();

    static Library open(String library, String address, String name, int permits) {
        return switch (library) {
            case "semserver" -> new WithSemserver(address, name, permits);
            case "redisson" -> new WithRedisson(address, name, permits);
            case "curator" -> new WithCurator(address, name, permits);
            default -> throw new IllegalArgumentException("unknown library " + library);
        };
    }

    final class WithSemserver implements Library {
        private final Semserver client;
        private final DistributedSemaphore semaphore;

        WithSemserver(String address, String name, int permits) {
            client = Semserver.create(address);
            semaphore = client.semaphore(name).capacity(permits).lease(Duration.ofSeconds(LEASE_SECONDS));
        }

        @Override
        public AutoCloseable acquire() throws Exception {
            return semaphore.acquire(Duration.ofSeconds(WAIT_SECONDS));
        }

        @Override
        public void close() {
            client.close();
        }
    }

    final class WithRedisson implements Library {
        private final RedissonClient client;
        private final RPermitExpirableSemaphore semaphore;

        WithRedisson(String address, String name, int permits) {
            Config config = new Config();
            config.useSingleServer().setAddress("redis://" + address);
            client = Redisson.create(config);
            semaphore = client.getPermitExpirableSemaphore(name);
            semaphore.trySetPermits(permits);
        }

        @Override
        public AutoCloseable acquire() throws Exception {
            String id = semaphore.tryAcquire(WAIT_SECONDS, LEASE_SECONDS, TimeUnit.SECONDS);
            Objects.requireNonNull(id, "the wait timed out");
            return () -> semaphore.release(id);
        }

        @Override
        public void close() {
            client.shutdown(0, 2, TimeUnit.SECONDS);
        }
    }

    final class WithCurator implements Library {
        private final CuratorFramework client;

        // Each thread has its own object for the same path. Threads that share one also share its watchers, and stall.
        private final ThreadLocal<InterProcessSemaphoreV2> semaphore;

        WithCurator(String address, String name, int permits) {
            client = CuratorFrameworkFactory.newClient(address, new ExponentialBackoffRetry(1000, 3));
            client.start();
            semaphore = ThreadLocal.withInitial(() -> new InterProcessSemaphoreV2(client, "/" + name, permits));
        }

        @Override
        public AutoCloseable acquire() throws Exception {
            Lease lease = semaphore.get().acquire(WAIT_SECONDS, TimeUnit.SECONDS);
            return Objects.requireNonNull(lease, "the wait timed out");
        }

        @Override
        public void close() {
            client.close();
        }
    }
}
