// Stages incidents, and finds each cause as an operator would: from the first page, by following what stands out.
import assert from "node:assert/strict";
import {
  browserTest,
  button,
  column,
  field,
  hasFocus,
  holders,
  says,
  section,
  shows,
  signIn,
  submit,
} from "./browser.js";
import { eventually, startCluster, startRedisMode, startServer } from "./servers.js";

/** Starts a server on which healthy semaphores precede all others by name. */
async function startBusyServer(t) {
  const server = await startServer(t);
  for (const name of ["api", "backups", "ci"]) await server.acquire(name, "job", { capacity: 2 });
  return server;
}

/** Checks the status of the first semaphore in the list, and opens it. It returns the page's explanation. */
async function openFirst(page, status) {
  await shows(column(page, "Status").first(), [status]);
  await column(page, "Name").first().getByRole("link").click();
  return section(page, "Why requests wait");
}

browserTest("a group at its limit", async (t, open) => {
  const server = await startBusyServer(t);
  await server.create("llm", 4);
  await server.post("llm", "groups", { group: "acme", limit: 3 });
  await server.post("llm", "groups", { group: "acme", limit: 2 });
  await server.post("llm", "groups", { group: "acme", weight: 5 });
  await server.acquire("llm", "other", { group: "globex" });
  await server.acquire("llm", "first", { group: "acme", permits: 2 });
  for (const holder of ["second", "third"]) await server.enqueue("llm", holder, { group: "acme" });

  const page = await open(server);
  const why = await openFirst(page, "Group at its limit");
  await says(
    why,
    /2 waitingGroup “acme” is at its limit: it holds 2 of 2 permits\.1 permit is free, but only for other/,
  );
  await shows(column(page, "Why it waits"), ["At its limit: holds 2 of 2", "–"]);
  await says(section(page, "Recent events"), /Group “acme” · Limit 3 → 2/);
  await says(why, /Last change, .* ago: Group “acme” · Limit 3 → 2/);

  // The remedy lets one waiter through. The other one then waits for the capacity.
  await button(why, "Edit this group").click();
  assert.ok(await hasFocus(field(page, "Limit")));
  await page.keyboard.type("9\n");
  await shows(holders(page), ["other", "first", "second"]);
  await says(why, /1 waitingNo permit is free \(4 of 4 held\)/);
  await shows(column(page, "Why it waits"), ["The semaphore has no free permit", "–"]);
});

/** Starts a server on which 408 customers have each spent a part of their budget. The console lists only 200. */
async function startGateway(t) {
  const server = await startServer(t);
  await server.create("llm", 100, { group_budget: 50_000, group_budget_period_ms: 86_400_000 });
  async function spend(group, cost) {
    await server.acquire("llm", group, { group, cost });
    await server.post("llm", "release", { holder: group });
  }
  for (let i = 0; i < 408; i++) await spend(`cust-${i}`, 30_000);
  return { server, spend };
}

browserTest("a question about one customer of many", async (t, open) => {
  const { server } = await startGateway(t);
  const page = await open(server, "/semaphores/llm");

  await page.getByRole("searchbox").fill("cust-377");
  await shows(column(section(page, "Groups"), "Group"), ["cust-377"]);
  await says(section(page, "Groups"), /Budget available 20,\d{3}/);

  // A holder without a label has its ID as its name.
  await server.acquire("llm", "call-1", { group: "cust-377", label: null });
  await shows(holders(page), ["call-1"]);
  await says(section(page, "Holders"), /127\.[\d.]+:\d+/);

  await page.getByRole("searchbox").fill("cust-999");
  await says(section(page, "Groups"), /No group with such a name.*so the defaults apply/);
});

