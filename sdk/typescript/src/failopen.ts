import { performance } from "./clock.js";
import { isUnreachable, warn } from "./errors.js";
import type { Failover } from "./failover.js";
import type { RequestOptions } from "./options.js";

/** Counts the work that a client runs without a permit. */
export class FailOpen {
  /** By the name of the semaphore. Invariant: no count is 0. */
  readonly #running = new Map<string, number>();
  /** Whether this outage has been reported. */
  #warned = false;

  constructor(failover: Failover) {
    failover.on("recovery", () => {
      this.#warned = false;
    });
  }

  /** Returns how many tasks run without a permit of this semaphore. */
  count(name: string): number {
    return this.#running.get(name) ?? 0;
  }

  /** Counts a task, whatever its limit. Returns a function to call once, at its end. */
  enter(name: string): () => void {
    this.#running.set(name, this.count(name) + 1);
    return () => {
      const left = this.count(name) - 1;
      if (left > 0) this.#running.set(name, left);
      else this.#running.delete(name);
    };
  }

  /** Reports the first start without a permit in each outage. */
  warnOnce(cause: Error): void {
    if (!this.#warned) warn(`running without permits: ${cause.message}`);
    this.#warned = true;
  }
}

/** Applies `failOpenDelayMs` and `failOpenLimit` to one request. */
export class Fallback {
  /** Set once the request is admitted. Its work counts toward the limit until this is called. */
  leaveFailOpen: (() => void) | undefined;
  /** Undefined until the delay begins. */
  #delayEndsAt: number | undefined;

  constructor(
    readonly failOpen: FailOpen,
    readonly name: string,
    readonly options: RequestOptions,
    readonly deadline: number,
  ) {}

  /** Admits the request instead of failing it with `error`, if possible. Returns whether it must keep trying. */
  handle(error: Error): boolean {
    if (this.leaveFailOpen || !isUnreachable(error)) return false;

    const { failOpenLimit = Infinity, failOpenDelayMs = 0 } = this.options;
    const now = performance.now();
    this.#delayEndsAt ??= now + Math.random() * failOpenDelayMs;
    if (now < this.#delayEndsAt) return true;
    if (this.failOpen.count(this.name) >= failOpenLimit) return now < this.deadline;

    this.leaveFailOpen = this.failOpen.enter(this.name);
    return false;
  }

  /** Gives the next outage its own delay, because a server has queued the request. */
  resetDelay(): void {
    this.#delayEndsAt = undefined;
  }
}
