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
  submit,
} from "./browser.js";
import { eventually, startServer, startWithHolder } from "./servers.js";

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
  await says(page.getByRole("alert"), /exists with CAPACITY 1/);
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
  await field(page, "Weight").fill("3");
  await field(page, "Budget").fill("5000/1d");
  await confirm(page, "Save");
  await page.getByText("write 24h").waitFor();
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
