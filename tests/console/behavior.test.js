import assert from "node:assert/strict";
import { browserTest, button, column, section, shows, signIn } from "./browser.js";
import { eventually, startCluster, startRedisMode, startServer } from "./servers.js";

const holders = (page) => column(section(page, "Holders"), "Holder");
const queue = (page) => column(section(page, "Queue"), "Holder");
const confirm = (page, verb) => button(page.getByRole("dialog"), verb).click();
const hasFocus = (locator) => locator.evaluate((element) => element === document.activeElement);

/** Starts a server on which "first" holds the only permit of "db". */
async function startWithHolder(t, options) {
  const server = await startServer(t, options);
  await server.acquire("db", "first", { capacity: 1 });
  return server;
}

for (const { mode, start, links } of [
  { mode: "cluster", start: startServer, links: ["Semaphores", "Nodes"] },
  { mode: "Redis", start: startRedisMode, links: ["Semaphores"] },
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
    await shows(page.locator(".heading button"), ["Resize", "Pause", "Delete"]);
  });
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

browserTest("a lease counts down during an outage, and the page reconnects", async (t, open) => {
  const server = await startWithHolder(t);
  const page = await open(server, "/semaphores/db");
  await shows(holders(page), ["first"]);
  await server.kill();
  await page.getByText("Reconnecting").waitFor();
  const lease = async () => Number((await column(page, "Expires in").textContent()).replace(/\D/g, ""));
  const before = await lease();
  await eventually(async () => assert.ok((await lease()) < before));

  await server.start();
  await server.post("db", "renew", { holder: "first", lease_ms: 100 });
  await page.getByText("No permits are held").waitFor();
  await shows(page.getByRole("alert"), []);
});

browserTest("a leader change does not break the page", async (t, open) => {
  const servers = await startCluster(t);
  await servers[0].acquire("db", "first", { capacity: 2 });
  const { nodes } = await servers[0].call("GET", "/v1/nodes");
  const leader = nodes.find((node) => node.role === "leader").label;
  const [victim] = servers.splice(Number(leader.at(-1)), 1);
  const page = await open(servers[0], "/semaphores/db");
  const nodesPage = await open(servers[0], "/nodes");
  await shows(holders(page), ["first"]);
  const leaderRow = nodesPage.getByRole("row", { name: "Leader" });
  await leaderRow.filter({ hasText: leader }).waitFor();

  await victim.kill();
  await leaderRow.filter({ hasNotText: leader }).waitFor();
  await eventually(() => servers[1].acquire("db", "second"));
  await shows(holders(page), ["first", "second"]);
  await button(page, "Release first").click();
  await confirm(page, "Release");
  await shows(holders(page), ["second"]);
});

browserTest("a user sees only the buttons that it may use", async (t, open) => {
  const server = await startWithHolder(t, { auth: true });
  await server.acquire("team-db", "own", { capacity: 1 });
  const page = await open(server, "/semaphores/db");
  await signIn(page, "viewer", "wrong");
  await shows(page.getByRole("alert"), ["Incorrect username or password."]);
  await signIn(page, "viewer");
  await shows(holders(page), ["first"]);
  await shows(page.getByRole("button"), ["Sign out"]);

  await button(page, "Sign out").click();
  await signIn(page, "team");
  await shows(holders(page), ["first"]);
  await shows(page.getByRole("button"), ["Sign out"]);
  await page.goto(`${server.url}/#/semaphores/team-db`);
  await page.reload();
  await button(page, "Release own").waitFor();
});

browserTest("a pause holds the queue until it is resumed", async (t, open) => {
  const server = await startServer(t);
  await server.create("db", 1);
  const page = await open(server, "/semaphores/db");
  await button(page, "Pause").click();
  await confirm(page, "Pause");
  await page.getByText("Paused", { exact: true }).waitFor();
  await server.enqueue("db", "first", { group: "acme" });
  await button(page, "Resume").click();
  await confirm(page, "Resume");
  await shows(holders(page), ["first"]);
  await shows(column(section(page, "Groups"), "Group"), ["acme"]);
});

browserTest("a waiter shows its cost and priority, and its group why it waits", async (t, open) => {
  const server = await startServer(t);
  await server.create("llm", 5, { budget: 1000, budget_period_ms: 86_400_000 });
  await server.acquire("llm", "first", { group: "acme", cost: 900 });
  await server.enqueue("llm", "second", { group: "acme", cost: 70, priority_ms: 5000 });
  const page = await open(server, "/semaphores/llm");
  await page.getByText("Budget spent").waitFor();
  await shows(column(section(page, "Queue"), "Cost"), ["70"]);
  await shows(column(section(page, "Queue"), "Priority"), ["5s"]);
  await shows(column(section(page, "Groups"), "Wait reason"), ["Budget"]);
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
  await page.getByText("This semaphore does not exist").waitFor();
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
  await activate(button(page, "Resize"));
  await page.keyboard.type("7\n");
  await page.getByText("1 / 7").waitFor();
  await activate(button(page, "Release first"));
  await page.getByRole("dialog").press("Escape");
  assert.ok(await hasFocus(button(page, "Release first")));
  assert.equal((await server.info("db")).holders, 1);
});

browserTest("updates keep the focus and the selection", async (t, open) => {
  const server = await startServer(t);
  const leaving = ["a", "b", "c"];
  for (const holder of [...leaving, "second"]) await server.acquire("db", holder, { capacity: 4 });
  await server.enqueue("db", "third");
  const page = await open(server, "/semaphores/db");
  await page.getByText("second").selectText();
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
