// Finds things: by links, by Back, by searching, and by reading names.
import assert from "node:assert/strict";
import { browserTest, button, column, holders, says, section, shows, signIn } from "./browser.js";
import { eventually, PASSWORD, startProgram, startServer, startWithHolder } from "./servers.js";

browserTest("the empty page has a command that its user can run, or none", async (t, open) => {
  async function run(page, server, input) {
    const job = startProgram(t, "sh", ["-c", await page.locator("code").textContent()], input);
    await eventually(async () => assert.equal((await server.info("demo")).holders, 1));
    assert.equal(job.exitCode, null);
  }
  const server = await startServer(t, { auth: true });
  const page = await open(server);
  for (const user of ["team", "viewer", "tenant"]) {
    await signIn(page, user);
    await page.getByText("if your user may see it").waitFor();
    await shows(page.locator("code"), []);
    await button(page, "Sign out").click();
  }
  await signIn(page, "admin");
  assert.ok(!(await page.locator("code").textContent()).includes(PASSWORD));
  await run(page, server, `${PASSWORD}\n`);

  const withoutLogins = await startServer(t);
  await run(await open(withoutLogins), withoutLogins);
});

browserTest("the command of the empty page has an address that can be reached", async (t, open) => {
  const server = await startServer(t);
  const page = await open(server);
  const json = { ...(await server.call("GET", "/v1/whoami")), client_address: "[::]:7361", client_tls: true };
  await page.route("**/whoami?*", (route) => route.fulfill({ json }));
  const flags = `--addr ${new URL(server.url).hostname}:7361 --tls`;
  await shows(page.locator("code"), [`semctl run ${flags} --sem demo --capacity 2 -- sleep 20`]);
});

browserTest("signing in can be canceled, unless the server needs it", async (t, open) => {
  const page = await open(await startWithHolder(t), "/semaphores/db");
  await button(page, "Sign in").click();
  await signIn(page, "nobody");
  await shows(page.getByRole("alert"), ["Incorrect username or password."]);
  await button(page, "Cancel").click();
  await shows(holders(page), ["first"]);

  await shows((await open(await startServer(t, { auth: true }))).getByRole("button"), ["Sign in"]);
});

browserTest("a link works without encoding, or says what is wrong with it", async (t, open) => {
  const server = await startServer(t, { auth: true });
  for (const name of ["db", "team-100%", "team-a/b"]) await server.create(name, 1);
  const page = await open(server);
  await signIn(page, "outsider");
  await button(page, "Sign out").waitFor();
  for (const [route, text] of [
    ["/semaphores/team-100%", "team-100%"],
    ["/semaphores/team-a/b", "team-a/b"],
    ["/semaphores/team-5%x", "The semaphore “team-5%x” does not exist"],
    ["/semaphores/db", "You may not see the semaphore “db”"],
  ]) {
    await page.goto(`${server.url}/#${route}`);
    await shows(page.locator("h1"), [text]);
  }
  for (const [route, text] of [
    ["/semaphores/..", /A browser cannot use this name/],
    ["/nodes", /does not have the permission/],
    [`/semaphores/team-${"x".repeat(30_000)}`, /The server says: HTTP 431/],
  ]) {
    await page.goto(`${server.url}/#${route}`);
    await says(page.getByRole("alert"), text);
  }
});

browserTest("Back restores the filter, the order and the search", async (t, open) => {
  const server = await startWithHolder(t);
  for (const name of ["api", "backup-db"]) await server.create(name, 1);
  const page = await open(server);
  const search = page.getByRole("searchbox");
  await search.fill("db");
  await button(page, "Usage").click();
  await shows(column(page, "Name"), ["db", "backup-db"]);
  await page.getByRole("link", { name: "db", exact: true }).click();
  await shows(holders(page), ["first"]);
  await search.fill("nobody");
  await page.getByRole("link", { name: "Semaphores" }).click();
  await shows(column(page, "Name"), ["api", "backup-db", "db"]);

  await page.goBack();
  await section(page, "Holders").getByText("Nothing matches").waitFor();
  await page.goBack();
  await shows(column(page, "Name"), ["db", "backup-db"]);
  assert.equal(await search.inputValue(), "db");
});