browserTest("a customer beyond the listed groups, in another case or without its accents", async (t, open) => {
  const { server } = await startGateway(t);
  await server.post("llm", "groups", { group: "Zeta-Corp", limit: 2 });
  await server.post("llm", "groups", { group: "Zürich", limit: 3 });
  const page = await open(server, "/semaphores/llm");
  const groups = section(page, "Groups");
  await page.getByRole("searchbox").fill("zeta");
  await shows(column(groups, "Group"), ["Zeta-Corp"]);
  await shows(column(groups, "Permits held / limit"), ["0 / 2"]);
  await page.getByRole("searchbox").fill("zurich");
  await shows(column(groups, "Group"), ["Zürich"]);

  // A search that does not reach the last group proves nothing, but it still finds a whole name.
  await page.route("**/groups?match=*", (route) => route.fulfill({ json: { groups: [], next_cursor: "1" } }));
  await page.getByRole("searchbox").fill("zeta");
  await says(groups, /too many to search them all/);
  await page.getByRole("searchbox").fill("Zeta-Corp");
  await shows(column(groups, "Group"), ["Zeta-Corp"]);
});

browserTest("a customer of whose name only a part is known", async (t, open) => {
  const server = await startServer(t);
  await server.create("llm", 10);
  for (const group of ["acme-EU", "eu", "globex"]) await server.post("llm", "groups", { group, limit: 2 });
  const page = await open(server, "/semaphores/llm");
  const search = page.getByRole("searchbox");
  const groups = section(page, "Groups");
  await shows(column(groups, "Group"), ["acme-EU", "eu", "globex"]);
  assert.ok((await search.boundingBox()).y < (await groups.boundingBox()).y, "the search is below the groups");

  await search.fill("eu");
  await shows(column(groups, "Group"), ["eu", "acme-EU"]);
});

browserTest("two customers in debt, while nobody waits", async (t, open) => {
  const { server, spend } = await startGateway(t);
  await spend("cust-9", 30_000);
  await spend("cust-400", 40_000);
  await server.post("llm", "resize", { budget: 1_800_000, budget_period_ms: 60_000 });

  const page = await open(server, "/semaphores/llm");
  await page.getByText("Group budget spent").waitFor();
  await says(
    section(page, "Why requests wait"),
    /“cust-400” has spent .* in 9h 3\dm.*“cust-9” has spent .* in 4h 4\dm/,
  );
  await says(column(section(page, "Groups"), "Why it waits"), /^Spent .* in 9h 3\dm\.\nSpent .* in 4h 4\dm\.\n–/);

  // The change of the shared budget is not the cause.
  await says(section(page, "Recent events"), /Budget 1,800,000/);
  assert.doesNotMatch(await section(page, "Why requests wait").textContent(), /Last change/);
});

browserTest("a stuck holder", async (t, open) => {
  const server = await startBusyServer(t);
  await server.acquire("exports", "7f3a", {
    capacity: 2,
    label: "nightly-export batch-7",
    persist: true,
    lease_ms: null,
  });
  for (let i = 0; i < 10; i++) {
    await server.acquire("exports", "quick");
    await server.post("exports", "release", { holder: "quick" });
  }
  await server.enqueue("exports", "report", { permits: 2 });
  await server.enqueue("exports", "next");

  const page = await open(server);
  const why = await openFirst(page, "Large request waits");
  await says(why, /“nightly-export batch-7”, has held 1 permit for .* Its lease never expires\.If it is stuck/);
  await button(why, "Release its permits").click();
  await says(page.getByRole("dialog"), /“nightly-export batch-7”.*7f3a/);
  await submit(page, "Release");
  await shows(holders(page), ["report"]);
});

browserTest("a holder is not called stuck because of one short grant", async (t, open) => {
  const server = await startServer(t);
  async function runQuickJob() {
    await server.acquire("db", "quick", { capacity: 2 });
    await server.post("db", "release", { holder: "quick" });
  }
  await runQuickJob();
  await server.acquire("db", "long");
  await server.enqueue("db", "next", { permits: 2 });
  const page = await open(server, "/semaphores/db");
  const why = section(page, "Why requests wait");
  await says(why, /“long”, has held 1 permit for [1-5]\ds/);
  assert.doesNotMatch(await why.textContent(), /stuck/);

  await server.post("db", "cancel", { holder: "next" });
  for (let i = 0; i < 9; i++) await runQuickJob();
  await server.enqueue("db", "next", { permits: 2 });
  await says(why, /If it is stuck/);
});

browserTest("a capacity of 0", async (t, open) => {
  const server = await startServer(t);
  await server.acquire("held", "first", { capacity: 1 });
  await server.post("held", "resize", { capacity: 0 });
  await server.create("idle", 0);
  await shows(column(await open(server), "Status"), ["Stopped", "Stopped"]);
});

