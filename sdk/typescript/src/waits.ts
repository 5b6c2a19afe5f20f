// The declarations name PromiseWithResolvers, which a program with an older "target" lacks.
/// <reference lib="es2024.promise" preserve="true" />

import { clamp, startTimer } from "./async.js";
import { performance } from "./clock.js";
import { RETRY_DELAY_MS, RetryDeadline } from "./commands.js";
import type { Connection } from "./connection.js";
import { UnavailableError, unanswered } from "./errors.js";
import type { Fallback } from "./failopen.js";
import type { Failover } from "./failover.js";
import { type Command, ErrorReply, type Fields, type Reply, toFields } from "./resp.js";

/** Limits the unanswered acquires, so that a flood of them cannot delay a renewal. */
const WINDOW = 128;
const POLL: Command = ["SEM.POLL", 1000];
/** The longest WAIT that the server accepts is 100 years. */
const MAX_WAIT_MS = 99 * 365 * 24 * 3600 * 1000;

type PollReply = [left: number, results: [tag: string, result: Reply][]];

/** How the server has ended a wait. */
export interface Outcome {
  /** A grant, a refusal, or an error that is final. */
  reply: Fields | ErrorReply;
  /** A time before the answered attempt was sent. */
  sentAt: number;
  /** Whether the reply came before the attempt could have timed out. */
  early: boolean;
}

/** One SEM.ACQUIRE on the current connection. */
interface Attempt {
  readonly tag: string;
  readonly wait: Wait;
  readonly sentAt: number;
  /** The WAIT that was sent. */
  readonly waitMs: number;
}

/** A request for a permit. All its attempts name the same holder, so they share one position and one grant. */
export class Wait {
  readonly outcome = Promise.withResolvers<Outcome>();
  /** Whether an attempt may have left a grant or a queue position on the server. */
  needsCleanup = false;
  /** The only attempt whose reply counts. */
  attempt: Attempt | undefined;

  constructor(
    /** The name of the semaphore. */
    readonly name: string,
    /** SEM.ACQUIRE without WAIT and ASYNC. */
    readonly command: Command,
    /** When the caller stops waiting for a permit. */
    readonly deadline: number,
    readonly retryDeadline: RetryDeadline,
    /** Undefined without `failOpen`. */
    readonly fallback: Fallback | undefined,
  ) {}
}

/** Keeps all waits of a client in the server's queues, through one connection, and fetches their results. */
export class Waits {
  readonly #failover: Failover;
  /** The waits that have not ended, oldest first. */
  readonly #waits = new Set<Wait>();
  /** The waits that are due to be sent. Invariant: none of them has an attempt. */
  #queue = new Set<Wait>();
  /** The current attempt of each wait, by its tag. Replies for other tags are ignored. */
  readonly #attempts = new Map<string, Attempt>();
  #lastTag = 0;
  /**
   * The semaphores that got a temporary error, by name. Nothing is sent for them until `#retryTimer` fires, so that no
   * request overtakes the one that failed. Others go on, because one shard of Redis can be down alone.
   */
  readonly #retryReasons = new Map<string, string>();
  #retryTimer: NodeJS.Timeout | undefined;
  /** Set while waits keep trying during an outage. */
  #outageTimer: NodeJS.Timeout | undefined;

  // These count what is outstanding on the current connection, including attempts that we have abandoned.
  #unansweredAcquires = 0;
  #unansweredPolls = 0;
  /** The server closes a connection that does not fetch its results, even unwanted ones. */
  #unfetchedResults = 0;

