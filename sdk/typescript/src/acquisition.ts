import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { type Command, type Connection, REPLY_TIMEOUT_MS } from "./connection.js";
import { NoPermitError, QueueFullError, ServerError, UnavailableError } from "./errors.js";
import type { Failover } from "./failover.js";
import type { Limiter } from "./limiter.js";
import { type AcquireOptions, acquireArguments } from "./options.js";
import type { Grant } from "./permit.js";
import type { Server } from "./server.js";
import { deferred, onAbort, raceFor, sleep } from "./wait.js";

const POLL_INTERVAL_MS = 1000;
/** SEM.CANCEL follows each delay except the last, which ends with a disconnect. */
const CANCEL_DELAYS_MS = [0, 20, 200, 1000, 2000];

/** Grows to at most a second, well within the 5 seconds for which the server keeps a queue position. */
const backoffMs = (failures: number) => Math.min(50 * failures, 500) * (1 + Math.random());

type Reply = [holder: string, token: number, slot: number, leaseMs: number, replayed: number] | null;

export type Limiters = {
  /** Each queue's share of `pool`, so that one busy queue cannot take all connections. */
  queues: Limiter;
  /** The connections for waiting acquires. */
  pool: Limiter;
  /** The other acquires in flight, so that a flood cannot delay a renewal on the shared connection. */
  tries: Limiter;
};

/** One call to `Client.acquire`. All attempts use the same holder, so a retry never takes a second permit. */
export class Acquisition {
  readonly holder = `${hostname()}-${process.pid}-${randomUUID().slice(-12)}`;
  readonly #command: Command;
  readonly #deadline: number;
  /** Aborts when the caller cancels or the client closes. */
  readonly #stop = new AbortController();
  /** The connection on which the latest attempt waits, if it does. */
  #pooled?: Connection;
  #failures = 0;
  /** Whether an attempt may have left a grant or a queue position on the server. */
  #needsCleanup = false;

  constructor(
    readonly failover: Failover,
    readonly limiters: Limiters,
    readonly name: string,
    readonly options: AcquireOptions,
  ) {
    this.#command = ["SEM.ACQUIRE", name, "HOLDER", this.holder, ...acquireArguments(options)];
    this.#deadline = performance.now() + (options.waitMs ?? Infinity);
  }

