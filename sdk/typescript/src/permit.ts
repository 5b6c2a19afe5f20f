import { PermitLostError } from "./errors.js";
import type { Failover } from "./failover.js";
import { MAX_TIMER_MS, onAbort } from "./wait.js";

const REJECTED_RENEWAL_DELAY_MS = 1000;

/** The lease counts from `sentAt`, the time of the request, so it never ends later than on the server. */
export type Grant = { token: number; slot: number; sentAt: number; leaseMs: number };

/** A permit that is renewed until it is released or lost. Its getters read the clock, so they are never stale. */
export class Permit {
  /** False for the placeholder from `failOpen`, which has token 0 and slot -1, and is never lost. */
  readonly granted: boolean;
  /** A number from 0 that no other current holder has. */
  readonly slot: number;
  readonly #failover: Failover;
  readonly #token: number;
  readonly #loss = new AbortController();
  readonly #closeListener?: Disposable;
  #deadline = Infinity;
  #timer?: NodeJS.Timeout;
  #releasing?: Promise<void>;

  constructor(
    readonly name: string,
    readonly holder: string,
    failover: Failover,
    grant?: Grant,
  ) {
    this.#failover = failover;
    this.granted = grant !== undefined;
    this.#token = grant?.token ?? 0;
    this.slot = grant?.slot ?? -1;
    if (!grant) return;
    this.#startLease(grant.sentAt, grant.leaseMs);
    this.#closeListener = onAbort(failover.closing, () => this.#lose("the client is closed"));
  }

  /** The fencing token, always a safe integer. Throws `PermitLostError` if the permit is lost. */
  get token(): number {
    this.signal.throwIfAborted();
    return this.#token;
  }

  /** Aborts with a `PermitLostError` when the permit is lost. */
  get signal(): AbortSignal {
    if (!this.#releasing && performance.now() >= this.#deadline) {
      this.#lose("its lease expired", this.#failover.lastError);
    }
    return this.#loss.signal;
  }

  /** Whether the permit was lost before its release. A loss is final. */
  get lost(): boolean {
    return this.signal.aborted;
  }

  /** How long the permit is safe to use without another renewal. */
  get remainingMs(): number {
    const remainingMs = this.#deadline - performance.now(); // read first, so that 0 always implies a loss or a release
    return this.lost || this.#releasing ? 0 : remainingMs;
  }

  /** Throws `PermitLostError` if the permit is lost or released. */
  check(): void {
    this.signal.throwIfAborted();
    if (this.#releasing) throw new PermitLostError(`the permit of "${this.name}" was released`);
  }

  /** Releases the permit. It is idempotent and never rejects: if no server answers, the lease expires. */
  release(): Promise<void> {
    this.#releasing ??= this.#sendRelease().catch(() => {});
    return this.#releasing;
  }

  /** Releases the permit, and throws `PermitLostError` if it was lost. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
    this.signal.throwIfAborted();
  }

  async #sendRelease(): Promise<void> {
    if (!this.granted) return;
    this.#stop();
    // Read remainingMs before any await: it detects an expired lease only until #releasing is set.
    const withinMs = this.#failover.retryWindowMs(this.remainingMs);
    const { value, retried } = await this.#failover.track(this.#send("SEM.RELEASE", withinMs));
    // After a retry, 0 can mean that the first attempt succeeded.
    if (value === 0 && !retried) this.#lose("it expired or was revoked");
  }

  #startLease(sentAt: number, grantedMs: number): void {
    const leaseMs = grantedMs < 0 ? MAX_TIMER_MS : Math.min(grantedMs, MAX_TIMER_MS); // -1 means no expiry
    this.#deadline = sentAt + leaseMs * 0.99 - 50; // 1% for clock drift, and 50 ms for the work to react
    this.#renewAt(sentAt + leaseMs / 3);
  }

  /** The timer fires no later than the deadline, so a loss is reported on time. */
  #renewAt(time: number): void {
    const delayMs = Math.max(0, Math.min(time, this.#deadline) - performance.now());
    this.#timer = setTimeout(() => this.#renew(), delayMs).unref();
  }

  async #renew(): Promise<void> {
    if (this.remainingMs === 0) return;
    try {
      const { value, sentAt } = await this.#send("SEM.RENEW", this.remainingMs);
      if (this.remainingMs === 0) return;
      if (value === 0) this.#lose("it expired or was revoked");
      else this.#startLease(sentAt, value);
    } catch {
      if (this.remainingMs > 0) this.#renewAt(performance.now() + REJECTED_RENEWAL_DELAY_MS);
    }
  }

  #send(verb: string, withinMs: number) {
    return this.#failover.send([verb, this.name, this.holder, "TOKEN", this.#token], withinMs);
  }

  #lose(reason: string, cause?: Error): void {
    this.#stop();
    const detail = cause ? `${reason}; last error: ${cause.message}` : reason;
    this.#loss.abort(new PermitLostError(`lost the permit of "${this.name}": ${detail}`, cause ? { cause } : {}));
  }

  #stop(): void {
    clearTimeout(this.#timer);
    this.#closeListener?.[Symbol.dispose]();
  }
}
