import type { RedisOptions } from "ioredis";
import { Connection } from "./connection.js";
import type { ClientOptions } from "./options.js";
import { MAX_TIMER_MS } from "./wait.js";

const DEFAULT_PORT = 7360;
const PING_TIMEOUT_MS = 2000;

/**
 * What a connection is for. Each waiting acquire has its own. Acquires that do not wait share one, and all other
 * commands share another, so a flood of acquires cannot delay a renewal.
 */
type Purpose = "wait" | "try" | "control";

/** One server and the connections to it. */
export class Server {
  /** The server's --max-wait, once known. */
  maxWaitMs = MAX_TIMER_MS;
  readonly #options: RedisOptions;
  readonly #pools: Record<Purpose, Connection[]> = { wait: [], try: [], control: [] };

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

  /** Returns a connection that can take a command now. The caller limits the number of waiting acquires. */
  connection(purpose: Purpose): Connection {
    const pool = this.#pools[purpose];
    let connection = pool.find(({ usable, busy }) => usable && !(busy && purpose === "wait"));
    if (!connection) {
      connection = new Connection(this.#options);
      this.#pools[purpose] = [...pool.filter(({ usable }) => usable), connection];
    }
    return connection;
  }

  /** Checks that the server is ready. It keeps both shared connections open, in case the server reaches --max-clients. */
  async ping(): Promise<void> {
    await this.connection("control").call(["SEM.PING"], PING_TIMEOUT_MS);
    void Promise.allSettled([this.connection("try").call(["SEM.PING"])]);
  }

  /** Records the limit and returns true if `error` rejects a wait above --max-wait. */
  learnMaxWait(error: unknown, waitMs: number): boolean {
    const limit = Number(/ERR WAIT .*?([1-9]\d*)\D*--max-wait/.exec(String(error))?.[1] ?? Infinity);
    this.maxWaitMs = Math.min(this.maxWaitMs, limit);
    return limit < waitMs;
  }

  /** Closes connections, which fails their pending commands. */
  disconnect(...purposes: Purpose[]): void {
    for (const connection of purposes.flatMap((purpose) => this.#pools[purpose])) connection.close();
  }
}
