package shared;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.logging.LogManager;

import shared.Client.Grant;
import shared.Client.Link;

/** The scenario for Java clients. */
public final class Scenario {
  private final Client client;
  private final String key = Target.env("SEMSERVER_KEY");
  private final List<String> used = new ArrayList<>();
  private Link link; // with default settings
  private Grant second; // granted to the waiter

  private Scenario(Client client) {
    this.client = client;
  }

  /** Runs all steps and exits, even if the client has left threads running. */
  public static void runAll(Client client) {
    runAll(client, () -> {});
  }

  /** Like runAll, and then runs the steps that only this client has. */
  public static void runAll(Client client, Runnable ownSteps) {
    LogManager.getLogManager().reset(); // clients log the expected restart
    new Scenario(client).all();
    ownSteps.run();
    System.exit(0);
  }

  private void all() {
    step("connect2", () -> connects(2));
    step("connect3", () -> connects(3));
    step("create", this::create);
    step("acquire", this::acquire);
    step("wait", this::waits);
    step("timeout", this::timesOut);
    step("renew", this::renew);
    step("release2", this::releaseTwice);
    step("pipeline", this::pipeline);
    step("transaction", this::transaction);
    step("binary", this::binary);
    step("errors", this::errors);
    step("blocking", () -> new LongWait(client, name("longWait")).measure());
    step("restart", this::restart);
    step("password", this::password);
    step("tls", this::tls);
    step("clean", this::clean);
  }

  /** One test. It returns a note for the report. */
  public interface Step {
    String run() throws Exception;
  }

  /** Runs a step and prints its outcome. */
  public static void step(String name, Step step) {
    String outcome;
    try {
      outcome = "ok\t" + step.run();
    } catch (Exception | AssertionError e) {
      outcome = "failed\t" + e;
    }
    System.out.println(name + "\t" + outcome.replaceAll("\\s*\\R\\s*", " "));
  }

  /** Has the harness restart the server, and waits for that. */
  public static void restartServer() throws Exception {
    askHarness("restart", "restarted");
  }

  /** Has the harness stop the server until restartServer, and waits for that. */
  public static void stopServer() throws Exception {
    askHarness("stop", "stopped");
  }

  private static void askHarness(String request, String confirmation) throws Exception {
    System.out.println(request);
    String line = new BufferedReader(new InputStreamReader(System.in)).readLine();
    check("the harness says", line, confirmation);
  }

  /** name returns a semaphore key and registers it for the final leak check. */
  private String name(String suffix) {
    used.add(key + suffix);
    return key + suffix;
  }

  private String connects(int resp) throws Exception {
    try (Link plain = client.connect(Target.plain(resp))) {
      String about = Text.of(plain.call("CLIENT", "INFO"));
      check("CLIENT INFO", Arrays.asList(about.trim().split(" ")).contains("resp=" + resp), true);
      String semaphore = name("resp" + resp);
      plain.call("SEM.CREATE", semaphore, "1");
      check("holder", plain.acquire(semaphore, "one").holder(), "one");
      check("none left", plain.acquire(semaphore, "two"), null);
      check("released", plain.call("SEM.RELEASE", semaphore, "one"), 1L);
    }
    return "";
  }

  private String create() throws Exception {
    link = client.connect(Target.plain(0));
    check("CREATE", Text.of(link.call("SEM.CREATE", name("a"), "1")), "OK");
    check("CREATE", Text.of(link.call("SEM.CREATE", name("c"), "3")), "OK");
    check("capacity", Text.field(link.call("SEM.INFO", key + "c"), "capacity"), 3L);
    return "";
  }

  private String acquire() throws Exception {
    Object reply = link.call("SEM.ACQUIRE", key + "a", "HOLDER", "slots", "LEASE", "60000", "DETAILS");
    long token = (Long) Text.field(reply, "token");
    check("token is positive", token > 0, true);
    check("slots", Text.of(Text.field(reply, "slots")), "[[0, 0]]");
    check("released", link.call("SEM.RELEASE", key + "a", "slots"), 1L);

    Grant first = link.acquire(key + "a", "first");
    check("holder, slot, lease", first.holder() + first.slot() + first.lease(), "first030000");
    check("token grows", first.token() > token, true);
    check("none left", link.acquire(key + "a", "nobody"), null);
    return "";
  }

  private String waits() throws Exception {
    try (Link other = client.connect(Target.plain(0))) {
      CompletableFuture<Grant> woken = Later.of(() -> other.await(key + "a", "second", 20000));
      Later.until("the second is queued", () -> Text.row(link.call("SEM.WAITERS", key + "a"), "second") != null);
      long before = (Long) Text.row(link.call("SEM.HOLDERS", key + "a"), "first").get(1);
      check("released", link.call("SEM.RELEASE", key + "a", "first"), 1L);
      second = woken.get();
      check("who waited", second.holder(), "second");
      check("its token is greater", second.token() > before, true);
    }
    return "";
  }

  private String timesOut() throws Exception {
    check("reply after WAIT", link.await(key + "a", "third", 200), null);
    return "";
  }

  private String renew() throws Exception {
    check("lease", link.renew(key + "a", "second", second.token()), 30000L);
    check("lease with an old token", link.renew(key + "a", "second", second.token() - 1), 0L);
    return "";
  }

  private String releaseTwice() throws Exception {
    check("with an old token", link.release(key + "a", "second", second.token() - 1), 0L);
    check("first time", link.release(key + "a", "second", second.token()), 1L);
    check("second time", link.release(key + "a", "second", second.token()), 0L);
    return "";
  }

