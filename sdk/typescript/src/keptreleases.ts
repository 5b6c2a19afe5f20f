import { clamp, startTimer } from "./async.js";
import type { Connection } from "./connection.js";
import { ServerError } from "./errors.js";
import type { Failover } from "./failover.js";
import { type Command, ErrorReply } from "./resp.js";

/** Limits the releases on their way, so that a renewal never queues behind more. */
const BATCH_SIZE = 128;
/** The bounds of the pause after a batch in which no release was answered. */
const MIN_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 60_000;

/** Sends the releases that no server has answered in time, once one is ready. It delays neither `close` nor an exit. */
export class KeptReleases {
  readonly #failover: Failover;
  /** Each is a SEM.RELEASE, and the SEM.CANCEL before it if there is one. They are repeated together. */
  readonly #queue: Command[][] = [];
  /** The releases on their way, each with its number of replies other than transient errors. */
  #batch: { commands: Command[]; answers: number }[] = [];
  /** The commands of the batch that have no reply yet. */
  #due = 0;
  #paused = false;
  /**
   * The pause after the next batch that loses its connection. It grows, because the batch may be the cause: a ready
   * server can stay silent about one semaphore, as when no master serves its hash slot.
   */
  #backoffMs = 0;

  constructor(failover: Failover) {
    this.#failover = failover;
    failover.on("write", (connection) => this.#sendBatch(connection));
    failover.on("disconnect", () => this.#endBatch());
  }

  /** Keeps a release that has just failed. Its commands must not apply to any later work, however late they arrive. */
  addUnlessAnswered(error: unknown, commands: Command[]): void {
    // While the client fails to connect, a `ServerError` has rejected the login, and not the release.
    if (error instanceof ServerError && !this.#failover.failure) return;
    this.#queue.push(commands);
    this.#failover.requestWrite();
  }

  #sendBatch(connection: Connection): void {
    if (this.#queue.length === 0 || this.#batch.length > 0 || this.#paused) return;

    this.#batch = this.#queue.splice(0, BATCH_SIZE).map((commands) => ({ commands, answers: 0 }));
    for (const release of this.#batch) {
      for (const command of release.commands) {
        this.#due++;
        connection.send(command, (reply) => {
          if (!(reply instanceof ErrorReply && reply.transient)) release.answers++;
          this.#due--;
          if (this.#due === 0) this.#endBatch();
        });
      }
    }
  }

  /** Puts the unanswered releases last, because the error may concern only their semaphores. */
  #endBatch(): void {
    if (this.#batch.length === 0) return;

    const unanswered = this.#batch.filter(({ commands, answers }) => answers < commands.length);
    for (const { commands } of unanswered) this.#queue.push(commands);

    if (unanswered.length < this.#batch.length) {
      this.#backoffMs = 0;
      this.#failover.requestWrite();
    } else if (this.#due === 0) {
      this.#pause(MIN_PAUSE_MS);
    } else {
      if (this.#backoffMs > 0) this.#pause(this.#backoffMs);
      this.#backoffMs = clamp(4 * this.#backoffMs, MIN_PAUSE_MS, MAX_PAUSE_MS);
    }
    this.#batch = [];
    this.#due = 0;
  }

  #pause(durationMs: number): void {
    this.#paused = true;
    startTimer(durationMs, () => {
      this.#paused = false;
      this.#failover.requestWrite();
    });
  }
}
