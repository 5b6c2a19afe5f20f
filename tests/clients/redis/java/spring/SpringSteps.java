package spring;

import static shared.Scenario.check;

import java.net.ServerSocket;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;

import org.springframework.boot.Banner;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.dao.DataAccessException;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import shared.Later;
import shared.Scenario;
import shared.Target;
import shared.Text;
import spring.SpringScenario.SpringLink;

/** Tests the two defaults that SemCommands avoids, and CacheWarmer in a Spring Boot application. */
final class SpringSteps {
  private static final String CACHE_KEY = "cache-load"; // as in CacheWarmer
  private static final int UNUSED_PORT = 1;

  private final Target target = Target.plain(0);
  private final SemCommands sem = SemCommands.connect(SpringScenario.server(target), Duration.ofSeconds(60));
  private final SpringLink link = new SpringLink(sem);

  static void runAll() {
    var steps = new SpringSteps();
    Scenario.step("output", steps::output);
    Scenario.step("sharing", steps::sharing);
    Scenario.step("startup", steps::startup);
    Scenario.step("slowstart", steps::slowStart);
    Scenario.step("outage", steps::outage);
    Scenario.step("laterelease", steps::lateRelease);
    Scenario.step("refusal", steps::refusal);
  }

  private String output() {
    link.call("SEM.CREATE", "output", 1);
    Throwable thrown;
    try (var connection = sem.factory().getConnection()) {
      thrown = failure(() -> connection.execute("SEM.ACQUIRE", Text.bytes("output"), Text.bytes("HOLDER"), Text.bytes("job")));
    }
    check("exception", thrown.getClass(), UnsupportedOperationException.class);
    check("released", link.call("SEM.RELEASE", "output", "job"), 1L);
    return "without an output type, execute throws although the permit was granted";
  }

  private String sharing() throws Exception {
    check("with the factory of SemCommands, the waiter gets the permit", handsOver(sem, 50_000), true);

    var factory = new LettuceConnectionFactory(SpringScenario.server(target));
    factory.start();
    try (var defaults = new SemCommands(factory)) {
      check("with the default one, the waiter gets the permit", handsOver(defaults, 3_000), false);
    }
    return "by default, a release waits behind another thread's acquire";
  }

  /** Releases the only permit while another thread waits for it, and reports whether that thread got it. */
  private boolean handsOver(SemCommands client, int wait) throws Exception {
    client.callForArray("SEM.ACQUIRE", "sharing", "HOLDER", "first", "CAPACITY", 1);
    var grant = Later.of(() -> client.callForArray("SEM.ACQUIRE", "sharing", "HOLDER", "second", "CAPACITY", 1, "WAIT", wait));
    Later.until("the second has been queued", () -> grant.isDone() || info("sharing", "waiters") == 1);
    client.callForInteger("SEM.RELEASE", "sharing", "first");

    boolean granted = grant.get().size() >= 4;
    client.callForInteger("SEM.RELEASE", "sharing", "second");
    return granted;
  }

  private String startup() throws Exception {
    link.call("SEM.CREATE", CACHE_KEY, 0);
    var inUseWhileLoading = new AtomicLong(-1);
    var started = Later.of(() -> start(() -> inUseWhileLoading.set(info(CACHE_KEY, "in_use"))));
    Later.until("the application is queued", () -> started.isDone() || info(CACHE_KEY, "waiters") == 1);
    check("started without a permit", started.isDone(), false);

    link.call("SEM.RESIZE", CACHE_KEY, 1);
    started.get();
    check("in use during the load", inUseWhileLoading.get(), 1L);
    check("in use after the start", info(CACHE_KEY, "in_use"), 0L);

    Cache broken = () -> {
      throw new IllegalStateException("the database is down");
    };
    check("failure of the start", failure(() -> start(broken)).getMessage(), "the database is down");
    check("in use after a failed load", info(CACHE_KEY, "in_use"), 0L);
    return "it waits for the permit, loads, and releases";
  }

  private String slowStart() throws Exception {
    // MAXHOLD shortens the lease of 5 minutes.
    link.call("SEM.DELETE", CACHE_KEY);
    link.call("SEM.CREATE", CACHE_KEY, 1, "MAXHOLD", 12_000);

    var inUseWhenStopped = new CompletableFuture<Long>();
    Cache endless = () -> {
      try {
        new CountDownLatch(1).await();
      } catch (InterruptedException e) {
        inUseWhenStopped.complete(info(CACHE_KEY, "in_use"));
      }
    };
    check("failure of the start", failure(() -> start(endless)).getClass(), TimeoutException.class);
    check("in use when the load was stopped", inUseWhenStopped.get(30, TimeUnit.SECONDS), 1L);

    link.call("SEM.DELETE", CACHE_KEY, "FORCE");
    return "a load that would outlast the lease is stopped before that ends";
  }

