import assert from "node:assert/strict";
import {
  browserTest,
  button,
  column,
  confirm,
  field,
  hasFocus,
  holders,
  queue,
  says,
  section,
  shows,
  signIn,
  submit,
} from "./browser.js";
import { eventually, startRedisMode, startServer, startWithHolder } from "./servers.js";

/** Gives "db" 220 holders, which is more than the console lists. optionsOf returns the options of the i-th request. */
async function exceedListing(server, optionsOf = () => ({})) {
  const acquire = (i) => server.acquire("db", `job-${i}`, optionsOf(i));
  for (let first = 0; first < 220; first += 20) {
    await Promise.all(Array.from({ length: 20 }, (_, i) => acquire(first + i)));
  }
}

browserTest("a wait without a timeout never times out", async (t, open) => {
  const server = await startServer(t, { flags: ["--max-wait", "876000h"] });
  await server.acquire("db", "first", { capacity: 1 });
  await server.enqueue("db", "patient", { wait_ms: 876_000 * 3_600_000 });

  const page = await open(server);
  await page.getByRole("link", { name: "db" }).click();
  await shows(column(section(page, "Queue"), "Times out in"), ["Never"]);
});

for (const { mode, start, links, groupButtons } of [
  { mode: "cluster", start: startServer, links: ["Semaphores", "Nodes"], groupButtons: ["Add group"] },
  { mode: "Redis", start: startRedisMode, links: ["Semaphores"], groupButtons: [] },
]) {
  browserTest(`a permit appears, and its release moves the queue in ${mode} mode`, async (t, open) => {
    const server = await start(t);
    const page = await open(server);
    await page.getByText("No semaphores yet").waitFor();
    await server.acquire("db", "first", { capacity: 1 });
    await server.enqueue("db", "second");
    await server.enqueue("db", "last");
    await shows(column(page, "Usage"), ["1 / 1"]);
    await shows(column(page, "Waiters"), ["2"]);

    await page.getByRole("link", { name: "db" }).click();
    await shows(queue(page), ["second", "last"]);
    await button(page, "Release first").click();
    await confirm(page, "Release");
    await shows(holders(page), ["second"]);
    await shows(queue(page), ["last"]);
    await shows(page.locator("nav a"), links);
    await shows(page.locator(".heading button"), ["Edit settings", ...groupButtons, "Pause", "Delete"]);
    await says(section(page, "Why requests wait"), /No permit is free \(1 of 1 held\).*The oldest holder, “second”/);
    await says(section(page, "Recent events"), /Forced release“first”( held 1 permit for \w+)?/);
    assert.doesNotMatch(await section(page, "Recent events").textContent(), /by default/);

    await button(page, "Cancel last").click();
    await submit(page, "Cancel the wait");
    await page.getByText("The queue is empty").waitFor();
    await button(page, "Edit settings").click();
    assert.equal(await field(page, "Limit per group").count(), groupButtons.length);
  });
}

browserTest("data is marked as stale during an outage, and the page reconnects", async (t, open) => {
  const server = await startWithHolder(t);
  const page = await open(server, "/semaphores/db");
  await shows(holders(page), ["first"]);
  await server.kill();
  await says(page.getByRole("alert"), /Out of date: this data is from \d\d:\d\d:\d\d\. The server is not responding/);
  await page.getByText("No connection").waitFor();

  // The lease may have been renewed, so its clock must stop.
  const lease = await column(page, "Expires in").textContent();
  await page.clock.setSystemTime(Date.now() + 60_000);
  await page.waitForEvent("requestfailed");
  await page.waitForTimeout(500);
  assert.equal(await column(page, "Expires in").textContent(), lease);

  await server.start();
  await server.post("db", "renew", { holder: "first", lease_ms: 100 });
  await page.getByText("No permits are held").waitFor();
  await shows(page.getByRole("alert"), []);
});

