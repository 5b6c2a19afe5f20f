// Explains why requests wait. The server names the limit (wait_reason). This file adds the numbers and the next step.
import { formatDuration, formatMeasured, t } from "./i18n.js";
import { bucketWithBurst } from "./settings.js";

// A holder may be stuck if it has held its permits this many times longer than the average, and for at least this long.
const STUCK_FACTOR = 10;
const STUCK_MIN_MS = 10_000;

/** The average of fewer grants says too little about what is usual. */
const STUCK_MIN_GRANTS = 10;

/** Stuck holders are blamed for a queue if they have this share of the permits. One straggler in a thousand is not. */
const STUCK_SHARE = 1 / 4;

/**
 * A group counts as locked out if its rate or budget allows no grant for at least this long. Without a minimum, a busy
 * group would appear and disappear with every update.
 */
const LOCKOUT_MIN_MS = 10_000;

/** The default label ends in the client's address, with a port that differs for each connection. */
const DEFAULT_LABEL = /(^| )(\d+(\.\d+){3}|\[\S+\]):\d+$/;

/** The bucket of a group that a reason names. */
const GROUP_BUCKETS = { group_rate: "rate", group_budget: "budget" };

export const groupName = ({ group }) => group || t.defaultGroup;

/** The name by which an operator knows a holder or a waiter. */
export const clientName = ({ label, holder }) => (label && !DEFAULT_LABEL.test(label) ? label : holder);

/** Redis does not record when a raw holder, whose token is 0, took its permit. */
export const hasAge = ({ token }) => Number(token) !== 0;

/** Returns the wait reason that a group's own pause, budget or rate would give a new request, or undefined. */
export function lockout({ paused_ms, next_start_ms, budget, budget_available }) {
  if (paused_ms > 0) return "pause";
  if (next_start_ms < LOCKOUT_MIN_MS) return undefined;
  return budget > 0 && budget_available < 1 ? "group_budget" : "group_rate";
}

/** The average time for which the ended grants were held, or undefined if none has ended. */
export function averageHold({ held_ms_total, releases, expirations }) {
  const ended = releases + expirations;
  return ended > 0 ? held_ms_total / ended : undefined;
}

export const looksStuck = (semaphore, { held_ms }) =>
  semaphore.releases + semaphore.expirations >= STUCK_MIN_GRANTS &&
  held_ms >= STUCK_MIN_MS &&
  held_ms >= STUCK_FACTOR * averageHold(semaphore);

/** Reports whether a group waits for its own limit, pause, rate or budget, and not for the semaphore's. */
function hasOwnCause(semaphore, group) {
  if (group.wait_reason === "pause") return semaphore.paused_ms === 0;
  return group.wait_reason === "group_limit" || group.wait_reason in GROUP_BUCKETS;
}

/** Says in a few words why the waiters of a group wait. */
export function groupReason(semaphore, group) {
  const own = hasOwnCause(semaphore, group);
  if (own && group.wait_reason === "group_limit") return t.groupReason.limit(group.in_use, group.limit);
  if (own && group.wait_reason === "pause") return t.groupReason.pause(formatDuration(group.paused_ms));
  const bucket = GROUP_BUCKETS[group.wait_reason];
  if (bucket) return t.groupReason[bucket](bucketWithBurst(group, bucket));
  if (group.wait_reason === "capacity" && semaphore.available > 0) return t.groupReason.tooFew;
  return t.sharedReason[group.wait_reason] ?? group.wait_reason;
}

/**
 * Returns the causes of waiting in an overview, the one with the most waiters first. A pause or a lockout counts even
 * without waiters. A cause is { key, waiters, title, facts, advice, remedies }. facts are sentences, and falsy ones do not
 * apply. A remedy is one of { edit: setting, group }, { resume: true, group }, { release: holder } and { cancel: waiter }.
 */
