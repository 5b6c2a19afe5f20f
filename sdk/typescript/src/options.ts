import type { ConnectionOptions } from "node:tls";

export interface ClientOptions {
  /** `host[:port]` or `redis[s]://[user:password@]host[:port]`. Default: `$SEMSERVER_ADDR`, or 127.0.0.1:7360. */
  addresses?: string | readonly string[];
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
  /** Throws `QueueFullError` if this many requests of the group already wait on the server, or in this process. */
  maxWaiters?: number;
  /** Appears in the listings of holders and waiters. */
  label?: string;
  /** Returns a placeholder whose `granted` is false, instead of throwing `UnavailableError`. Warns once per outage. */
  failOpen?: boolean;
  /** Cancels the wait. It has no effect on a permit that is already held. */
  signal?: AbortSignal;
}

/** Returns the options as arguments of SEM.ACQUIRE. It checks only what the server cannot check. */
export function acquireArguments(options: AcquireOptions): (string | number)[] {
  const { capacity, permits, group, maxWaiters, label, leaseMs, priorityMs, waitMs, failOpen, signal, ...rest } =
    options;
  rejectUnknown(rest);
  checkMinimum("waitMs", waitMs, 0);
  checkMinimum("leaseMs", leaseMs, 200);
  if (failOpen !== undefined && typeof failOpen !== "boolean") throw new TypeError("failOpen must be a boolean");
  const times = { lease: leaseMs && Math.ceil(leaseMs), priority: priorityMs && Math.ceil(priorityMs) };
  const pairs = Object.entries({ capacity, permits, group, maxWaiters, label, ...times });
  return pairs.flatMap(([key, value]) => (value === undefined ? [] : [key, value]));
}

/** In plain JavaScript, a misspelled `waitMs` would otherwise wait forever. */
export function rejectUnknown(options: object): void {
  const [key] = Object.keys(options);
  if (key) throw new TypeError(`unknown option "${key}"`);
}

export function checkObject(options: unknown): void {
  if (typeof options !== "object" || options === null) throw new TypeError("options must be an object");
}

export function checkMinimum(name: string, value: number | undefined, min: number): void {
  if (value === undefined) return;
  if (typeof value !== "number" || Number.isNaN(value)) throw new TypeError(`${name} must be a number`);
  if (value < min) throw new RangeError(`${name} must be at least ${min}, not ${value}`);
}