browserTest("a user sees only the buttons that it may use", async (t, open) => {
  const server = await startWithHolder(t, { auth: true });
  await server.acquire("team-db", "own", { capacity: 1 });
  await server.enqueue("db", "second", { group: "acme" });
  const page = await open(server, "/semaphores/db");
  await signIn(page, "viewer", "wrong");
  await shows(page.getByRole("alert"), ["Incorrect username or password."]);
  await signIn(page, "viewer");
  const readOnly = ["Sign out", "Waiters", "Held for"];
  await shows(holders(page), ["first"]);
  await shows(page.getByRole("button"), readOnly);

  await button(page, "Sign out").click();
  await signIn(page, "team");
  await shows(holders(page), ["first"]);
  await shows(page.getByRole("button"), readOnly);
  await page.goto(`${server.url}/#/semaphores/team-db`);
  await page.reload();
  await button(page, "Release own").waitFor();
});

browserTest("a waiter shows its cost and priority, and its group why it waits", async (t, open) => {
  const server = await startServer(t);
  await server.create("llm", 5, { budget: 1000, budget_period_ms: 86_400_000 });
  await server.acquire("llm", "first", { group: "acme", cost: 900 });
  await server.enqueue("llm", "second", { group: "acme", cost: 70, priority_ms: 5000 });
  const page = await open(server, "/semaphores/llm");
  await page.getByText("Budget spent", { exact: true }).waitFor();
  await shows(column(section(page, "Queue"), "Cost"), ["70"]);
  await shows(column(section(page, "Queue"), "Priority"), ["5s"]);
  await shows(column(section(page, "Holders"), "Cost"), ["900"]);
  await shows(column(section(page, "Groups"), "Why it waits"), ["The semaphore has spent its budget"]);
  await says(
    section(page, "Why requests wait"),
    /budget of 1,000\/24h \(burst 50\)\.The budget is overdrawn by 8\d\d\. The next grant/,
  );

  await server.create("each", 5, { group_budget: 1000, group_budget_period_ms: 2_678_400_000 });
  await server.acquire("each", "first", { group: "acme", cost: 1000 });
  await server.enqueue("each", "second", { group: "acme" });
  const each = await open(server, "/semaphores/each");
  await each.getByText("Group budget spent", { exact: true }).waitFor();
  await says(section(each, "Why requests wait"), /acme.* has spent its budget of 1,000\/744h/);
});

browserTest("updates keep the focus and the selection", async (t, open) => {
  const server = await startServer(t);
  const leaving = ["a", "b", "c"];
  for (const holder of [...leaving, "second"]) await server.acquire("db", holder, { capacity: 4 });
  await server.enqueue("db", "third");
  const page = await open(server, "/semaphores/db");
  await holders(page).getByText("second").selectText();
  await button(page, "Release second").focus();
  await Promise.all(leaving.map((holder) => server.post("db", "release", { holder })));
  await shows(holders(page), ["second", "third"]);
  assert.ok(await hasFocus(button(page, "Release second")));
  assert.equal(await page.evaluate(() => getSelection().toString()), "second");
});

