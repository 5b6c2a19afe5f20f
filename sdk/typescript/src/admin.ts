// The options and results of the administrative calls, and their form in the protocol.
import {
  type Checks,
  checkBoolean,
  checkCount,
  checkDuration,
  checkObject,
  checkOptions,
  checkString,
  integerFrom,
  keywordArguments,
} from "./options.js";
import { type Command, type Reply, toFields } from "./resp.js";

/** A token bucket that gains `amount` tokens evenly over `periodMs`. 0 tokens in 0 ms switches it off. */
export interface Rate {
  amount: number;
  periodMs: number;
  /**
   * The most tokens that it holds. Default: 1 for a rate, a twentieth of `amount` for the budget of a semaphore, and
   * `amount` for that of a group. A change without it keeps a burst that differs from the default.
   */
  burst?: number | undefined;
}

/** Which limit keeps requests in the queue. It is "none" without waiters. */
export type WaitReason =
  "none" | "capacity" | "group_limit" | "group_rate" | "group_budget" | "rate" | "budget" | "pause";

/** The settings of a semaphore. */
export interface Settings {
  /** The lease of a request that names none. */
  leaseMs?: number | undefined;
  /** The longest lease that a request may ask for. */
  maxLeaseMs?: number | undefined;
  /** Ends a grant at this age, even if it is renewed. */
  maxHoldMs?: number | undefined;
  /** Keeps a permit out of circulation for this long after its lease expires. */
  quarantineMs?: number | undefined;
  /** Deletes the semaphore after this long without holders or waiters. */
  idleMs?: number | undefined;
  /** How many permits one group can hold. 0 switches it off. */
  groupLimit?: number | undefined;
  /** How many requests of one group can wait. 0 switches it off. */
  maxWaiters?: number | undefined;
  /** Limits the grants: each takes one token. */
  rate?: Rate | undefined;
  /** Limits the costs: each grant takes as many tokens as its `cost`. */
  budget?: Rate | undefined;
  /** Gives each group a rate of its own. */
  groupRate?: Rate | undefined;
  /** Gives each group a budget of its own. */
  groupBudget?: Rate | undefined;
}

/** The options of `Client.create`. */
export interface CreateOptions extends Settings {
  /** Makes later fencing tokens exceed this one. */
  minToken?: number | undefined;
  /** Accepts an existing semaphore regardless of its capacity and settings. */
  ifAbsent?: boolean | undefined;
}

/** The options of `Client.setGroup`. */
export interface GroupOptions {
  /** How many permits the group can hold. 0 stops its grants. */
  limit?: number | undefined;
  /** The group's share of the permits, from 1 to 100. */
  weight?: number | undefined;
  /** Replaces the semaphore's `groupRate`, and applies in addition to its `rate`. */
  rate?: Rate | undefined;
  /** Replaces the semaphore's `groupBudget`, and applies in addition to its `budget`. */
  budget?: Rate | undefined;
  /** Removes the previous override first. */
  reset?: boolean | undefined;
}

/** The options of `Client.pause`. */
export interface PauseOptions {
  /** Pauses only this group. Requires cluster mode. */
  group?: string | undefined;
}

/** The permits of a semaphore. */
export interface Usage {
  capacity: number;
  /** It exceeds the capacity for a while after the semaphore has shrunk. */
  inUse: number;
  available: number;
}

/** The state of a semaphore, and its settings. A setting that is not set is undefined. */
export interface Info extends Usage, Settings {
  name: string;
  /** Permits that are out of circulation because their lease has expired. */
  quarantined: number;
  /** The number of holders. */
  holders: number;
  /** The number of waiters. */
  waiters: number;
  /** The number of groups that hold permits, wait, or have an override. */
  groups: number;
  /** The latest fencing token. */
  lastToken: number;
  /** Rises with each change of the settings, of a group, or of a pause. */
  revision: number;
  /** How long the oldest waiter has waited, if that is known. */
  oldestWaitMs: number | undefined;
  /** The time until the next lease expires. */
  nextExpiryMs: number | undefined;
  /** The time until the pause, the rate and the budget allow the next grant, or 0. */
  nextStartMs: number;
  /** The time until the pause ends, or 0. */
  pausedMs: number;
  /** Why the waiters wait. */
  waitReason: WaitReason;
  /** The tokens in the budget. It is negative in debt, and 0 without a budget. */
  budgetAvailable: number;
}

/** A row of `Client.holders`. */
export interface Holder {
  holder: string;
  token: number;
  /** The first slot of the grant. */
  slot: number;
  permits: number;
  /** The time until the lease expires, or undefined if the grant has no lease. */
  remainingMs: number | undefined;
  /** The time since the grant. It is unknown if `token` is 0, as for a raw client in Redis mode. */
  heldMs: number;
  label: string;
  group: string;
  /** The estimate. */
  cost: number;
}

/** A row of `Client.waiters`. */
export interface Waiter {
  holder: string;
  permits: number;
  waitedMs: number;
  /** The time until the wait ends on the server. */
  remainingMs: number | undefined;
  label: string;
  group: string;
  priorityMs: number;
  /** The estimate. */
  cost: number;
}

function checkRate(name: string, value: unknown): void {
  checkObject(name, value);
  const { amount, periodMs, burst } = value as Rate;
  checkCount(`${name}.amount`, amount);
  checkDuration(`${name}.periodMs`, periodMs);
  if (burst !== undefined) integerFrom(1)(`${name}.burst`, burst);
}