browserTest("a dead leader, and then a lost quorum", async (t, open) => {
  const servers = await startCluster(t, { auth: true });
  await servers[0].acquire("db", "first", { capacity: 2 });
  const { nodes } = await servers[0].call("GET", "/v1/nodes");
  const leader = nodes.find((node) => node.role === "leader").label;
  const [victim] = servers.splice(Number(leader.at(-1)), 1);
  const admin = await open(servers[0]);
  const viewer = await open(servers[0], "/semaphores/db");
  await signIn(admin, "admin");
  await signIn(viewer, "viewer");
  await admin.getByText("3 of 3 nodes up").waitFor();
  await shows(holders(viewer), ["first"]);

  await victim.kill();
  await says(admin.getByRole("alert"), new RegExp(`Node ${leader} cannot be reached.*one more failure stops it`));
  await says(viewer.getByRole("alert"), /cannot be reached.*one more failure stops it/);
  await admin.getByRole("link", { name: "View nodes" }).click();
  await shows(column(admin.getByRole("row", { name: leader }), "Role"), ["Unreachable"]);
  const successor = admin.getByRole("row").filter({ has: admin.getByText("Leader", { exact: true }) });
  await says(column(successor, "Uptime"), /^\d+[sm]/);
  await says(column(successor, "Version"), /\w/);
  await shows(column(successor, "Lag"), ["0"]);
  await eventually(() => servers[1].acquire("db", "second"));
  await shows(holders(viewer), ["first", "second"]);

  await servers[1].kill();
  await says(viewer.getByRole("alert"), /No quorum.*needs 2 of its 3 nodes[^]*Out of date/);

  // Somebody who arrives only now sees it too.
  await admin.goto(`${servers[0].url}/#/`);
  await admin.reload();
  await says(admin.getByRole("alert"), /No quorum/);

  await victim.start();
  await says(admin.getByRole("alert"), /^Node node-\d cannot be reached/);
  await shows(column(admin, "Name"), ["db"]);
});

const eventDetails = (page) => column(section(page, "Recent events"), "Details");

/** With this, no event can come from a sample. */
const NO_SAMPLES = { historyInterval: "1h" };

browserTest("a permit that a raw client has taken", async (t, open) => {
  const server = await startRedisMode(t, { flags: ["--reconcile-grace", "10m"] });
  await server.create("db", 2);
  await server.acquire("db", "first");
  await server.redis("RPOP", "sem:db:permits");
  await server.enqueue("db", "next");
  const why = await openFirst(await open(server), "No free permits");
  await says(why, /1 permit is missing.*the server restores them by itself/);
});

browserTest("a raw holder has no age, and no maximum hold", async (t, open) => {
  const server = await startRedisMode(t, { flags: ["--reconcile-grace", "10m"] });
  await server.create("db", 1);
  await server.redis("RPOP", "sem:db:permits");
  await server.redis("ZADD", "sem:db:holders", Date.now() + 600_000, "legacy");
  await server.enqueue("db", "next");
  const page = await open(server, "/semaphores/db");
  await shows(holders(page), ["legacy"]);
  await shows(column(section(page, "Holders"), "Held for"), ["–"]);
  const why = section(page, "Why requests wait");
  await says(why, /No permit is free/);
  assert.doesNotMatch(await why.textContent(), /oldest holder/);

  await button(page, "Edit settings").click();
  await field(page, "Maximum hold").fill("1m");
  await submit(page, "Save");
  assert.equal((await server.info("db")).holders, 1);
});

browserTest("a full Redis", async (t, open) => {
  const server = await startRedisMode(t);
  await server.create("db", 1);
  const page = await open(server);
  await server.redis("CONFIG", "SET", "maxmemory", "1");
  await assert.rejects(server.acquire("db", "first"), /OOM/);
  await says(page.getByRole("alert"), /Redis has reached its maxmemory/);
  await shows(page.locator("nav .badge"), ["Memory is full"]);

  await server.redis("CONFIG", "SET", "maxmemory", "0");
  await shows(page.locator("nav .badge"), ["Redis connected"]);
});