browserTest("a hidden tab does not poll", async (t, open) => {
  const page = await open(await startWithHolder(t));
  await shows(column(page, "Name"), ["db"]);
  const setHidden = (hidden) =>
    page.evaluate((value) => {
      Object.defineProperty(document, "hidden", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    }, hidden);
  await setHidden(true);
  await eventually(() => assert.rejects(page.waitForRequest(/v1/, { timeout: 3000 })));
  await Promise.all([page.waitForRequest(/v1/), setHidden(false)]);
});

browserTest("hostile names are only text", async (t, open) => {
  const name = `<img src=//example.com onerror=alert(1)>/../%2F?#\\ $& 队列`;
  const server = await startServer(t);
  await server.acquire(name, name, { capacity: 1, label: name });
  const page = await open(server);
  await page.getByRole("link", { name }).click();
  await shows(page.locator("h1"), [name]);
  await button(page, `Release ${name}`).click();
  await confirm(page, "Release");
  await page.getByText("No permits are held").waitFor();
});

browserTest("a name cannot reverse a sentence or hide its link", async (t, open) => {
  const server = await startServer(t);
  await server.acquire(" ", "first", { capacity: 1, label: "עברית\u202e" });
  await server.enqueue(" ", "second");
  const page = await open(server);
  await page.getByRole("link", { name: "\\u0020" }).click();
  await says(section(page, "Why requests wait"), /The oldest holder, “\u2068עברית\\u202e\u2069”, has held/);
});

browserTest("1,100 semaphores can be paged, sorted and filtered", async (t, open) => {
  const server = await startServer(t);
  for (let i = 0; i < 1100; i += 20)
    await Promise.all(Array.from({ length: 20 }, (_, j) => server.create(`job-${i + j}`, 1)));
  await server.acquire("job-777", "first");
  const page = await open(server);
  await button(page, "Next").click();
  await page.getByText("51–100 of 1,100").waitFor();
  await shows(column(page, "Name").first(), ["job-50"]);
  await button(page, "Usage").click();
  await shows(column(page, "Name").first(), ["job-777"]);
  await page.getByRole("searchbox").fill("JOB-1099");
  await shows(column(page, "Name"), ["job-1099"]);
});

browserTest("a large request and a quarantine are explained", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 4, { quarantine_ms: 600_000 });
  await server.acquire("db", "crashed", { lease_ms: 1 });
  await server.acquire("db", "first", { permits: 2 });
  await server.enqueue("db", "large", { permits: 3, label: "reindex" });
  await server.enqueue("db", "small");
  const page = await open(server, "/semaphores/db");
  const why = section(page, "Why requests wait");
  await says(why, /“reindex” is next and needs 3 permits, but only 1 permit is free/);
  await says(why, /1 permit is in quarantine, which lasts 10m/);
  await shows(page.locator(".heading .badge"), ["Large request waits"]);
  await says(column(page, "Slots"), /^[01]–[12]$/);
  await says(section(page, "Recent events"), /Lease expired“crashed”/);

  await button(page, "Cancel its wait").click();
  await submit(page, "Cancel the wait");
  await shows(holders(page), ["first", "small"]);
  await shows(why, []);
});

browserTest("the group that waits is found among more groups than the page lists", async (t, open) => {
  const server = await startServer(t, { auth: true });
  await server.create("db", 1000, { group_limit: 1 });
  await exceedListing(server, (i) => ({ group: `tenant-${i}` }));
  await server.acquire("db", "first", { group: "newest" });
  await server.enqueue("db", "second", { group: "newest" });

  const page = await open(server, "/semaphores/db");
  await signIn(page, "viewer");
  await says(section(page, "Why requests wait"), /^1 waitingGroup “newest” is at its limit/);

  // Without the groups, only the semaphore's reason is known.
  await button(page, "Sign out").click();
  await signIn(page, "nogroups");
  await says(section(page, "Why requests wait"), /^1 waitingGroup at its limit.*not listed here/);
});

browserTest("Redis mode does not claim to know the oldest of many holders", async (t, open) => {
  const server = await startRedisMode(t);
  await server.create("db", 660);
  await exceedListing(server, () => ({ permits: 3 }));
  await server.enqueue("db", "next");
  const page = await open(server, "/semaphores/db");
  await says(
    section(page, "Why requests wait"),
    /only the \d+ listed holders of known age, so there may be an older one/,
  );
});

// Redis has an entry for each permit, and there are more of those than rows in a page.
browserTest("Redis mode lists all holders of large grants", async (t, open) => {
  const server = await startRedisMode(t);
  await server.create("db", 16 * 64);
  for (let i = 0; i < 16; i++) await server.acquire("db", `job-${i}`, { permits: 64 });

  const page = await open(server, "/semaphores/db");
  await says(section(page, "Holders").locator("footer"), /^1–10 of 16\D/);
});

