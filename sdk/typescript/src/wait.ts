/** Node.js fires longer timers immediately. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Like `Promise.withResolvers`, which Node.js 20 lacks. */
export function deferred<T>() {
  let resolve!: (value: T) => void;
  let reject!: (reason: unknown) => void;
  const promise = new Promise<T>((...resolvers) => ([resolve, reject] = resolvers));
  return { promise, resolve, reject };
}

/** Like `Promise.race`, but resolves to undefined after `ms`, up to MAX_TIMER_MS. It does not keep the process alive. */
export function raceFor<T>(ms: number, promises: Promise<T>[]): Promise<T | undefined> {
  let timer: NodeJS.Timeout;
  const timeout = new Promise<undefined>((resolve) => {
    if (ms <= MAX_TIMER_MS) timer = setTimeout(resolve, Math.max(0, ms), undefined).unref();
  });
  return Promise.race([...promises, timeout]).finally(() => clearTimeout(timer));
}

export const sleep = (ms: number) => raceFor(ms, []);

const abortListeners = new WeakMap<AbortSignal, Set<(reason: unknown) => void>>();

function forwardAbort(this: AbortSignal): void {
  for (const listener of abortListeners.get(this) ?? []) listener(this.reason);
}

/** Replaces `events.addAbortListener`, which warns above ten listeners and is slow with thousands. */
export function onAbort(signal: AbortSignal, listener: (reason: unknown) => void): Disposable {
  const listeners = abortListeners.get(signal) ?? new Set();
  abortListeners.set(signal, listeners.add(listener));
  signal.addEventListener("abort", forwardAbort); // ignores duplicates
  if (signal.aborted) listener(signal.reason);
  return {
    [Symbol.dispose]() {
      listeners.delete(listener);
      if (listeners.size === 0) signal.removeEventListener("abort", forwardAbort);
    },
  };
}