browserTest("a full cluster", async (t, open) => {
  const server = await startServer(t, { flags: ["--max-memory", "64KiB"] });
  await server.create("db", 1000);
  async function fill() {
    for (let i = 0; i < 1000; i++) await server.acquire("db", String(i).padEnd(250, "x"));
  }
  await assert.rejects(fill, /OOM/);
  await says((await open(server)).getByRole("alert"), /have reached --max-memory/);
});

browserTest("a Redis that loses its data", async (t, open) => {
  const server = await startRedisMode(t);
  await server.acquire("db", "first", { capacity: 1 });
  const page = await open(server, "/semaphores/db");
  await shows(holders(page), ["first"]);

  // A restore can be over between two polls, so Redis loses its data until the page has seen one.
  await eventually(async () => {
    await server.redis("FLUSHALL");
    assert.match((await page.getByRole("alert").allTextContents()).join(), /the servers are restoring it/);
  });
  await shows(page.locator("nav .badge"), ["Redis connected"]);
  await says(section(page, "Recent events"), /Data restoredRedis had lost data/);
  await shows(holders(page), ["first"]);
});

browserTest("a slow answer from a server that responds", async (t, open) => {
  const server = await startServer(t);
  const page = await open(server);
  await page.getByText("No semaphores yet").waitFor();
  await page.route("**/v1/semaphores?*", () => {});
  await says(page.getByRole("alert"), /Out of date.*The answer is overdue/);
});

browserTest("the history of a semaphore that cannot be read", async (t, open) => {
  // The last sample is not yet overdue when the page opens.
  const server = await startRedisMode(t, { historyInterval: "5s" });
  await server.acquire("db", "first", { capacity: 2 });
  await eventually(async () => assert.ok((await server.get("db", "history")).samples.length > 0));
  await server.killRedis();

  const page = await open(server, "/semaphores/db");
  await says(section(page, "History"), /Last sample at \d\d:\d\d:\d\d, \w+ ago/);
  assert.deepEqual(await page.getByRole("figure", { name: "Usage" }).locator("b").allTextContents(), ["–", "–"]);
});

browserTest("a capacity below the permits that are held", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 10);
  await server.acquire("db", "first", { permits: 7 });
  await server.enqueue("db", "large", { permits: 5 });
  await server.post("db", "resize", { capacity: 6 });
  const why = await openFirst(await open(server), "Over capacity");
  await says(why, /“large” is next and needs 5 permits, so 6 permits must be released/);

  // The page cannot know which group is next.
  await server.enqueue("db", "small", { group: "acme" });
  await says(why, /1 permit is held beyond it/);
});