  /** Returns a grant with a fresh lease. After a failure, the cleanup continues in the background. */
  async run(): Promise<Grant> {
    const stop = (reason: unknown) => this.#stop.abort(reason);
    using _canceled = this.options.signal && onAbort(this.options.signal, stop);
    using _closed = onAbort(this.failover.closing, stop);
    const attempts = this.#enqueue();
    const grant = this.#until(attempts);
    void this.failover.track(grant.catch(() => this.#withdraw(attempts)));
    return await grant;
  }

  /** Negative once the wait has run out. */
  get #waitLeftMs(): number {
    return Math.ceil(this.#deadline - performance.now());
  }

  /** Waits for `promise`, and rejects if the request is stopped. Only a promise without a value may have a timeout. */
  async #until<T>(promise: Promise<T>, timeoutMs = Infinity): Promise<T> {
    const stopped = deferred<never>();
    using _listener = onAbort(this.#stop.signal, stopped.reject);
    return (await raceFor(timeoutMs, [stopped.promise, promise])) as T;
  }

  async #enqueue(): Promise<Grant> {
    const { group = "", priorityMs = 0, maxWaiters, waitMs } = this.options;
    const queue = JSON.stringify([this.name, group, priorityMs]);
    await this.#until(this.failover.waitUntilReady());
    let grant: Grant | undefined;
    if (waitMs === 0 || (maxWaiters && this.limiters.queues.waiting(queue) >= maxWaiters)) {
      grant = await this.#request(false); // a burst can fill the local queue while permits are free
      if (!grant && waitMs !== 0) throw new QueueFullError(`too many requests wait for "${this.name}" in this process`);
    } else {
      using turn = this.limiters.queues.join(queue);
      await this.#until(turn.admission(), this.#waitLeftMs); // after a timeout, it still tries once
      grant = await this.#poll();
    }
    if (!grant) throw new NoPermitError(`no permit of "${this.name}" was free within ${waitMs} ms`);
    return grant;
  }

  /** Tries once a second until a connection is free, and then waits on the server. */
  async #poll(): Promise<Grant | undefined> {
    using reservation = this.limiters.pool.join();
    while (true) {
      const grant = await this.#request(reservation.isAdmitted() && this.#waitLeftMs > 0);
      if (grant || this.#waitLeftMs <= 0) return grant;
      await this.#until(reservation.admission(), Math.min(POLL_INTERVAL_MS, this.#waitLeftMs));
    }
  }

  /** Repeats an attempt until a server answers. */
  async #request(mayWait: boolean): Promise<Grant | undefined> {
    using reservation = mayWait ? undefined : this.limiters.tries.join();
    if (reservation) await this.#until(reservation.admission());
    // This request is overdue, and the ones before it have failed. Retrying each in turn would take minutes.
    if (this.failover.gaveUpAt > this.#deadline + this.failover.retryTimeoutMs) {
      throw new UnavailableError("no server answered SEM.ACQUIRE");
    }
    let overdue = false;
    while (true) {
      const server = await this.#until(this.failover.healthyServer());
      const waitMs = mayWait ? Math.min(Math.max(this.#waitLeftMs, 0), server.maxWaitMs) : 0;
      try {
        return await this.#attempt(server, waitMs);
      } catch (error) {
        if (server.learnMaxWait(error, waitMs)) continue;
        if (error instanceof ServerError && error.code === "NOSEM") {
          throw new ServerError(`NOSEM no such semaphore "${this.name}"; pass a capacity`);
        }
        if (!(error instanceof UnavailableError)) throw error;
        this.#needsCleanup = true;
        void this.failover.check();
        if (overdue) {
          this.failover.gaveUpAt = performance.now();
          throw error;
        }
        // One more attempt follows, because a process that was paused may only have a stale connection.
        overdue = this.#waitLeftMs + this.failover.retryTimeoutMs < 0;
        if (error.message.includes("max number of clients")) mayWait = false; // the shared connection still works
        await this.#until(sleep(backoffMs(++this.#failures)));
      }
    }
  }

  /** Sends one SEM.ACQUIRE. Returns undefined if the wait ran out, or the grant expired before it arrived. */
  async #attempt(server: Server, waitMs: number): Promise<Grant | undefined> {
    const sentAt = performance.now();
    this.#pooled = waitMs > 0 ? server.pooledConnection() : undefined;
    const connection = this.#pooled ?? server.sharedConnection();
    const reply = await connection.call<Reply>([...this.#command, "WAIT", waitMs], waitMs + REPLY_TIMEOUT_MS);
    const now = performance.now();
    if (!reply) {
      const early = now - sentAt < waitMs * 0.99 - 50; // even with clock drift
      if (early) throw new NoPermitError(`the wait for "${this.name}" was canceled on the server`);
      return undefined;
    }
    this.#needsCleanup = true;
    this.#pooled = undefined; // another request can take it now
    const [, token, slot, leaseMs, replayed] = reply;
    if (!replayed && now - sentAt < leaseMs / 10) return { token, slot, sentAt, leaseMs };
    // The lease started at an unknown time during the wait, so restart it.
    const renewedMs = await server
      .sharedConnection()
      .call<number>(["SEM.RENEW", this.name, this.holder, "TOKEN", token]);
    return renewedMs === 0 ? undefined : { token, slot, sentAt: now, leaseMs: renewedMs };
  }

  /** Leaves the queue and releases any grant. It ignores errors, because waits and leases expire anyway. */
  async #withdraw(attempts: Promise<Grant>): Promise<void> {
    const send = (verb: string) => this.failover.send([verb, this.name, this.holder]).catch(() => {});
    const settled = Promise.allSettled([attempts]);
    // SEM.CANCEL can overtake the request, so repeat it until the request is answered.
    for (const delayMs of CANCEL_DELAYS_MS) {
      if (await raceFor(delayMs, [settled])) break;
      if (delayMs === CANCEL_DELAYS_MS.at(-1)) this.#pooled?.close();
      else void send("SEM.CANCEL");
    }
    await settled;
    if (!this.#needsCleanup) return;
    await send("SEM.CANCEL");
    await send("SEM.RELEASE");
  }
}
