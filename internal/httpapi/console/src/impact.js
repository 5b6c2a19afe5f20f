// Finds the jobs that a change of settings would fail. The server makes such a change without asking.
import * as api from "./api.js";
import { t } from "./i18n.js";
import { clientName, hasAge } from "./reasons.js";

/** The harm that a change would do. The user may still make the change. */
export class Warning extends Error {}

/**
 * Returns the new value of a limit if it is stricter than the old one, and otherwise Infinity. A limit of 0 fails no
 * waiter: it is either switched off, or a pause.
 */
const lowered = (from, to) => (to > 0 && (from <= 0 || to < from) ? to : Infinity);

/** Throws a Warning if a resize with this body would fail a waiter, or end a grant. */
export async function checkResize(semaphore, body) {
  const warnings = [...(await resizedWaiters(semaphore, body)), ...(await endedHolders(semaphore, body))];
  warn(warnings);
}

/** Throws a Warning if a change of a group with this body would fail one of its waiters. */
export async function checkGroup(semaphore, name, body) {
  if (semaphore.waiters === 0) return;
  const group = await api.findGroup(semaphore.path, name).catch((error) => {
    if (error.code !== "NOPERM") throw error;
    return { limit: -1, budget: -1, waiters: semaphore.waiters }; // assume the worst
  });
  if (!group.waiters) return;

  // A group that loses a setting of its own gets the semaphore's default.
  const limit = body.limit ?? (body.reset ? semaphore.group_limit : group.limit);
  const budget = body.budget || (body.reset || body.budget === 0 ? semaphore.group_budget : group.budget);
  const bounds = { permits: lowered(group.limit, limit), cost: lowered(group.budget, budget) };
  if (Math.min(bounds.permits, bounds.cost) === Infinity) return;

  const { rows, incomplete } = await api.readAll(semaphore.path, "waiters");
  const own = rows.filter((waiter) => waiter.group === name);
  warn(failedWaiters(own, () => bounds, incomplete && own.length < group.waiters));
}

function warn(sentences) {
  if (sentences.length > 0) throw new Warning(sentences.join(t.sentenceGap));
}

async function resizedWaiters(semaphore, body) {
  // A capacity that clients have set fails no waiter, so any capacity of an operator is stricter.
  const capacity = lowered(semaphore.capacity_source === "clients" ? -1 : semaphore.capacity, body.capacity);
  const budget = lowered(semaphore.budget, body.budget);
  const groupLimit = lowered(semaphore.group_limit, body.group_limit);
  const groupBudget = lowered(semaphore.group_budget, body.group_budget);
  if (semaphore.waiters === 0 || Math.min(capacity, budget, groupLimit, groupBudget) === Infinity) return [];

  // A group's own settings replace the defaults.
  const groups = new Map();
  if (Math.min(groupLimit, groupBudget) < Infinity) {
    const { rows } = await api.readAll(semaphore.path, "groups");
    for (const group of rows) groups.set(group.group, group);
  }
  function boundsOf(waiter) {
    const group = groups.get(waiter.group);
    return {
      permits: group?.own_limit >= 0 ? capacity : Math.min(capacity, groupLimit),
      cost: group?.own_budget > 0 ? budget : Math.min(budget, groupBudget),
    };
  }

  const { rows, incomplete } = await api.readAll(semaphore.path, "waiters");
  return failedWaiters(rows, boundsOf, incomplete);
}

/** Returns the sentences about the waiters that would fail. boundsOf returns the most that a waiter may need. */
function failedWaiters(waiters, boundsOf, incomplete) {
  const needsTooMany = (waiter) => waiter.permits > boundsOf(waiter).permits;
  const [first, ...others] = waiters.filter((waiter) => needsTooMany(waiter) || waiter.cost > boundsOf(waiter).cost);
  if (!first) return incomplete ? [t.impact.unknownWaiters] : [];

  const name = clientName(first);
  return [
    needsTooMany(first) ? t.impact.permits(name, first.permits) : t.impact.cost(name, first.cost),
    others.length > 0 && t.impact.moreWaiters(others.length),
    incomplete && t.impact.unknownWaiters,
  ].filter(Boolean);
}

/** Returns the sentences about the holders that reach a new maximum hold within their current lease. */
async function endedHolders(semaphore, body) {
  const maxHold = lowered(semaphore.max_hold_ms, body.max_hold_ms);
  if (semaphore.holders === 0 || maxHold === Infinity) return [];

  const { rows, incomplete } = await api.readAll(semaphore.path, "holders");
  // The maximum hold does not apply to a raw holder, which has no age.
  const expiring = rows.filter((row) => hasAge(row) && row.remaining_ms >= 0);
  const [first, ...others] = expiring.filter((row) => row.held_ms + row.remaining_ms > maxHold);
  return [
    first && t.impact.hold(clientName(first)),
    others.length > 0 && t.impact.moreHolders(others.length),
    incomplete && t.impact.unknownHolders,
  ].filter(Boolean);
}
