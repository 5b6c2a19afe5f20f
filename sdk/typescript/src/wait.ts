/** Node.js fires longer timers immediately. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** An event that happens once. It is much cheaper than an AbortSignal, and unlike a promise, it can drop listeners. */
export class Latch {
  isOpen = false;
  reason: unknown;
  readonly listeners = new Set<(reason: unknown) => void>();

  open(reason?: unknown): void {
    if (this.isOpen) return;
    this.isOpen = true;
    this.reason = reason;
    for (const listener of this.listeners) listener(reason);
  }

  /** Calls `listener` as soon as the latch is open. Returns a function that unsubscribes. */
  onOpen(listener: (reason: unknown) => void): () => void {
    if (this.isOpen) listener(this.reason);
    else this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

const signalLatches = new WeakMap<AbortSignal, Latch>();

function forwardAbort(this: AbortSignal): void {
  signalLatches.get(this)?.open(this.reason);
}

/** Subscribes to a future abort. All callers share one listener, because Node.js warns about more than ten. */
export function onAbort(signal: AbortSignal, listener: (reason: unknown) => void): () => void {
  const latch = signalLatches.get(signal) ?? new Latch();
  signalLatches.set(signal, latch);
  signal.addEventListener("abort", forwardAbort);
  const unsubscribe = latch.onOpen(listener);
  return () => {
    unsubscribe();
    if (latch.listeners.size === 0) signal.removeEventListener("abort", forwardAbort);
  };
}

/** Resolves after `ms`, or as soon as a latch is open. It does not keep the process alive. */
export async function sleep(ms: number, ...latches: Latch[]): Promise<void> {
  const end = performance.now() + ms;
  for (let left = ms; left > 0 && !latches.some((latch) => latch.isOpen); left = end - performance.now()) {
    const wake = new Latch();
    const timer = setTimeout(() => wake.open(), Math.min(left, MAX_TIMER_MS)).unref();
    const subscriptions = latches.map((latch) => latch.onOpen(() => wake.open()));
    await new Promise((resolve) => wake.onOpen(resolve));
    for (const unsubscribe of subscriptions) unsubscribe();
    clearTimeout(timer);
  }
}

/** A FIFO semaphore per key, within the process. */
export class Limiter {
  readonly #limit: number;
  readonly #queues = new Map<string, Set<Latch>>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Joins a queue until `done` opens. The result opens once the caller is among the first `limit`. */
  join(done: Latch, key = ""): Latch {
    const turn = new Latch();
    const queue = this.#queues.get(key) ?? new Set();
    this.#queues.set(key, queue.add(turn));
    if (queue.size <= this.#limit) turn.open();
    done.onOpen(() => {
      queue.delete(turn);
      if (queue.size === 0) this.#queues.delete(key);
      let position = 0;
      for (const waiter of queue) {
        if (++position > this.#limit) break;
        waiter.open();
      }
    });
    return turn;
  }
}
