import { deferred } from "./wait.js";

/** A place in a queue of a `Limiter`. Disposing of it leaves the queue, or admits the next one. */
type Reservation = Disposable & { admission: Promise<void>; isAdmitted(): boolean };

/** A FIFO semaphore per key, within the process. */
export class Limiter {
  readonly #queues = new Map<string, { size: number; waiting: Set<() => void> }>();

  constructor(readonly limit: number) {}

  waiting(key: string): number {
    return this.#queues.get(key)?.waiting.size ?? 0;
  }

  join(key = ""): Reservation {
    const queue = this.#queues.get(key) ?? { size: 0, waiting: new Set() };
    this.#queues.set(key, queue);
    const { promise: admission, resolve: admit } = deferred<void>();
    if (++queue.size <= this.limit) admit();
    else queue.waiting.add(admit);
    const leave = () => {
      if (--queue.size === 0) this.#queues.delete(key);
      if (queue.waiting.delete(admit)) return; // it was never admitted
      const [admitNext] = queue.waiting;
      if (admitNext && queue.waiting.delete(admitNext)) admitNext();
    };
    return { admission, isAdmitted: () => !queue.waiting.has(admit), [Symbol.dispose]: leave };
  }
}
