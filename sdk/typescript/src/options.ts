import type { ConnectionOptions } from "node:tls";

export interface ClientOptions {
  /** `host[:port]` or `redis[s]://[user:password@]host[:port]`. Default: `$SEMSERVER_ADDR`, or 127.0.0.1:7360. */
  addresses?: readonly string[];
  /** How long to retry while no server is available. Default: 10 seconds. */
  retryTimeoutMs?: number;
  /** Limits the connections for waiting requests. Further requests wait in the process. Default: 128. */
  maxConnections?: number;
  username?: string;
  password?: string;
  /** Enables TLS for all addresses. */
  tls?: ConnectionOptions;
}

export interface AcquireOptions {
  /** Creates the semaphore with this capacity if it does not exist. */
  capacity?: number;
  /** How long to wait for a permit. 0 tries once. Default: no limit. */
  waitMs?: number;
  /** How long the permit outlives a crashed process, at least 200. Default: the server's. */
  leaseMs?: number;
  /** Acquires this many permits, all or none. Default: 1. */
  permits?: number;
  /** The tenant. Groups share the capacity fairly. */
  group?: string;
  /** Queues the request as if it had arrived this much earlier. */
  priorityMs?: number;
  /** Throws `QueueFullError` if this many requests of the group are already waiting. */
  maxWaiters?: number;
  /** Appears in the listings of holders and waiters. */
  label?: string;
  /** Returns a placeholder whose `granted` is false, instead of throwing `UnavailableError`. */
  failOpen?: boolean;
  /** Cancels the wait. It has no effect on a permit that is already held. */
  signal?: AbortSignal;
}

/** The type of each option, or its minimum if it is a number. */
type Rules<T> = Record<keyof T, "string" | "boolean" | "object" | number>;

export const CLIENT_RULES: Rules<ClientOptions> = {
  addresses: "object",
  retryTimeoutMs: 0,
  maxConnections: 1,
  username: "string",
  password: "string",
  tls: "object",
};

export const ACQUIRE_RULES: Rules<AcquireOptions> = {
  capacity: 0,
  waitMs: 0,
  leaseMs: 200,
  permits: 1,
  group: "string",
  priorityMs: 0,
  maxWaiters: 0,
  label: "string",
  failOpen: "boolean",
  signal: "object",
};

/** Checks options at run time. In plain JavaScript, a misspelled `waitMs` would otherwise wait forever. */
export function validate<T>(options: T, rules: Rules<T>): void {
  if (typeof options !== "object" || options === null) throw new TypeError("options must be an object");
  for (const [key, value] of Object.entries(options)) {
    const rule = rules[key as keyof T];
    if (rule === undefined) throw new TypeError(`unknown option "${key}" (valid: ${Object.keys(rules).join(", ")})`);
    if (value === undefined) continue;
    const type = typeof rule === "number" ? "number" : rule;
    if (typeof value !== type) throw new TypeError(`${key} must be of type ${type}`);
    if (type === "number" && !(value >= rule)) throw new RangeError(`${key} must be at least ${rule}, not ${value}`);
  }
}
