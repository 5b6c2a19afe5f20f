// Makes changes through the dialogs.
import assert from "node:assert/strict";
import {
  browserTest,
  button,
  column,
  confirm,
  field,
  hasFocus,
  holders,
  says,
  section,
  shows,
  signIn,
  submit,
} from "./browser.js";
import { eventually, startRedisMode, startServer, startWithHolder } from "./servers.js";

/**
 * Confirms the dialog, and lets the change of somebody else reach the server just ahead of the dialog's first request to
 * action. It checks that the server has rejected that request.
 */
async function submitOvertaken(page, verb, action, otherChange) {
  async function overtake(route) {
    await otherChange();
    await route.continue();
  }
  await page.route(`**/${action}`, overtake, { times: 1 });
  const firstResponse = page.waitForResponse(`**/${action}`);
  await submit(page, verb);
  assert.equal((await firstResponse).status(), 409);
}

const dialogAlert = (page) => page.getByRole("dialog").getByRole("alert");

/** Waits until the dialog shows an error at a field, and that field has the focus. */
async function rejects(page, label, pattern) {
  await says(field(page, label).and(page.locator("[aria-invalid=true]")).locator("+ small"), pattern);
  assert.ok(await hasFocus(field(page, label)));
}

/** Confirms the dialog, and holds its next request to url back. It returns the route of that request. */
async function confirmAndHold(page, verb, url) {
  let hold;
  const held = new Promise((resolve) => (hold = resolve));
  await page.route(url, hold, { times: 1 });
  await Promise.all([page.waitForRequest(url), confirm(page, verb)]); // unlike held, this has a timeout
  return held;
}

browserTest("a release is forced, and spares a later grant of the same holder", async (t, open) => {
  const server = await startWithHolder(t);
  const page = await open(server, "/semaphores/db");
  await button(page, "Release first").click();
  await server.acquire("db", "first", { fresh: true });
  const release = page.waitForResponse("**/release");
  await page.getByRole("dialog").getByRole("button", { name: "Release" }).click();

  const response = await release;
  assert.equal(response.request().postDataJSON().force, true);
  assert.deepEqual(await response.json(), { released: false });
});

browserTest("a pause holds the queue until it is resumed", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 1);
  const page = await open(server, "/semaphores/db");
  await button(page, "Pause").click();
  await confirm(page, "Pause");
  await says(section(page, "Why requests wait"), /The semaphore is paused\.The pause ends in/);
  await server.enqueue("db", "first", { group: "acme" });
  await button(page, "Resume").click();
  await submitOvertaken(page, "Resume", "pause", () => server.post("db", "pause", { duration_ms: 600_000 }));
  await shows(holders(page), ["first"]);
  await shows(column(section(page, "Groups"), "Group"), ["acme"]);
});

browserTest("deleting held permits needs explicit consent", async (t, open) => {
  const page = await open(await startWithHolder(t), "/semaphores/db");
  await button(page, "Delete").click();
  await confirm(page, "Delete");
  await page.getByText("are still held").waitFor();
  await page.getByRole("checkbox").check();
  await confirm(page, "Delete");
  await page.getByText("No semaphores yet").waitFor();
  await page.goBack();
  await page.getByText("The semaphore “db” does not exist").waitFor();
});

browserTest("the keyboard can resize a semaphore and cancel a release", async (t, open) => {
  const server = await startWithHolder(t);
  const page = await open(server);
  async function activate(target) {
    await target.waitFor();
    await eventually(async () => {
      await page.keyboard.press("Tab");
      assert.ok(await hasFocus(target));
    });
    await page.keyboard.press("Enter");
  }
  await activate(page.getByRole("link", { name: "db" }));
  await activate(button(page, "Edit settings"));
  await page.keyboard.type("7\n");
  await page.getByText("1 / 7").waitFor();
  await activate(button(page, "Release first"));
  await page.getByRole("dialog").press("Escape");
  assert.ok(await hasFocus(button(page, "Release first")));
  assert.equal((await server.info("db")).holders, 1);
});

