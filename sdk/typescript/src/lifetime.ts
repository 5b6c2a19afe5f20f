import { MAX_TIMER_MS, startTimer } from "./async.js";
import { clearInterval, clearTimeout, setInterval } from "./clock.js";
import { SemserverError } from "./errors.js";

/** How long `close` waits for releases and cleanups. */
const CLOSE_TIMEOUT_MS = 5000;

/** Tracks what a client is doing, to keep the process alive for just that long, and to close the client in order. */
export class Lifetime {
  readonly #closeListeners = new Set<(error: SemserverError) => void>();
  /** The client's only handle that keeps the process alive. Invariant: it is referenced while `#tasks` is positive. */
  #keepAlive: NodeJS.Timeout | undefined;
  #tasks = 0;
  #onIdle: (() => void) | undefined;
  #closing: Promise<void> | undefined;

  /** Throws once `close` has been called. */
  checkOpen(): void {
    if (this.#closing) throw closedError();
  }

  /** Calls `listener` when the client closes, and returns a function that unsubscribes. */
  onClose(listener: (error: SemserverError) => void): () => void {
    this.#closeListeners.add(listener);
    return () => this.#closeListeners.delete(listener);
  }

  /** Keeps the process alive, and delays `close`, until `task` settles. */
  async track<T>(task: Promise<T>): Promise<T> {
    this.#tasks++;
    this.#keepAlive ??= setInterval(() => {}, MAX_TIMER_MS);
    this.#keepAlive.ref();
    try {
      return await task;
    } finally {
      this.#tasks--;
      if (this.#tasks === 0) {
        this.#keepAlive.unref();
        this.#onIdle?.();
      }
    }
  }

  /** Notifies the listeners, and gives the tasks a short time to end. It is idempotent. */
  close(): Promise<void> {
    if (this.#closing) return this.#closing;
    this.#closing = this.#waitUntilIdle().then(() => clearInterval(this.#keepAlive));

    const error = closedError();
    for (const listener of this.#closeListeners) listener(error);
    return this.#closing;
  }

  async #waitUntilIdle(): Promise<void> {
    if (this.#tasks === 0) return;

    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#onIdle = resolve;
      timer = startTimer(CLOSE_TIMEOUT_MS, resolve);
    });
    clearTimeout(timer);
  }
}

/** Returns the error for a call to a closed client. */
export function closedError(): SemserverError {
  return new SemserverError("the client is closed");
}
