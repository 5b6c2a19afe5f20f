import { startTimer } from "./async.js";
import { performance } from "./clock.js";
import type { Connection } from "./connection.js";
import { rejection, UnavailableError, unanswered } from "./errors.js";
import { type Command, ErrorReply, type Reply } from "./resp.js";

/** Limits the unanswered commands, so that a flood of releases or cancels cannot delay a renewal. */
const WINDOW = 256;
/** The pause before a command is sent again on the same connection. */
export const RETRY_DELAY_MS = 50;

/** How a command is queued and retried. */
export interface SendOptions {
  /** The retries end after this long. */
  withinMs: number;
  /** Bypasses the window. */
  urgent?: boolean;
  /** Fails with the error of an outage as soon as one begins. Failed attempts to connect do not end it earlier. */
  failFast?: boolean;
}

/** The reply to a command. */
export interface Result<T> {
  value: T;
  /** A time before the answered attempt was sent. */
  sentAt: number;
  /** Whether an earlier attempt may have been applied. */
  retried: boolean;
}

/** Decides when the retries of a request end. */
export class RetryDeadline {
  readonly #time: number;
  #lateFailures = 0;

  constructor(time: number) {
    this.#time = time;
  }

  /** The first failure after the deadline is forgiven, because a paused process may only have a stale connection. */
  get exhausted(): boolean {
    return this.#lateFailures > 1;
  }

  /** Records that an attempt has failed. */
  recordFailure(): void {
    if (performance.now() >= this.#time) this.#lateFailures++;
  }
}

interface Call {
  command: Command;
  options: SendOptions;
  deadline: RetryDeadline;
  attempts: number;
  resolve(result: Result<Reply>): void;
  reject(error: Error): void;
}

/** Queues and retries the idempotent commands that do not wait, which is all but SEM.ACQUIRE. */
export class Commands {
  readonly #requestWrite: () => void;
  /** The calls that have not ended, oldest first. Invariant: each is queued, unanswered, or waits for its retry. */
  readonly #calls = new Set<Call>();
  readonly #urgentQueue = new Set<Call>();
  readonly #queue = new Set<Call>();
  /** The calls in flight on the current connection. */
  readonly #unanswered = new Set<Call>();

  constructor(requestWrite: () => void) {
    this.#requestWrite = requestWrite;
  }

  /** Sends a command until a server answers it. Throws `ServerError` or `UnavailableError`. */
  send(command: Command, options: SendOptions): Promise<Result<Reply>> {
    return new Promise((resolve, reject) => {
      const deadline = new RetryDeadline(performance.now() + options.withinMs);
      const call = { command, options, deadline, attempts: 0, resolve, reject };
      this.#calls.add(call);
      this.#enqueue(call);
    });
  }

  /** Adds the urgent commands to the next write, and as many others as the window allows. */
  write(connection: Connection): void {
    for (const call of this.#urgentQueue) this.#attempt(connection, call);
    for (const call of this.#queue) {
      if (this.#unanswered.size >= WINDOW) break;
      this.#attempt(connection, call);
    }
  }

  /** Handles a failed attempt to connect. */
  dialFailed(cause: Error): void {
    for (const call of this.#calls) {
      if (call.options.failFast) continue;
      call.deadline.recordFailure();
      if (call.deadline.exhausted) this.#expire(call, cause);
    }
  }

  /** Queues the calls for the next connection, in their original order. */
  disconnected(cause: Error): void {
    this.#unanswered.clear();
    this.#urgentQueue.clear();
    this.#queue.clear();
    for (const call of this.#calls) {
      call.deadline.recordFailure();
      if (call.deadline.exhausted) this.#expire(call, cause);
      else this.#enqueue(call);
    }
  }

  /** Fails the calls that do not retry during an outage. */
  failFast(error: Error): void {
    for (const call of this.#calls) {
      if (call.options.failFast) this.#fail(call, error);
    }
  }

  /** Fails all calls. */
  failAll(error: Error): void {
    for (const call of this.#calls) this.#fail(call, error);
  }

  #queueOf(call: Call): Set<Call> {
    return call.options.urgent ? this.#urgentQueue : this.#queue;
  }

  #enqueue(call: Call): void {
    this.#queueOf(call).add(call);
    this.#requestWrite();
  }

  #attempt(connection: Connection, call: Call): void {
    this.#queueOf(call).delete(call);
    this.#unanswered.add(call);
    call.attempts++;

    const sentAt = performance.now();
    connection.send(call.command, (reply) => {
      this.#unanswered.delete(call);
      if (this.#queue.size > 0) this.#requestWrite();

      if (!(reply instanceof ErrorReply)) {
        this.#calls.delete(call);
        call.resolve({ value: reply, sentAt, retried: call.attempts > 1 });
      } else if (reply.transient) {
        this.#retryLater(call, connection.describe(reply.text));
      } else {
        this.#fail(call, rejection(connection.describe(reply.text)));
      }
    });
  }

  #retryLater(call: Call, reason: string): void {
    call.deadline.recordFailure();
    if (call.deadline.exhausted) {
      this.#expire(call, new UnavailableError(reason));
      return;
    }
    startTimer(RETRY_DELAY_MS, () => {
      // Meanwhile, the call may have ended, or a new connection may have sent it.
      if (this.#calls.has(call) && !this.#unanswered.has(call)) this.#enqueue(call);
    });
  }

  #expire(call: Call, cause: Error): void {
    this.#fail(call, unanswered(call.command[0], cause));
  }

  #fail(call: Call, error: Error): void {
    this.#calls.delete(call);
    this.#queueOf(call).delete(call);
    call.reject(error);
  }
}
