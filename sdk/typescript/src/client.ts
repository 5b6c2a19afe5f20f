import { Acquisition } from "./acquisition.js";
import { UnavailableError } from "./errors.js";
import { Failover, retryFor } from "./failover.js";
import { ACQUIRE_RULES, type AcquireOptions, CLIENT_RULES, type ClientOptions, validate } from "./options.js";
import { Permit } from "./permit.js";
import { Limiter } from "./wait.js";

/** A client to share within a process. It connects on first use, and does not keep an idle process alive. */
export class Client {
  readonly #failover: Failover;
  readonly #pool: Limiter;
  readonly #queues: Limiter;

  constructor(options: ClientOptions = {}) {
    validate(options, CLIENT_RULES);
    const { maxConnections = 128 } = options;
    this.#failover = new Failover(options);
    this.#pool = new Limiter(maxConnections);
    this.#queues = new Limiter(Math.max(1, maxConnections / 4));
  }

  /**
   * Waits for a permit. Release it with `await using` or {@link Permit.release}.
   * @throws `NoPermitError`, `UnavailableError`, `ServerError`, or the reason of `options.signal`.
   */
  async acquire(name: string, options: AcquireOptions = {}): Promise<Permit> {
    if (typeof name !== "string") throw new TypeError("name must be of type string");
    validate(options, ACQUIRE_RULES);
    options.signal?.throwIfAborted();
    const acquisition = new Acquisition(this.#failover, name, { ...options });
    const grant = await acquisition.run(this.#queues, this.#pool).catch((error) => {
      if (options.failOpen && error instanceof UnavailableError) return undefined;
      throw error;
    });
    const permit = new Permit(name, acquisition.holder, this.#failover, grant);
    if (permit.lost) await permit[Symbol.asyncDispose](); // releases and throws
    return permit;
  }

  /** Runs `work` with a permit. Throws the error of `work`, or else `PermitLostError` if the permit was lost. */
  async withPermit<T>(name: string, options: AcquireOptions, work: (permit: Permit) => T | PromiseLike<T>): Promise<T> {
    const permit = await this.acquire(name, options);
    try {
      const result = await work(permit);
      await permit[Symbol.asyncDispose]();
      return result;
    } finally {
      await permit.release();
    }
  }

  /** Stops all grants of a semaphore for a time, as after HTTP 429. 0 resumes. Requires cluster mode. */
  async pause(name: string, durationMs: number): Promise<void> {
    validate({ name, durationMs }, { name: "string", durationMs: 0 });
    const retry = retryFor(this.#failover.outage.isOpen ? 0 : this.#failover.retryTimeoutMs);
    await this.#failover.track(this.#failover.send(["SEM.PAUSE", name, Math.ceil(durationMs)], retry));
  }

  /** Fails pending acquires and disconnects. Held permits are lost but not released, as their work may still run. */
  close(): Promise<void> {
    return this.#failover.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
