import type { TLSSocket } from "node:tls";
import Redis, { type RedisOptions } from "ioredis";
import { NoPermitError, QueueFullError, SemserverError, ServerError, UnavailableError } from "./errors.js";

export type Command = [name: string, ...args: (string | number)[]];

/** Longer than the 5 seconds for which a server holds a request while it has no leader. */
export const REPLY_TIMEOUT_MS = 6000;
/** Load balancers drop idle connections silently, usually after a minute or more. */
const IDLE_TIMEOUT_MS = 30_000;
const TICKS_PER_TIMEOUT = 10;
/** From ioredis 5, ioredis 6, OpenSSL and a Redis server. */
const WRONG_PROTOCOL = /^(Protocol error|Unknown RESP type|ERR_SSL_WRONG_VERSION|ERR unknown command)/;
const TLS_FAILURE = /^ERR_(O?SSL|TLS|INVALID_ARG)_/;
const RETRYABLE = /^(CLUSTERDOWN|UNCERTAIN|SHUTDOWN|SUPERSEDED|MAXCLIENTS)/;

/** One socket. It never reconnects, resends a command or keeps the process alive. */
export class Connection {
  readonly #redis: Redis;
  /** The first failure. ioredis itself only tells pending commands that the connection is closed. */
  #error?: Error;
  #pending = 0;

  constructor(options: RedisOptions) {
    // The handshake is only AUTH, because ioredis ignores errors such as DENIED in its other steps.
    const handshake = { protocol: 2, enableReadyCheck: false, disableClientInfo: true } as const;
    this.#redis = new Redis({ ...options, ...handshake, retryStrategy: null, disconnectTimeout: 0, keepAlive: 10_000 });
    this.#redis.on("connect", () => {
      const socket = this.#redis.stream.unref().setTimeout(IDLE_TIMEOUT_MS);
      socket.on("timeout", () => {
        if (!this.busy) this.close();
      });
    });
    this.#redis.on("error", (error) => this.close(error));
  }

  get usable(): boolean {
    return !this.#error && this.#redis.status !== "end";
  }

  get busy(): boolean {
    return this.#pending > 0;
  }

  /**
   * Sends a command. Every failure that is worth a retry becomes an `UnavailableError`.
   * A timeout closes the connection, because later replies would queue behind the missing one.
   */
  async call<T>(command: Command, timeoutMs = REPLY_TIMEOUT_MS): Promise<T> {
    // After a blocked event loop, timers fire before replies are read. Counting ticks discounts the blocked time.
    let ticks = 0;
    const timer = setInterval(() => {
      if (++ticks === TICKS_PER_TIMEOUT) this.close(new Error(`no reply within ${Math.round(timeoutMs)} ms`));
    }, timeoutMs / TICKS_PER_TIMEOUT).unref();
    this.#pending++;
    try {
      return (await this.#redis.call(...command)) as T;
    } catch (error) {
      throw this.#translate(this.#error ?? (error as Error));
    } finally {
      this.#pending--;
      clearInterval(timer);
    }
  }

  close(reason = new Error("connection closed")): void {
    if (this.usable) this.#redis.disconnect();
    this.#error ??= reason;
  }

  // The original is not kept as the cause, because ioredis attaches the arguments of AUTH to it.
  #translate({ name, message, code = message }: NodeJS.ErrnoException): SemserverError {
    const { host, port } = this.#redis.options;
    const withAddress = (text: string) => `${text} (${host}:${port})`;
    if (WRONG_PROTOCOL.test(code)) {
      return new SemserverError(`${host}:${port} does not use semserver's protocol; check the port and the use of TLS`);
    }
    if (message.startsWith("QUEUEFULL")) return new QueueFullError(message);
    if (message.startsWith("UNBLOCKED")) return new NoPermitError(message);
    if (name === "ReplyError" && !RETRYABLE.test(message)) return new ServerError(withAddress(message));
    // Certificate errors, such as CERT_HAS_EXPIRED, have no common prefix. The socket records their code.
    const untrusted = String((this.#redis.stream as TLSSocket | undefined)?.authorizationError) === code;
    if (untrusted || TLS_FAILURE.test(code)) return new SemserverError(withAddress(`TLS failed: ${message}`));
    return new UnavailableError(withAddress(message || code));
  }
}