browserTest("an age that the server does not know is not shown", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 1);
  await server.acquire("db", "raw");
  await server.enqueue("db", "next");
  const page = await open(server, "/");

  await page.route(/\/v1\/semaphores/, async (route) => {
    const text = await (await route.fetch()).text();
    const body = text.replace(/"oldest_wait_ms":\d+/g, '"oldest_wait_ms":-1').replace(/"token":\d+/g, '"token":0');
    await route.fulfill({ body, contentType: "application/json" });
  });
  await says(page.locator(".stats"), /Longest wait–/);
  await page.getByRole("link", { name: "db" }).click();
  await says(section(page, "Holders").locator("tbody"), /0–/);
  await says(page.locator(".stats"), /Longest wait–/);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

browserTest("a search finds holders beyond the first page, and waiters", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 221);
  await exceedListing(server);
  await server.acquire("db", "last", { label: "Export [eu]*" });
  await server.enqueue("db", "first", { label: "export e" });
  await server.enqueue("db", "second", { label: "EXPORT [EU]* again" });
  const page = await open(server, "/semaphores/db");
  await page.getByRole("searchbox").fill("port [eu]*");
  await shows(holders(page), ["Export [eu]*"]);
  await shows(queue(page), ["EXPORT [EU]* again"]);
  await shows(column(page, "Position"), ["2"]);
  await button(page, "Release last").click();
  await submit(page, "Release");
  await section(page, "Holders").getByText("Nothing matches").waitFor();
});

browserTest("the history is there at the first visit, and outlives its semaphore", async (t, open) => {
  const server = await startWithHolder(t, { flags: ["--grafana-url", "https://grafana.example/d/semserver?orgId=1"] });
  await server.enqueue("db", "second");
  await eventually(async () => assert.equal((await server.get("db", "history")).samples.at(-1).waiters, 1));
  const page = await open(server, "/semaphores/db");
  await shows(page.getByRole("figure", { name: "Queue length" }).locator("b"), ["1"]);
  await says(section(page, "History"), /loses it when it restarts/);
  const link = await page.getByRole("link", { name: "Grafana" }).getAttribute("href");
  assert.equal(link, "https://grafana.example/d/semserver?orgId=1&var-semaphore=db");

  await server.call("DELETE", "/v1/semaphores/db?force=true");
  await page.reload();
  await page.getByText("The semaphore “db” does not exist").waitFor();
  await says(section(page, "Recent events"), /Deleted/);
});

browserTest("the history shows the cost per second once there is one", async (t, open) => {
  const server = await startWithHolder(t);
  const page = await open(server);
  const samples = [0, 1500].map((cost, i) => ({ time_ms: i * 1000, capacity: 1, cost_per_second: cost }));
  await page.route("**/history?*", (route) =>
    route.fulfill({ json: { recording: "on", interval_ms: 1000, now_ms: 1000, samples, events: [] } }),
  );
  await page.getByRole("link", { name: "db" }).click();
  await shows(page.getByRole("figure", { name: "Cost per second" }).locator("b"), ["1.5K"]);
});

browserTest("a chart has no values where the server has missed samples", async (t, open) => {
  const server = await startWithHolder(t);
  const page = await open(server);
  const sample = (second) => ({ time_ms: second * 1000, capacity: 1, in_use: 1, waiters: 7 });
  const samples = [0, 1, 59, 60].map(sample);
  await page.route("**/history?*", (route) =>
    route.fulfill({ json: { recording: "on", interval_ms: 1000, now_ms: 60_000, samples, events: [] } }),
  );
  await page.getByRole("link", { name: "db" }).click();
  const chart = page.getByRole("figure", { name: "Queue length" });
  await shows(chart.locator("b"), ["7"]);
  await chart.locator(".u-over").hover({ position: { x: 100, y: 20 } });
  await shows(chart.locator("b"), ["–"]);
});

browserTest("a lost Redis is announced", async (t, open) => {
  const server = await startRedisMode(t);
  const page = await open(server);
  await page.getByText("Redis connected").waitFor();
  await server.killRedis();
  await says(page.getByRole("alert"), /This server cannot use Redis/);
});
