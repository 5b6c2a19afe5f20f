import { Acquisition, type Limiters } from "./acquisition.js";
import { UnavailableError } from "./errors.js";
import { Failover } from "./failover.js";
import { Limiter } from "./limiter.js";
import { type AcquireOptions, type ClientOptions, checkMinimum, checkObject, rejectUnknown } from "./options.js";
import { Permit } from "./permit.js";
import { Server } from "./server.js";

const MAX_TRIES = 128;

/** A client to share within a process. It connects on first use, and does not keep an idle process alive. */
export class Client {
  readonly #failover: Failover;
  readonly #limiters: Limiters;

  constructor(options: ClientOptions = {}) {
    checkObject(options);
    const { addresses, retryTimeoutMs = 10_000, maxConnections = 128, username, password, tls, ...rest } = options;
    rejectUnknown(rest);
    checkMinimum("retryTimeoutMs", retryTimeoutMs, 0);
    checkMinimum("maxConnections", maxConnections, 1);
    const given = addresses ?? (process.env.SEMSERVER_ADDR || "127.0.0.1");
    const list = typeof given === "string" ? given.split(",") : given;
    const servers = list.map((address) => new Server(address.trim(), options));
    this.#failover = new Failover(servers, retryTimeoutMs);
    const perQueue = Math.max(1, maxConnections / 4);
    this.#limiters = {
      queues: new Limiter(perQueue),
      pool: new Limiter(maxConnections),
      tries: new Limiter(MAX_TRIES),
    };
  }

  /**
   * Waits for a permit. Release it with `await using` or {@link Permit.release}.
   * @throws `NoPermitError`, `UnavailableError`, `ServerError`, or the reason of `options.signal`.
   */
  async acquire(name: string, options: AcquireOptions = {}): Promise<Permit> {
    if (typeof name !== "string") throw new TypeError("name must be a string");
    checkObject(options);
    const acquisition = new Acquisition(this.#failover, this.#limiters, name, { ...options });
    const grant = await acquisition.run().catch((error) => {
      if (!(options.failOpen && error instanceof UnavailableError)) throw error;
      if (!this.#failover.warned) process.emitWarning(`running without permits: ${error.message}`, "SemserverWarning");
      this.#failover.warned = true;
      return undefined;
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
    checkMinimum("durationMs", durationMs, 0);
    await this.#failover.track(this.#failover.waitUntilReady());
    await this.#failover.track(this.#failover.send(["SEM.PAUSE", name, Math.ceil(durationMs)]));
  }

  /** Fails pending acquires and disconnects. Held permits are lost but not released, as their work may still run. */
  close(): Promise<void> {
    return this.#failover.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
