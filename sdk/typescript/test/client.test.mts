// What is particular to JavaScript. tests/sdk covers the behavior that all libraries share.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { getEventListeners } from "node:events";
import { createRequire } from "node:module";
import { Socket } from "node:net";
import { after, test } from "node:test";
import { setImmediate, setTimeout } from "node:timers/promises";
import { inspect, promisify } from "node:util";
import { Client, NoPermitError, type Permit, PermitLostError } from "semserver";
import { startImpostor, startProxy, startServer, until } from "./server.mjs";

const { address, admin, info, stop } = await startServer();
const sem = new Client({ addresses: [address] });
after(() => sem.close().then(stop));

// Leaked listeners and overflowing timers cause warnings.
process.on("warning", assert.ifError);

const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const revoke = (permit: Permit) => admin.call("SEM.RELEASE", permit.name, permit.holder);
const queued = (name: string, count: number) => until(async () => (await info(name, "waiters")) === count);

async function runScript(code: string): Promise<string> {
  const args = ["-e", `const sem = new (require("semserver").Client)(); ${code}`];
  const env = { ...process.env, SEMSERVER_ADDR: address };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { env, timeout: 30_000 });
  return (stdout + stderr).trim();
}

test("import and require return the same classes", () => {
  assert.equal(createRequire(import.meta.url)("semserver").PermitLostError, PermitLostError);
});

test("await using releases the permit", async ({ name }) => {
  {
    await using _permit = await sem.acquire(name, { capacity: 1 });
    assert.equal(await info(name, "in_use"), 1);
  }
  assert.equal(await info(name, "in_use"), 0);
});

test("await using reports a loss, and keeps the error of the block", async ({ name }) => {
  const work = async (failure?: Error) => {
    await using permit = await sem.acquire(name, { capacity: 1 });
    await revoke(permit);
    if (failure) throw failure;
  };
  await assert.rejects(work(), PermitLostError);
  const failure = new Error("work failed");
  await assert.rejects(work(failure), { name: "SuppressedError", suppressed: failure });
});

test("withPermit passes on the result or the error of the work", async ({ name }) => {
  assert.equal(await sem.withPermit(name, { capacity: 1 }, () => 42), 42);
  const work = (permit: Permit) => revoke(permit).then(() => Promise.reject(new Error("work failed")));
  await assert.rejects(sem.withPermit(name, {}, work), /work failed/);
});

test("a released permit is not lost, but fails its check", async ({ name }) => {
  const permit = await sem.acquire(name, { capacity: 1 });
  await Promise.all([permit.release(), permit.release()]);
  assert.deepEqual([permit.lost, permit.remainingMs], [false, 0]);
  assert.throws(() => permit.check(), /was released/);
});

test("each getter notices a loss before any timer runs", async ({ name }) => {
  const acquire = () => sem.acquire(name, { capacity: 4, leaseMs: 1500 });
  const [a, b, c, d] = await Promise.all([acquire(), acquire(), acquire(), acquire()]);
  block(1500);
  assert.ok(a.signal.reason instanceof PermitLostError);
  assert.ok(b.lost);
  assert.throws(() => c.token, PermitLostError);
  assert.throws(() => d.check(), PermitLostError);
  assert.ok(inspect(c).includes(c.holder));
});

test("a blocked event loop is not an outage", async ({ name }) => {
  await using client = new Client({ addresses: [address], retryTimeoutMs: 0 });
  const pending = client.acquire(name, { capacity: 1, waitMs: 0, failOpen: true });
  await new Promise((resolve) => process.nextTick(resolve));
  block(2200); // longer than the timeout of the first health check
  await using permit = await pending;
  assert.ok(permit.granted);
});

test("a grant that expired before it arrived does not extend the wait", async ({ name }) => {
  using proxy = await startProxy(address);
  proxy.replyDelayMs = 250;
  await using client = new Client({ addresses: [proxy.address] });
  await assert.rejects(client.acquire(name, { capacity: 1, leaseMs: 200, waitMs: 100 }), NoPermitError);
  assert.equal(await info(name, "grants_immediate"), 1);
});

