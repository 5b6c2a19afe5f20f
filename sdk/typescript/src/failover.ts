import { type Command, isRetryable } from "./connection.js";
import { SemserverError, UnavailableError } from "./errors.js";
import type { ClientOptions } from "./options.js";
import { Server } from "./server.js";
import { Latch, MAX_TIMER_MS, sleep } from "./wait.js";

/** Returns a policy for `Failover.send` that retries temporary errors for `ms` from now. */
export function retryFor(ms: number): (error: unknown) => boolean {
  const end = performance.now() + ms;
  return (error) => isRetryable(error) && performance.now() < end;
}

/** The servers of a client, with the health check that chooses among them. */
export class Failover {
  readonly retryTimeoutMs: number;
  readonly closing = new Latch();
  /** Open during an outage, with the error for acquires as its reason. */
  outage = new Latch();
  current: Server;
  readonly #servers: Server[];
  readonly #tasks = new Set<Promise<unknown>>();
  #healthy = new Latch();
  #wake?: Latch;
  #closed = false;

  constructor(options: ClientOptions) {
    const addresses = options.addresses ?? (process.env.SEMSERVER_ADDR || "127.0.0.1").split(",");
    this.#servers = addresses.map((address) => new Server(address.trim(), options));
    if (!this.#servers[0]) throw new TypeError("addresses must not be empty");
    this.current = this.#servers[0];
    this.retryTimeoutMs = options.retryTimeoutMs ?? 10_000;
  }

  /** Starts the health check, or ends its pause. */
  checkNow(): void {
    if (this.#wake) this.#wake.open();
    else void this.#monitor();
  }

  /** Resolves when `current` is healthy, or when `stop` opens. During an outage, it waits only briefly. */
  async ready(stop: Latch): Promise<void> {
    if (!this.#wake || this.outage.isOpen) this.checkNow();
    await sleep(this.outage.isOpen ? 100 : Infinity, this.#healthy, stop);
  }

  /** Sends a short command to each server in turn, for as long as `retry` accepts the errors. */
  async send(command: Command, retry: (error: unknown) => boolean, { timeoutMs = 2000, retryDelayMs = 100 } = {}) {
    for (let server = this.current, retried = false; !this.#closed; server = this.#after(server), retried = true) {
      try {
        return { sentAt: performance.now(), reply: await server.call<number>(command, timeoutMs), retried };
      } catch (error) {
        if (!retry(error)) throw isRetryable(error) ? unavailable([[server, error]]) : error;
        this.checkNow();
        await sleep(retryDelayMs);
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
    this.closing.open(new SemserverError("the client is closed"));
    await Promise.race([Promise.allSettled(this.#tasks), sleep(2000)]);
    this.#closed = true;
    for (const server of this.#servers) server.close();
  }

  async #monitor(): Promise<void> {
    const errors = new Map<Server, unknown>();
    let failures = 0;
    let firstFailure = 0;
    while (!this.#closed) {
      this.#wake = new Latch();
      try {
        await this.current.call(["SEM.PING"], 2000);
        failures = 0;
        if (this.outage.isOpen) this.outage = new Latch();
        this.#healthy.open();
      } catch (error) {
        if (failures++ === 0) firstFailure = performance.now();
        if (this.#healthy.isOpen) this.#healthy = new Latch();
        errors.set(this.current, error);
        this.current.disconnectAcquires();
        this.current = this.#after(this.current);
        if (failures >= this.#servers.length) this.#allFailed(errors, performance.now() - firstFailure);
        if (failures % this.#servers.length !== 0) continue;
      }
      await sleep(20); // limits the rate of checks that requests can trigger
      await sleep(failures > 0 && !this.outage.isOpen ? 150 : 1000, this.#wake);
    }
  }

  #allFailed(errors: Map<Server, unknown>, elapsedMs: number): void {
    const rejection = [...errors.values()].find((error) => !isRetryable(error)); // such as a wrong password
    if (this.outage.isOpen) this.outage = new Latch();
    if (rejection || elapsedMs >= this.retryTimeoutMs) this.outage.open(rejection ?? unavailable([...errors]));
  }

  #after(server: Server): Server {
    return this.#servers[(this.#servers.indexOf(server) + 1) % this.#servers.length] as Server;
  }
}

export function unavailable(errors: [Server, unknown][]): UnavailableError {
  const details = errors.map(([server, error]) => `${server.address}: ${(error as Error).message}`);
  return new UnavailableError(`no server is available (${details.join("; ")})`);
}