export function causes({ semaphore, holders = [], waiters = [], groups = [] }, mode) {
  // Cluster mode lists the oldest holders first. Redis mode lists those of a large semaphore in no order.
  const dated = holders.filter(hasAge);
  const hasOldest = mode !== "redis" || dated.length >= semaphore.holders;
  const listings = { semaphore, holders: dated, waiters, groups, hasOldest };

  const found = [];
  const shared = new Map(); // from a reason to the number of waiters that the semaphore holds back for it
  for (const group of groups.filter((group) => group.waiters > 0)) {
    if (hasOwnCause(semaphore, group)) {
      const cause = explain(group.wait_reason, listings, group);
      found.push({ key: `group ${group.group}`, waiters: group.waiters, ...cause });
    } else {
      shared.set(group.wait_reason, (shared.get(group.wait_reason) ?? 0) + group.waiters);
    }
  }

  // The listing of groups can be absent or incomplete. For the other waiters, only the semaphore's reason is known.
  const listed = groups.reduce((sum, group) => sum + group.waiters, 0);
  const unlisted = groups.length > 0 && groups.length >= semaphore.groups ? 0 : semaphore.waiters - listed;
  if (unlisted > 0) shared.set(semaphore.wait_reason, (shared.get(semaphore.wait_reason) ?? 0) + unlisted);
  if (semaphore.paused_ms > 0 && !shared.has("pause")) shared.set("pause", 0);

  for (const [reason, count] of shared) found.push({ key: reason, waiters: count, ...explain(reason, listings) });

  // Add the locked-out groups that have no waiters. "semctl proxy" rejects their requests instead of letting them wait.
  for (const group of groups.filter((group) => group.waiters === 0 && lockout(group))) {
    found.push({ key: `group ${group.group}`, waiters: 0, ...explain(lockout(group), listings, group) });
  }
  return found.sort((a, b) => b.waiters - a.waiters);
}

/** Explains a reason of one group, or without a group that of the semaphore. */
function explain(reason, listings, group) {
  const owner = group ?? listings.semaphore;
  const name = group && groupName(group);
  if (reason === "capacity") return explainCapacity(listings);
  if (reason === "group_limit" && group) return explainGroupLimit(listings, group);
  if (reason === "pause" && owner.paused_ms > 0) {
    return {
      title: t.cause.paused(name),
      facts: [t.cause.pauseEnds(formatDuration(owner.paused_ms))],
      advice: t.advice.pause,
      remedies: [{ resume: true, group }],
    };
  }
  const bucket = group ? GROUP_BUCKETS[reason] : reason;
  if ((bucket === "rate" || bucket === "budget") && owner[bucket] > 0) {
    const inDebt = bucket === "budget" && owner.budget_available < 0;
    return {
      title: t.cause[bucket](name, bucketWithBurst(owner, bucket)),
      facts: [inDebt && t.cause.debt(-owner.budget_available), t.cause.nextGrant(formatMeasured(owner.next_start_ms))],
      advice: t.advice[bucket],
      remedies: [{ edit: bucket, group }],
    };
  }

  // The reason is that of a group which the overview does not list, or which the user may not see.
  return { title: t.waitStatus[reason] ?? reason, facts: [], advice: t.advice.unlistedGroup, remedies: [] };
}

function explainGroupLimit({ semaphore, holders, waiters }, group) {
  const head = waiters.find((waiter) => waiter.group === group.group);
  const members = holders.filter((holder) => holder.group === group.group);
  const oldest = oldestOf(members);
  const stuck = blamesStuck(semaphore, members, group.in_use);
  const name = groupName(group);
  const raise = { edit: "limit", group };
  if (group.limit === 0) {
    return { title: t.cause.groupStopped(name), facts: [], advice: t.advice.groupLimit, remedies: [raise] };
  }
  return {
    title: t.cause.groupLimit(name, group.in_use, group.limit),
    facts: [
      head && group.in_use < group.limit && t.cause.headNeeds(clientName(head), head.permits),
      semaphore.available > 0 ? t.cause.freeForOthers(semaphore.available) : t.cause.alsoFull,
      ...(stuck ? holderFacts(semaphore, oldest) : []),
    ],
    advice: stuck ? t.advice.stuck : t.advice.groupLimit,
    remedies: stuck ? [{ release: oldest }, raise] : [raise],
  };
}

