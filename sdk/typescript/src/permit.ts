import { PermitLostError } from "./errors.js";
import { type Failover, retryFor } from "./failover.js";
import { REPLY_TIMEOUT_MS } from "./server.js";
import { Latch, sleep } from "./wait.js";

const clamp = (value: number, min: number, max: number) => Math.min(Math.max(value, min), max);

/** Returns the schedule for a lease. It counts from before the request, so it never ends later than on the server. */
export function lease(sentAt: number, grantedMs: number) {
  const ms = grantedMs < 0 ? Infinity : grantedMs;
  return {
    deadline: sentAt + ms * 0.99 - 50, // 1% for clock drift, and 50 ms for the work to react
    renewAt: sentAt + ms / 3,
    timeoutMs: clamp(ms / 6, 50, REPLY_TIMEOUT_MS),
    retryDelayMs: clamp(ms / 50, 20, 1000),
  };
}

export type Grant = { token: number; slot: number; lease: ReturnType<typeof lease> };

/** A permit that is renewed until it is released or lost. Its getters read the clock, so they are never stale. */
export class Permit {
  /** False for the placeholder from `failOpen`, which has token 0 and slot -1, and is never lost. */
  readonly granted: boolean;
  /** A number from 0 that no other current holder has. */
  readonly slot: number;
  readonly #failover: Failover;
  readonly #grant: Grant;
  readonly #loss = new AbortController();
  #stopTimers = new Latch();
  #release?: Promise<void>;
  #renewalError: unknown;

  constructor(
    readonly name: string,
    readonly holder: string,
    failover: Failover,
    grant?: Grant,
  ) {
    this.#failover = failover;
    this.#grant = grant ?? { token: 0, slot: -1, lease: lease(0, Infinity) };
    this.granted = grant !== undefined;
    this.slot = this.#grant.slot;
    if (grant) void this.#keepAlive();
  }

  /** The fencing token, always a safe integer. Throws `PermitLostError` if the permit is lost. */
  get token(): number {
    this.signal.throwIfAborted();
    return this.#grant.token;
  }

  /** Aborts with a `PermitLostError` when the permit is lost. */
  get signal(): AbortSignal {
    if (this.granted && !this.#release) {
      if (this.#failover.closing.isOpen) this.#lose("the client is closed");
      if (performance.now() >= this.#grant.lease.deadline) this.#lose("its lease expired");
    }
    return this.#loss.signal;
  }

  /** Whether the permit was lost before its release. A loss is final. */
  get lost(): boolean {
    return this.signal.aborted;
  }

  /** How long the permit is safe to use without another renewal. */
  get remainingMs(): number {
    return this.lost || this.#release ? 0 : Math.max(0, this.#grant.lease.deadline - performance.now());
  }

  /** Throws `PermitLostError` if the permit is lost or released. */
  check(): void {
    this.signal.throwIfAborted();
    if (this.#release) throw new PermitLostError(`the permit for "${this.name}" was released`);
  }

  /** Releases the permit. It is idempotent and never rejects: if no server answers, the lease expires. */
  release(): Promise<void> {
    const retryMs = clamp(this.remainingMs, 1000, this.#failover.retryTimeoutMs);
    this.#release ??= this.#failover.track(this.#sendRelease(retryMs)).catch(() => {});
    return this.#release;
  }

  /** Releases the permit, and throws `PermitLostError` if it was lost. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
    this.signal.throwIfAborted();
  }

  async #sendRelease(retryMs: number): Promise<void> {
    if (!this.granted) return;
    this.#stopTimers.open();
    const { reply, retried } = await this.#send("SEM.RELEASE", retryFor(retryMs));
    if (reply === 0 && !retried) this.#lose("it expired or was revoked");
  }

  async #keepAlive(): Promise<void> {
    while (this.remainingMs > 0) {
      // Reading `lost` aborts the permit's signal on time, even while a renewal hangs.
      void sleep(this.remainingMs, this.#stopTimers, this.#failover.closing).then(() => this.lost);
      await sleep(this.#grant.lease.renewAt - performance.now(), this.#stopTimers);
      if (this.remainingMs === 0) return;
      const renewal = await this.#send("SEM.RENEW", (error) => {
        this.#renewalError = error;
        return this.remainingMs > 0;
      }).catch(() => {});
      if (!renewal || this.remainingMs === 0) return;
      this.#renewalError = undefined;
      if (renewal.reply === 0) return this.#lose("it expired or was revoked");
      this.#grant.lease = lease(renewal.sentAt, renewal.reply);
      this.#stopTimers.open();
      this.#stopTimers = new Latch();
    }
  }

  #send(verb: string, retry: (error: unknown) => boolean) {
    return this.#failover.send([verb, this.name, this.holder, "TOKEN", this.#grant.token], retry, this.#grant.lease);
  }

  #lose(reason: string): void {
    this.#stopTimers.open();
    const cause = this.#renewalError;
    this.#loss.abort(new PermitLostError(`lost the permit for "${this.name}": ${reason}`, cause ? { cause } : {}));
  }
}
