import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { type Command, type Connection, REPLY_TIMEOUT_MS } from "./connection.js";
import { NoPermitError, QueueFullError, UnavailableError } from "./errors.js";
import type { Failover } from "./failover.js";
import type { Limiter, Ticket } from "./limiter.js";
import { type AcquireOptions, acquireArguments } from "./options.js";
import type { Grant } from "./permit.js";
import type { Server } from "./server.js";
import { deferred, onAbort, raceFor } from "./wait.js";

const POLL_INTERVAL_MS = 1000;
const CANCEL_DELAYS_MS = [0, 20, 200, 1000, 2000];

/** Grows to at most a second, well within the 5 seconds for which the server keeps a queue position. */
const backoffMs = (failures: number) => Math.min(50 * failures, 500) * (1 + Math.random());

type Reply = [holder: string, token: number, slot: number, leaseMs: number, replayed: number] | null;

/** One call to `Client.acquire`. All attempts use the same holder, so a retry never takes a second permit. */
export class Acquisition {
  readonly holder = `${hostname()}-${process.pid}-${randomUUID().slice(-12)}`;
  readonly #command: Command;
  readonly #deadline: number;
  /** Rejects when the caller cancels or the client closes. */
  readonly #stop = deferred<never>();
  /** The connection of the latest attempt. */
  #connection?: Connection;
  /** Whether an attempt may have left a grant or a queue position on the server. */
  #needsCleanup = false;

  constructor(
    readonly failover: Failover,
    readonly name: string,
    readonly options: AcquireOptions,
  ) {
    this.#command = ["SEM.ACQUIRE", name, "HOLDER", this.holder, ...acquireArguments(options)];
    this.#deadline = performance.now() + (options.waitMs ?? Infinity);
  }

  /** Returns a grant with a fresh lease. After a failure, the cleanup continues in the background. */
  async run(queues: Limiter, pool: Limiter): Promise<Grant> {
    using _canceled = this.options.signal && onAbort(this.options.signal, this.#stop.reject);
    using _closed = onAbort(this.failover.closing, this.#stop.reject);
    const attempts = this.#enqueue(queues, pool);
    const grant = Promise.race([this.#stop.promise, attempts]);
    void this.failover.track(grant.catch(() => this.#withdraw(attempts)));
    return await grant;
  }

  /** Negative once the wait has run out. */
  get #waitLeftMs(): number {
    return Math.ceil(this.#deadline - performance.now());
  }

  async #enqueue(queues: Limiter, pool: Limiter): Promise<Grant> {
    const { group = "", priorityMs = 0, maxWaiters, waitMs } = this.options;
    const queue = JSON.stringify([this.name, group, priorityMs]);
    await Promise.race([this.#stop.promise, this.failover.admit()]);
    let grant: Grant | undefined;
    if (waitMs === 0) {
      grant = await this.#request();
    } else if (maxWaiters && queues.waiting(queue) >= maxWaiters) {
      grant = await this.#request(); // a burst can fill the local queue of a semaphore that has free permits
      if (!grant) throw new QueueFullError(`too many requests wait for "${this.name}" in this process`);
    } else {
      using turn = queues.join(queue);
      await raceFor(this.#waitLeftMs, [this.#stop.promise, turn.admission]);
      using connection = pool.join();
      grant = await this.#request(connection);
    }
    if (!grant) throw new NoPermitError(`no permit of "${this.name}" was free within ${waitMs} ms`);
    return grant;
  }

  /** Polls until the pool admits `ticket`, and then waits on the server. Without a ticket, it tries once. */
  async #request(ticket?: Ticket): Promise<Grant | undefined> {
    for (let failures = 0; ; ) {
      const server = await Promise.race([this.#stop.promise, this.failover.healthyServer()]);
      const waitMs = ticket?.isAdmitted() ? Math.min(Math.max(this.#waitLeftMs, 0), server.maxWaitMs) : 0;
      try {
        const grant = await this.#attempt(server, waitMs);
        if (grant || !ticket || this.#waitLeftMs <= 0) return grant;
        await raceFor(Math.min(POLL_INTERVAL_MS, this.#waitLeftMs), [this.#stop.promise, ticket.admission]);
      } catch (error) {
        if (server.learnMaxWait(error, waitMs)) continue;
        if (!(error instanceof UnavailableError)) throw error;
        this.#needsCleanup = true;
        void this.failover.check();
        // Always retry once: a process that was paused may only have a stale connection.
        if (++failures > 1 && this.#waitLeftMs + this.failover.retryTimeoutMs < 0) throw error;
        await raceFor(backoffMs(failures), [this.#stop.promise]);
      }
    }
  }

  /** Sends one SEM.ACQUIRE. Returns undefined if the wait ran out, or the grant expired before it arrived. */
  async #attempt(server: Server, waitMs: number): Promise<Grant | undefined> {
    const sentAt = performance.now();
    this.#connection = server.connection(waitMs > 0 ? "wait" : "try");
    const reply = await this.#connection.call<Reply>([...this.#command, "WAIT", waitMs], waitMs + REPLY_TIMEOUT_MS);
    const now = performance.now();
    if (!reply) {
      const early = now - sentAt < waitMs * 0.99 - 10; // even with clock drift
      if (early) throw new NoPermitError(`the wait for "${this.name}" was canceled on the server`);
      return undefined;
    }
    this.#needsCleanup = true;
    const [, token, slot, leaseMs, replayed] = reply;
    if (!replayed && now - sentAt < leaseMs / 10) return { token, slot, sentAt, leaseMs };
    // The lease started at an unknown time during the wait, so restart it.
    const renewedMs = await this.#connection.call<number>(["SEM.RENEW", this.name, this.holder, "TOKEN", token]);
    return renewedMs === 0 ? undefined : { token, slot, sentAt: now, leaseMs: renewedMs };
  }

  /** Leaves the queue and releases any grant. It ignores errors, because waits and leases expire anyway. */
  async #withdraw(attempts: Promise<Grant>): Promise<void> {
    const send = (verb: string) => this.failover.send([verb, this.name, this.holder]).catch(() => {});
    const settled = Promise.allSettled([attempts]);
    // SEM.CANCEL can overtake the request, so repeat it until the request is answered. In the end, disconnect.
    for (const delayMs of CANCEL_DELAYS_MS) {
      if (await raceFor(delayMs, [settled])) break;
      if (delayMs === CANCEL_DELAYS_MS.at(-1)) this.#connection?.close();
      else void send("SEM.CANCEL");
    }
    await settled;
    if (!this.#needsCleanup) return;
    await send("SEM.CANCEL");
    await send("SEM.RELEASE");
  }
}