  constructor(failover: Failover) {
    this.#failover = failover;
    failover.on("write", (connection) => this.#write(connection));
    failover.on("disconnect", (error) => this.#disconnected(error));
    failover.on("outage", () => this.#applyOutage());
  }

  /** Starts a wait. Its outcome rejects if no server answers. */
  add(name: string, command: Command, deadline: number, fallback: Fallback | undefined): Wait {
    const retryDeadline = new RetryDeadline(deadline + this.#failover.retryTimeoutMs);
    const wait = new Wait(name, command, deadline, retryDeadline, fallback);
    this.#waits.add(wait);
    this.#enqueue(wait);
    this.#applyOutage();
    return wait;
  }

  /** Forgets a wait, unless it has ended. It sends nothing, so the caller must check `needsCleanup` afterwards. */
  remove(wait: Wait): void {
    this.#abandonAttempt(wait);
    this.#waits.delete(wait);
    this.#queue.delete(wait);
  }

  #enqueue(wait: Wait): void {
    this.#queue.add(wait);
    this.#failover.requestWrite();
  }

  /** Queues all waits that have no attempt, in their original order. */
  #requeue(): void {
    this.#queue = new Set([...this.#waits].filter((wait) => !wait.attempt));
    this.#failover.requestWrite();
  }

  #write(connection: Connection): void {
    for (const wait of this.#queue) {
      if (this.#unansweredAcquires >= WINDOW) break;
      this.#queue.delete(wait);

      const retryReason = this.#retryReasons.get(wait.name);
      if (retryReason === undefined) this.#sendAttempt(connection, wait);
      else this.#attemptFailed(wait, new UnavailableError(retryReason));
    }

    // Any command ends the poll before it, so each write needs a new one. Otherwise a grant takes two round trips.
    const stillPolling = this.#unansweredPolls > 0 && !connection.hasOutput;
    if (this.#unfetchedResults > 0 && !stillPolling) this.#sendPoll(connection);
  }

  #sendAttempt(connection: Connection, wait: Wait): void {
    this.#lastTag++;
    const tag = String(this.#lastTag);
    const sentAt = performance.now();
    // A wait whose time has passed still tries once.
    const waitMs = clamp(Math.ceil(wait.deadline - sentAt), 0, MAX_WAIT_MS);
    wait.attempt = { tag, wait, sentAt, waitMs };
    this.#attempts.set(tag, wait.attempt);

    this.#unansweredAcquires++;
    connection.send([...wait.command, "WAIT", waitMs, "ASYNC", tag], (reply) => {
      this.#unansweredAcquires--;
      if (this.#queue.size > 0) this.#failover.requestWrite();

      if (typeof reply === "string" && reply.startsWith("WAITING ")) this.#onWaiting(wait);
      else this.#onResult(connection, tag, reply);
    });
  }

  #sendPoll(connection: Connection): void {
    this.#unansweredPolls++;
    connection.send(POLL, (reply) => {
      this.#unansweredPolls--;
      if (reply instanceof ErrorReply) {
        connection.fail(reply.text);
        return;
      }

      const [left, results] = reply as PollReply;
      for (const [tag, result] of results) {
        // Inside this reply, an error is a string.
        this.#onResult(connection, tag, typeof result === "string" ? new ErrorReply(result) : result);
      }
      this.#unfetchedResults = left;
      if (left > 0) this.#failover.requestWrite();
    });
  }

  #onWaiting(wait: Wait): void {
    wait.fallback?.resetDelay();
    this.#unfetchedResults++;
    this.#failover.requestWrite();
  }

  #onResult(connection: Connection, tag: string, reply: Reply): void {
    const attempt = this.#attempts.get(tag);
    if (!attempt) return;
    const { wait, sentAt, waitMs } = attempt;

    if (reply instanceof ErrorReply && reply.transient) {
      if (reply.code === "CLUSTERDOWN") this.#endAttempt(attempt); // it was not applied, so it needs no cleanup
      this.#retryLater(wait, connection.describe(reply.text));
      return;
    }

    this.#endAttempt(attempt);

    // The tolerance covers the drift between the two clocks.
    const early = performance.now() - sentAt < waitMs * 0.99 - 50;

    const result = reply instanceof ErrorReply ? reply : toFields(reply);
    const granted = !(result instanceof ErrorReply) && result.has("token");
    if (granted) wait.needsCleanup = true; // until a permit takes over the grant
    this.#waits.delete(wait);
    wait.outcome.resolve({ reply: result, sentAt, early });
  }

  #retryLater(wait: Wait, reason: string): void {
    this.#attemptFailed(wait, new UnavailableError(reason));
    this.#retryReasons.set(wait.name, reason);
    this.#retryTimer ??= startTimer(RETRY_DELAY_MS, () => {
      this.#retryTimer = undefined;
      this.#retryReasons.clear();
      this.#requeue();
    });
  }

  #disconnected(error: Error): void {
    this.#unansweredAcquires = 0;
    this.#unansweredPolls = 0;
    this.#unfetchedResults = 0;

    // This includes the waits behind the window. If a server passes its health checks but never answers an acquire,
    // there is no outage, and they would fail one window at a time.
    for (const wait of this.#waits) this.#attemptFailed(wait, error);
    this.#requeue();
  }

  /** During an outage, ends the waits. For those that keep trying, it repeats that once per `RETRY_DELAY_MS`. */
  #applyOutage(): void {
    const { outage } = this.#failover;
    if (!outage || this.#outageTimer) return;

    for (const wait of this.#waits) this.#fail(wait, outage);
    if (this.#waits.size === 0) return;

    this.#outageTimer = startTimer(RETRY_DELAY_MS, () => {
      this.#outageTimer = undefined;
      this.#applyOutage();
    });
  }

  #attemptFailed(wait: Wait, cause: Error): void {
    this.#abandonAttempt(wait);
    wait.retryDeadline.recordFailure();
    if (wait.retryDeadline.exhausted) this.#fail(wait, unanswered("SEM.ACQUIRE", cause));
  }

  #abandonAttempt(wait: Wait): void {
    if (!wait.attempt) return;
    wait.needsCleanup = true;
    this.#endAttempt(wait.attempt);
  }

  #endAttempt(attempt: Attempt): void {
    this.#attempts.delete(attempt.tag);
    attempt.wait.attempt = undefined;
  }

  /** Ends a wait with an error, unless it keeps trying until it can fail open. */
  #fail(wait: Wait, error: Error): void {
    const retry = wait.fallback?.handle(error);
    if (retry) return;

    this.remove(wait);
    wait.outcome.reject(error);
  }
}