browserTest("a semaphore is created and edited, and mistakes are explained", async (t, open) => {
  const server = await startServer(t);
  const page = await open(server);
  await button(page, "New semaphore").click();
  await field(page, "Name").fill("llm/eu");
  await field(page, "Capacity").fill("8");
  await field(page, "Rate limit").fill("950/1m");
  await field(page, "Maximum lease").fill("1m");
  await field(page, "Default lease").fill("90");
  await confirm(page, "Create");
  await page.getByText("Enter a time with a unit").waitFor();
  assert.ok(await hasFocus(field(page, "Default lease")));
  await field(page, "Default lease").fill("1m30s");
  await confirm(page, "Create");
  await page.getByText("exceeds the maximum lease").waitFor();
  await field(page, "Default lease").fill("1.5s");
  await server.create("llm/eu", 1);
  await confirm(page, "Create");
  await rejects(page, "Name", /exists already/);
  await server.call("DELETE", "/v1/semaphores/llm%2Feu");
  await submit(page, "Create");
  await shows(page.locator("h1"), ["llm/eu"]);

  // Somebody else makes a change while the form is open. The form keeps its texts, and does not undo that change.
  await button(page, "Edit settings").click();
  assert.equal(await field(page, "Rate limit").inputValue(), "950/1m");
  await field(page, "Rate limit").fill("");
  await field(page, "Maximum hold").fill("1h");
  await server.post("llm/eu", "resize", { capacity: 9, max_lease_ms: 120_000 });
  await page.getByText("0 / 9").waitFor();
  assert.ok(await hasFocus(field(page, "Maximum hold")));
  await submit(page, "Save");
  const { capacity, lease_ms, max_lease_ms, max_hold_ms, rate } = await server.info("llm/eu");
  assert.deepEqual(
    { capacity, lease_ms, max_lease_ms, max_hold_ms, rate },
    { capacity: 9, lease_ms: 1500, max_lease_ms: 120_000, max_hold_ms: 3_600_000, rate: -1 },
  );
});

browserTest("an edit repeats the current capacity and rate, and not those that its form shows", async (t, open) => {
  const server = await startServer(t);
  await server.create("llm", 1, { rate: 10, rate_period_ms: 1000 });
  const page = await open(server, "/semaphores/llm");
  await button(page, "Edit settings").click();
  await page.locator("[name=rate_burst]").fill("5");
  const otherChange = () => server.post("llm", "resize", { capacity: 2, rate: 20, rate_period_ms: 1000 });
  await submitOvertaken(page, "Save", "resize", otherChange);

  const { capacity, rate, rate_burst } = await server.info("llm");
  assert.deepEqual({ capacity, rate, rate_burst }, { capacity: 2, rate: 20, rate_burst: 5 });

  // A burst that is cleared returns to the default.
  await says(section(page, "Details"), /Rate burst5/);
  await button(page, "Edit settings").click();
  await page.locator("[name=rate_burst]").fill("");
  await confirm(page, "Save");
  await says(section(page, "Details"), /Rate burst1/);
});

browserTest("a group follows the default budget even after its other settings are edited", async (t, open) => {
  const server = await startServer(t);
  await server.create("llm", 10);
  await server.post("llm", "groups", { group: "acme", limit: 2, weight: 3 });
  const page = await open(server, "/semaphores/llm");
  await button(page, "Edit settings").click();
  await field(page, "Budget per group").fill("10000/1m");
  await submit(page, "Save");
  await says(section(page, "Groups"), /Budget 10,000\/1m \(burst 10,000\)Budget available 10,000/);

  await button(page, "Edit acme").click();
  await field(page, "Limit").fill("");
  await submit(page, "Save");
  const [{ own_limit, budget, own_budget }] = (await server.get("llm", "groups")).groups;
  assert.deepEqual({ own_limit, budget, own_budget }, { own_limit: -1, budget: 10_000, own_budget: -1 });
});

browserTest("a group is added, paused, and loses its limit but not its other settings", async (t, open) => {
  const server = await startServer(t);
  await server.create("llm", 10);
  async function acme() {
    const [{ limit, weight, budget }] = (await server.get("llm", "groups")).groups;
    return { limit, weight, budget };
  }
  const page = await open(server, "/semaphores/llm");
  await button(page, "Add group").click();
  await field(page, "Group").fill("acme");
  await field(page, "Limit").fill("0");
  await field(page, "Weight").fill("101");
  await confirm(page, "Save");
  await rejects(page, "Weight", /from 1 to 100\./);
  await field(page, "Weight").fill("3");
  await field(page, "Budget").fill("5,00/h");
  await confirm(page, "Save");
  await page.getByText("Enter a whole number").waitFor();
  await field(page, "Budget").fill("5,000/h");
  await submit(page, "Save");
  assert.deepEqual(await acme(), { limit: 0, weight: 3, budget: 5000 });

  // Removing the limit sets the other settings again, including a weight that the form does not show yet.
  await button(page, "Edit acme").click();
  await field(page, "Limit").fill("");
  await submitOvertaken(page, "Save", "groups", () => server.post("llm", "groups", { group: "acme", weight: 4 }));
  assert.deepEqual(await acme(), { limit: -1, weight: 4, budget: 5000 });

  await button(page, "Pause acme").click();
  await field(page, "Duration").fill("1h");
  await submit(page, "Pause");
  await server.enqueue("llm", "first", { group: "acme" });
  await says(section(page, "Why requests wait"), /Group “acme” is paused\.The pause ends in/);
  await button(page, "Resume now").click();
  await submit(page, "Resume");
  await shows(holders(page), ["first"]);
});

