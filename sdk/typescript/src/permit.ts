import { PermitLostError, warn } from "./errors.js";
import { formatHandle, type SlotRange } from "./handle.js";
import type { Lease } from "./lease.js";
import { checkCount, type RequestOptions } from "./options.js";

/** The largest budget. The server counts no cost as more, and a number that it cannot parse would fail the release. */
const MAX_COST = 1e12;

/** What to acquire, and how long to wait for it. */
export interface AcquireOptions extends RequestOptions {
  /**
   * The permit of an enclosing block. If that permit is lost, the wait ends. If the inner work never starts, that
   * permit's cost is refunded.
   */
  inside?: Permit | undefined;
}

/** What stands behind a permit: a grant, or work that counts toward `failOpenLimit`. */
export type Source = { lease: Lease; slots: readonly SlotRange[] } | { leaveFailOpen(): void };

/** Only warns. The work may still be running, so releasing the permit could break the limit. */
const unreleased = new FinalizationRegistry<string>((name) => {
  warn(`a permit of "${name}" was garbage-collected without a release; use withPermit or "await using"`);
});

/** A permit that is renewed until it is released or lost. Its getters read the clock, so they are never stale. */
export class Permit {
  /** The name of the semaphore. */
  readonly name: string;
  /** The ID under which the server lists this permit. */
  readonly holder: string;
  /** False for the placeholder from `failOpen`, which has token 0, slot -1 and no slots, and is never lost. */
  readonly granted: boolean;
  /** The first slot: a number from 0 that no other current holder has. */
  readonly slot: number;
  /** All slots of the grant, one for each of its `permits`. */
  readonly slots: readonly SlotRange[];

  readonly #lease: Lease | undefined;
  readonly #leaveFailOpen: (() => void) | undefined;
  /** Created on first use, because it costs more than the rest of the permit. */
  #signal: AbortSignal | undefined;
  #releasing: Promise<void> | undefined;
  #realCost: number | undefined;
  /** The permit that the option `inside` has named. */
  #outer: Permit | undefined;
  /** How many requests inside this permit got one that has not ended at the cost 0. Undefined if there was none. */
  #innerWork: number | undefined;

  /** Implements the option `inside`: waits for a permit that the work of `outer` needs too. Not for applications. */
  static async nest(outer: Permit, acquire: () => Promise<Permit>): Promise<Permit> {
    outer.#innerWork ??= 0;
    outer.signal.throwIfAborted();

    const inner = await acquire();
    inner.#outer = outer;
    outer.#innerWork++;
    return inner;
  }

  /** Permits come from `Client.acquire` and `Client.resume`. */
  constructor(name: string, holder: string, source: Source) {
    this.name = name;
    this.holder = holder;
    if ("lease" in source) {
      this.#lease = source.lease;
      this.slots = source.slots;
    } else {
      this.#leaveFailOpen = source.leaveFailOpen;
      this.slots = [];
    }
    this.granted = this.#lease !== undefined;
    this.slot = this.slots[0]?.[0] ?? -1;
    unreleased.register(this, name, this);
  }

  /** The fencing token, always a safe integer. Throws `PermitLostError` if the permit is lost. */
  get token(): number {
    this.#throwIfLost();
    return this.#lease?.token ?? 0;
  }

  /**
   * Aborts with a `PermitLostError` when the work must stop. That is every loss, except that of a permit with
   * `failOpen` that ran out because no server could be reached.
   */
  get signal(): AbortSignal {
    this.#signal ??= signalOf(this.#lease);
    this.#lease?.checkDeadline();
    return this.#signal;
  }

  /** Whether the permit was lost before its release. A loss is final. */
  get lost(): boolean {
    return this.#lease?.currentLoss() !== undefined;
  }

  /** How long the permit is safe to use without another renewal. */
  get remainingMs(): number {
    if (this.#releasing) return 0;
    return this.#lease?.remainingMs() ?? Infinity;
  }

  /** Throws `PermitLostError` if the permit is lost or released. */
  check(): void {
    this.#throwIfLost();
    if (this.#releasing) throw new PermitLostError(`the permit of "${this.name}" was released`);
  }

  /** Calls `listener` once if the permit is or gets lost, also if that does not abort `signal`. */
  onLost(listener: (error: PermitLostError) => void): void {
    // In a microtask, an exception from the listener cannot disturb the client. Jest fakes `queueMicrotask`.
    this.#lease?.onLoss(({ error }) => void Promise.resolve().then(() => listener(error)));
  }

  /**
   * States the real cost of the work, which replaces the estimate in `cost`. It sends nothing: the release passes on
   * the last value, and the server then charges or refunds the difference. A call after the release only warns.
   * @throws `TypeError` or `RangeError` unless the cost is an integer of at least 0.
   */
  settle(cost: number): void {
    checkCount("cost", cost);
    if (this.#releasing) {
      warn(`ignoring a cost of "${this.name}" that was settled after the release`);
      return;
    }
    this.#realCost = Math.min(cost, MAX_COST);
  }

  /**
   * Stops renewing the permit without releasing it, and returns a handle for `Client.resume` in any process. It sends
   * nothing, and the handle is valid for what is left of the lease. A later release has no effect.
   * @throws `PermitLostError` if the permit is lost or released.
   */
  detach(): string {
    this.check();
    const handle = formatHandle(this);

    unreleased.unregister(this);
    this.#leaveFailOpen?.();
    this.#lease?.detach();
    this.#releasing = Promise.resolve();
    return handle;
  }

  /**
   * Releases the permit. It is idempotent and never rejects. If no server answers, the client sends the release when
   * one is ready again, unless the permit was resumed.
   */
  release(): Promise<void> {
    if (this.#releasing) return this.#releasing;

    unreleased.unregister(this);
    this.#leaveFailOpen?.();

    if (this.#innerWork === 0) this.#realCost ??= 0;
    const outer = this.#outer;
    if (this.#realCost === 0 && outer) outer.#innerWork = (outer.#innerWork ?? 1) - 1;

    this.#releasing = this.#lease?.release(this.#realCost) ?? Promise.resolve();
    return this.#releasing;
  }

  /** Releases the permit, and throws `PermitLostError` after a loss that aborts `signal`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();

    const loss = this.#lease?.currentLoss();
    if (loss?.cancelsWork) throw loss.error;
  }

  #throwIfLost(): void {
    const loss = this.#lease?.currentLoss();
    if (loss) throw loss.error;
  }
}

function signalOf(lease: Lease | undefined): AbortSignal {
  const controller = new AbortController();
  lease?.onLoss(({ error, cancelsWork }) => {
    if (cancelsWork) controller.abort(error);
  });
  return controller.signal;
}