  private String outage() throws Exception {
    link.call("SEM.CREATE", CACHE_KEY, 0);
    var loads = new AtomicInteger();
    var waiting = Later.of(() -> start(loads::incrementAndGet));
    Later.until("the application is queued", () -> waiting.isDone() || info(CACHE_KEY, "waiters") == 1);

    // Meanwhile, two other applications give up. Nobody accepts the connections of one, as if its server were frozen.
    try (var frozen = new ServerSocket(0)) {
      var whileDown = Later.of(() -> start(UNUSED_PORT, loads::incrementAndGet));
      var whileFrozen = Later.of(() -> start(frozen.getLocalPort(), loads::incrementAndGet));
      CompletableFuture.allOf(whileDown, whileFrozen).get(60, TimeUnit.SECONDS);
    }
    check("loads without a permit", loads.get(), 0);

    // The first has now waited for longer than an outage may last, which must not count.
    check("the alert on a stuck queue sees the wait", info(CACHE_KEY, "oldest_wait_ms") > 15_000, true);
    Scenario.restartServer();
    Later.until("the application is queued again", () -> waiting.isDone() || hasInfo("waiters", 1));
    link.call("SEM.RESIZE", CACHE_KEY, 1);
    waiting.get(30, TimeUnit.SECONDS);
    check("loads after the restart", loads.get(), 1);
    check("in use after the start", info(CACHE_KEY, "in_use"), 0L);
    return "it waits through a restart, and starts without the load if the server stays away";
  }

  private String lateRelease() throws Exception {
    var loading = new CompletableFuture<Void>();
    var loaded = new CompletableFuture<Void>();
    var started = Later.of(() -> start(() -> {
      loading.complete(null);
      loaded.join();
    }));
    loading.get(30, TimeUnit.SECONDS);

    Scenario.stopServer();
    loaded.complete(null);
    Thread.sleep(2_000); // the outage
    Scenario.restartServer();

    started.get(30, TimeUnit.SECONDS);
    Later.until("the permit is free", () -> hasInfo("in_use", 0));
    return "it releases its permit although the load ends during an outage";
  }

  private boolean hasInfo(String field, long value) {
    try {
      return info(CACHE_KEY, field) == value;
    } catch (DataAccessException notReadyYet) {
      return false;
    }
  }

  private String refusal() throws Exception {
    link.call("SEM.DELETE", CACHE_KEY, "FORCE");
    link.call("SEM.CREATE", CACHE_KEY, 0);
    var loads = new AtomicInteger();
    var started = Later.of(() -> start(loads::incrementAndGet));

    // A canceled wait gets the same reply as one that has timed out.
    Later.until("the application has started", () -> {
      var waiters = (List<?>) sem.callForArray("SEM.WAITERS", CACHE_KEY).get(1);
      for (Object waiter : waiters) {
        sem.callForInteger("SEM.CANCEL", CACHE_KEY, Text.of(((List<?>) waiter).get(0)));
      }
      return started.isDone();
    });
    started.get();
    check("loads without a permit", loads.get(), 0);
    return "if the wait ends without a permit, it starts without the load";
  }

  private Void start(Cache cache) {
    return start(target.port(), cache);
  }

  /** Starts an application with CacheWarmer, and closes it again. */
  private Void start(int port, Cache cache) {
    new SpringApplicationBuilder(CacheWarmer.class)
        .bannerMode(Banner.Mode.OFF)
        .properties("semserver.host=" + target.host(), "semserver.port=" + port, "logging.level.root=off")
        .initializers((GenericApplicationContext context) -> context.registerBean(Cache.class, () -> cache))
        .run()
        .close();
    return null;
  }

  private long info(String key, String field) {
    return (Long) Text.field(link.call("SEM.INFO", key), field);
  }

  /** Returns the root cause of what the work throws. */
  private static Throwable failure(Callable<?> work) {
    try {
      throw new AssertionError("got " + Text.of(work.call()) + ", want an exception");
    } catch (Exception e) {
      return NestedExceptionUtils.getMostSpecificCause(e);
    }
  }
}