for (const [mode, start] of [
  ["cluster", startServer],
  ["Redis", startRedisMode],
]) {
  browserTest(
    `an edit keeps the idle time of a semaphore that a client has created, in ${mode} mode`,
    async (t, open) => {
      const server = await start(t);
      await server.acquire("db", "first", { capacity: 1 });
      const page = await open(server, "/semaphores/db");
      await button(page, "Edit settings").click();
      assert.equal(await field(page, "Delete when idle for").inputValue(), "24h");
      await field(page, "Capacity").fill("2");
      await submit(page, "Save");
      assert.equal((await server.info("db")).idle_ms, 86_400_000);

      await button(page, "Edit settings").click();
      await field(page, "Delete when idle for").fill("");
      await submit(page, "Save");
      assert.equal((await server.info("db")).idle_ms, -1);
    },
  );

  browserTest(`a change that fails jobs needs consent, in ${mode} mode`, async (t, open) => {
    const server = await start(t);
    await server.create("db", 10);
    await server.acquire("db", "first", { permits: 7 });
    await server.enqueue("db", "reindex", { permits: 5 });
    await server.enqueue("db", "export", { permits: 4, cost: 900 });
    const page = await open(server, "/semaphores/db");
    await button(page, "Edit settings").click();
    for (const [label, text, warning] of [
      ["Budget", "800/h", /^“export” waits with a cost of 900, .* would fail\.$/],
      ["Maximum hold", "1m", /^The new maximum hold would end the grant of “first”\.$/],
    ]) {
      await field(page, label).fill(text);
      await confirm(page, "Save");
      await says(dialogAlert(page), warning);
      await field(page, label).fill("");
    }
    await field(page, "Capacity").fill("5");
    await submit(page, "Save");

    await button(page, "Edit settings").click();
    await field(page, "Capacity").fill("4");
    await confirm(page, "Save");
    await says(dialogAlert(page), /^“reindex” waits for 5 permits, .* would fail\.$/);

    // The consent does not cover another value.
    await page.getByRole("checkbox").check();
    await field(page, "Capacity").fill("3");
    await confirm(page, "Save");
    await says(dialogAlert(page), /“reindex” .* So would 1 other request\.$/);
    assert.equal((await server.info("db")).waiters, 2);
    await page.getByRole("checkbox").check();
    await submit(page, "Save");
    await page.getByText("The queue is empty").waitFor();
  });
}

browserTest("the dialogs of a group say that saving can remove the idle time", async (t, open) => {
  const server = await startServer(t);
  await server.acquire("db", "first", { capacity: 2, group: "acme" });
  const page = await open(server, "/semaphores/db");
  const note = /saving also switches off “Delete when idle for” \(now 24h\)/;
  await button(page, "Edit acme").click();
  await says(page.getByRole("dialog"), note);
  await submit(page, "Cancel");

  await button(page, "Add group").click();
  await says(page.getByRole("dialog"), note);
  await field(page, "Group").fill("globex");
  await field(page, "Limit").fill("1");
  await submit(page, "Save");
  assert.equal((await server.info("db")).idle_ms, -1);

  await button(page, "Edit globex").click();
  await says(page.getByRole("dialog"), /even if you lower the limit\.Limit/);
});