const SETTINGS_CHECKS: Checks<Settings> = {
  leaseMs: checkDuration,
  maxLeaseMs: checkDuration,
  maxHoldMs: checkDuration,
  quarantineMs: checkDuration,
  idleMs: checkDuration,
  groupLimit: checkCount,
  maxWaiters: checkCount,
  rate: checkRate,
  budget: checkRate,
  groupRate: checkRate,
  groupBudget: checkRate,
};

const CREATE_CHECKS: Checks<CreateOptions> = { ...SETTINGS_CHECKS, minToken: checkCount, ifAbsent: checkBoolean };

const GROUP_CHECKS: Checks<GroupOptions> = {
  limit: checkCount,
  weight: integerFrom(1),
  rate: checkRate,
  budget: checkRate,
  reset: checkBoolean,
};

/** Checks the options, and returns them as arguments of SEM.CREATE. */
export function createArguments(options: CreateOptions): Command {
  checkOptions(options, CREATE_CHECKS);
  const args = [...settingsArguments(options), ...keywordArguments({ MINTOKEN: options.minToken })];
  return options.ifAbsent ? [...args, "IFABSENT"] : args;
}

/** Checks the settings, and returns them as arguments of SEM.RESIZE. */
export function resizeArguments(settings: Settings): Command {
  checkOptions(settings, SETTINGS_CHECKS);
  return settingsArguments(settings);
}

/** Checks the options, and returns them as arguments of SEM.GROUP. */
export function groupArguments(options: GroupOptions): Command {
  checkOptions(options, GROUP_CHECKS);
  const args = keywordArguments({ LIMIT: options.limit, WEIGHT: options.weight });
  args.push(...rateArguments("RATE", options.rate), ...rateArguments("BUDGET", options.budget));
  return options.reset ? [...args, "RESET"] : args;
}

/** Checks the options, and returns them as arguments of SEM.PAUSE. */
export function pauseArguments(options: PauseOptions): Command {
  checkOptions(options, { group: checkString });
  return keywordArguments({ GROUP: options.group });
}

function settingsArguments(settings: Settings): Command {
  const args = keywordArguments({
    LEASE: settings.leaseMs,
    MAXLEASE: settings.maxLeaseMs,
    MAXHOLD: settings.maxHoldMs,
    QUARANTINE: settings.quarantineMs,
    IDLE: settings.idleMs,
    GROUPLIMIT: settings.groupLimit,
    MAXWAITERS: settings.maxWaiters,
  });
  return [
    ...args,
    ...rateArguments("RATE", settings.rate),
    ...rateArguments("BUDGET", settings.budget),
    ...rateArguments("GROUPRATE", settings.groupRate),
    ...rateArguments("GROUPBUDGET", settings.groupBudget),
  ];
}

function rateArguments(keyword: string, rate: Rate | undefined): Command {
  if (!rate) return [];
  return [keyword, rate.amount, Math.ceil(rate.periodMs), ...keywordArguments({ BURST: rate.burst })];
}

/** The server reports a missing value as -1. */
function optional(value: number): number | undefined {
  return value < 0 ? undefined : value;
}

/** Parses the reply to SEM.RESIZE. */
export function parseUsage(reply: Reply): Usage {
  const [capacity, inUse, available] = reply as [number, number, number];
  return { capacity, inUse, available };
}

/** Parses the reply to SEM.INFO. */
export function parseInfo(reply: Reply): Info {
  const fields = toFields(reply);
  const number = (name: string) => Number(fields.get(name) ?? -1);
  const rate = (name: string): Rate | undefined => {
    if (number(name) < 0) return undefined;
    return { amount: number(name), periodMs: number(`${name}_period_ms`), burst: number(`${name}_burst`) };
  };

  return {
    name: String(fields.get("name")),
    capacity: number("capacity"),
    inUse: number("in_use"),
    available: number("available"),
    quarantined: number("quarantined"),
    holders: number("holders"),
    waiters: number("waiters"),
    groups: number("groups"),
    lastToken: number("last_token"),
    revision: number("revision"),
    oldestWaitMs: optional(number("oldest_wait_ms")),
    nextExpiryMs: optional(number("next_expiry_ms")),
    nextStartMs: number("next_start_ms"),
    pausedMs: number("paused_ms"),
    waitReason: fields.get("wait_reason") as WaitReason,
    budgetAvailable: number("budget_available"),
    leaseMs: optional(number("lease_ms")),
    maxLeaseMs: optional(number("max_lease_ms")),
    maxHoldMs: optional(number("max_hold_ms")),
    quarantineMs: optional(number("quarantine_ms")),
    idleMs: optional(number("idle_ms")),
    groupLimit: optional(number("group_limit")),
    maxWaiters: optional(number("max_waiters")),
    rate: rate("rate"),
    budget: rate("budget"),
    groupRate: rate("group_rate"),
    groupBudget: rate("group_budget"),
  };
}

/** Parses a row of SEM.HOLDERS. */
export function parseHolder(row: Reply): Holder {
  type Row = [string, number, number, number, number, number, string, string, number];
  const [holder, token, slot, permits, remainingMs, heldMs, label, group, cost] = row as Row;
  return { holder, token, slot, permits, remainingMs: optional(remainingMs), heldMs, label, group, cost };
}

/** Parses a row of SEM.WAITERS. */
export function parseWaiter(row: Reply): Waiter {
  type Row = [string, number, number, number, string, string, number, number];
  const [holder, permits, waitedMs, remainingMs, label, group, priorityMs, cost] = row as Row;
  return { holder, permits, waitedMs, remainingMs: optional(remainingMs), label, group, priorityMs, cost };
}
