package shared;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;

import shared.Client.Grant;
import shared.Client.Link;

/** Tests a WAIT that exceeds the client's timeout. */
final class LongWait {
  private static final int WAIT_MS = 120_000; // longer than any client timeout

  private final Client client;
  private final String key;

  LongWait(Client client, String key) {
    this.client = client;
    this.key = key;
  }

  /** Returns a note for the report. */
  String measure() throws Exception {
    try (Link owner = client.connect(Target.plain(0))) {
      owner.call("SEM.CREATE", key, "1");
      owner.acquire(key, "owner");
      Outcome outcome = giveUp(owner);
      waitLonger(owner, outcome.millis() + 1000);
      return String.format("%s: throws %s after %.1f s; %s; %s waits longer",
          client.describeTimeout(), outcome.thrown(), outcome.millis() / 1000.0, outcome.place(), client.describeFix());
    }
  }

  /** How and when the client timed out, and whether it stayed queued. */
  private record Outcome(String thrown, long millis, String place) {}

  private Outcome giveUp(Link owner) throws Exception {
    Link impatient = client.impatient(Target.plain(0));
    long begin = System.nanoTime();
    String thrown;
    try {
      Grant got = impatient.await(key, "impatient", WAIT_MS);
      throw new AssertionError("a long WAIT: got " + got + ", want the client to give up");
    } catch (Exception e) {
      thrown = e.getClass().getSimpleName();
    }
    long millis = (System.nanoTime() - begin) / 1_000_000;

    // The server needs a moment to notice a closed connection.
    boolean kept = client.staysQueued();
    if (kept) {
      Scenario.check("impatient is queued", waiters(owner), 1L);
    } else {
      Later.until("impatient has left the queue", () -> waiters(owner) == 0);
    }
    impatient.close();
    Later.until("the queue is empty", () -> waiters(owner) == 0);
    return new Outcome(thrown, millis,
        kept ? "the connection stays open and the waiter queued, until it is closed" : "it disconnects and leaves the queue");
  }

  private void waitLonger(Link owner, long millis) throws Exception {
    try (Link patient = client.patient(Target.plain(0))) {
      CompletableFuture<Grant> woken = Later.of(() -> patient.await(key, "patient", WAIT_MS));
      Later.until("patient has waited longer", () -> {
        if (woken.isDone()) {
          throw new AssertionError("patient gave up: " + failure(woken));
        }
        var row = Text.row(owner.call("SEM.WAITERS", key), "patient");
        return row != null && (Long) row.get(2) > millis;
      });
      owner.call("SEM.RELEASE", key, "owner");
      Scenario.check("holder", woken.get().holder(), "patient");
      Scenario.check("released", patient.call("SEM.RELEASE", key, "patient"), 1L);
    }
  }

  private static Object failure(CompletableFuture<Grant> done) throws InterruptedException {
    try {
      return done.get();
    } catch (ExecutionException e) {
      return e.getCause();
    }
  }

  private long waiters(Link owner) throws Exception {
    return (Long) Text.field(owner.call("SEM.INFO", key), "waiters");
  }
}
