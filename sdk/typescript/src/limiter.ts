/** A FIFO semaphore per key, within the process. */
export class Limiter {
  readonly #queues = new Map<string, { size: number; waiting: Set<() => void> }>();

  constructor(readonly limit: number) {}

  waiting(key: string): number {
    return this.#queues.get(key)?.waiting.size ?? 0;
  }

  /** Returns a ticket whose `turn` resolves when it is admitted. Disposing of the ticket leaves the queue. */
  join(key = "") {
    const queue = this.#queues.get(key) ?? { size: 0, waiting: new Set() };
    this.#queues.set(key, queue);
    let admit: () => void;
    const turn = new Promise<void>((resolve) => {
      admit = resolve;
      if (++queue.size <= this.limit) admit();
      else queue.waiting.add(admit);
    });
    const leave = () => {
      if (--queue.size === 0) this.#queues.delete(key);
      if (queue.waiting.delete(admit)) return; // it was never admitted
      const [admitNext] = queue.waiting;
      if (!admitNext) return;
      queue.waiting.delete(admitNext);
      admitNext();
    };
    return { turn, isAdmitted: () => !queue.waiting.has(admit), [Symbol.dispose]: leave };
  }
}
