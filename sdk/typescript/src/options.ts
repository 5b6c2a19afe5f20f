import type { ConnectionOptions } from "node:tls";

/** Where the servers are, and how to log in. */
export interface ClientOptions {
  /**
   * An array or a comma-separated string of `host[:port]`, `redis[s]://[user:password@]host[:port]` or the path of a
   * Unix socket. Default: `$SEMSERVER_ADDR`, or 127.0.0.1:7360.
   */
  addresses?: string | readonly string[] | undefined;
  /** How long to retry while no server is available. Default: 10 seconds. */
  retryTimeoutMs?: number | undefined;
  /** The ACL user, for addresses without a login. Default: `$SEMSERVER_USER`. */
  username?: string | undefined;
  /** The password, for addresses without a login. Default: `$SEMSERVER_PASSWORD`. */
  password?: string | undefined;
  /** A file whose first line is the password. It is read for each connection. Default: `$SEMSERVER_PASSWORD_FILE`. */
  passwordFile?: string | undefined;
  /** Enables TLS for all addresses. It is read for each connection, so a getter can return a renewed certificate. */
  tls?: ConnectionOptions | undefined;
}

/** All of `AcquireOptions` except `inside`. That option needs `Permit`, and importing it here would create a cycle. */
export interface RequestOptions {
  /** The most permits in use, unless an operator has set the capacity. Creates the semaphore if necessary. */
  capacity?: number | undefined;
  /** How long to wait for a permit. 0 tries once. Default: no limit. */
  waitMs?: number | undefined;
  /** How long the permit outlives a crashed process, at least 200. Default: the server's. */
  leaseMs?: number | undefined;
  /** Acquires this many permits, all or none. Default: 1. */
  permits?: number | undefined;
  /** What the work is estimated to take from the budget. `Permit.settle` states the real cost. Default: 1. */
  cost?: number | undefined;
  /** The tenant. Groups share the capacity fairly. */
  group?: string | undefined;
  /** Queues the request as if it had arrived this much earlier. */
  priorityMs?: number | undefined;
  /** Throws `QueueFullError` if this many requests of the group already wait. */
  maxWaiters?: number | undefined;
  /** Appears in the listings of holders and waiters. */
  label?: string | undefined;
  /**
   * Lets the work run while no server can be reached. A request then gets a placeholder whose `granted` is false, and
   * a permit that runs out does not abort its signal.
   */
  failOpen?: boolean | undefined;
  /** How many tasks of this client may use the semaphore without a permit at once. Default: no limit. */
  failOpenLimit?: number | undefined;
  /** Delays each start without a permit by a random time up to this, even beyond `waitMs`. Default: 0. */
  failOpenDelayMs?: number | undefined;
  /** Cancels the wait. It has no effect on a permit that is already held. */
  signal?: AbortSignal | undefined;
}

/** Throws a `TypeError` or a `RangeError` if the value of an option is invalid. */
export type Check = (name: string, value: unknown) => void;

/** One check for each option of `T`. */
export type Checks<T> = Record<keyof T, Check>;

/** Returns a check for a number with a minimum. */
function atLeast(min: number): Check {
  return (name, value) => {
    if (typeof value !== "number" || Number.isNaN(value)) throw new TypeError(`${name} must be a number`);
    if (value < min) throw new RangeError(`${name} must be at least ${min}, not ${value}`);
  };
}

/** Returns a check for an integer with a minimum. */
export function integerFrom(min: number): Check {
  const checkMinimum = atLeast(min);
  return (name, value) => {
    checkMinimum(name, value);
    if (!Number.isInteger(value)) throw new RangeError(`${name} must be an integer, not ${value}`);
  };
}

/** Far more than the server allows for a name, and far less than its limit of 1 MiB for a command. */
const MAX_TEXT_LENGTH = 64 * 1024;

/** Also rejects a text for which the server would close the connection, which all requests share. */
export function checkString(name: string, value: unknown): void {
  if (typeof value !== "string") throw new TypeError(`${name} must be a string`);
  if (value.length > MAX_TEXT_LENGTH) throw new RangeError(`${name} is too long: ${value.length} characters`);
}

export function checkBoolean(name: string, value: unknown): void {
  if (typeof value !== "boolean") throw new TypeError(`${name} must be a boolean`);
}

export function checkObject(name: string, value: unknown): void {
  if (typeof value !== "object" || value === null) throw new TypeError(`${name} must be an object`);
}

export const checkDuration = atLeast(0);
export const checkCount = integerFrom(0);

/** Checks the options that are set, and rejects unknown ones. A misspelled `waitMs` would otherwise wait forever. */
export function checkOptions<T extends object>(options: T, checks: Checks<T>): void {
  checkObject("options", options);
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(checks, name)) {
      throw new TypeError(`unknown option "${name}" (options: ${Object.keys(checks).join(", ")})`);
    }
    if (value !== undefined) checks[name as keyof T](name, value);
  }
}

const CLIENT_CHECKS: Checks<ClientOptions> = {
  addresses(name, value) {
    for (const address of [value].flat()) checkString(`each of ${name}`, address);
  },
  retryTimeoutMs: checkDuration,
  username: checkString,
  password: checkString,
  passwordFile: checkString,
  tls: checkObject,
};

/** Throws if the options of a client are invalid. */
export function checkClientOptions(options: ClientOptions): void {
  checkOptions(options, CLIENT_CHECKS);
}

const ACQUIRE_CHECKS: Checks<RequestOptions & { inside?: unknown }> = {
  capacity: checkCount,
  waitMs: checkDuration,
  leaseMs: atLeast(200),
  permits: integerFrom(1),
  cost: integerFrom(1),
  group: checkString,
  priorityMs: checkDuration,
  maxWaiters: checkCount,
  label: checkString,
  failOpen: checkBoolean,
  failOpenLimit: integerFrom(1),
  failOpenDelayMs: checkDuration,
  inside: checkObject,
  signal: checkObject,
};

/** Throws if the options of an acquire are invalid. */
export function checkAcquireOptions(options: RequestOptions): void {
  checkOptions(options, ACQUIRE_CHECKS);

  if (options.failOpen) return;
  if (options.failOpenLimit !== undefined) throw new TypeError("failOpenLimit requires failOpen");
  if (options.failOpenDelayMs !== undefined) throw new TypeError("failOpenDelayMs requires failOpen");
}

/** Returns the keywords that have a value as arguments of a command. It rounds fractions of a millisecond up. */
export function keywordArguments(values: Record<string, string | number | undefined>): (string | number)[] {
  const args: (string | number)[] = [];
  for (const [keyword, value] of Object.entries(values)) {
    if (value === undefined) continue;
    args.push(keyword, typeof value === "number" ? Math.ceil(value) : value);
  }
  return args;
}
