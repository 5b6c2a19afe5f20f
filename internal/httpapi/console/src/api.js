// The client of the JSON API. URLs are relative, so the console also works under a reverse proxy's path prefix.

const CREDENTIALS = "semserver.credentials";
const TIMEOUT_MS = 10_000;
const SERVER_CACHE_MS = 1000;
const MAX_PAGES = 10;

let lastChange = 0;

/** Emits "unauthorized" when the server requires credentials or rejects them. */
export const events = new EventTarget();

/**
 * Returns the response body, plus `time`, the local time at which the server read the data.
 * An error from the server has `status` and `code`. A network error has no status.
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
  const result = await response.json();
  if (!response.ok) throw Object.assign(new Error(result.message), { status: response.status, code: result.code });
  return { ...result, time };
}

/** Reads through the server's cache, unless the cache may predate the user's own change. */
function read(path, query) {
  const cached = Date.now() - lastChange > SERVER_CACHE_MS;
  return request("GET", `${path}?${new URLSearchParams({ ...query, cached })}`);
}

const change = (method, path, body) => request(method, path, body).finally(() => (lastChange = Date.now()));

export function signIn(user, password) {
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  sessionStorage.setItem(CREDENTIALS, btoa(String.fromCharCode(...bytes)));
  return whoami();
}

export const signOut = () => sessionStorage.removeItem(CREDENTIALS);
export const whoami = () => request("GET", "/v1/whoami");

export async function listSemaphores() {
  const semaphores = [];
  let cursor;
  for (let i = 0; i < MAX_PAGES; i++) {
    const page = await read("/v1/semaphores", { count: 1000, ...(cursor && { cursor }) });
    semaphores.push(...page.semaphores);
    cursor = page.next_cursor;
    if (!cursor) break;
  }
  return { semaphores, truncated: Boolean(cursor) };
}

export const listNodes = () => read("/v1/nodes");
export const overview = (path) => read(`${path}/overview`, { count: 200 });
export const resize = (path, capacity) => change("POST", `${path}/resize`, { capacity });
export const pause = (path, ms) => change("POST", `${path}/pause`, { duration_ms: ms });
export const remove = (path, force) => change("DELETE", `${path}?force=${force}`);

/**
 * The token keeps a stale page from releasing a later grant of the same holder. A holder that uses Redis directly has
 * the token 0, which is not sent.
 */
export const release = (path, { holder, token }) =>
  change("POST", `${path}/release`, { holder, token: token || null, force: true });
