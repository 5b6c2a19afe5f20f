// Visits every view in every variant. Set SCREENSHOTS to a directory to save a picture of each.
import assert from "node:assert/strict";
import { test } from "node:test";
import axe from "axe-core";
import en from "../../../internal/httpapi/console/src/locales/en.js";
import zh from "../../../internal/httpapi/console/src/locales/zh.js";
import { browserTest, button, signIn } from "./browser.js";
import { startCluster } from "./servers.js";

const LONG_NAME = "tenant:" + "0123456789abcdef".repeat(8);
const VARIANTS = {
  light: {},
  dark: { colorScheme: "dark" },
  phone: { viewport: { width: 375, height: 720 } },
  chinese: { locale: "zh-CN" },
};

/** Replaces each message by its type, and each function by its number of parameters. */
function shape(messages) {
  if (typeof messages === "function") return messages.length;
  if (typeof messages !== "object") return typeof messages;
  return Object.fromEntries(Object.entries(messages).map(([key, message]) => [key, shape(message)]));
}

test("every message is translated", () => assert.deepEqual(shape(zh), shape(en)));

async function populate(server) {
  await server.create("llm-gateway", 12, { group_limit: 8, lease_ms: 30_000 });
  const job = (i) => ({ group: ["acme", "globex", "initech"][i % 3], label: `gateway-${i % 4}`, permits: 3 });
  for (let i = 0; i < 4; i++) await server.acquire("llm-gateway", `request-${i}`, job(i));
  for (let i = 4; i < 16; i++) await server.enqueue("llm-gateway", `request-${i}`, job(i));
  const limits = { rate: 950, rate_period_ms: 60_000, budget: 1_800_000, budget_period_ms: 60_000 };
  await server.post("llm-gateway", "groups", { group: "acme", ...limits });
  await server.post("llm-gateway", "pause", { group: "globex", duration_ms: 900_000 });
  await server.acquire(LONG_NAME, LONG_NAME, { capacity: 100_000, permits: 42_000, label: LONG_NAME });
  await server.create("backups", 2);
  await server.create("deploy/production", 1);
  await server.post("deploy/production", "pause", { duration_ms: 900_000 });
  await server.create("geocoder", 20, { rate: 5, rate_period_ms: 900_000 });
  await server.acquire("geocoder", "import", { permits: 5 });
}

async function inspect(page, name) {
  if (process.env.SCREENSHOTS)
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, fullPage: true });
  const { violations } = await page.evaluate(() => window.axe.run({ preload: false, resultTypes: ["violations"] }));
  assert.deepEqual(
    violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${name}: ${id}: ${html}`)),
    [],
  );
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
}

browserTest("every view is accessible and fits the screen", async (t, open) => {
  const [server, , dead] = await startCluster(t, { auth: true });
  await populate(server);
  await dead.kill();
  for (const [variant, options] of Object.entries(VARIANTS)) {
    const text = options.locale ? zh : en;
    const page = await open(server, "/", options);
    await page.evaluate(axe.source);
    const follow = (name) => page.getByRole("link", { name }).click();
    const check = (view, locator) => locator.waitFor().then(() => inspect(page, `${view}-${variant}`));

    await check("sign-in", button(page, text.signIn));
    await signIn(page, "admin");
    await check("list", page.getByText(text.throttled));
    await follow("llm-gateway");
    await check("semaphore", page.getByRole("figure", { name: text.chart.queue }));
    await button(page, text.editSettings).click();
    await check("form", page.getByRole("dialog"));
    await button(page.getByRole("dialog"), text.cancel).click();
    await page.goBack();
    await follow(LONG_NAME);
    await button(page, text.delete).click();
    await check("dialog", page.getByRole("dialog"));
    await button(page, text.cancel).click();
    await follow(text.health.viewNodes);
    await check("nodes", page.getByText(text.self, { exact: true }));
    await page.close();
  }
});
