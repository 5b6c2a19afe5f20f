import type { Command } from "./connection.js";
import { PermitLostError } from "./errors.js";
import type { Failover } from "./failover.js";
import type { Server } from "./server.js";
import { MAX_TIMER_MS, onAbort, raceFor, sleep } from "./wait.js";

const MIN_RELEASE_RETRY_MS = 2000;

const clamp = (value: number, min: number, max: number) => Math.min(Math.max(value, min), max);
const runAt = (time: number, task: () => void) => setTimeout(task, Math.max(0, time - performance.now())).unref();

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
  #expiryTimer?: NodeJS.Timeout;
  #renewalTimer?: NodeJS.Timeout;
  #release?: Promise<void>;
  #renewalError: unknown;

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
    if (!this.#release && performance.now() >= this.#deadline) this.#lose("its lease expired");
    return this.#loss.signal;
  }

  /** Whether the permit was lost before its release. A loss is final. */
  get lost(): boolean {
    return this.signal.aborted;
  }

  /** How long the permit is safe to use without another renewal. */
  get remainingMs(): number {
    return this.lost || this.#release ? 0 : Math.max(0, this.#deadline - performance.now());
  }

  /** Throws `PermitLostError` if the permit is lost or released. */
  check(): void {
    this.signal.throwIfAborted();
    if (this.#release) throw new PermitLostError(`the permit for "${this.name}" was released`);
  }

  /** Releases the permit. It is idempotent and never rejects: if no server answers, the lease expires. */
  release(): Promise<void> {
    this.#release ??= this.#sendRelease().catch(() => {});
    return this.#release;
  }

  /** Releases the permit, and throws `PermitLostError` if it was lost. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
    this.signal.throwIfAborted();
  }

  async #sendRelease(): Promise<void> {
    if (!this.granted) return;
    this.#stop();
    const retryMs = Math.max(MIN_RELEASE_RETRY_MS, Math.min(this.remainingMs, this.#failover.retryTimeoutMs));
    const sending = this.#failover.track(this.#failover.send(this.#command("SEM.RELEASE"), retryMs));
    const result = await raceFor(retryMs, [sending]);
    // After a retry, 0 can mean that the first attempt succeeded.
    if (result?.reply === 0 && !result.retried) this.#lose("it expired or was revoked");
  }

  #startLease(sentAt: number, grantedMs: number): void {
    const leaseMs = grantedMs < 0 ? MAX_TIMER_MS : Math.min(grantedMs, MAX_TIMER_MS); // -1 means no expiry
    this.#deadline = sentAt + leaseMs * 0.99 - 50; // 1% for clock drift, and 50 ms for the work to react
    this.#renewalError = undefined;
    clearTimeout(this.#expiryTimer);
    this.#expiryTimer = runAt(this.#deadline, () => this.#lose("its lease expired"));
    this.#renewalTimer = runAt(sentAt + leaseMs / 3, () => this.#renew(leaseMs));
  }

  /** Tries the next server after an error, or after a sixth of the lease. The first reply counts, even a late one. */
  async #renew(leaseMs: number): Promise<void> {
    const timer = this.#renewalTimer;
    const isDue = () => this.#renewalTimer === timer && this.remainingMs > 0; // not yet renewed, released or lost
    const attempt = async (server: Server) => {
      try {
        const sentAt = performance.now();
        const reply = await server.call<number>(this.#command("SEM.RENEW"));
        if (!isDue()) return;
        if (reply === 0) this.#lose("it expired or was revoked");
        else this.#startLease(sentAt, reply);
      } catch (error) {
        if (isDue()) this.#renewalError = error;
        await sleep(clamp(leaseMs / 50, 20, 1000));
      }
    };
    for (let server = this.#failover.current; isDue(); server = this.#failover.after(server)) {
      await raceFor(leaseMs / 6, [attempt(server)]);
    }
  }

  #command(verb: string): Command {
    return [verb, this.name, this.holder, "TOKEN", this.#token];
  }

  #lose(reason: string): void {
    this.#stop();
    const cause = this.#renewalError;
    const detail = cause ? `${reason} (${cause})` : reason;
    this.#loss.abort(new PermitLostError(`lost the permit for "${this.name}": ${detail}`, cause ? { cause } : {}));
  }

  #stop(): void {
    clearTimeout(this.#expiryTimer);
    clearTimeout(this.#renewalTimer);
    this.#closeListener?.[Symbol.dispose]();
  }
}
