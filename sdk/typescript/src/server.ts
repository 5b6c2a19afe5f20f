import type { RedisOptions } from "ioredis";
import { Connection } from "./connection.js";
import type { ClientOptions } from "./options.js";
import { MAX_TIMER_MS } from "./wait.js";

const DEFAULT_PORT = 7360;

/** One server and the connections to it. Each waiting acquire has its own, and all other commands share one. */
export class Server {
  /** The server's --max-wait, once known. */
  maxWaitMs = MAX_TIMER_MS;
  readonly #options: RedisOptions;
  #shared?: Connection;
  #pool: Connection[] = [];

  constructor(address: string, { username, password, tls }: ClientOptions) {
    const text = address.includes("://") ? address : `redis://${address}`;
    if (!/^rediss?:\/\/[^/?#]+(\/0?)?$/.test(text) || !URL.canParse(text)) {
      throw new TypeError("invalid address (examples: host, host:7360, rediss://user:url-encoded-password@host)");
    }
    const url = new URL(text);
    this.#options = {
      host: url.hostname.replace(/^\[|\]$/g, ""),
      port: Number(url.port || DEFAULT_PORT),
      family: 0, // ioredis 5 defaults to IPv4
      username: decodeURIComponent(url.username) || username,
      password: decodeURIComponent(url.password) || password,
      tls: tls ?? (url.protocol === "rediss:" ? {} : undefined),
    };
  }

  sharedConnection(): Connection {
    if (!this.#shared?.usable) this.#shared = new Connection(this.#options);
    return this.#shared;
  }

  /** Returns an idle connection for a waiting acquire. The caller limits their number. */
  pooledConnection(): Connection {
    const idle = this.#pool.find(({ usable, busy }) => usable && !busy);
    if (idle) return idle;
    const connection = new Connection(this.#options);
    this.#pool = [...this.#pool.filter(({ usable }) => usable), connection];
    return connection;
  }

  /** Records the limit and returns true if `error` rejects a wait above --max-wait. */
  learnMaxWait(error: unknown, waitMs: number): boolean {
    const limit = Number(/ERR WAIT .*?([1-9]\d*)\D*--max-wait/.exec(String(error))?.[1] ?? Infinity);
    this.maxWaitMs = Math.min(this.maxWaitMs, limit);
    return limit < waitMs;
  }

  /** Fails the waiting acquires. */
  closePool(): void {
    for (const connection of this.#pool) connection.close();
  }

  close(): void {
    this.closePool();
    this.#shared?.close();
  }
}
