import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { type Command, isRetryable } from "./connection.js";
import { NoPermitError } from "./errors.js";
import { type Failover, retryFor, unavailable } from "./failover.js";
import type { AcquireOptions } from "./options.js";
import { type Grant, lease } from "./permit.js";
import type { Server } from "./server.js";
import { Latch, type Limiter, onAbort, sleep } from "./wait.js";

type Reply = [holder: string, token: number, slot: number, leaseMs: number, replayed: number] | null;

/** One call to `Client.acquire`. All attempts use the same holder, so a retry never takes a second permit. */
export class Acquisition {
  readonly holder = `${hostname()}-${process.pid}-${randomUUID().slice(-12)}`;
  /** Opens when the caller cancels, the client closes, or an outage begins. */
  readonly #stop = new Latch();
  /** Opens at the end, which frees the connection and the places in the local queues. */
  readonly #done = new Latch();
  readonly #start = performance.now();
  #answered?: Latch;
  #needsCleanup = false;

  constructor(
    readonly failover: Failover,
    readonly name: string,
    readonly options: AcquireOptions,
  ) {}

  /** Returns a grant with a fresh lease. After a failure, the cleanup continues in the background. */
  run(queues: Limiter, pool: Limiter): Promise<Grant> {
    const grant = this.#queue(queues, pool);
    void this.failover.track(grant.catch(() => this.#cleanUp()).finally(() => this.#done.open()));
    return grant;
  }

  get #waitLeftMs(): number {
    return Math.ceil(this.#start + (this.options.waitMs ?? Infinity) - performance.now());
  }

  async #queue(queues: Limiter, pool: Limiter): Promise<Grant> {
    const { signal, group = "", priorityMs = 0, maxWaiters } = this.options;
    const stop = (reason: unknown) => this.#stop.open(reason);
    const untilDone = (unsubscribe: () => void) => this.#done.onOpen(unsubscribe);
    if (signal) untilDone(onAbort(signal, stop));
    untilDone(this.failover.closing.onOpen(stop));
    if (this.failover.outage.isOpen) await this.failover.ready(this.#stop);
    untilDone(this.failover.outage.onOpen(stop));
    // The server can enforce maxWaiters only if it sees every request.
    if (this.#waitLeftMs > 0 && !maxWaiters) {
      const turn = queues.join(this.#done, JSON.stringify([this.name, group, priorityMs]));
      await sleep(this.#waitLeftMs, turn, this.#stop);
    }
    return this.#retry(this.#waitLeftMs > 0 ? pool.join(this.#done) : new Latch());
  }

  async #retry(hasConnection: Latch): Promise<Grant> {
    for (let failures = 0; ; ) {
      await this.failover.ready(this.#stop);
      if (this.#stop.isOpen) throw this.#stop.reason;
      const server = this.failover.current;
      try {
        const attempt = this.#attempt(server, hasConnection.isOpen ? server.maxWaitMs : 0);
        const answered = new Latch();
        this.#answered = answered;
        void Promise.allSettled([attempt]).then(() => answered.open());
        await sleep(Infinity, answered, this.#stop);
        const grant = !this.#stop.isOpen && (await attempt);
        if (grant) return grant;
        await sleep(Math.min(1000, this.#waitLeftMs), hasConnection, this.#stop);
      } catch (error) {
        if (!isRetryable(error)) throw error;
        this.failover.checkNow();
        // Always retry once: a process that was paused may only have a stale connection.
        if (++failures > 1 && this.#waitLeftMs < -this.failover.retryTimeoutMs) throw unavailable([[server, error]]);
        await sleep(50 + Math.random() * 50, this.#stop);
      }
    }
  }

  /** Sends one SEM.ACQUIRE. Returns undefined if the request has to be sent again. */
  async #attempt(server: Server, maxWaitMs: number): Promise<Grant | undefined> {
    const wantedMs = Math.max(0, this.#waitLeftMs);
    const waitMs = Math.min(wantedMs, maxWaitMs);
    const command = this.#command();
    const sentAt = performance.now();
    let reply: Reply;
    try {
      reply = await (waitMs ? server.wait<Reply>(command, waitMs, this.#done) : server.call<Reply>(command));
    } catch (error) {
      this.#needsCleanup ||= isRetryable(error);
      const limit = Number(/^ERR WAIT .*?(\d+)\D*--max-wait/.exec((error as Error).message)?.[1]);
      if (!(limit > 0 && limit < waitMs)) throw error;
      server.maxWaitMs = limit;
      return;
    }
    const now = performance.now();
    if (reply) {
      this.#needsCleanup = true;
      const [, token, slot, leaseMs, replayed] = reply;
      if (!replayed && now - sentAt < leaseMs / 10) return { token, slot, lease: lease(sentAt, leaseMs) };
      const renewedMs = await server.call<number>(["SEM.RENEW", this.name, this.holder, "TOKEN", token]);
      if (renewedMs !== 0) return { token, slot, lease: lease(now, renewedMs) };
      if (this.#waitLeftMs > -this.failover.retryTimeoutMs) return;
    } else if (waitMs < wantedMs && now - sentAt >= waitMs * 0.99 - 10) {
      return; // The capped wait ran out. An earlier reply means that an operator canceled it.
    }
    throw new NoPermitError(`no permit for "${this.name}" after ${Math.round(now - this.#start)} ms`);
  }

  #command(): Command {
    const { capacity, leaseMs, permits, group, priorityMs, maxWaiters, label } = this.options;
    const times = { lease: leaseMs && Math.ceil(leaseMs), priority: priorityMs && Math.ceil(priorityMs) };
    const args = Object.entries({ holder: this.holder, capacity, permits, group, maxWaiters, label, ...times });
    return ["SEM.ACQUIRE", this.name, ...args.flatMap(([key, value]) => (value === undefined ? [] : [key, value]))];
  }

  /** Leaves the queue and releases any grant. It ignores errors, because waits and leases expire anyway. */
  async #cleanUp(): Promise<void> {
    if (!this.#answered || (this.#answered.isOpen && !this.#needsCleanup)) return;
    const end = performance.now() + 3000;
    // SEM.CANCEL can overtake the request, so repeat it until the request is answered.
    do {
      await this.failover.send(["SEM.CANCEL", this.name, this.holder], retryFor(3000)).catch(() => {});
      await sleep(50, this.#answered);
    } while (!this.#answered.isOpen && performance.now() < end);
    this.#done.open();
    await this.failover.send(["SEM.RELEASE", this.name, this.holder], retryFor(5000)).catch(() => {});
  }
}