test("failing open warns once per outage", async (t) => {
  const warnings = t.mock.method(process, "emitWarning", () => {}).mock;
  using proxy = await startProxy(address);
  await using client = new Client({ addresses: [proxy.address], retryTimeoutMs: 0 });
  const granted = () => client.withPermit(t.name, { capacity: 1, failOpen: true }, (permit) => permit.granted);
  for (const outages of [1, 2]) {
    proxy.broken = true;
    assert.deepEqual([await granted(), await granted()], [false, false]);
    proxy.broken = false;
    await until(granted);
    assert.equal(warnings.callCount(), outages);
  }
});

test("renewals survive slow replies and a server that accepts no more connections", async ({ name }) => {
  using proxy = await startProxy(address);
  await using client = new Client({ addresses: [proxy.address] });
  await client.withPermit(name, { capacity: 1, leaseMs: 3000 }, async () => {
    proxy.full = true;
    proxy.replyDelayMs = 600;
    await setTimeout(3000);
  });
  assert.equal(await info(name, "releases"), 1);
});

test("the idle timeout closes a pooled connection, but not while it waits", async (t) => {
  const timeouts = t.mock.method(Socket.prototype, "setTimeout").mock;
  const held = await sem.acquire(t.name, { capacity: 1 });
  await using client = new Client({ addresses: [address] });
  const pending = client.withPermit(t.name, {}, () => {});
  await queued(t.name, 1);
  const socket = timeouts.calls.at(-1)?.this as Socket;
  assert.equal(socket.timeout, 30_000);
  socket.emit("timeout");
  await held.release();
  await pending;
  assert.ok(socket.writable);
  socket.emit("timeout");
  assert.ok(!socket.writable);
});

test("a loss names the error of the last renewal", async ({ name }) => {
  using proxy = await startProxy(address);
  await using client = new Client({ addresses: [proxy.address] });
  const permit = await client.acquire(name, { capacity: 1, leaseMs: 1500 });
  proxy.broken = true;
  await until(async () => permit.lost);
  assert.throws(() => permit.check(), /its lease expired; last error: /);
});

test("one misconfigured address does not end the retries", async ({ name }) => {
  using proxy = await startProxy(address);
  using redis = await startImpostor("-ERR unknown command\r\n");
  await using client = new Client({ addresses: `${proxy.address},${redis.address}` });
  const held = await client.acquire(name, { capacity: 1, leaseMs: 600_000 });
  proxy.broken = true;
  const handover = Promise.all([held.release(), client.withPermit(name, { waitMs: 30_000 }, () => {})]);
  await setTimeout(400);
  proxy.broken = false;
  await handover;
});

test("2,000 acquires share one listener on their signal", async ({ name }) => {
  await using _held = await sem.acquire(name, { capacity: 1 });
  const controller = new AbortController();
  const { signal } = controller;
  const errors = Array.from({ length: 2000 }, () => sem.acquire(name, { signal }).catch((error) => error));
  await queued(name, 32);
  assert.equal(getEventListeners(signal, "abort").length, 1);
  controller.abort();
  assert.ok((await Promise.all(errors)).every((error) => error === signal.reason));
  await queued(name, 0);
  await until(async () => getEventListeners(signal, "abort").length === 0);
});

test("a successful acquire removes its listener", async ({ name }) => {
  const { signal } = new AbortController();
  await sem.withPermit(name, { capacity: 1, signal }, () => {});
  assert.deepEqual(getEventListeners(signal, "abort"), []);
});

test("an aborted signal sends nothing", async ({ name }) => {
  await assert.rejects(sem.acquire(name, { capacity: 1, signal: AbortSignal.abort() }), { name: "AbortError" });
  await assert.rejects(info(name, "in_use"), /NOSEM/);
});

