// Uses the packed tarball as an application would.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { after, test } from "node:test";
import { startServer } from "./server.js";

const { address, stop } = await startServer();
const app = mkdtempSync(join(tmpdir(), "semserver-app-"));
after(async () => {
  rmSync(app, { recursive: true });
  await stop();
});

function run(program: string, ...args: string[]): string {
  const env = { ...process.env, SEMSERVER_ADDR: address };
  return execFileSync(program, args, { cwd: app, env, encoding: "utf8" }).trim();
}

function runFile(file: string, code: string): string {
  writeFileSync(join(app, file), code);
  return run(process.execPath, file);
}

// The package is already built, and building it again would disturb the other tests.
const tarball = run("npm", "pack", "--ignore-scripts", "--loglevel=error", resolve("."));
writeFileSync(join(app, "package.json"), "{}");
run("npm", "install", "--offline", "--no-audit", "--no-fund", `./${tarball}`);

const WORK = `new Client().withPermit("package", { capacity: 1 }, (permit) => console.log(permit.granted));`;

test("import loads ES modules", () => {
  const code = `import { Client } from "@semserver/client";
    console.log(import.meta.resolve("@semserver/client"));
    ${WORK}`;
  assert.match(runFile("import.mjs", code), /dist\/esm\/index.js\ntrue$/);
});

test("require loads CommonJS", () => {
  const code = `const { Client } = require("@semserver/client");
    console.log(require.resolve("@semserver/client"));
    ${WORK}`;
  assert.match(runFile("require.cjs", code), /dist\/cjs\/index.js\ntrue$/);
});

test("the test server loads in both forms, and does not keep its process alive", () => {
  const work = `TestServer.start().then((server) => server.refuse("api")).then(() => console.log("refusing"));`;
  assert.equal(runFile("testing.mjs", `import { TestServer } from "@semserver/client/testing"; ${work}`), "refusing");
  assert.equal(
    runFile("testing.cjs", `const { TestServer } = require("@semserver/client/testing"); ${work}`),
    "refusing",
  );
});

test("a lease is renewed while the application fakes the timers", () => {
  const code = `const { setTimeout: sleep } = require("node:timers/promises");
    const fake = () => { throw new Error("the client has used a fake timer"); };
    const fakes = {};
    for (const kind of ["Timeout", "Interval", "Immediate"]) fakes["set" + kind] = fakes["clear" + kind] = fake;

    Object.assign(globalThis, fakes, { queueMicrotask: fake, performance: { now: fake } });
    const { Client } = require("@semserver/client");
    Object.assign(require("node:timers"), fakes);

    const client = new Client();
    client.withPermit("faked", { capacity: 1, leaseMs: 6000 }, () => sleep(6500))
      .then(() => client.close())
      .then(() => console.log("released"));`;
  assert.equal(runFile("faked.cjs", code), "released");
});

test("instanceof works on errors from the other form", () => {
  const code = `import assert from "node:assert/strict";
    import { createRequire } from "node:module";
    import * as esm from "@semserver/client";
    const cjs = createRequire(import.meta.url)("@semserver/client");
    assert.notEqual(esm.Client, cjs.Client);

    const names = Object.keys(esm).filter((name) => name.endsWith("Error"));
    for (const [a, b] of [[esm, cjs], [cjs, esm]]) {
      for (const thrown of names) {
        for (const caught of names) {
          const error = new a[thrown]("text");
          assert.equal(error instanceof b[caught], a[caught].prototype.isPrototypeOf(error), thrown + " " + caught);
        }
      }
    }

    class Busy extends esm.NoPermitError {}
    assert.ok(new Busy() instanceof Busy && new Busy() instanceof cjs.NoPermitError);
    assert.ok(!(new esm.NoPermitError() instanceof Busy));
    for (const value of [null, undefined, "text", new Error()]) assert.ok(!(value instanceof esm.SemserverError));
    console.log(names.length);`;
  assert.equal(runFile("both.mjs", code), "7");
});

const TYPED = `import { Client, type Info, NoPermitError } from "@semserver/client";

export async function main(sem: Client): Promise<number | undefined> {
  try {
    await using permit = await sem.acquire("api", { capacity: 5 });
    const info: Info = await sem.info(permit.name);
    // @ts-expect-error
    await sem.acquire("api", { wait: 5 });
    return info.rate?.periodMs;
  } catch (error) {
    return error instanceof NoPermitError ? error.retryAfterMs : undefined;
  }
}`;

for (const { file, module, resolution, form } of [
  { file: "typed.mts", module: "node16", resolution: "node16", form: "esm" },
  { file: "typed.cts", module: "node16", resolution: "node16", form: "cjs" },
  { file: "typed.ts", module: "esnext", resolution: "bundler", form: "esm" },
]) {
  test(`tsc checks ${file} with ${resolution} resolution`, () => {
    writeFileSync(join(app, file), TYPED);
    const files = run(
      resolve("node_modules/.bin/tsc"),
      ...["--noEmit", "--strict", "--listFiles", "--target", "es2022"],
      ...["--module", module, "--moduleResolution", resolution],
      ...["--typeRoots", resolve("node_modules/@types")],
      file,
    );
    assert.ok(files.includes(`@semserver/client/dist/${form}/index.d.ts`));
  });
}
