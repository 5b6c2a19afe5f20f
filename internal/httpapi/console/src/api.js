// The client of the JSON API. URLs are relative, so the console also works under a reverse proxy's path prefix.
import { t } from "./i18n.js";
import { contains, encodedPatterns } from "./search.js";
import { InputError } from "./settings.js";

const CREDENTIALS = "semserver.credentials";
const TIMEOUT_MS = 10_000;
const RETRY_DELAY_MS = 50;
const SERVER_CACHE_MS = 1000;
const MAX_PAGES = 10;
const MAX_ROWS = 200;
const MAX_SEMAPHORES = 10_000;

/** On a Redis Cluster, even a list of one semaphore has this many pages. */
const CLUSTER_PAGES = 32;

let lastChange = 0;

/** Emits "unauthorized" when the server requires credentials or rejects them, and "change" after a change. */
export const events = new EventTarget();

/**
 * Returns the response body, plus `time`, the local time at which the server read the data.
 * An error from the API has `status` and `code`. One from a reverse proxy has no code, and a network error has neither.
 */
async function request(method, path, body) {
  // X-Requested-With suppresses the browser's own password prompt.
  const headers = { "X-Requested-With": "console", "Content-Type": "application/json" };
  const credentials = sessionStorage.getItem(CREDENTIALS);
  if (credentials) headers.Authorization = `Basic ${credentials}`;

  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`.${path}`, { method, headers, signal, body: JSON.stringify(body) });
  const time = Date.now() - Number(response.headers.get("Age-Ms"));
  if (response.status === 401) {
    signOut();
    events.dispatchEvent(new Event("unauthorized"));
  }
  if (!response.ok) throw await errorIn(response);
  const result = response.status === 204 ? {} : await response.json();
  return { ...result, time };
}

async function errorIn(response) {
  const { status, statusText } = response;
  const body = await response.json().catch(() => null);
  const message = body?.error?.message ?? `HTTP ${status} ${statusText}`.trim();
  return Object.assign(new Error(message), { status, code: body?.error?.code });
}

/** Reads through the server's cache, unless the cache may predate the user's own change. */
function read(path, query) {
  const separator = path.includes("?") ? "&" : "?";
  const cached = Date.now() - lastChange > SERVER_CACHE_MS;
  return request("GET", path + separator + new URLSearchParams({ ...query, cached }));
}

/** One try to save a dialog. It may read first, and then sends a change. */
export class Attempt {
  /** The user has canceled, so no change may be sent. */
  canceled = false;
  /** A change is on its way, or has arrived. Nothing can call it back. */
  sent = false;

  /** unconfirmed has the forms of the dialog's earlier attempts that may have changed something, or still may. */
  constructor(unconfirmed) {
    this.unconfirmed = unconfirmed;
  }
}

/** Even a request that fails may have changed something. */
async function change(attempt, method, path, body) {
  if (attempt.canceled) throw new Error("canceled");
  attempt.sent = true;
  try {
    return await request(method, path, body);
  } finally {
    lastChange = Date.now();
    events.dispatchEvent(new Event("change"));
  }
}

/**
 * Posts a change with the semaphore's current revision, so that a request that has timed out cannot undo a later change.
 * bodyFor gets the semaphore at that revision, and returns the body. If another change comes in between, it runs again.
 */
async function revise(attempt, path, action, bodyFor) {
  const deadline = performance.now() + TIMEOUT_MS;
  while (performance.now() < deadline) {
    const current = await info(path);
    const body = await bodyFor(current);
    try {
      return await change(attempt, "POST", `${path}/${action}`, { ...body, if_revision: current.revision });
    } catch (error) {
      if (error.code !== "CONFLICT") throw error;
    }
    attempt.sent = false;
    await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
  }
  throw new InputError(t.keepsChanging);
}

export function signIn(user, password) {
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  sessionStorage.setItem(CREDENTIALS, btoa(String.fromCharCode(...bytes)));
  return whoami();
}

export const signOut = () => sessionStorage.removeItem(CREDENTIALS);
export const whoami = () => request("GET", "/v1/whoami");

/** Like whoami, but with the permissions on one semaphore. */
export const whoamiOn = (semaphore) => request("GET", `/v1/whoami?${new URLSearchParams({ semaphore })}`);

