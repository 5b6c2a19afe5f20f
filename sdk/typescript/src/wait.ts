/** Node.js fires longer timers immediately. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

// All subscribers of a signal share one listener. Node.js warns about more than ten, and adds each in linear time.
const subscribers = new WeakMap<AbortSignal, Set<(reason: unknown) => void>>();

function notify(this: AbortSignal): void {
  for (const callback of subscribers.get(this) ?? []) callback(this.reason);
}

/** Calls back for each signal that aborts or has aborted. Returns a function that unsubscribes. */
export function onAbort(signals: AbortSignal[], callback: (reason: unknown) => void): () => void {
  for (const signal of signals) {
    signal.addEventListener("abort", notify);
    subscribers.set(signal, (subscribers.get(signal) ?? new Set()).add(callback));
    if (signal.aborted) callback(signal.reason);
  }
  return () => {
    for (const signal of signals) {
      subscribers.get(signal)?.delete(callback);
      if (!subscribers.get(signal)?.size) signal.removeEventListener("abort", notify);
    }
  };
}

/** Settles like `promise`, or resolves to undefined as soon as a signal aborts. */
export function race<T>(promise: Promise<T>, ...signals: AbortSignal[]): Promise<T | undefined> {
  let unsubscribe: () => void;
  return new Promise<T | undefined>((resolve, reject) => {
    unsubscribe = onAbort(signals, () => resolve(undefined));
    promise.then(resolve, reject);
  }).finally(() => unsubscribe());
}

/** Resolves after `ms`, or as soon as a signal aborts. It does not keep the process alive. */
export async function sleep(ms: number, ...signals: AbortSignal[]): Promise<void> {
  const end = performance.now() + ms;
  for (let left = ms; left > 0 && !signals.some((signal) => signal.aborted); left = end - performance.now()) {
    let timer: NodeJS.Timeout | undefined;
    await race(new Promise((wake) => (timer = setTimeout(wake, Math.min(left, MAX_TIMER_MS)).unref())), ...signals);
    clearTimeout(timer);
  }
}

/** A FIFO semaphore per key, within the process. */
export class Limiter {
  readonly #limit: number;
  readonly #queues = new Map<string, Set<AbortController>>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Joins a queue until `done` aborts. The result aborts once the caller is among the first `limit`. */
  join(done: AbortSignal, key = ""): AbortSignal {
    const turn = new AbortController();
    const queue = this.#queues.get(key) ?? new Set();
    this.#queues.set(key, queue.add(turn));
    if (queue.size <= this.#limit) turn.abort(null);
    onAbort([done], () => {
      queue.delete(turn);
      if (queue.size === 0) this.#queues.delete(key);
      let position = 0;
      for (const waiter of queue) {
        if (++position > this.#limit) break;
        waiter.abort(null);
      }
    });
    return turn.signal;
  }
}
