// Keeps a page and a dialog open while the server's leader or master changes.
import assert from "node:assert/strict";
import { browserTest, button, confirm, field, holders, queue, says, section, shows, submit } from "./browser.js";
import { eventually, startCluster, startWithSentinel } from "./servers.js";

/** Gives "db" a holder and a waiter, and opens its settings with a capacity for both. */
async function beginEdit(server, open) {
  await server.acquire("db", "first", { capacity: 1 });
  await server.enqueue("db", "second");
  const page = await open(server, "/semaphores/db");
  await shows(queue(page), ["second"]);
  await button(page, "Edit settings").click();
  await field(page, "Capacity").fill("2");
  return page;
}

const dialogAlert = (page) => page.getByRole("dialog").getByRole("alert");

browserTest("a save that meets the death of the leader is made once", async (t, open) => {
  const servers = await startCluster(t);
  const { nodes } = await servers[0].call("GET", "/v1/nodes");
  const [leader] = servers.splice(Number(nodes.find((node) => node.role === "leader").label.at(-1)), 1);
  const page = await beginEdit(servers[0], open);
  async function killFirst(route) {
    await leader.kill();
    await route.continue();
  }
  await page.route("**/resize", killFirst, { times: 1 });
  await confirm(page, "Save");

  // On a slow machine, the election outlasts the request. The dialog then says so, and the user saves again.
  await eventually(async () => {
    if (await dialogAlert(page).isVisible()) {
      assert.match(await dialogAlert(page).textContent(), /may have been applied|Nothing was changed/);
      await confirm(page, "Save");
    }
    assert.equal(await page.getByRole("dialog").count(), 0);
  });
  await shows(holders(page), ["first", "second"]);
  await says(page.getByRole("alert"), /^Node node-\d cannot be reached\.[^\n]*$/);
  await shows(section(page, "Recent events").getByText("Capacity 1 → 2"), ["Capacity 1 → 2"]);
});

browserTest("a Sentinel failover marks the page as stale, and spares an open form", async (t, open) => {
  const server = await startWithSentinel(t);
  const page = await beginEdit(server, open);
  await server.killMaster();
  await confirm(page, "Save");
  await says(dialogAlert(page), /Nothing was changed/);
  await says(page.locator("header [role=alert]"), /This server cannot use Redis/);
  await says(page.locator("main > [role=alert]"), /Out of date/);

  await server.failOver();
  await page.getByText("Redis connected").waitFor();
  await shows(page.locator("main > [role=alert]"), []);
  await submit(page, "Save");
  await shows(holders(page), ["first", "second"]);
  await shows(page.getByRole("alert"), []);
});
