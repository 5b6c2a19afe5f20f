// Helpers for promises, timers and signals. No timer here keeps the process alive; `Lifetime` decides that.

import { clearInterval, setInterval, setTimeout } from "./clock.js";

/** Node.js fires longer timers immediately. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Limits a number to a range. */
export function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}

/** Like `setTimeout`, but limits the delay to the range that Node.js supports. */
export function startTimer(delayMs: number, callback: () => void): NodeJS.Timeout {
  return setTimeout(callback, clamp(Math.ceil(delayMs), 1, MAX_TIMER_MS)).unref();
}

/** Resolves after a delay. */
export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => startTimer(delayMs, resolve));
}

const WATCHDOG_TICKS = 10;

/**
 * A timeout that discounts the time in which this process could not run.
 *
 * After a blocked event loop or a SIGSTOP, Node.js runs timers before it reads sockets, so a plain timer would blame
 * the server for a reply that has long arrived. A watchdog counts the ticks of a shorter interval instead. A pause of
 * any length is one tick, and Node.js reads the sockets before the next.
 */
export class Watchdog {
  readonly #timer: NodeJS.Timeout;
  #ticks = 0;

  constructor(timeoutMs: number, onTimeout: () => void) {
    const tick = () => {
      this.#ticks++;
      if (this.#ticks < WATCHDOG_TICKS) return;
      this.stop();
      onTimeout();
    };
    this.#timer = setInterval(tick, Math.min(timeoutMs / WATCHDOG_TICKS, MAX_TIMER_MS)).unref();
  }

  /** Starts the timeout again, unless it has fired. */
  reset(): void {
    this.#ticks = 0;
    this.#timer.refresh();
  }

  /** Cancels the timeout. */
  stop(): void {
    clearInterval(this.#timer);
  }
}

const abortListeners = new WeakMap<AbortSignal, Set<(reason: unknown) => void>>();

function forwardAbort(this: AbortSignal): void {
  for (const listener of abortListeners.get(this) ?? []) listener(this.reason);
}

/**
 * Calls `listener` when the signal aborts, and returns a function that unsubscribes. It replaces
 * `events.addAbortListener`, which warns above ten listeners and is slow with thousands.
 */
export function onAbort(signal: AbortSignal, listener: (reason: unknown) => void): () => void {
  const listeners = abortListeners.get(signal) ?? new Set();
  if (listeners.size === 0) {
    abortListeners.set(signal, listeners);
    signal.addEventListener("abort", forwardAbort);
  }
  listeners.add(listener);

  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) signal.removeEventListener("abort", forwardAbort);
  };
}
