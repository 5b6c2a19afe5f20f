/** A place in a queue of a `Limiter`. Disposing of it leaves the queue, or admits the next one. */
type Reservation = Disposable & { admission(): Promise<void>; isAdmitted(): boolean };

/** A FIFO semaphore per key, within the process. */
export class Limiter {
  readonly #queues = new Map<string, { size: number; waiting: Set<{ admit?(): void }> }>();

  constructor(readonly limit: number) {}

  waiting(key: string): number {
    return this.#queues.get(key)?.waiting.size ?? 0;
  }

  join(key = ""): Reservation {
    const queue = this.#queues.get(key) ?? { size: 0, waiting: new Set() };
    this.#queues.set(key, queue);
    const waiter: { admit?(): void } = {};
    if (++queue.size > this.limit) queue.waiting.add(waiter);
    const isAdmitted = () => !queue.waiting.has(waiter);
    // Each call returns a new promise, because racing the same one repeatedly leaks memory.
    const admission = () => (isAdmitted() ? Promise.resolve() : new Promise<void>((admit) => (waiter.admit = admit)));
    const leave = () => {
      if (--queue.size === 0) this.#queues.delete(key);
      if (queue.waiting.delete(waiter)) return; // it was never admitted
      const [next] = queue.waiting;
      if (next && queue.waiting.delete(next)) next.admit?.();
    };
    return { admission, isAdmitted, [Symbol.dispose]: leave };
  }
}
