// Drives Chromium, which is found in $CHROMIUM or on the PATH.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { after, test } from "node:test";
import { chromium } from "playwright-core";
import { eventually, PASSWORD } from "./servers.js";

const executablePath = process.env.CHROMIUM ?? execSync("command -v chromium").toString().trim();
const browser = await chromium.launch({
  executablePath,
  args: ["--disable-gpu"],
  ignoreDefaultArgs: ["--disable-back-forward-cache"], // users have that cache
});
after(() => browser.close());

/**
 * Defines a test that gets the function open(server, route, options). The test also fails after a script error,
 * a Content-Security-Policy violation or a request to another host.
 */
export function browserTest(name, body) {
  test(name, async (t) => {
    const problems = [];
    await body(t, async (server, route = "/", options = {}) => {
      const page = await browser.newPage({ locale: "en-US", ...options });
      t.after(() => page.close());
      page.on("pageerror", (error) => problems.push(error.stack));
      page.on("request", (request) => {
        if (new URL(request.url()).origin !== server.url) problems.push(request.url());
      });
      await page.addInitScript(() =>
        addEventListener("securitypolicyviolation", (event) =>
          reportError(new Error(`violates ${event.violatedDirective}`)),
        ),
      );
      await page.goto(`${server.url}/#${route}`);
      return page;
    });
    assert.deepEqual(problems, []);
  });
}

export const button = (scope, name) => scope.getByRole("button", { name, exact: true });
export const section = (page, name) => page.getByRole("region", { name, exact: true });
export const column = (scope, label) => scope.locator(`td[data-label="${label}"]`);
export const field = (page, label) => page.getByRole("dialog").getByLabel(label, { exact: true });
export const holders = (page) => column(section(page, "Holders"), "Name").locator("> bdi");
export const queue = (page) => column(section(page, "Queue"), "Name").locator("> bdi");
export const confirm = (page, verb) => button(page.getByRole("dialog"), verb).click();
export const hasFocus = (locator) => locator.evaluate((element) => element === document.activeElement);

/** Confirms the dialog, and waits until it has closed. */
export async function submit(page, verb) {
  await confirm(page, verb);
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

/** Waits until the text of locator matches pattern. */
export const says = (locator, pattern) =>
  eventually(async () => assert.match((await locator.allTextContents()).join("\n"), pattern));

/** Waits until the elements of locator have exactly these texts. */
export const shows = (locator, texts) =>
  eventually(async () => assert.deepEqual(await locator.allTextContents(), texts));

export async function signIn(page, user, password = PASSWORD) {
  await page.locator("[name=user]").fill(user);
  await page.locator("[name=password]").fill(password);
  await page.keyboard.press("Enter");
}