  private String pipeline() throws Exception {
    link.call("SEM.CREATE", name("p"), "1");
    List<String[]> commands = new ArrayList<>();
    for (int i = 0; i < 100; i++) {
      commands.add(new String[] {"SEM.ACQUIRE", key + "p", "HOLDER", "h" + i});
      commands.add(new String[] {"SEM.RELEASE", key + "p", "h" + i});
    }
    List<?> replies = link.pipeline(commands);
    check("replies", replies.size(), 200);
    for (int i = 0; i < 100; i++) {
      check("holder", Text.of(((List<?>) replies.get(2 * i)).get(0)), "h" + i);
      check("released", replies.get(2 * i + 1), 1L);
    }
    return "";
  }

  private String transaction() throws Exception {
    link.call("SEM.CREATE", name("x"), "1");
    link.call("SEM.CREATE", name("y"), "1");
    List<?> both = link.transaction(List.of(
        new String[] {"SEM.ACQUIRE", key + "x", "HOLDER", "tx"},
        new String[] {"SEM.ACQUIRE", key + "y", "HOLDER", "ty"}));
    check("replies", both.size(), 2);
    check("first holder", Text.of(((List<?>) both.get(0)).get(0)), "tx");
    check("second holder", Text.of(((List<?>) both.get(1)).get(0)), "ty");
    check("x released", link.call("SEM.RELEASE", key + "x", "tx"), 1L);
    check("y released", link.call("SEM.RELEASE", key + "y", "ty"), 1L);
    return "";
  }

  private String binary() throws Exception {
    byte[] holder = new byte[256];
    for (int i = 0; i < holder.length; i++) {
      holder[i] = (byte) i;
    }
    link.call("SEM.CREATE", name("b"), "1");
    List<?> grant = (List<?>) link.call("SEM.ACQUIRE", key + "b", "HOLDER", holder);
    check("holder in the grant", Text.of(grant.get(0)), Text.of(holder));
    check("holder is listed", Text.row(link.call("SEM.HOLDERS", key + "b"), Text.of(holder)) != null, true);
    check("released", link.call("SEM.RELEASE", key + "b", holder), 1L);
    return "";
  }

  private String errors() throws Exception {
    link.call("SEM.CREATE", name("e"), "2");
    link.acquire(key + "e", "e");
    String kind = refused("NOSEM ", "SEM.INFO", key + "nosuch");
    refused("ERR ", "SEM.ACQUIRE", key + "e", "LEASE", "x");
    refused("ERR unknown command", "SEM.NOSUCH", key + "e");
    refused("CONFLICT ", "SEM.ACQUIRE", key + "e", "HOLDER", "e", "PERMITS", "2");
    link.call("SEM.RELEASE", key + "e", "e");
    return kind + ", whose message begins with the code";
  }

  /** Expects an error reply with the given prefix, and returns the exception class. */
  private String refused(String prefix, Object... words) throws Exception {
    try {
      throw new AssertionError(Arrays.toString(words) + ": got " + Text.of(link.call(words)) + ", want an error");
    } catch (Exception e) {
      String said = client.words(e);
      check("error " + said + " begins with " + prefix, said != null && said.startsWith(prefix), true);
      return e.getClass().getSimpleName();
    }
  }

  /** restart holds a permit across a server restart. */
  private String restart() throws Exception {
    link.call("SEM.CREATE", name("r"), "1");
    List<?> grant = (List<?>) link.call("SEM.ACQUIRE", key + "r", "HOLDER", "before", "LEASE", "600000");
    restartServer();
    List<String> failures = new ArrayList<>();
    Later.until("a command works again", () -> {
      try {
        return link.call("SEM.INFO", key + "r") != null;
      } catch (Exception e) {
        failures.add(e.getClass().getSimpleName());
        return false;
      }
    });
    check("released", link.call("SEM.RELEASE", key + "r", "before", "TOKEN", grant.get(1).toString()), 1L);
    if (failures.isEmpty()) {
      return "the next command works: it has reconnected";
    }
    return failures.get(0) + " at first, then it has reconnected";
  }

  private String password() throws Exception {
    try (Link guarded = client.connect(Target.guarded(Target.env("SEMSERVER_PASSWORD")))) {
      check("PING", Text.of(guarded.call("PING")), "PONG");
    }
    authError(null);
    return "wrong password: " + authError("wrong");
  }

  /** Expects the password to be rejected, and returns the error. */
  private String authError(String password) {
    try (Link refused = client.connect(Target.guarded(password))) {
      refused.call("PING");
    } catch (Exception e) {
      return e.getClass().getSimpleName();
    }
    throw new AssertionError("password " + password + ": got PONG, want an error");
  }

  private String tls() throws Exception {
    try (Link encrypted = client.connect(Target.encrypted())) {
      check("PING", Text.of(encrypted.call("PING")), "PONG");
    }
    return "";
  }

  private String clean() throws Exception {
    for (String semaphore : used) {
      Object info = link.call("SEM.INFO", semaphore);
      check(semaphore + " in use", Text.field(info, "in_use"), 0L);
      check(semaphore + " waiters", Text.field(info, "waiters"), 0L);
    }
    link.close();
    return "";
  }

  /** Fails the step unless the values are equal. */
  public static void check(String what, Object got, Object want) {
    if (!Objects.equals(got, want)) {
      throw new AssertionError(what + ": got " + got + ", want " + want);
    }
  }
}