for (const [mode, start] of Object.entries({ cluster: startServer, Redis: startRedisMode })) {
  browserTest(`changes in quick succession in ${mode} mode`, async (t, open) => {
    const server = await start(t, NO_SAMPLES);
    await server.create("db", 4);
    await server.post("db", "resize", { capacity: 2 });
    await server.post("db", "pause", { duration_ms: 60_000 });
    await server.post("db", "pause", { duration_ms: 0 });

    const page = await open(server, "/semaphores/db");
    await shows(column(page, "Event"), ["Resumed", "Paused", "Settings changed", "Created"]);
    await shows(eventDetails(page), ["", "For 1m 00s", "Capacity 4 → 2", "Capacity 4"]);
  });

  browserTest(`a client that lowers the capacity in ${mode} mode`, async (t, open) => {
    const server = await start(t, NO_SAMPLES);
    await server.acquire("db", "first", { capacity: 4 });
    await server.enqueue("db", "7f3a", { capacity: 1, label: "old-script" });
    const page = await open(server, "/semaphores/db");
    const why = section(page, "Why requests wait");
    await says(why, /Last change, .* ago: Requested by the waiter “old-script” · Holder ID “7f3a” · Capacity 4 → 1/);

    await server.post("db", "release", { holder: "first" });
    await server.enqueue("db", "second", { capacity: 4 });
    await says(why, /Last change, .* ago: Set by “old-script” · Holder ID “7f3a” · Capacity 4 → 1/);

    await server.post("db", "release", { holder: "7f3a" });
    await says(eventDetails(page).first(), /Capacity 1 → 4/);
  });

  browserTest(`a lower capacity that ends with its waiter in ${mode} mode`, async (t, open) => {
    const server = await start(t, NO_SAMPLES);
    for (const holder of ["first", "second"]) await server.acquire("db", holder, { capacity: 4 });
    for (const holder of ["early", "late"]) await server.enqueue("db", holder, { capacity: 1 });
    await server.post("db", "cancel", { holder: "late" });
    const page = await open(server, "/semaphores/db");
    await shows(eventDetails(page).first(), ["The waiter “late” has left, and no longer requests a capacity of 1"]);
    await says(section(page, "Why requests wait"), /Last change, .* ago: Requested by the waiter “early”/);

    await server.post("db", "cancel", { holder: "early" });
    await server.acquire("db", "brief", { capacity: 2, wait_ms: 1 }).catch(() => {});
    await says(eventDetails(page), /^The waiter “brief” has left.*\nRequested by .*\nThe waiter “early” has left/);
  });

  browserTest(`waiters that give up in ${mode} mode`, async (t, open) => {
    const server = await start(t);
    await server.acquire("db", "first", { capacity: 1 });
    const samples = async () => (await server.get("db", "history")).samples;
    const page = await open(server, "/semaphores/db");

    // The sample in which the waits end has no average if the server has missed the one before, so try again then.
    const waiters = ["a", "b", "c", "d", "e", "f"];
    let longest;
    await eventually(async () => {
      const began = Date.now();
      for (const holder of waiters) await server.enqueue("db", holder);
      await eventually(async () => assert.equal((await samples()).at(-2).waiters, 6));
      await Promise.all(waiters.slice(1).map((holder) => server.post("db", "cancel", { holder })));
      await server.post("db", "release", { holder: "first" });
      longest = Math.max(longest ?? 0, Date.now() - began);
      await eventually(async () => assert.equal((await samples()).at(-1).waiters, 0));
      await server.post("db", "release", { holder: "a" });
      await server.acquire("db", "first");
      assert.ok((await samples()).some(({ wait_ms }) => wait_ms > 0));
    });

    // The legend shows the last sample, so the history ends with the highest average.
    const history = await server.get("db", "history");
    const peak = history.samples.reduce((a, b) => (b.wait_ms > a.wait_ms ? b : a));
    const json = {
      ...history,
      now_ms: peak.time_ms,
      samples: history.samples.filter((s) => s.time_ms <= peak.time_ms),
    };
    await page.route("**/history?*", (route) => route.fulfill({ json }));
    const legend = page.getByRole("figure", { name: "Average wait" }).locator("b");
    await says(legend, /^[1-9][\d.]*m?s$/);
    const text = await legend.textContent();
    const shown = parseFloat(text) * (text.endsWith("ms") ? 1 : 1000);
    assert.ok(shown <= longest + 500, `the average is ${text}, but nobody has waited for more than ${longest} ms`);
  });

  browserTest(`many expired leases of equal jobs in ${mode} mode`, async (t, open) => {
    const server = await start(t);
    await server.create("db", 25);
    const options = { label: "sleep" };
    for (let i = 0; i < 24; i++) await server.acquire("db", `job-${i}`, { ...options, lease_ms: 1 });
    await eventually(async () => assert.equal((await server.info("db")).expirations, 24));
    await server.post("db", "resize", { max_hold_ms: 100 });
    await server.acquire("db", "slow", options);

    const page = await open(server, "/semaphores/db");
    await says(eventDetails(page), /^“sleep” held 1 permit for 0s · Ended by the maximum hold · Holder ID “slow”\n/);
    await says(eventDetails(page), /\n“sleep” held 1 permit for 0s · Holder ID “job-\d+”\n/);
    await says(section(page, "Recent events"), /Older events left out: 15 × Lease expired/);
  });
}

browserTest("the heaviest groups include one that is idle", async (t, open) => {
  const server = await startServer(t);
  await server.acquire("api", "a", { capacity: 1, group: "globex", cost: 86 });
  await server.post("api", "release", { holder: "a" });
  const heaviest = section(await open(server, "/semaphores/api"), "Heaviest groups");

  await shows(column(heaviest, "Group"), ["globex"]);
  await shows(column(heaviest, "Cost"), ["86"]);
});
