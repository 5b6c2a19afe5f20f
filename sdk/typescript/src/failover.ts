import { type Command, isRetryable } from "./connection.js";
import { SemserverError, UnavailableError } from "./errors.js";
import type { Server } from "./server.js";
import { MAX_TIMER_MS, raceFor, sleep } from "./wait.js";

const CHECK_INTERVAL_MS = 1000;
const RETRY_DELAY_MS = 100;
/** How long a new request waits for a health check during an outage. */
const OUTAGE_WAIT_MS = 100;
const CLOSE_TIMEOUT_MS = 2000;

/** The servers of a client, with the health check that chooses among them. */
export class Failover {
  current: Server;
  /** The error for new requests during an outage. */
  #outage?: unknown;
  /** The last error of each server since the last successful health check. */
  readonly #errors = new Map<Server, unknown>();
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #closing = new AbortController();
  readonly closing: AbortSignal = this.#closing.signal;
  #nextOutage = new AbortController();
  #failingSince = 0;
  #check?: Promise<void>;
  #checkTimer?: NodeJS.Timeout;
  #healthy = false;
  #closed = false;

  constructor(
    readonly servers: Server[],
    readonly retryTimeoutMs: number,
  ) {
    if (!servers[0]) throw new TypeError("addresses must not be empty");
    this.current = servers[0];
  }

  /** Aborts when the next outage begins. */
  get nextOutage(): AbortSignal {
    return this.#nextOutage.signal;
  }

  after(server: Server): Server {
    return this.servers[(this.servers.indexOf(server) + 1) % this.servers.length] as Server;
  }

  /** Waits for a healthy server. Throws during an outage. */
  async ready(): Promise<Server> {
    if (!this.#healthy) await raceFor(this.#outage ? OUTAGE_WAIT_MS : Infinity, [this.check()]);
    if (this.#outage) throw this.#outage;
    return this.current;
  }

  /** Starts a health check, or joins the one in progress. After the first call, it repeats by itself. */
  check(): Promise<void> {
    clearTimeout(this.#checkTimer);
    this.#check ??= this.#findServer().then(() => {
      this.#check = undefined;
      if (!this.#closed) this.#checkTimer = setTimeout(() => this.check(), CHECK_INTERVAL_MS).unref();
    });
    return this.#check;
  }

  /** Sends a short command. It retries temporary errors on each server in turn, at least once and for `retryMs`. */
  async send(command: Command, retryMs = this.retryTimeoutMs): Promise<{ reply: number; retried: boolean }> {
    const deadline = performance.now() + retryMs;
    let retried = false;
    for (let server = this.current; !this.#closed; server = this.after(server)) {
      try {
        return { reply: await server.call<number>(command), retried };
      } catch (error) {
        // A server that has not passed the health check may be misconfigured, so its rejection is not final.
        if (!isRetryable(error) && this.#healthy && server === this.current) throw error;
        if (retried && performance.now() >= deadline) throw unavailable([[server, error]]);
        retried = true;
        await sleep(RETRY_DELAY_MS);
      }
    }
    throw this.closing.reason;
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

  async close(): Promise<void> {
    this.#closing.abort(new SemserverError("the client is closed"));
    await raceFor(CLOSE_TIMEOUT_MS, [Promise.allSettled(this.#tasks)]);
    this.#closed = true;
    for (const server of this.servers) server.close();
  }

  /** Pings the servers in turn until one is ready. During an outage, it stops after one round. */
  async #findServer(): Promise<void> {
    if (this.#outage) await sleep(OUTAGE_WAIT_MS / 5); // limits the rate of checks that requests can trigger
    const first = this.current;
    while (!this.#closed) {
      try {
        await this.current.ping();
        this.#healthy = true;
        this.#errors.clear();
        this.#outage = undefined;
        return;
      } catch (error) {
        this.#failOver(error);
        if (this.current !== first) continue;
        if (this.#outage) return;
        await sleep(RETRY_DELAY_MS);
      }
    }
  }

  #failOver(error: unknown): void {
    if (this.#errors.size === 0) this.#failingSince = performance.now();
    this.#healthy = false;
    this.#errors.set(this.current, error);
    this.current.disconnectAcquires();
    this.current = this.after(this.current);
    if (this.#errors.size < this.servers.length) return;

    const rejections = [...this.#errors.values()].filter((error) => !isRetryable(error)); // such as a wrong password
    const overdue = performance.now() - this.#failingSince >= this.retryTimeoutMs;
    const giveUp = overdue || rejections.length === this.servers.length;
    const outage = giveUp ? (rejections[0] ?? unavailable([...this.#errors])) : undefined;
    if (outage && !this.#outage) {
      this.#nextOutage.abort(outage);
      this.#nextOutage = new AbortController();
    }
    this.#outage = outage;
  }
}

export function unavailable(errors: [Server, unknown][]): UnavailableError {
  const details = errors.map(([server, error]) => `${server.address}: ${(error as Error).message}`);
  return new UnavailableError(`no server is available (${details.join("; ")})`);
}