test("an abort at any point leaks neither the permit nor the connection", async ({ name }) => {
  await using client = new Client({ addresses: [address], maxConnections: 1 });
  for (let turns = 0; turns < 25; turns++) {
    const controller = new AbortController();
    const result = client
      .withPermit(name, { capacity: 1, leaseMs: 600_000, signal: controller.signal }, () => {})
      .catch((error) => assert.equal(error.name, "AbortError"));
    for (let i = 0; i < turns ** 2; i++) await setImmediate();
    controller.abort();
    await result;
    await client.withPermit(name, { capacity: 1, signal: AbortSignal.timeout(30_000) }, () => {});
  }
});

test("times can be fractional, and longer than a timer", async ({ name }) => {
  const options = { capacity: 1, waitMs: 2 ** 34 + 0.5, leaseMs: 2 ** 34 + 0.5, priorityMs: 0.5 };
  const first = await sem.acquire(name, options);
  const pending = sem.acquire(name, options);
  await queued(name, 1);
  await first.release();
  await using second = await pending;
  assert.ok(second.remainingMs > 2 ** 30);
  assert.equal(await info(name, "renewals"), 0);
});

test("tokens above the largest MINTOKEN are exact", async ({ name }) => {
  await assert.rejects(admin.call("SEM.CREATE", name, 1, "MINTOKEN", 2 ** 52 + 1), /MINTOKEN/);
  await admin.call("SEM.CREATE", name, 1, "MINTOKEN", 2 ** 52);
  await using permit = await sem.acquire(name);
  assert.equal(permit.token, 2 ** 52 + 1);
});

test("invalid options are rejected", async ({ name }) => {
  const cases: [unknown, RegExp][] = [
    [{ wait: 5 }, /unknown option "wait"/],
    [{ waitMs: Number.NaN }, /waitMs must be a number/],
    [{ waitMs: "5" }, /waitMs must be a number/],
    [{ leaseMs: 30 }, /leaseMs must be at least 200/],
    [{ failOpen: "false" }, /failOpen must be a boolean/],
    [{ capacity: -1 }, /CAPACITY/i],
    [5000, /options must be an object/],
    [null, /options must be an object/],
  ];
  for (const [options, message] of cases) await assert.rejects(sem.acquire(name, options as never), message);
  await assert.rejects(sem.acquire(undefined as never), /name must be/);
  assert.throws(() => new Client({ host: "sem1" } as never), /unknown option "host"/);
  assert.throws(() => new Client("sem1" as never), /options must be an object/);
  assert.throws(() => new Client({ addresses: [] }), /must not be empty/);
});

test("errors do not contain passwords", async ({ name }) => {
  const matches = (pattern: RegExp) => (error: Error) =>
    pattern.test(error.message) && !inspect(error, { depth: null }).includes("sesame");
  assert.throws(() => new Client({ addresses: ["redis://app:sesame@host:port"] }), matches(/invalid address/));
  await using client = new Client({ addresses: [`redis://app:sesame@${address}`] });
  await assert.rejects(client.acquire(name), matches(/WRONGPASS.*127.0.0.1/));
});

test("a script runs while it waits, and exits when it is done", async ({ name }) => {
  const held = await sem.acquire(name, { capacity: 1 });
  const output = runScript(`sem.withPermit("${name}", {}, () => "done").then(console.log)`);
  await queued(name, 1);
  await held.release();
  assert.equal(await output, "done");
});

test("a script cleans up before it exits", async ({ name }) => {
  const output = await runScript(`sem.withPermit("${name}", { capacity: 1 }, () => {}).then(() => {
    const controller = new AbortController();
    sem.acquire("${name}", { signal: controller.signal }).catch((error) => console.log(error.name));
    process.nextTick(() => controller.abort()); // after the request, before its reply
  })`);
  assert.deepEqual([output, await info(name, "releases"), await info(name, "in_use")], ["AbortError", 2, 0]);
});