browserTest("Back after signing out shows nothing of the last user", async (t, open) => {
  const server = await startWithHolder(t, { auth: true });
  const page = await open(server);
  await signIn(page, "admin");
  await page.getByRole("link", { name: "db" }).click();
  await shows(holders(page), ["first"]);

  // Another URL loads another document, so the browser keeps this one in its back/forward cache.
  await page.evaluate(() => addEventListener("pageshow", () => (window.restoredText = document.body.innerText)));
  await page.goto(`${server.url}/?from=bookmark`);
  await shows(column(page, "Name"), ["db"]);
  await page.getByRole("link", { name: "Nodes" }).click();
  await button(page, "Sign out").click();
  await button(page, "Sign in").waitFor();

  // Playwright's navigation and locators do not follow a page into that cache.
  const read = () =>
    page.evaluate(() => ({ hash: location.hash, text: document.body.innerText, restored: window.restoredText }));
  for (const hash of ["", "#/semaphores/db", "#/"]) {
    await page.evaluate(() => void setTimeout(() => history.back()));
    await eventually(async () => {
      const shown = await read();
      assert.equal(shown.hash, hash);
      assert.match(shown.text, /Username/);
    });
    const { text, restored } = await read();
    assert.doesNotMatch(text + restored, /admin|first|db/);
  }
});

browserTest("a search ignores the case and missing accents in any script", async (t, open) => {
  const server = await startServer(t);
  const long = "x".repeat(400);
  const labels = [
    "Émile Zola",
    "Èmile",
    "Фёдор",
    "ΟΔΟΣ",
    "Οδος",
    "夜间导出",
    "Zürich",
    "Zu\u0308rich 2",
    `${long}1`,
    `${long}2`,
  ];
  for (const [i, label] of labels.entries()) await server.acquire("Été", `job-${i}`, { capacity: 10, label });
  const page = await open(server);
  await page.getByRole("searchbox").fill("etE");
  await page.getByRole("link", { name: "Été" }).click();
  await shows(holders(page), labels);
  for (const [text, found] of [
    ["émile", ["Émile Zola"]],
    ["zurich", ["Zürich", "Zu\u0308rich 2"]],
    ["emile", ["Émile Zola", "Èmile"]],
    ["федор", ["Фёдор"]],
    ["фЁдоР", ["Фёдор"]],
    ["οδοσ", ["ΟΔΟΣ", "Οδος"]],
    ["间导", ["夜间导出"]],
    [`${long}2`, [`${long}2`]],
  ]) {
    await page.getByRole("searchbox").fill(text);
    await shows(holders(page), found);
  }
});

browserTest("names that differ only at their end can be told apart", async (t, open) => {
  const server = await startServer(t);
  const key = "customer-production-eu-west-1/".repeat(3);
  await server.create(key, 2);
  for (const i of [1, 2, 3]) {
    const group = `customer-production-eu-west-${i}`;
    const options = { group, label: `nightly-export-of-${group}`, cost: 5 };
    await (i < 3 ? server.acquire : server.enqueue)(key, `worker-on-a-machine-of-${group}`, options);
  }
  const page = await open(server);
  async function checkWidths() {
    for (const width of [1280, 375]) {
      await page.setViewportSize({ width, height: 720 });
      const cells = page.locator("td, td small").filter({ hasText: "customer" });
      const cut = await cells.evaluateAll((all) =>
        all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.textContent),
      );
      assert.deepEqual(cut, [], `at ${width} px`);
    }
  }
  await shows(column(page, "Name"), [key]);
  await checkWidths();
  await page.getByRole("link", { name: key }).click();
  await section(page, "Groups").waitFor();
  await checkWidths();
});

browserTest("an event shortens a long name between two characters", async (t, open) => {
  const server = await startServer(t);
  await server.acquire("db", "first", { capacity: 1, label: "夜间导出".repeat(20), lease_ms: 1 });
  const page = await open(server, "/semaphores/db");
  await says(section(page, "Recent events"), /\u2068[夜间导出]{41}…\u2069/);
});
