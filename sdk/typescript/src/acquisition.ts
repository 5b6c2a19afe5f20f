import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { type Command, isRetryable } from "./connection.js";
import { NoPermitError, QueueFullError } from "./errors.js";
import { type Failover, unavailable } from "./failover.js";
import type { Limiter } from "./limiter.js";
import { type AcquireOptions, acquireArguments } from "./options.js";
import type { Grant } from "./permit.js";
import { type Server, WaitTooLongError } from "./server.js";
import { onAbort, raceFor } from "./wait.js";

const POLL_INTERVAL_MS = 1000;
const CANCEL_DELAYS_MS = [0, 50, 250, 1000, 2000];
const CLEANUP_RETRY_MS = 4000;

/** Grows to at most a second, well within the 5 seconds for which the server keeps a queue position. */
const backoffMs = (failures: number) => Math.min(50 * failures, 500) * (1 + Math.random());

type Reply = [holder: string, token: number, slot: number, leaseMs: number, replayed: number] | null;

/** One call to `Client.acquire`. All attempts use the same holder, so a retry never takes a second permit. */
export class Acquisition {
  readonly holder = `${hostname()}-${process.pid}-${randomUUID().slice(-12)}`;
  readonly #command: Command;
  readonly #start = performance.now();
  readonly #disconnect = new AbortController();
  #stop!: (reason: unknown) => void;
  /** Rejects when the caller cancels, the client closes, or an outage begins. */
  readonly #stopped = new Promise<never>((_, reject) => {
    this.#stop = reject;
  });
  /** Whether an attempt may have left a grant or a queue position on the server. */
  #needsCleanup = false;

  constructor(
    readonly failover: Failover,
    readonly name: string,
    readonly options: AcquireOptions,
  ) {
    this.#command = ["SEM.ACQUIRE", name, "HOLDER", this.holder, ...acquireArguments(options)];
  }

  /** Returns a grant with a fresh lease. After a failure, the cleanup continues in the background. */
  async run(queues: Limiter, pool: Limiter): Promise<Grant> {
    using _canceled = this.options.signal && onAbort(this.options.signal, this.#stop);
    using _closed = onAbort(this.failover.closing, this.#stop);
    using _outage = onAbort(this.failover.nextOutage, this.#stop);
    const attempts = this.#acquire(queues, pool);
    const grant = Promise.race([this.#stopped, attempts]);
    void this.failover.track(grant.catch(() => this.#cleanUp(attempts)));
    return await grant;
  }

  /** Negative once the wait has run out. */
  get #waitLeftMs(): number {
    return Math.ceil(this.#start + (this.options.waitMs ?? Infinity) - performance.now());
  }

  async #acquire(queues: Limiter, pool: Limiter): Promise<Grant> {
    const { group = "", priorityMs = 0, maxWaiters, waitMs } = this.options;
    await Promise.race([this.#stopped, this.failover.ready()]); // during an outage, fail before queuing
    if (waitMs === 0) return this.#retry();
    const queue = JSON.stringify([this.name, group, priorityMs]);
    if (maxWaiters && queues.waiting(queue) >= maxWaiters) {
      // Try once, because a burst can fill the local queue of a semaphore that has free permits.
      return this.#retry().catch((error) => {
        throw error instanceof NoPermitError ? new QueueFullError(`too many waiters for "${this.name}"`) : error;
      });
    }
    using ticket = queues.join(queue);
    await raceFor(this.#waitLeftMs, [this.#stopped, ticket.turn]);
    return await this.#retry(ticket.isAdmitted() ? pool : undefined);
  }

  /** Polls until it has a connection from `pool`, and then waits on the server. Without a pool, it tries once. */
  async #retry(pool?: Limiter): Promise<Grant> {
    using ticket = pool?.join();
    let failures = 0;
    while (true) {
      const server = await Promise.race([this.#stopped, this.failover.ready()]);
      try {
        const grant = await this.#attempt(server, ticket?.isAdmitted() ? server.maxWaitMs : 0);
        if (grant) return grant;
      } catch (error) {
        if (error instanceof WaitTooLongError) continue;
        if (!isRetryable(error)) throw error;
        this.#needsCleanup = true;
        void this.failover.check();
        const overdue = this.#waitLeftMs + this.failover.retryTimeoutMs < 0;
        // Always retry once: a process that was paused may only have a stale connection.
        if (++failures > 1 && overdue) throw unavailable([[server, error]]);
        await raceFor(backoffMs(failures), [this.#stopped]);
        continue;
      }
      if (!ticket || this.#waitLeftMs <= 0) throw this.#noPermit();
      await raceFor(Math.min(POLL_INTERVAL_MS, this.#waitLeftMs), [this.#stopped, ticket.turn]);
    }
  }

  /** Sends one SEM.ACQUIRE. Returns undefined if `maxWaitMs` ran out, or the grant expired before it arrived. */
  async #attempt(server: Server, maxWaitMs: number): Promise<Grant | undefined> {
    const waitMs = Math.min(this.#waitLeftMs, maxWaitMs);
    const sentAt = performance.now();
    const reply = await (waitMs > 0
      ? server.wait<Reply>(this.#command, waitMs, this.#disconnect.signal)
      : server.call<Reply>(this.#command));
    const now = performance.now();
    if (!reply) {
      const canceled = now - sentAt < waitMs * 0.99 - 10; // too early, even with clock drift
      if (canceled || waitMs < maxWaitMs) throw this.#noPermit();
      return undefined;
    }
    this.#needsCleanup = true;
    const [, token, slot, leaseMs, replayed] = reply;
    if (!replayed && now - sentAt < leaseMs / 10) return { token, slot, sentAt, leaseMs };
    // The lease started at an unknown time during the wait, so restart it.
    const renewedMs = await server.call<number>(["SEM.RENEW", this.name, this.holder, "TOKEN", token]);
    return renewedMs === 0 ? undefined : { token, slot, sentAt: now, leaseMs: renewedMs };
  }

  #noPermit(): NoPermitError {
    return new NoPermitError(`no permit for "${this.name}" after ${Math.round(performance.now() - this.#start)} ms`);
  }

  /** Leaves the queue and releases any grant. It ignores errors, because waits and leases expire anyway. */
  async #cleanUp(attempts: Promise<Grant>): Promise<void> {
    const send = (verb: string) => this.failover.send([verb, this.name, this.holder], CLEANUP_RETRY_MS).catch(() => {});
    const settled = Promise.allSettled([attempts]);
    // SEM.CANCEL can overtake the request, so repeat it until the request is answered.
    for (const delayMs of CANCEL_DELAYS_MS) {
      if (await raceFor(delayMs, [settled])) break;
      await Promise.race([settled, send("SEM.CANCEL")]);
    }
    this.#disconnect.abort("gave up"); // the default reason costs a stack trace
    await settled;
    if (!this.#needsCleanup) return;
    await send("SEM.CANCEL");
    await send("SEM.RELEASE");
  }
}