function explainCapacity({ semaphore, holders, waiters, groups, hasOldest }) {
  const { capacity, in_use, available, quarantined, quarantine_ms, missing } = semaphore;
  const oldest = oldestOf(holders);
  const stuck = blamesStuck(semaphore, holders, in_use);
  const raise = { edit: "capacity" };
  if (capacity === 0) return { title: t.cause.noCapacity, facts: [], advice: t.advice.raise, remedies: [raise] };

  const cause = {
    title: t.cause.full(in_use, capacity),
    facts: [
      in_use > capacity && excessFact(semaphore, waiters),
      quarantined > 0 && t.cause.quarantined(quarantined, formatMeasured(Math.max(0, quarantine_ms))),
      missing > 0 && t.cause.missing(missing),
      ...(oldest ? holderFacts(semaphore, oldest) : []),
      oldest && !hasOldest && t.cause.onlyListed(holders.length),
    ],
    advice: t.advice.capacity,
    remedies: [raise],
  };
  if (quarantined > 0) cause.advice = t.advice.quarantine;
  if (missing > 0) cause.advice = t.advice.missing;

  // Permits are free, but a request that needs more of them is next.
  if (available > 0) {
    const head = blockingHead(semaphore, waiters, groups);
    cause.title = head ? t.cause.largeRequest(clientName(head), head.permits, available) : t.cause.tooFew(available);
    cause.facts.unshift(t.cause.noOvertaking);
    cause.advice = t.advice.largeRequest;
    if (head) cause.remedies.unshift({ cancel: head });
  }

  if (stuck) {
    if (available === 0) cause.title = t.cause.stuck(in_use, capacity, clientName(oldest));
    cause.advice = t.advice.stuck;
    cause.remedies.unshift({ release: oldest });
  }
  return cause;
}

/** With several groups, or without the listing of waiters, the size of the next grant is unknown. */
function excessFact({ in_use, capacity, groups }, [head]) {
  if (!head || groups > 1) return t.cause.overCapacity(in_use - capacity);
  return t.cause.excess(in_use + head.permits - capacity, clientName(head), head.permits);
}

/** Returns a waiter that is first in its group, is not held back by that group, and needs more than is available. */
function blockingHead({ available, groups: groupCount }, waiters, groups) {
  if (groupCount <= 1) return waiters[0]?.permits > available ? waiters[0] : undefined;

  // A group that is not listed may wait for a limit of its own, so its waiters are not blamed.
  for (const { group, wait_reason } of groups) {
    const head = waiters.find((waiter) => waiter.group === group);
    if (wait_reason === "capacity" && head?.permits > available) return head;
  }
}

function blamesStuck(semaphore, holders, inUse) {
  const stuck = holders.filter((holder) => looksStuck(semaphore, holder));
  return stuck.length > 0 && stuck.reduce((sum, holder) => sum + holder.permits, 0) >= STUCK_SHARE * inUse;
}

const oldestOf = (holders) => holders.toSorted((a, b) => b.held_ms - a.held_ms)[0];

function holderFacts(semaphore, holder) {
  const average = averageHold(semaphore);
  const facts = [
    t.cause.oldest(clientName(holder), holder.permits, formatDuration(holder.held_ms)),
    average !== undefined && t.cause.averageHold(formatMeasured(average)),
  ];
  if (holder.remaining_ms < 0) facts.push(t.cause.neverExpires);
  else if (looksStuck(semaphore, holder)) facts.push(t.cause.expires(formatDuration(holder.remaining_ms)));
  return facts;
}