browserTest("a limit for groups warns only about the waiters to which it applies", async (t, open) => {
  const server = await startServer(t, { auth: true });
  await server.create("db", 10);
  await server.post("db", "groups", { group: "acme", limit: 8 });
  await server.acquire("db", "first", { permits: 10 });
  await server.enqueue("db", "reindex", { group: "acme", permits: 5 });
  await server.enqueue("db", "export", { group: "globex", permits: 3 });
  const page = await open(server, "/semaphores/db");
  await signIn(page, "admin");
  await button(page, "Edit settings").click();
  await field(page, "Limit per group").fill("2");
  await confirm(page, "Save");
  await says(dialogAlert(page), /^“export” waits for 3 permits, .* would fail\.$/);
  await field(page, "Limit per group").fill("3");
  await submit(page, "Save");

  // Without a limit of its own, the group would get the default.
  await button(page, "Edit acme").click();
  for (const limit of ["4", ""]) {
    await field(page, "Limit").fill(limit);
    await shows(dialogAlert(page), []);
    await confirm(page, "Save");
    await says(dialogAlert(page), /^“reindex” waits for 5 permits/);
  }
  await field(page, "Limit").fill("0");
  await submit(page, "Save");
  assert.equal((await server.info("db")).waiters, 2);

  await button(page, "Sign out").click();
  await signIn(page, "nowaiters");
  await button(page, "Edit settings").click();
  await field(page, "Capacity").fill("9");
  await confirm(page, "Save");
  await says(dialogAlert(page), /^Not all waiters could be checked/);
});

browserTest("Cancel stops a slow save, or else the dialog stays for its outcome", async (t, open) => {
  const server = await startWithHolder(t);
  const page = await open(server);
  await page.getByRole("link", { name: "db" }).click();
  const dialog = page.getByRole("dialog");
  async function saveSlowly(capacity, url) {
    await button(page, "Edit settings").click();
    await field(page, "Capacity").fill(capacity);
    return confirmAndHold(page, "Save", url);
  }
  const sent = [];
  page.on("request", (request) => request.method() === "POST" && sent.push(request.postDataJSON().capacity));

  // The save has only begun to read.
  const read = await saveSlowly("2", "**/semaphores/db");
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
  await read.continue();

  // The change meets another one, and is not sent again.
  const overtaken = await saveSlowly("3", "**/resize");
  await confirm(page, "Cancel");
  await server.post("db", "resize", { capacity: 9 });
  await overtaken.continue();
  await dialog.waitFor({ state: "detached" });
  assert.equal((await server.info("db")).capacity, 9);

  const succeeding = await saveSlowly("4", "**/resize");
  await confirm(page, "Cancel");
  await says(dialogAlert(page), /already sent, and cannot be stopped/);
  await succeeding.continue();
  await says(dialogAlert(page), /The change has been made/);
  await submit(page, "Close");

  const failing = await saveSlowly("5", "**/resize");
  for (let i = 0; i < 3; i++) await page.keyboard.press("Escape");
  await page.goBack();
  await shows(column(page, "Name"), ["db"]);
  await server.call("DELETE", "/v1/semaphores/db?force=true");
  await failing.continue();
  await shows(dialogAlert(page), ["This semaphore no longer exists."]);
  await submit(page, "Cancel");
  assert.deepEqual(sent, [3, 4, 5]);
});

browserTest("a failed save says whether it may have changed something", async (t, open) => {
  const page = await open(await startWithHolder(t), "/semaphores/db");
  await button(page, "Edit settings").click();
  await field(page, "Capacity").fill("2");
  const read = await confirmAndHold(page, "Save", "**/semaphores/db");
  await read.abort();
  await says(dialogAlert(page), /Nothing was changed/);
  const change = await confirmAndHold(page, "Save", "**/resize");
  await change.fulfill({ status: 504, body: "<h1>A proxy has timed out</h1>" });
  await says(dialogAlert(page), /may have been applied/);
});

/** Confirms the dialog. The server makes the change, but its reply is lost. */
async function loseReply(page, verb, url) {
  const route = await confirmAndHold(page, verb, url);
  assert.ok((await route.fetch()).ok());
  await route.abort();
  await says(dialogAlert(page), /may have been applied/);
}

