import type { RedisOptions } from "ioredis";
import { type Command, Connection } from "./connection.js";
import type { ClientOptions } from "./options.js";
import { type Latch, MAX_TIMER_MS } from "./wait.js";

export const REPLY_TIMEOUT_MS = 6000;

/** One server and the connections to it. */
export class Server {
  readonly address: string;
  /** The server's --max-wait, once known. */
  maxWaitMs = MAX_TIMER_MS;
  readonly #options: RedisOptions;
  readonly #shared = new Map<string, Connection>();
  readonly #waiting = new Set<Connection>();
  readonly #idle: Connection[] = [];

  constructor(address: string, { username, password, tls }: ClientOptions) {
    const text = address.includes("://") ? address : `redis://${address}`;
    if (!/^rediss?:\/\/[^/?#]+(\/0?)?$/.test(text) || !URL.canParse(text)) {
      throw new TypeError("invalid address (examples: host, host:7360, rediss://user:password@host)");
    }
    const url = new URL(text);
    this.#options = {
      host: url.hostname.replace(/^\[|\]$/g, ""),
      port: Number(url.port || 7360),
      family: 0, // ioredis 5 defaults to IPv4
      username: decodeURIComponent(url.username) || username,
      password: decodeURIComponent(url.password) || password,
      tls: tls ?? (url.protocol === "rediss:" ? {} : undefined),
    };
    this.address = `${url.hostname}:${this.#options.port}`;
  }

  /** Sends a short command. Pings, renewals and acquires each have a connection, so none can delay the others. */
  call<T>(command: Command, timeoutMs = REPLY_TIMEOUT_MS): Promise<T> {
    const key = ["SEM.PING", "SEM.RENEW", "SEM.ACQUIRE"].includes(command[0]) ? command[0] : "other";
    const connection = this.#reuse(this.#shared.get(key));
    this.#shared.set(key, connection);
    return connection.call(command, timeoutMs);
  }

  /** Sends a command with WAIT on a pooled connection. The connection closes if `giveUp` opens first. */
  async wait<T>(command: Command, waitMs: number, giveUp: Latch): Promise<T> {
    const connection = this.#reuse(this.#idle.pop());
    const unsubscribe = giveUp.onOpen(() => connection.close());
    this.#waiting.add(connection);
    try {
      return await connection.call([...command, "WAIT", waitMs], waitMs + REPLY_TIMEOUT_MS);
    } finally {
      unsubscribe();
      this.#waiting.delete(connection);
      this.#idle.push(connection);
    }
  }

  /** Fails the pending acquires, so that they retry elsewhere. */
  disconnectAcquires(): void {
    for (const connection of [...this.#waiting, ...this.#idle.splice(0)]) connection.close();
    this.#shared.get("SEM.ACQUIRE")?.close();
  }

  close(): void {
    for (const connection of [...this.#waiting, ...this.#idle, ...this.#shared.values()]) connection.close();
  }

  #reuse(connection?: Connection): Connection {
    return connection?.usable ? connection : new Connection(this.#options);
  }
}