export async function listSemaphores() {
  const semaphores = [];
  let cursor;
  let pages = 0;
  while (semaphores.length < MAX_SEMAPHORES && pages < MAX_PAGES + CLUSTER_PAGES) {
    pages++;
    const page = await read("/v1/semaphores", { count: 1000, ...(cursor && { cursor }) });
    semaphores.push(...page.semaphores);
    cursor = page.next_cursor;
    if (!cursor) break;
  }
  return { semaphores, pages, truncated: Boolean(cursor), time: Date.now() };
}

/**
 * Searches the listings ("holders", "waiters", "groups") for rows whose ID, label or group contains text.
 * It returns the rows of each listing, and in `incomplete` whether that listing may have more.
 */
export async function search(path, listings, text) {
  const result = { incomplete: {}, time: Date.now() };
  const matches = ({ holder = "", label = "", group }) => [holder, label, group].some((name) => contains(name, text));
  for (const listing of listings) {
    const rows = new Map();

    /** Reports whether it has reached the end of the listing. */
    async function collect(match) {
      let cursor;
      for (let i = 0; i < MAX_PAGES && rows.size < MAX_ROWS; i++) {
        const page = await read(`${path}/${listing}?match=${match}`, { count: MAX_ROWS, ...(cursor && { cursor }) });
        for (const row of page[listing].filter(matches)) rows.set(row.holder ?? row.group, row);
        cursor = page.next_cursor;
        if (!cursor) return true;
      }
      return false;
    }

    const [widest, narrower] = encodedPatterns(text);
    const isComplete = await collect(widest);
    if (!isComplete && narrower) await collect(narrower);
    result[listing] = [...rows.values()];
    result.incomplete[listing] = !isComplete;
  }
  return result;
}

/** Like search. The group that has text as its whole name is found among any number of groups. */
export async function searchGroups(path, text) {
  const found = await search(path, ["groups"], text);
  if (found.incomplete.groups && !found.groups.some(({ group }) => group === text)) {
    found.groups.push(...(await read(`${path}/groups`, { group: text })).groups);
  }
  return found;
}

export const health = () => request("GET", "/v1/health");
export const history = (path) => read(`${path}/history`);
export const listNodes = () => read("/v1/nodes");
export const overview = (path) => read(`${path}/overview`, { count: MAX_ROWS });
export const info = (path) => request("GET", path);

/** Returns the current state of a group, or {} if it has no override and is not in use. */
export async function findGroup(path, name) {
  const { groups } = await request("GET", `${path}/groups?${new URLSearchParams({ group: name })}`);
  return groups[0] ?? {};
}

/**
 * Returns the current rows of a listing, such as "waiters". They are `incomplete` if the listing is very long, or the
 * server refuses it.
 */
export async function readAll(path, listing) {
  const rows = [];
  let cursor;
  try {
    for (let i = 0; i < MAX_PAGES; i++) {
      const query = new URLSearchParams({ count: MAX_ROWS, ...(cursor && { cursor }) });
      const page = await request("GET", `${path}/${listing}?${query}`);
      rows.push(...page[listing]);
      cursor = page.next_cursor;
      if (!cursor) return { rows, incomplete: false };
    }
  } catch (error) {
    if (!error.code) throw error;
  }
  return { rows, incomplete: true };
}

// Each of the following functions makes a change, as part of an Attempt.

export const create = (attempt, path, settings) => change(attempt, "PUT", path, settings);
export const remove = (attempt, path, force) => change(attempt, "DELETE", `${path}?force=${force}`);
export const cancel = (attempt, path, { holder }) => change(attempt, "POST", `${path}/cancel`, { holder });

/** Pauses a group, or the whole semaphore if group is undefined. */
export const pause = (attempt, path, ms, group) => change(attempt, "POST", `${path}/pause`, { duration_ms: ms, group });

/** Ends the pause of a group, or that of the whole semaphore if group is undefined. */
export const resume = (attempt, path, group) => revise(attempt, path, "pause", () => ({ duration_ms: 0, group }));

/** settingsFor gets the current semaphore, and returns the settings to change. */
export const resize = (attempt, path, settingsFor) => revise(attempt, path, "resize", settingsFor);

/** settingsFor gets the current semaphore, and returns the group's settings to change. What it reads is no older. */
export const setGroup = (attempt, path, group, settingsFor) =>
  revise(attempt, path, "groups", async (semaphore) => ({ group, ...(await settingsFor(semaphore)) }));

/**
 * The token keeps a stale page from releasing a later grant of the same holder. A holder that uses Redis directly has
 * the token 0, which is not sent.
 */
export const release = (attempt, path, { holder, token }) =>
  change(attempt, "POST", `${path}/release`, { holder, token: token || null, force: true });