browserTest("after a lost reply, a save stores what the form shows", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 4);
  await server.post("db", "groups", { group: "acme", limit: 2 });
  const page = await open(server, "/semaphores/db");
  await button(page, "Edit settings").click();
  await field(page, "Capacity").fill("40");
  await field(page, "Rate limit").fill("5/1s");
  await loseReply(page, "Save", "**/resize");
  await field(page, "Capacity").fill("4");
  await field(page, "Rate limit").fill("");
  await (await confirmAndHold(page, "Save", "**/semaphores/db")).abort();
  await says(dialogAlert(page), /Nothing was changed\. Your earlier attempt may still have been applied/);
  await server.post("db", "resize", { max_waiters: 7 });
  await submit(page, "Save");
  const { capacity, rate, max_waiters } = await server.info("db");
  assert.deepEqual({ capacity, rate, max_waiters }, { capacity: 4, rate: -1, max_waiters: 7 });

  await button(page, "Edit acme").click();
  await field(page, "Limit").fill("3");
  await field(page, "Weight").fill("9");
  await loseReply(page, "Save", "**/groups");
  await field(page, "Limit").fill("2");
  await field(page, "Weight").fill("");
  await submit(page, "Save");

  await button(page, "Add group").click();
  await field(page, "Group").fill("globex");
  await field(page, "Limit").fill("0");
  await loseReply(page, "Save", "**/groups");
  await field(page, "Limit").fill("");
  await field(page, "Weight").fill("5");
  await submit(page, "Save");
  const groups = (await server.get("db", "groups")).groups.map((g) => `${g.group} ${g.limit} ${g.weight}`);
  assert.deepEqual(groups.sort(), ["acme 2 1", "globex -1 5"]);

  await button(page, "Pause").click();
  await field(page, "Duration").fill("1h");
  await loseReply(page, "Pause", "**/pause");
  await field(page, "Duration").fill("1m");
  await confirm(page, "Pause");
  await says(dialogAlert(page), /A longer pause is running/);
});

browserTest("a save that arrives late does not undo the return to the old value", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 4);
  const page = await open(server, "/semaphores/db");
  await button(page, "Edit settings").click();
  await field(page, "Capacity").fill("40");
  const late = await confirmAndHold(page, "Save", "**/resize");
  await late.abort();
  await says(dialogAlert(page), /may have been applied/);
  await field(page, "Capacity").fill("4");
  await submit(page, "Save");
  await assert.rejects(server.post("db", "resize", late.request().postDataJSON()), /CONFLICT/);
});

browserTest("a form has the limits of the server, and names the field that exceeds one", async (t, open) => {
  const server = await startRedisMode(t);
  const page = await open(server);
  await button(page, "New semaphore").click();
  const name = "n".repeat(1024);
  const largest = {
    Name: name,
    Capacity: "100,000",
    "Default lease": "1d",
    "Maximum hold": "36500d",
    "Rate limit": "1000000000000/31d",
    "Rate burst": "1000000000000",
    Budget: "100/min",
    Quarantine: "none",
  };
  for (const [label, text] of Object.entries(largest)) await field(page, label).fill(text);

  // Each row ends with the same mistake as a request, which the server must reject too.
  for (const [label, text, error, settings] of [
    ["Name", "名".repeat(342), /at most 1,024 bytes/],
    ["Capacity", "100001", /from 0 to 100,000/, { capacity: 100_001 }],
    ["Default lease", "25h", /at most 24h \(--max-lease\)/, { lease_ms: 86_400_001 }],
    ["Maximum hold", "36501d", /at most 36,500 days/, { max_hold_ms: 36_500 * 86_400_000 + 1 }],
    ["Rate limit", "0/1m", /must be above 0/, { rate: 0, rate_period_ms: 60_000 }],
    ["Rate limit", "5/0s", /must be above 0/, { rate: 5, rate_period_ms: 0 }],
    ["Rate limit", "5/32d", /at most 31 days/, { rate: 5, rate_period_ms: 31 * 86_400_000 + 1 }],
    ["Budget", "1000000000001/h", /from 1 to 1,000,000,000,000/, { budget: 1e12 + 1, budget_period_ms: 1 }],
    ["Rate burst", "0", /from 1 to/, { rate: 5, rate_period_ms: 1, rate_burst: 0 }],
  ]) {
    await field(page, label).fill(text);
    await page.keyboard.press("Enter");
    await rejects(page, label, error);
    await field(page, label).fill(largest[label]);
    await assert.rejects(server.create(settings ? "other" : text, 1, settings), /"ERR"/);
  }
  await submit(page, "Create");
  assert.equal((await server.info(name)).budget_period_ms, 60_000);

  await button(page, "Edit settings").click();
  await field(page, "Maximum lease").fill("1h");
  await confirm(page, "Save");
  await rejects(page, "Maximum lease", /shorter than the default lease/);
});

browserTest("a reset gives the capacity back to the clients", async (t, open) => {
  const server = await startWithHolder(t);
  await server.post("db", "resize", { capacity: 4 });
  const page = await open(server, "/semaphores/db");
  await button(page, "Reset capacity").click();
  await submit(page, "Reset capacity");

  await page.getByText("capacity set by the clients").waitFor();
  await shows(button(page, "Reset capacity"), []);
  await shows(holders(page), ["first"]);
});
