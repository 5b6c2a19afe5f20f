import type { Command } from "./connection.js";
import { SemserverError, UnavailableError } from "./errors.js";
import type { Server } from "./server.js";
import { deferred, MAX_TIMER_MS, raceFor, sleep } from "./wait.js";

const PING_TIMEOUT_MS = 2000;
const CHECK_INTERVAL_MS = 1000;
/** Limits the rate of checks that requests can trigger during an outage. */
const MIN_CHECK_INTERVAL_MS = 20;
const SEARCH_INTERVAL_MS = 100;
/** How long a new request waits for a health check during an outage. */
const OUTAGE_WAIT_MS = 100;
const MIN_ATTEMPT_MS = 50;
const MIN_RETRY_WINDOW_MS = 2000;
const CLOSE_TIMEOUT_MS = 5000;

type Reply = { value: number; sentAt: number; retried: boolean };

/** Selects a healthy server and retries commands. The health check tells a dead server from a long queue. */
export class Failover {
  /** The first one is the healthy server or, during a search, the next candidate. */
  readonly #servers: Server[];
  /** The last error of each server since the last successful health check. */
  readonly #errors = new Map<Server, Error>();
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #closing = new AbortController();
  readonly closing: AbortSignal = this.#closing.signal;
  /** The error of the latest attempt of `send`, if it failed. */
  lastError?: Error;
  /** Whether the client has warned about failing open in this outage. */
  warned = false;
  /** When an acquire last ran out of retries. */
  gaveUpAt = -Infinity;
  #outage?: Error;
  #failingSince = 0;
  #search?: Promise<void>;
  #nextCheck?: NodeJS.Timeout;
  /** Set after the time that `close` allows for cleanups. */
  #closed = false;

  constructor(
    servers: Server[],
    readonly retryTimeoutMs: number,
  ) {
    if (servers.length === 0) throw new TypeError("addresses must not be empty");
    this.#servers = servers;
  }

  /** Waits for the end of a failover. Throws during an outage, and once the client is closed. */
  async healthyServer(): Promise<Server> {
    if (!this.#nextCheck || (this.#errors.size > 0 && !this.#outage)) await this.check();
    this.closing.throwIfAborted();
    if (this.#outage) throw this.#outage;
    return this.#servers[0] as Server;
  }

  /** Like `healthyServer`, but during an outage, the health check gets a moment to find a server. */
  async waitUntilReady(): Promise<void> {
    if (this.#outage) await raceFor(OUTAGE_WAIT_MS, [this.check()]);
    await this.healthyServer();
  }

  /** Starts a health check, or joins the one in progress. After the first call, it repeats automatically. */
  check(): Promise<void> {
    this.#search ??= this.#findServer().then(() => {
      this.#search = undefined;
      clearTimeout(this.#nextCheck);
      if (!this.closing.aborted) this.#nextCheck = setTimeout(() => this.check(), CHECK_INTERVAL_MS).unref();
    });
    return this.#search;
  }

  /** Returns how long to retry a command that is pointless after `limitMs`. */
  retryWindowMs(limitMs = Infinity): number {
    return Math.max(Math.min(limitMs, this.retryTimeoutMs), MIN_RETRY_WINDOW_MS);
  }

  /**
   * Sends an idempotent command to each server in turn, until one answers or `withinMs` has passed.
   * A slow attempt overlaps with the next one, and the first reply counts.
   */
  async send(command: Command, withinMs = this.retryWindowMs()): Promise<Reply> {
    const deadline = performance.now() + withinMs;
    const servers = [...this.#servers];
    const answered = deferred<Reply>();
    let attempts = 0;
    const attempt = async (): Promise<undefined> => {
      const server = servers[attempts++ % servers.length] as Server;
      try {
        const sentAt = performance.now();
        const value = await server.sharedConnection().call<number>(command);
        this.lastError = undefined;
        answered.resolve({ value, sentAt, retried: attempts > 1 });
      } catch (error) {
        this.lastError = error as Error;
        // A server that has not passed the health check may be misconfigured, so its rejection is not final.
        const healthy = this.#errors.size === 0 && server === this.#servers[0];
        if (healthy && !(error instanceof UnavailableError)) throw error;
        await sleep(Math.min(Math.max(withinMs / 40, 20), 1000)); // about 40 attempts per window
      }
    };
    while (!this.#closed && performance.now() < deadline) {
      const attemptMs = Math.min(Math.max(withinMs / 4, MIN_ATTEMPT_MS), deadline - performance.now());
      const reply = await raceFor(attemptMs, [answered.promise, attempt()]);
      if (reply) return reply;
    }
    throw new UnavailableError(`no server answered ${command[0]}`, { cause: this.lastError });
  }

  /** Keeps the process alive, and delays `close`, until `task` settles. */
  track<T>(task: Promise<T>): Promise<T> {
    const keepAlive = setInterval(() => {}, MAX_TIMER_MS);
    this.#tasks.add(task);
    return task.finally(() => {
      clearInterval(keepAlive);
      this.#tasks.delete(task);
    });
  }

  /** Ends the pending requests, gives them a short time to clean up, and disconnects. */
  async close(): Promise<void> {
    this.#closing.abort(new SemserverError("the client is closed"));
    await raceFor(CLOSE_TIMEOUT_MS, [Promise.allSettled(this.#tasks)]);
    this.#closed = true;
    for (const server of this.#servers) server.close();
  }

  /** Pings the servers in turn until one is ready, or until a whole round has failed in an outage. */
  async #findServer(): Promise<void> {
    if (this.#outage) await sleep(MIN_CHECK_INTERVAL_MS);
    for (let pings = 1; !this.closing.aborted; pings++) {
      try {
        await this.#servers[0]?.sharedConnection().call(["SEM.PING"], PING_TIMEOUT_MS);
        this.#errors.clear();
        this.#outage = undefined;
        this.warned = false;
        return;
      } catch (error) {
        this.#failOver(error as Error);
        const roundEnded = pings % this.#servers.length === 0;
        if (roundEnded && this.#outage) return;
        if (roundEnded) await sleep(SEARCH_INTERVAL_MS);
      }
    }
  }

  #failOver(error: Error): void {
    const server = this.#servers.shift() as Server;
    this.#servers.push(server);
    server.closePool(); // the waiters retry on the next server
    if (this.#errors.size === 0) this.#failingSince = performance.now();
    this.#errors.set(server, error);
    const errors = [...this.#errors.values()];
    const rejections = errors.filter((failure) => !(failure instanceof UnavailableError)); // such as a wrong password
    const overdue = performance.now() - this.#failingSince >= this.retryTimeoutMs;
    if (errors.length === this.#servers.length && (overdue || rejections.length === errors.length)) {
      const reasons = errors.map(({ message }) => message).join("; ");
      // A rejection must not fail open.
      this.#outage = rejections[0] ?? new UnavailableError(`no server is available: ${reasons}`);
    }
  }
}
