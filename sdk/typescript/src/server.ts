import type { RedisOptions } from "ioredis";
import { type Command, Connection } from "./connection.js";
import type { ClientOptions } from "./options.js";
import { MAX_TIMER_MS, onAbort } from "./wait.js";

const REPLY_TIMEOUT_MS = 6000;
const PING_TIMEOUT_MS = 2000;
const DEFAULT_PORT = 7360;

/** The server rejected a WAIT above its --max-wait. `Server.maxWaitMs` now holds that limit. */
export class WaitTooLongError extends Error {}

/** One server and the connections to it. */
export class Server {
  readonly address: string;
  /** The server's --max-wait, once known. */
  maxWaitMs = MAX_TIMER_MS;
  readonly #options: RedisOptions;
  readonly #shared: Record<string, Connection> = {};
  readonly #waiting = new Set<Connection>();
  readonly #idle: Connection[] = [];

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
    this.address = `${url.hostname}:${this.#options.port}`;
  }

  ping(): Promise<unknown> {
    // Also keep the connection for renewals open: a server at --max-clients would refuse it later.
    this.call(["SEM.PING"]).catch(() => {});
    return this.#connection("ping").call(["SEM.PING"], PING_TIMEOUT_MS);
  }

  /** Sends a command that does not wait. Acquires have their own connection, so a flood cannot delay renewals. */
  call<T>(command: Command): Promise<T> {
    return this.#connection(command[0] === "SEM.ACQUIRE" ? "acquire" : "other").call(command, REPLY_TIMEOUT_MS);
  }

  /** Sends a command with WAIT on a pooled connection. The connection closes if `signal` aborts first. */
  async wait<T>(command: Command, waitMs: number, signal: AbortSignal): Promise<T> {
    const connection = this.#reuse(this.#idle.pop());
    using _aborted = onAbort(signal, () => connection.close());
    this.#waiting.add(connection);
    try {
      return await connection.call([...command, "WAIT", waitMs], waitMs + REPLY_TIMEOUT_MS);
    } catch (error) {
      const limit = Number(/ERR WAIT .*?(\d+)\D*--max-wait/.exec(String(error))?.[1]);
      if (!limit || limit >= waitMs) throw error;
      this.maxWaitMs = limit;
      throw new WaitTooLongError();
    } finally {
      this.#waiting.delete(connection);
      this.#idle.push(connection);
    }
  }

  /** Fails the pending acquires, so that they retry elsewhere. */
  disconnectAcquires(): void {
    for (const connection of [...this.#waiting, ...this.#idle.splice(0)]) connection.close();
    this.#shared.acquire?.close();
  }

  close(): void {
    for (const connection of [...this.#waiting, ...this.#idle, ...Object.values(this.#shared)]) connection.close();
  }

  #connection(purpose: "ping" | "acquire" | "other"): Connection {
    this.#shared[purpose] = this.#reuse(this.#shared[purpose]);
    return this.#shared[purpose];
  }

  #reuse(connection?: Connection): Connection {
    return connection?.usable ? connection : new Connection(this.#options);
  }
}
