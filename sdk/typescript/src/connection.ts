import type { TLSSocket } from "node:tls";
import Redis, { type RedisOptions } from "ioredis";
import { QueueFullError, SemserverError, ServerError } from "./errors.js";

export type Command = [name: string, ...args: (string | number)[]];

const RETRYABLE = /^(CLUSTERDOWN|UNCERTAIN|SHUTDOWN|SUPERSEDED|ERR max number of clients)/;

/** Reports whether another attempt can succeed. Network errors are the ones that are not a `SemserverError`. */
export function isRetryable(error: unknown): boolean {
  return !(error instanceof SemserverError) || RETRYABLE.test(error.message);
}

/** One socket. It never reconnects, resends a command or keeps the process alive. */
export class Connection {
  readonly #redis: Redis;
  readonly #pending = new Set<(error: Error) => void>();
  #failed = false;

  constructor(options: RedisOptions) {
    // The handshake is only AUTH, because ioredis ignores errors such as DENIED in its other steps.
    const handshake = { protocol: 2, enableReadyCheck: false, disableClientInfo: true } as const;
    this.#redis = new Redis({ ...options, ...handshake, retryStrategy: null, disconnectTimeout: 0, keepAlive: 10_000 });
    this.#redis.on("connect", () => this.#redis.stream.unref());
    this.#redis.on("error", (error) => this.close(this.#translate(error)));
  }

  get usable(): boolean {
    return !this.#failed && this.#redis.status !== "end";
  }

  /** After a timeout, the connection is no longer usable, and closes when its other commands have ended. */
  call<T>(command: Command, timeoutMs: number): Promise<T> {
    let fail: (error: Error) => void;
    // After a blocked event loop, timers fire before replies are read. Counting ticks discounts the blocked time.
    let ticks = 0;
    const timer = setInterval(() => {
      if (++ticks < 10) return;
      this.#failed = true;
      fail(new Error(`no reply within ${Math.round(timeoutMs)} ms`));
    }, timeoutMs / 10).unref();
    return new Promise<T>((resolve, reject) => {
      fail = reject;
      this.#pending.add(fail);
      (this.#redis.call(...command) as Promise<T>).then(resolve, (error) => reject(this.#translate(error)));
    }).finally(() => {
      clearInterval(timer);
      this.#pending.delete(fail);
      if (this.#failed && this.#pending.size === 0) this.close();
    });
  }

  close(reason = new Error("connection closed")): void {
    this.#failed = true;
    for (const fail of this.#pending) fail(reason);
    if (this.#redis.status !== "end") this.#redis.disconnect();
  }

  // The original is not kept as the cause, because ioredis attaches the arguments of AUTH to it.
  #translate({ name, message, code = message }: NodeJS.ErrnoException): Error {
    if (name === "ReplyError") return new (message.startsWith("QUEUEFULL") ? QueueFullError : ServerError)(message);
    const untrusted = String((this.#redis.stream as TLSSocket | undefined)?.authorizationError) === code;
    if (untrusted || /^ERR_(O?SSL|TLS|INVALID_ARG)_/.test(code)) return new SemserverError(`TLS failed: ${message}`);
    return new Error(message || code);
  }
}
